"""Enters the services of fleets into the directory of names, once for all devices that are alike. Pure."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection

import msgspec
from msgspec.structs import replace

from swarmlet.coordinator.state.service_directory import ServiceDirectory
from swarmlet.model.digest import sha256_hex
from swarmlet.model.records import WorkloadRecord


def is_of_one_node(row: WorkloadRecord) -> bool:
    """Return whether a workload is a service on a device, or a task like that or like a daemon."""
    return row.is_on_device or bool(row.spec.one_off and row.spec.one_off.node_uid)


class StandIns:
    """One workload without replicas for each set of networks and names that a service has on any device."""

    def __init__(self) -> None:
        self._rows: dict[str, WorkloadRecord] = {}
        self._users = Counter[str]()
        #: For the workload of a device, the version for which it was entered and the id of its stand-in.
        self._entered: dict[str, tuple[int, str]] = {}

    @property
    def rows(self) -> Collection[WorkloadRecord]:
        """The stand-ins."""
        return self._rows.values()

    def put(self, directory: ServiceDirectory, workload_id: str, row: WorkloadRecord | None) -> bool:
        """Follow the workload of a device, or forget it; return whether the directory has changed."""
        version, before = self._entered.pop(workload_id, (0, ""))
        after = (before if version == row.version else _name_stand_in(row)) if row else ""
        if row:
            self._entered[workload_id] = row.version, after
        if after == before:
            return False
        self._users.update({before: -1, after: 1})
        if is_new := row is not None and after not in self._rows:
            self._rows[after] = replace(row, workload_id=after, stopping=False)
            directory.put_workload(self._rows[after])
        if is_gone := bool(before) and not self._users[before]:
            del self._rows[before], self._users[before]
            directory.drop_workload(before)
        return is_new or is_gone


def _name_stand_in(row: WorkloadRecord) -> str:
    spec = row.spec
    own = spec.container.own_networks if spec.container else None
    networks = spec.names or (), spec.together or None, spec.network, own or None
    kind: tuple[object, ...] = spec.app, spec.name
    if like := spec.one_off:  # its other constraints say which limited people see it
        kind = like.app, like.of, like.together, sorted({*spec.constraints} - {f"id=={like.node_uid}"})
    return sha256_hex(msgspec.json.encode((*kind, networks)))[:16]
