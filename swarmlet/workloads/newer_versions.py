"""Keeps a restored cluster from starting an old version on the data of a newer one. Pure.

The node remembers the last version of each workload that it has accepted. If a restored coordinator does not
know that version, its own versions are barred here. The newer replicas keep running, although no coordinator
lists them, until a user deploys another version or stops the workload.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

import msgspec
from msgspec.structs import replace

from swarmlet.link.messages import Desired
from swarmlet.model.causes import Cause, CauseKind
from swarmlet.model.workload import Assignment, Lineage
from swarmlet.workloads.containers.identity import spec_hash
from swarmlet.workloads.lifecycle import events as ev
from swarmlet.workloads.lifecycle import reconcile as rc
from swarmlet.workloads.lifecycle.replica import Key, Replica

#: Most names that are remembered; those that were deployed longest ago are forgotten first.
NAMES_KEPT: Final = 1024
BARRED: Final = ev.Hold(
    "not started: this version comes from the backup of the cluster, and its node has run a newer one since",
    Cause(CauseKind.NEWER_ON_NODE),
)


class _Bar(msgspec.Struct, frozen=True, array_like=True):
    """The versions of one workload that must not start.

    Attributes:
        newest: The creation time of the workload, and its newest version in the backup.
        allowed: The hash of the version that the node had; an equal one may start, whatever its number.
        old: The hash of the version in the backup, to which a restart would give a later number.
        is_open: Whether nobody has deployed or stopped the workload since the restore.
    """

    newest: tuple[int, int]
    allowed: str
    old: str = ""
    is_open: bool = True


class _Last(msgspec.Struct, frozen=True, array_like=True):
    """The last accepted version of a name, and the last restore that this node has compared it with."""

    order: tuple[int, int]
    digest: str
    restore: int = 0
    bar: _Bar | None = None


class NewerVersions:
    """The last versions of this node's workloads, by name; ``stored`` is their form in the journal."""

    def __init__(self, stored: bytes) -> None:
        self.stored = stored
        try:
            self._last = msgspec.msgpack.decode(stored, type=dict[str, _Last]) if stored else {}
        except msgspec.MsgspecError:  # a later agent wrote it
            self._last = {}

    def follow(self, desired: Desired) -> None:
        """Compare the assignments of a desired state with the last versions, and remember the new ones."""
        listed = [(one, one.lineage) for one in desired.assignments if one.lineage]
        if not listed:
            return
        before = dict(self._last)
        listed.sort(key=lambda pair: _order(pair[1]))
        for assignment, lineage in listed:
            if last := self._last.get(assignment.spec.name):
                self._last[assignment.spec.name] = _compare(last, assignment, lineage)
        for assignment, lineage in listed:
            if not (assignment.stop or self.is_barred(assignment)):
                self._accept(assignment, lineage)
        if self._last != before:
            self._last = dict([*self._last.items()][-NAMES_KEPT:])
            self.stored = msgspec.msgpack.encode(self._last)

    def _accept(self, assignment: Assignment, lineage: Lineage) -> None:
        name, order = assignment.spec.name, _order(lineage)
        last = self._last.get(name)
        if last is not None and last.order == order and not (last.bar and last.bar.is_open):
            return
        bar = last.bar if last and last.bar and last.bar.newest[0] == lineage.created_ms else None
        self._last.pop(name, None)
        self._last[name] = _Last(
            order, spec_hash(assignment.spec), lineage.restore, bar and replace(bar, is_open=False)
        )

    def is_barred(self, assignment: Assignment) -> bool:
        """Return whether an assignment must not start, because this node has run a newer version."""
        last, lineage = self._last.get(assignment.spec.name), assignment.lineage
        if not (last and last.bar and lineage and lineage.created_ms == last.bar.newest[0]):
            return False
        bar, digest = last.bar, spec_hash(assignment.spec)
        return digest != bar.allowed and (
            _order(lineage) <= bar.newest or (bar.is_open and digest == bar.old)
        )

    def amend(
        self, orders: Sequence[rc.Order], replicas: Mapping[Key, Replica], desired: Desired
    ) -> Iterator[rc.Order]:
        """Yield the orders for a desired state without ends of newer replicas that stay, or with theirs."""
        newer = {key: one for key, one in replicas.items() if self._is_newer(one)}
        names = {one.spec.name for one in desired.assignments} if newer else set()
        if newer and not desired.full:
            names.update(
                one.assignment.spec.name
                for key, one in replicas.items()
                if not (key in newer or one.leaving or key.assignment_id in desired.removed)
            )
        for key, replica in newer.items():
            bar = self._last[replica.assignment.spec.name].bar
            if not (bar and bar.is_open and replica.assignment.spec.name in names):
                yield rc.Send(key, ev.Dropped(rc.DROPPED))
        for order in orders:
            if not (
                isinstance(order, rc.Send) and isinstance(order.event, ev.Dropped) and order.key in newer
            ):
                yield order

    def _is_newer(self, replica: Replica) -> bool:
        """Return whether a replica runs a version that the restored cluster does not know."""
        last, lineage = self._last.get(replica.assignment.spec.name), replica.assignment.lineage
        if not (last and last.bar and lineage) or replica.ended or replica.leaving:
            return False
        return lineage.restore != last.restore and _order(lineage) > last.bar.newest


def _order(lineage: Lineage) -> tuple[int, int]:
    return lineage.created_ms, lineage.version


def _compare(last: _Last, assignment: Assignment, lineage: Lineage) -> _Last:
    """Return what is known of a name once the coordinator has listed one of its assignments."""
    newest = lineage.created_ms, lineage.restored_version
    if lineage.restore not in {0, last.restore}:
        is_forgotten = last.order > newest
        # An earlier restore may have barred versions that this backup still has.
        bar = _Bar(newest, last.digest) if is_forgotten else last.bar
        last = replace(last, restore=lineage.restore, bar=bar)
    if last.bar is None or last.bar.newest[0] != lineage.created_ms:
        return last
    if not lineage.restore:  # the workload was stopped
        return replace(last, bar=replace(last.bar, is_open=False))
    if _order(lineage) <= last.bar.newest:
        return replace(last, bar=replace(last.bar, old=spec_hash(assignment.spec)))
    return last
