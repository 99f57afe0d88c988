"""Removes the values of a service that mean "not set": empty ones, zeros and ``false``. Pure."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final

from swarmlet.manifests.compose.service_keys import Form, with_form
from swarmlet.manifests.document import Value
from swarmlet.manifests.values import parts_of, text_of, truth_of

#: Keys whose empty value says something, and maps whose entries are keys too.
_EMPTY_COUNTS: Final = frozenset({"build", "entrypoint", "test"})
_NESTED: Final = frozenset({"deploy", "healthcheck", "limits", "reservations", "resources", "restart_policy"})
#: Keys of a service, and keys inside these maps.
_ZERO_IS_UNSET: Final = with_form(Form.AMOUNT) | {"interval", "max_attempts", "memory", "retries", "timeout"}
_SWITCHES: Final = with_form(Form.SWITCH) | {"disable"}


def without_defaults(keys: Mapping[str, Value]) -> dict[str, Value]:
    """Return the keys that ask for something; a switch that is on reads ``true``."""
    kept = {}
    for name, value in keys.items():
        text = text_of(value).lower()
        if name in _NESTED and parts_of(value):
            kept[name] = value._replace(content=without_defaults(parts_of(value)))
        elif name in _SWITCHES and truth_of(value):
            kept[name] = value._replace(content="true")
        elif not _is_default(name, value, text):
            kept[name] = value
    return kept


def _is_default(name: str, value: Value, text: str) -> bool:
    if not value.content:
        return value.content is None or not (name in _EMPTY_COUNTS or name.startswith("x-"))
    if name in _ZERO_IS_UNSET:
        return re.fullmatch(r"0[0.]{0,9}[a-z]{0,3}", text) is not None
    return name in _SWITCHES and truth_of(value) is False
