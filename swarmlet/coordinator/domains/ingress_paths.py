"""Reads the paths that stored Ingresses claim, whether or not pods are behind them."""

from __future__ import annotations

from typing import Any, Final

import msgspec

from swarmlet.coordinator.control.context import Services
from swarmlet.coordinator.store import objects
from swarmlet.coordinator.store.commands import AnyCommand
from swarmlet.coordinator.store.work_commands import ChangeObjects, StoredObject
from swarmlet.model.network_spec import Domain

_KIND: Final = "Ingress"


class _Record(msgspec.Struct):
    """The fields of a ``kube.records.Record`` that are read here."""

    manifest: dict[str, Any]
    without: tuple[str, ...] = ()


def changes_ingresses(command: AnyCommand) -> bool:
    """Return whether a command stores or deletes an Ingress."""
    return isinstance(command, ChangeObjects) and any(item.kind == _KIND for item in command.objects)


async def ingress_paths(services: Services) -> list[tuple[str, Domain]]:
    """Return each host and path of the Ingresses that are not left out, after its namespace."""
    stored = await services.store.read(objects.objects_of_kind, _KIND)
    return [(item.namespace, domain) for item in stored for domain in _domains(services, item)]


def _domains(services: Services, item: StoredObject) -> list[Domain]:
    from swarmlet.manifests.kubernetes.ingresses import places_in  # noqa: PLC0415 - few clusters have any

    value = services.keys.unseal(item.value or b"", "object", item.kind, item.namespace, item.name)
    record = msgspec.json.decode(value, type=_Record)
    return [] if _KIND in record.without else [Domain(*place) for place in places_in(record.manifest)]
