"""Decides which workloads each application reaches by name. Pure.

An application finds its own workloads, those with a name such as ``/db``, and those with a name such as
``proxy/web`` if it has a name in the network ``proxy`` too. Its own names come first, then older ones.
No name leads from a workload that a limited person may enter to one that is hidden from that person.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from functools import cache, cached_property
from typing import Final, NamedTuple

from swarmlet.coordinator.feasibility.user_scopes import has_workload
from swarmlet.model.people import Granted, PrincipalRecord
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.spec import Isolation, Mode, Network
from swarmlet.model.workload import WorkloadSpec, ends_by_itself


class Target(NamedTuple):
    """A workload and its host names; containers that run together get those ``of_engine`` from there."""

    row: WorkloadRecord
    names: tuple[str, ...]
    of_engine: tuple[str, ...] = ()


class Missed(NamedTuple):
    """A name that does not lead to its workload: it leads to ``rival``, or a scope lies between them."""

    row: WorkloadRecord
    name: str
    rival: WorkloadRecord | None = None


class Reach(NamedTuple):
    """What one application finds, by the ids of the workloads, and what it does not."""

    targets: Mapping[str, Target]
    missed: Sequence[Missed] = ()


_NOTHING: Final = Reach({})


def app_of(spec: WorkloadSpec) -> str:
    """Return the application whose names a workload has; nothing if it takes no part in names."""
    is_apart = spec.names == () or spec.network is Network.NONE or spec.isolation is Isolation.STRICT
    return "" if is_apart else spec.one_off.app if spec.one_off else spec.app


def is_together(spec: WorkloadSpec) -> bool:
    """Return whether a container gets the names of its application from its engine."""
    return bool(spec.one_off.together if spec.one_off else spec.together)


def finds_names(spec: WorkloadSpec) -> bool:
    """Return whether a member can be a caller: a container in the network of its device cannot."""
    return not (spec.kind.needs_engine and spec.network is Network.HOST)


def shared_names(spec: WorkloadSpec) -> Iterator[tuple[str, str]]:
    """Yield the names of a workload for other applications, each after its network; that of all is empty."""
    for name in spec.names or ():
        network, slash, host = name.rpartition("/")
        if slash:
            yield network, host.lower()


def acting_scopes(people: Iterable[PrincipalRecord]) -> frozenset[str]:
    """Return the scopes of the limited people who can run something."""
    acting = (one for one in people if one.exec or one.role in {Granted.OPERATOR, Granted.ADMIN})
    return frozenset(one.scope for one in acting if one.scope)


class ServiceDirectory:
    """The names of some workloads, for people who are limited to ``scopes``.

    The workloads whose ids are in ``ended`` keep their names within their application, and share none.
    """

    def __init__(
        self, workloads: Iterable[WorkloadRecord], scopes: Collection[str] = (), ended: Collection[str] = ()
    ) -> None:
        self._scopes = scopes
        self._ended = ended
        self._scopes_by_id: dict[str, frozenset[str]] = {}
        self._members = defaultdict[str, list[WorkloadRecord]](list)
        self._shared: list[tuple[WorkloadRecord, str, str]] = []
        for row in sorted(workloads, key=lambda row: (row.created_ms, row.spec.name)):
            if app := app_of(row.spec):
                self._members[app].append(row)
                self._shared += [(row, *name) for name in self._shared_by(row) if serves(row)]
        self._reach_of = cache(self._reach)

    def reach_of(self, app: str) -> Reach:
        """Return what an application finds."""
        return self._reach_of(app) if app in self._members else _NOTHING

    @cached_property
    def callers(self) -> Mapping[str, Collection[str]]:
        """The applications that find each workload, by its id."""
        callers: dict[str, set[str]] = {}
        for app in self._members:
            for workload_id in self.reach_of(app).targets:
                callers.setdefault(workload_id, set()).add(app)
        return callers

    def is_member(self, row: WorkloadRecord) -> bool:
        """Return whether the nodes of a workload need to know of it: it finds others, is found, or may be."""
        spec, app = row.spec, app_of(row.spec)
        awaits_others = spec.names and not is_together(spec)
        return bool(app and (self.reach_of(app).targets or row.workload_id in self.callers or awaits_others))

    def found_by(self, caller: WorkloadRecord) -> Mapping[str, Target]:
        """Return the targets of its application that one workload may reach."""
        targets, own = self.reach_of(app_of(caller.spec)).targets, self._scopes_of(caller)
        if not own:
            return targets
        return {key: target for key, target in targets.items() if own <= self._scopes_of(target.row)}

    def barred(self, caller: WorkloadRecord) -> dict[str, Target]:
        """Return the other targets of its application: somebody who may enter it does not see those."""
        targets = self.reach_of(app_of(caller.spec)).targets
        return {key: targets[key] for key in sorted(targets.keys() - self.found_by(caller).keys())}

    def _reach(self, app: str) -> Reach:
        members = self._members[app]
        borders = {self._scopes_of(row) for row in members}
        holders: dict[str, WorkloadRecord] = {}
        missed: dict[tuple[str, str], Missed] = {}
        for row, name in self._offers(app):
            if row.spec.app != app and borders != {self._scopes_of(row)}:
                missed[row.workload_id, name] = Missed(row, name)
            elif (holder := holders.setdefault(name, row)) is not row:
                missed[row.workload_id, name] = Missed(row, name, holder)
        targets: dict[str, Target] = {}
        for name, row in holders.items():
            of_engine = _engine_names(row.spec) if row.spec.app == app else ()
            before = targets.get(row.workload_id, Target(row, (), of_engine))
            targets[row.workload_id] = before._replace(names=(*before.names, name))
        needed = {key: one for key, one in targets.items() if any(needs(row, one) for row in members)}
        # An engine lets containers share a name.
        told = [one for one in missed.values() if one.row.spec.app != app or not one.row.spec.together]
        return Reach(needed, told)

    def _offers(self, app: str) -> Iterator[tuple[WorkloadRecord, str]]:
        """Yield the workloads that have a name for an application, in the order in which they get it."""
        members = self._members[app]
        services = [row for row in members if serves(row) or (row.spec.together and not row.stopping)]
        # No service address may hide a name of the engine, such as that of a Service of Kubernetes.
        yield from ((row, row.spec.own_name) for row in services if row.spec.together)
        yield from ((row, name) for row in services for name in _engine_names(row.spec))
        yield from ((row, row.spec.own_name) for row in services)
        for row in services:
            yield from ((row, name.lower()) for name in row.spec.names or () if "/" not in name)
        joined = {network for row in members for network, _ in self._shared_by(row)}
        for row, network, name in self._shared:
            if not network or (network in joined and row.spec.app != app):
                yield row, name

    def _shared_by(self, row: WorkloadRecord) -> Iterable[tuple[str, str]]:
        return () if row.workload_id in self._ended else shared_names(row.spec)

    def _scopes_of(self, row: WorkloadRecord) -> frozenset[str]:
        if row.workload_id not in self._scopes_by_id:
            scopes = (scope for scope in self._scopes if has_workload(scope, row.spec))
            self._scopes_by_id[row.workload_id] = frozenset(scopes)
        return self._scopes_by_id[row.workload_id]


def needs(caller: WorkloadRecord, target: Target) -> bool:
    """Return whether a workload finds another one of its routes by a service address."""
    has_all = is_together(caller.spec) and {*target.names} <= {*target.of_engine}
    return caller.workload_id != target.row.workload_id and finds_names(caller.spec) and not has_all


def serves(row: WorkloadRecord) -> bool:
    """Return whether a workload is one that others connect to: it runs until it is stopped."""
    return not (row.stopping or ends_by_itself(row.spec) or row.spec.mode is Mode.CRON)


def _engine_names(spec: WorkloadSpec) -> tuple[str, ...]:
    return tuple(name.lower() for name in spec.together.names) if spec.together else ()
