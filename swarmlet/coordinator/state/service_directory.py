"""Decides which workloads each application reaches by name. Pure.

An application finds its own workloads, those with a name such as ``/db``, and those with a name such as
``proxy/web`` if it has a name in the network ``proxy`` too. A namespace of Kubernetes also finds the Services
of all namespaces, and the proxy finds what has a domain. Its own names come first, then older ones.
No name leads from a workload that a limited person may enter to one that is hidden from that person.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from functools import cache, cached_property
from itertools import islice
from typing import Final, NamedTuple

from swarmlet.coordinator.feasibility.user_scopes import has_workload
from swarmlet.coordinator.state.domains import Site, place_of, sites_of, with_certificates
from swarmlet.coordinator.state.targets import Target, TargetKind, serves, workload_target
from swarmlet.link.network_messages import PROXY_APP
from swarmlet.model.network_spec import Domain
from swarmlet.model.people import Granted, PrincipalRecord
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.spec import Isolation, Mode, Network
from swarmlet.model.workload import WorkloadSpec

#: The targets of an application from which on it gets none of others: its network has no more addresses.
MOST_TARGETS: Final = 240
#: The targets of other namespaces that one namespace looks at; ``why`` names those that get no room.
_MOST_OFFERED: Final = MOST_TARGETS + 100
#: The most names through which an external name leads.
_LONGEST_CHAIN: Final = 16


class Missed(NamedTuple):
    """A name that does not lead to its workload: it leads to ``rival``, or a scope lies between them."""

    row: WorkloadRecord
    name: str
    rival: WorkloadRecord | None = None


class Reach(NamedTuple):
    """What one application finds, by the names of the routes; what it does not, and what has no room."""

    targets: Mapping[str, Target]
    missed: Sequence[Missed] = ()
    surplus: Sequence[Target] = ()


_NOTHING: Final = Reach({})


def app_of(spec: WorkloadSpec) -> str:
    """Return the application whose names a workload has; nothing if it takes no part in names.

    The proxy is alone in one that nobody can name, and so is a workload that has nothing but domains.
    """
    if spec.proxy:
        return PROXY_APP
    if spec.network is Network.NONE or spec.isolation is Isolation.STRICT:
        return ""
    app = "" if spec.names == () else spec.one_off.app if spec.one_off else spec.app
    if app or not spec.domains:
        return app
    return spec.app if spec.together else PROXY_APP + spec.name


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
    Those of ``stopped`` keep only the paths of their domains. No workload gets the domain ``dashboard``.
    """

    def __init__(
        self,
        workloads: Iterable[WorkloadRecord],
        scopes: Collection[str] = (),
        ended: Collection[str] = (),
        stopped: Iterable[WorkloadRecord] = (),
        dashboard: str = "",
    ) -> None:
        self._scopes = scopes
        self._ended = ended
        self._scopes_by_id: dict[str, frozenset[str]] = {}
        self._members = defaultdict[str, list[WorkloadRecord]](list)
        self._shared: list[tuple[WorkloadRecord, str, str]] = []
        rows = sorted(workloads, key=lambda row: (row.created_ms, row.spec.name))
        for row in rows:
            if app := app_of(row.spec):
                self._members[app].append(row)
                self._shared += [(row, *name) for name in self._shared_by(row) if serves(row)]
        #: The domains, each with its workloads.
        self.sites: Sequence[Site] = [
            site for site in sites_of(rows, ended, stopped) if site.domain.name != dashboard
        ]
        #: The workload that serves them, if there is one; a new proxy stops those before it.
        self.proxies = [row for row in self._members.get(PROXY_APP, ()) if not row.stopping]
        #: The targets of each namespace for itself, and for the others by their scopes and by name.
        self._namespaces: dict[str, list[Target]] = {}
        self._across = defaultdict[frozenset[frozenset[str]], list[Target]](list)
        self._across_by_name: dict[str, Target] = {}
        if any(row.spec.pod for row in rows):
            self._add_namespaces()
        self._reach_of = cache(self._reach)

    def _add_namespaces(self) -> None:
        from swarmlet.coordinator.state.namespace_targets import from_outside, namespace_targets  # noqa: PLC0415 - few clusters have any

        across: list[Target] = []
        for app, members in self._members.items():
            if any(row.spec.pod for row in members):
                self._namespaces[app] = namespace_targets(app, members)
                across += (from_outside(app, target) for target in self._namespaces[app])
        for target in sorted(across, key=lambda one: (one.kind is TargetKind.REPLICA, one.row.created_ms)):
            self._across[frozenset(self._borders(target))].append(target)
            self._across_by_name |= dict.fromkeys(target.names, target)

    def reach_of(self, app: str) -> Reach:
        """Return what an application finds."""
        return self._reach_of(app) if app in self._members else _NOTHING

    def service(self, full_name: str) -> Target | None:
        """Return a Service of Kubernetes that selects a workload."""
        target = self._across_by_name.get(full_name)
        return target if target and target.kind is TargetKind.SERVICE else None

    def services_of(self, row: WorkloadRecord) -> list[Target]:
        """Return the Services of Kubernetes that select a workload."""
        targets = self._namespaces.get(app_of(row.spec), ())
        return [
            one for one in targets if one.kind is TargetKind.SERVICE and row.workload_id in one.workload_ids
        ]

    @cached_property
    def callers(self) -> Mapping[str, Collection[str]]:
        """The applications that find each workload, by its id."""
        callers: dict[str, set[str]] = {}
        for app in self._members:
            for target in self.reach_of(app).targets.values():
                for workload_id in target.workload_ids:
                    callers.setdefault(workload_id, set()).add(app)
        return callers

    @cached_property
    def site_at(self) -> Mapping[tuple[str, str, bool], Site]:
        """The sites, by the :func:`place_of` their domains."""
        return {place_of(site.domain): site for site in self.sites}

    @cached_property
    def brought(self) -> Mapping[str, Domain]:
        """The domain that brings the certificate of each name, if one does."""
        return with_certificates(site.domain for site in self.sites)

    @cached_property
    def with_unready(self) -> Collection[str]:
        """The ids of the workloads whose replicas have a name before they are ready."""
        targets = (target for targets in self._namespaces.values() for target in targets)
        return {one.row.workload_id for target in targets for one in target.backends if one.unready}

    def is_member(self, row: WorkloadRecord) -> bool:
        """Return whether the nodes of a workload need to know of it: it finds others, is found, or may be."""
        spec, app = row.spec, app_of(row.spec)
        awaits_others = (spec.names and not is_together(spec)) or spec.pod or spec.domains or spec.proxy
        return bool(app and (self.reach_of(app).targets or row.workload_id in self.callers or awaits_others))

    def found_by(self, caller: WorkloadRecord) -> Mapping[str, Target]:
        """Return the targets of its application that one workload may reach."""
        targets, own = self.reach_of(app_of(caller.spec)).targets, self._scopes_of(caller)
        if joined := _list_joined(caller.spec):
            targets = {key: one for key, one in targets.items() if _shares_network(caller.spec, joined, one)}
        if not own:
            return targets
        return {key: one for key, one in targets.items() if all(own <= seen for seen in self._borders(one))}

    def reached_by(self, caller: WorkloadRecord) -> set[str]:
        """Return the ids of the workloads that one may reach."""
        return {key for target in self.found_by(caller).values() for key in target.workload_ids}

    def barred(self, caller: WorkloadRecord) -> list[str]:
        """Return the routes of its application outside its networks, or hidden from one who may enter it."""
        return sorted(self.reach_of(app_of(caller.spec)).targets.keys() - self.found_by(caller).keys())

    def _reach(self, app: str) -> Reach:
        if app == PROXY_APP:
            return Reach({site.target.service: site.target for site in self.sites if not site.is_closed})
        members = self._members[app]
        borders = {self._scopes_of(row) for row in members}
        holders: dict[str, Target] = {}
        missed: dict[tuple[str, str], Missed] = {}
        for target, name in self._offers(app):
            row = target.row
            if (
                self._scopes
                and row.spec.app != app
                and (len(borders) > 1 or self._borders(target) != borders)
            ):
                missed.setdefault((target.service, _told(target, name)), Missed(row, name))
            elif (holder := holders.setdefault(name, target)).service != target.service:
                # An engine lets containers share a name, and a Service often has that of its workload.
                is_usual = row.spec.app == app and (
                    row.spec.together or holder.kind is not TargetKind.WORKLOAD
                )
                if not is_usual:
                    missed[target.service, name] = Missed(row, name, holder.row)
        # An external name that leads nowhere concerns its own namespace alone.
        named = (one for one in _named(holders) if one.row.spec.app == app or not one.leads_inward)
        needed = [one for one in named if any(needs(row, one) for row in members)]
        own = sum(target.row.spec.app == app for target in needed)
        needed.sort(key=lambda target: target.row.spec.app != app)
        room = max(own, MOST_TARGETS)
        return Reach({one.service: one for one in needed[:room]}, [*missed.values()], needed[room:])

    def _offers(self, app: str) -> Iterator[tuple[Target, str]]:
        """Yield the targets that have a name for an application, in the order in which they get it."""
        members = self._members[app]
        yield from ((one, name) for one in self._namespaces.get(app, ()) for name in one.names)
        newest = {  # a service that failed stays on record beside the one that was deployed in its place
            row.spec.name: row for row in members if row.spec.names != () and _has_name(row)
        }
        services = [(row.spec, workload_target(row, _engine_names(row.spec))) for row in newest.values()]
        # No service address may hide a name of the engine.
        yield from ((target, spec.own_name) for spec, target in services if spec.together)
        yield from ((target, name) for _, target in services for name in target.of_engine)
        yield from ((target, spec.own_name) for spec, target in services)
        for spec, target in services:
            yield from ((target, name.lower()) for name in spec.names or () if "/" not in name)
        joined = {network for row in members for network, _ in self._shared_by(row)}
        for row, network, name in () if app.startswith(PROXY_APP) else self._shared:
            if not network or (network in joined and row.spec.app != app):
                yield workload_target(row, _engine_names(row.spec) if row.spec.app == app else ()), name
        if app in self._namespaces:
            yield from ((target, name) for target in self._of_others(app) for name in target.names)

    def _of_others(self, app: str) -> Iterator[Target]:
        """Yield the oldest targets of other namespaces, and those to which an external name of one leads."""
        for targets in self._across.values():
            yield from islice((target for target in targets if target.row.spec.app != app), _MOST_OFFERED)
        for own in self._namespaces[app]:
            yield from (target for target in _chain(own, self._across_by_name) if target.row.spec.app != app)

    def _shared_by(self, row: WorkloadRecord) -> Iterable[tuple[str, str]]:
        return () if row.workload_id in self._ended else shared_names(row.spec)

    def _borders(self, target: Target) -> set[frozenset[str]]:
        return {self._scopes_of(backend.row) for backend in target.backends}

    def _scopes_of(self, row: WorkloadRecord) -> frozenset[str]:
        if row.workload_id not in self._scopes_by_id:
            scopes = (scope for scope in self._scopes if has_workload(scope, row.spec))
            self._scopes_by_id[row.workload_id] = frozenset(scopes)
        return self._scopes_by_id[row.workload_id]


def _has_name(row: WorkloadRecord) -> bool:
    """Return whether its application finds a workload; a daemon keeps its name while its callers stop."""
    return serves(row) or row.spec.mode is Mode.DAEMON or bool(row.spec.together and not row.stopping)


def _list_joined(spec: WorkloadSpec) -> set[str]:
    """Return the networks that a workload has chosen in its application; none if it has not chosen."""
    together = spec.one_off.together if spec.one_off else spec.together
    joined = {network.name for network in together.networks} if together else set()
    return joined or ({""} if spec.container and spec.container.own_networks else set())


def _shares_network(caller: WorkloadSpec, joined: Collection[str], target: Target) -> bool:
    """Return whether a target is in a network of a caller, whose networks in its app are ``joined``."""
    if "" not in joined:  # only that network has service addresses
        return False
    other = target.row.spec
    if other.app == app_of(caller):
        return not (_list_joined(other) or {""}).isdisjoint(joined)
    shared = {"", *(network for network, _ in shared_names(caller))}
    # A one-off task has no names, and its service has chosen the network for other apps.
    return bool(caller.one_off) or any(network in shared for network, _ in shared_names(other))


def _told(target: Target, name: str) -> str:
    """Return under which name people hear of a target: the names of a Service are forms of one."""
    return name if target.kind is TargetKind.WORKLOAD else ""


def _chain(target: Target, by_name: Mapping[str, Target]) -> list[Target]:
    """Return the targets through which an external name leads; none if they form a loop."""
    chain: dict[str, Target] = {}
    while (following := by_name.get(target.external)) and following.service != target.service:
        if "." not in target.external and following.row.spec.app != target.row.spec.app:
            break  # a short name counts in its own namespace alone
        if following.service in chain or len(chain) == _LONGEST_CHAIN:
            return []
        chain[following.service] = target = following
    return [*chain.values()]


def _named(holders: Mapping[str, Target]) -> Iterator[Target]:
    """Yield each target with the names that it has got; an address that two have stays with the first."""
    names, targets = defaultdict[str, list[str]](list), dict[str, Target]()
    for name, holder in holders.items():
        end = (holder, *_chain(holder, holders))[-1]
        target = holder if end.leads_inward else end
        names[target.service].append(name)
        targets.setdefault(target.service, target)
    addresses: dict[str, str] = {}
    for key, target in targets.items():
        address = target.cluster_ip if addresses.setdefault(target.cluster_ip, key) == key else ""
        yield target._replace(names=(*names[key],), cluster_ip=address)


def needs(caller: WorkloadRecord, target: Target) -> bool:
    """Return whether a workload finds a target by a service address; it needs none for itself."""
    has_more = target.cluster_ip or target.kind is TargetKind.REPLICA  # from which it has its full host name
    has_all = is_together(caller.spec) and {*target.names} <= {*target.of_engine} and not has_more
    is_itself = target.kind is TargetKind.WORKLOAD and caller.workload_id == target.row.workload_id
    return finds_names(caller.spec) and not (has_all or is_itself)


def _engine_names(spec: WorkloadSpec) -> tuple[str, ...]:
    return tuple(name.lower() for name in spec.together.names) if spec.together else ()
