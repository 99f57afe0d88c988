"""Removes the values of a service that mean "not set": empty ones, zeros and ``false``. Pure."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final

from swarmlet.manifests.document import Value
from swarmlet.manifests.values import parts_of, text_of

#: Keys whose empty value says something, and maps whose entries are keys too.
_EMPTY_COUNTS: Final = frozenset({"build", "entrypoint", "test"})
_NESTED: Final = frozenset({"deploy", "healthcheck", "limits", "reservations", "resources", "restart_policy"})
_ZERO_IS_UNSET: Final = frozenset({
    "cpu_count", "cpu_percent", "cpu_period", "cpu_quota", "cpu_rt_period", "cpu_rt_runtime", "cpu_shares",
    "cpus", "interval", "max_attempts", "mem_limit", "mem_reservation", "mem_swappiness", "memory",
    "memswap_limit", "oom_score_adj", "retries", "shm_size", "timeout",
})  # fmt: skip
_SWITCHES: Final = frozenset({
    "disable", "init", "oom_kill_disable", "privileged", "read_only", "stdin_open", "tty", "use_api_socket",
})  # fmt: skip


def without_defaults(keys: Mapping[str, Value]) -> dict[str, Value]:
    """Return the keys that ask for something; a switch that is on reads ``true``."""
    kept = {}
    for name, value in keys.items():
        text = text_of(value).lower()
        if name in _NESTED and parts_of(value):
            kept[name] = value._replace(content=without_defaults(parts_of(value)))
        elif name in _SWITCHES and text in {"true", "yes", "y", "on"}:
            kept[name] = value._replace(content="true")
        elif not _is_default(name, value, text):
            kept[name] = value
    return kept


def _is_default(name: str, value: Value, text: str) -> bool:
    if not value.content:
        return value.content is None or not (name in _EMPTY_COUNTS or name.startswith("x-"))
    if name in _ZERO_IS_UNSET:
        return re.fullmatch(r"0[0.]{0,9}[a-z]{0,3}", text) is not None
    return name in _SWITCHES and text in {"false", "no", "n", "off"}
