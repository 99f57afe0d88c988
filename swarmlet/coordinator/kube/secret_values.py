"""Gives administrators the values of Secrets that were written through this API, and records that.

Any other value was stored under the promise that nobody reads it. It shows as ``(sealed)``, with a warning.
"""

from __future__ import annotations

import base64
from collections.abc import Iterable, Mapping
from typing import Final, NamedTuple

from swarmlet.coordinator.control.access.roles import Role
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.kube.protocol.status import Object
from swarmlet.coordinator.kube.records import Record, records_of
from swarmlet.coordinator.kube.views.plain_objects import CHANGES
from swarmlet.coordinator.kube.views.values import mapping
from swarmlet.coordinator.store import queries
from swarmlet.coordinator.store.work_commands import ReadSecrets
from swarmlet.errors import SwarmletError
from swarmlet.manifests.kubernetes.names import Key, key_of, secret_name
from swarmlet.model.names import few
from swarmlet.model.text import HIDDEN

#: :data:`HIDDEN` as a value of ``data``.
SEALED: Final = base64.b64encode(HIDDEN.encode()).decode()
#: Most Secrets in one record of the audit log, which shows about so many names.
_NAMED: Final = 50


class Revealed(NamedTuple):
    """Secrets with their values, and a warning if some are not shown."""

    views: list[Object]
    warnings: list[str]


def sent_values(body: object) -> dict[str, str]:
    """Return the values in a Secret or in a patch of one, as ``data`` has them."""
    plain = {name: text for name, text in mapping(body, "stringData").items() if isinstance(text, str)}
    encoded = {name: base64.b64encode(text.encode(errors="replace")).decode() for name, text in plain.items()}
    return {name: text for name, text in mapping(body, "data").items() if isinstance(text, str)} | encoded


def with_kept_values(secret: Object, before: Object) -> Object:
    """Return a Secret in which each ``(sealed)`` of a key that it had is empty, which keeps the value."""
    kept = {
        field: {
            name: "" if text == sealed and name in mapping(before, "data") else text
            for name, text in mapping(secret, field).items()
        }
        for field, sealed in (("data", SEALED), ("stringData", HIDDEN))
        if field in secret
    }
    return secret | kept


async def has_value(context: Context, key: Key, record: Record | None, name: str) -> bool:
    """Return whether the cluster has a value for one key of a Secret."""
    stored = await context.reader.read(queries.secret, secret_name(*key[1:], name))
    return stored is not None or (record is not None and name in record.values)


async def revealed(
    context: Context, views: Iterable[Object], sent: Mapping[str, str] | None = None
) -> Revealed:
    """Return Secrets with their values; those that the request has just ``sent`` need no record."""
    records, views = await records_of(context), list(views)
    keeping = {"", SEALED} if any(key_of(view) in records for view in views) else set()
    own = {name: text for name, text in (sent or {}).items() if text not in keeping}
    values = {
        key: {
            name: await _value(context, key, records.get(key), name)
            for name in mapping(view, "data")
            if name not in own
        }
        for key, view in zip(map(key_of, views), views, strict=True)
    }
    why = "was not written through this API by version 0.3.0 or newer, and is never shown: write it again"
    try:
        await _record(context, [key for key, data in values.items() if set(data.values()) - {"", SEALED}])
    except SwarmletError as failure:
        why = f"is not shown, since the audit log cannot record that: {failure.what}"
        values = {key: {name: text and SEALED for name, text in data.items()} for key, data in values.items()}
    sealed = [f"{name} of {key}" for key, data in values.items() for name in data if data[name] == SEALED]
    return Revealed(
        [_with_data(view, own | values[key_of(view)]) for view in views],
        [f"{HIDDEN} stands for the value of {few(sealed, 5)}, which {why}"] if sealed else [],
    )


def _with_data(view: Object, values: Mapping[str, str]) -> Object:
    shown = {field: part for field, part in view.items() if field != CHANGES}
    return shown | {"data": {name: values[name] for name in view["data"]}} if "data" in view else shown


async def _value(context: Context, key: Key, record: Record | None, name: str) -> str:
    """Return one value as ``data`` has it; a key without a stored value is empty for pods too."""
    if record is None or context.role < Role.ADMIN:
        return SEALED
    if name in record.values:
        return record.values[name]
    stored = await context.reader.read(queries.secret, secret_name(*key[1:], name))
    if stored is None:
        return ""
    if stored.version != record.readable.get(name):
        return SEALED
    return base64.b64encode(context.services.keys.unseal(stored.value, "secret", stored.name)).decode()


async def _record(context: Context, keys: list[Key]) -> None:
    services = context.services
    for start in range(0, len(keys), _NAMED):
        names = " ".join(f"{key.namespace}/{key.name}" for key in keys[start : start + _NAMED])
        await context.writer.apply(
            ReadSecrets(at_ms=services.clock.wall_ms(), actor=context.actor, name=names)
        )
