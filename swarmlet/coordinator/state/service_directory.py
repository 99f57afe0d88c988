"""Decides which workloads each application reaches by name. Pure.

An application finds its own workloads, those with a name such as ``/db``, and those with a name such as
``proxy/web`` if it has a name in the network ``proxy`` too. A namespace of Kubernetes also finds the Services
of all namespaces, and the proxy finds what has a domain. Its own names come first, then older ones.
No name leads from a workload that a limited person may enter to one that is hidden from that person.
"""

from __future__ import annotations

from bisect import insort
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from functools import cached_property
from itertools import islice
from typing import Final, NamedTuple

from swarmlet.coordinator.feasibility.user_scopes import has_workload
from swarmlet.coordinator.state.domains import Site, list_vacant, place_of, sites_of, with_certificates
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


class _Index(dict[str, list[WorkloadRecord]]):
    """Workloads by some key, oldest first; a key goes with its last workload."""

    def enter(self, key: str, row: WorkloadRecord) -> None:
        insort(self.setdefault(key, []), row, key=_rank_by_age)

    def leave(self, key: str, row: WorkloadRecord) -> None:
        self[key] = [other for other in self[key] if other is not row]
        if not self[key]:
            del self[key]


class ServiceDirectory:
    """The names of some workloads, for people who are limited to ``scopes``.

    The workloads whose ids are in ``ended`` keep their names within their application, and share none.
    Those of ``stopped`` keep only the paths of their domains. No workload gets the domain ``dashboard``.
    After a change it works out anew only what the applications find that the change can concern.
    """

    def __init__(
        self,
        workloads: Iterable[WorkloadRecord],
        scopes: Collection[str] = (),
        ended: Collection[str] = (),
        stopped: Iterable[WorkloadRecord] = (),
        dashboard: str = "",
    ) -> None:
        self.scopes, self.dashboard = scopes, dashboard
        self._stopped = [*stopped]
        self._rows: dict[str, WorkloadRecord] = {}
        self._ended: set[str] = set()
        self._scopes_by_id: dict[str, frozenset[str]] = {}
        #: The workloads by their applications, by their names, and by the networks in which they have names.
        self._members, self._namesakes, self._sharing = _Index(), _Index(), _Index()
        #: The workloads that have domains, by their names.
        self._claimants = _Index()
        #: The targets of each namespace for itself, and for the others by their scopes and by name.
        self._namespaces: dict[str, list[Target]] = {}
        self._across = defaultdict[frozenset[frozenset[str]], list[Target]](list)
        self._across_by_name: dict[str, Target] = {}
        self._with_unready: set[str] = set()
        self._reaches: dict[str, Reach] = {}
        #: The applications that find each workload, and the workloads that each application finds.
        self._callers: dict[str, set[str]] = {}
        self._called: dict[str, set[str]] = {}
        #: The applications and networks whose workloads have changed since the last question.
        self._touched_apps: set[str] = set()
        self._touched_networks: set[str] = set()
        #: The applications whose targets are missing in ``_callers``, and those for ``take_changed_apps``.
        self._uncounted: set[str] = set()
        self._changed: set[str] = set()
        for row in workloads:
            self.put_workload(row, has_ended=row.workload_id in ended)

    # ---- changes

    def put_workload(self, row: WorkloadRecord, *, has_ended: bool = False) -> None:
        """Add a workload, or replace the one with its id."""
        self.drop_workload(row.workload_id)
        self._rows[row.workload_id] = row
        if has_ended:
            self._ended.add(row.workload_id)
        for index, key in self._list_entries(row):
            index.enter(key, row)
        self._touch_workload(row)

    def drop_workload(self, workload_id: str) -> None:
        """Remove a workload if it is here."""
        if (row := self._rows.pop(workload_id, None)) is None:
            return
        self._touch_workload(row)
        for index, key in self._list_entries(row):
            index.leave(key, row)
        self._ended.discard(workload_id)
        self._scopes_by_id.pop(workload_id, None)

    def put_stopped(self, stopped: Iterable[WorkloadRecord]) -> None:
        """Replace the workloads that keep only the paths of their domains."""
        self._stopped = [*stopped]
        self._forget_sites()

    def take_changed_apps(self) -> set[str]:
        """Return the applications that find other targets, or are found otherwise, since the last call."""
        self._count_callers()
        changed, self._changed = self._changed, set()
        return changed

    def _list_entries(self, row: WorkloadRecord) -> Iterator[tuple[_Index, str]]:
        """Yield each index that has a workload, with the key."""
        yield self._namesakes, row.spec.name
        if row.spec.domains:
            yield self._claimants, row.spec.name
        if app := app_of(row.spec):
            yield self._members, app
            yield from ((self._sharing, network) for network in dict(self._shared_by(row)))

    def _touch_workload(self, row: WorkloadRecord) -> None:
        """Note whom a workload concerns; the indexes have to list it."""
        if row.spec.name in self._claimants:
            self._forget_sites()
        if app := app_of(row.spec):
            self._touched_apps.add(app)
            self._touched_networks.update(network for network, _ in self._shared_by(row) if serves(row))

    def _forget_sites(self) -> None:
        self._touched_apps.add(PROXY_APP)
        for name in ("sites", "site_at", "brought"):
            vars(self).pop(name, None)

    def _forget_reaches(self) -> None:
        """Forget what those applications find that the last changes concern."""
        if not self._touched_apps:
            return
        apps, self._touched_apps = self._touched_apps, set()
        if sum(map(self._update_namespace, apps)):
            self._offer_namespaces()
            apps.update(self._namespaces)
        for network in self._touched_networks:
            joined = (app_of(row.spec) for row in self._sharing.get(network, ()))
            apps.update(joined if network else self._members)
        self._touched_networks.clear()
        for app in apps:
            self._reaches.pop(app, None)
        self._uncounted |= apps
        self._changed |= apps

    def _update_namespace(self, app: str) -> bool:
        """Make the targets of an application with pods; return whether it has such targets, or had them."""
        before, members = self._namespaces.pop(app, []), self._members.get(app, ())
        self._with_unready -= _list_unready(before)
        if any(row.spec.pod for row in members):
            from swarmlet.coordinator.state.namespace_targets import namespace_targets  # noqa: PLC0415 - few clusters have any

            self._namespaces[app] = namespace_targets(app, members)
            self._with_unready |= _list_unready(self._namespaces[app])
        return bool(before or self._namespaces.get(app))

    def _offer_namespaces(self) -> None:
        """List the targets of all namespaces as the others have them."""
        from swarmlet.coordinator.state.namespace_targets import from_outside  # noqa: PLC0415 - few clusters have any

        across = (from_outside(app, one) for app, own in sorted(self._namespaces.items()) for one in own)
        self._across.clear()
        self._across_by_name.clear()
        for target in sorted(across, key=lambda one: (one.kind is TargetKind.REPLICA, one.row.created_ms)):
            self._across[frozenset(self._borders(target))].append(target)
            self._across_by_name |= dict.fromkeys(target.names, target)

    def _count_callers(self) -> None:
        """Enter the targets of the applications that changed; the first and the last caller are changes."""
        self._forget_reaches()
        while self._uncounted:
            app = self._uncounted.pop()
            found = {key for target in self.reach_of(app).targets.values() for key in target.workload_ids}
            for key in found ^ self._called.pop(app, set()):
                was_found = key in self._callers
                if callers := self._callers.pop(key, set()) ^ {app}:
                    self._callers[key] = callers
                if was_found != bool(callers) and key in self._rows:
                    self._changed.add(app_of(self._rows[key].spec))
            if found:
                self._called[app] = found

    # ---- questions

    def reach_of(self, app: str) -> Reach:
        """Return what an application finds."""
        self._forget_reaches()
        if app in self._members and app not in self._reaches:
            self._reaches[app] = self._reach(app)
        return self._reaches.get(app, _NOTHING)

    def service(self, full_name: str) -> Target | None:
        """Return a Service of Kubernetes that selects a workload."""
        self._forget_reaches()
        target = self._across_by_name.get(full_name)
        return target if target and target.kind is TargetKind.SERVICE else None

    def services_of(self, row: WorkloadRecord) -> list[Target]:
        """Return the Services of Kubernetes that select a workload."""
        self._forget_reaches()
        targets = self._namespaces.get(app_of(row.spec), ())
        return [
            one for one in targets if one.kind is TargetKind.SERVICE and row.workload_id in one.workload_ids
        ]

    @property
    def callers(self) -> Mapping[str, Collection[str]]:
        """The applications that find each workload, by its id."""
        self._count_callers()
        return self._callers

    @property
    def proxies(self) -> list[WorkloadRecord]:
        """The workload that serves the domains, if there is one; a new proxy stops those before it."""
        return [row for row in self._members.get(PROXY_APP, ()) if not row.stopping]

    @cached_property
    def sites(self) -> Sequence[Site]:
        """The domains, each with its workloads."""
        rows = sorted((row for name in self._claimants for row in self._namesakes[name]), key=_rank_by_age)
        sites = sites_of(rows, self._ended, self._stopped)
        return [site for site in sites if site.domain.name != self.dashboard]

    def list_vacant_sites(self) -> list[Site]:
        """Return the domains of stopped apps that nothing else serves; only the proxy knows of these."""
        return list_vacant({self.dashboard, *(site.domain.name for site in self.sites)}, self._stopped)

    @cached_property
    def site_at(self) -> Mapping[tuple[str, str, bool], Site]:
        """The sites, by the :func:`place_of` their domains."""
        return {place_of(site.domain): site for site in self.sites}

    @cached_property
    def brought(self) -> Mapping[str, Domain]:
        """The domain that brings the certificate of each name, if one does."""
        return with_certificates(site.domain for site in self.sites)

    @property
    def with_unready(self) -> Collection[str]:
        """The ids of the workloads whose replicas have a name before they are ready."""
        self._forget_reaches()
        return self._with_unready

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
            if self.scopes and row.spec.app != app and (len(borders) > 1 or self._borders(target) != borders):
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
        # On a device, the engine alone resolves its fleet's names, so none leads to another device.
        needed = [one for one in named if not one.row.fleet_role and any(needs(row, one) for row in members)]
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
        for row, network, name in () if app.startswith(PROXY_APP) else self._list_shared({"", *joined}):
            if not network or (network in joined and row.spec.app != app):
                yield workload_target(row, _engine_names(row.spec) if row.spec.app == app else ()), name
        if app in self._namespaces:
            yield from ((target, name) for target in self._of_others(app) for name in target.names)

    def _list_shared(self, networks: Iterable[str]) -> list[tuple[WorkloadRecord, str, str]]:
        """Return all shared names, each after its network, of the services in some networks, oldest first."""
        rows = {row.workload_id: row for key in sorted(networks) for row in self._sharing.get(key, ())}
        serving = sorted(
            (row for row in rows.values() if serves(row) and not row.fleet_role), key=_rank_by_age
        )
        return [(row, *name) for row in serving for name in self._shared_by(row)]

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
        if row.fleet_role:  # its technicians see it, but decide nothing about what it reaches
            return frozenset()
        if (scopes := self._scopes_by_id.get(row.workload_id)) is None:
            scopes = frozenset(scope for scope in self.scopes if has_workload(scope, row.spec))
            if row.workload_id in self._rows:  # nothing would remove those of a task with a stand-in
                self._scopes_by_id[row.workload_id] = scopes
        return scopes


def _rank_by_age(row: WorkloadRecord) -> tuple[int, str]:
    return row.created_ms, row.spec.name


def _list_unready(targets: Iterable[Target]) -> set[str]:
    """Return the ids of the workloads to whose replicas some targets lead before those are ready."""
    return {one.row.workload_id for target in targets for one in target.backends if one.unready}


def _has_name(row: WorkloadRecord) -> bool:
    """Return whether its application finds a workload; a daemon keeps its name while its callers stop."""
    return serves(row) or row.spec.mode is Mode.DAEMON or bool(row.spec.together and not row.stopping)


def _list_joined(spec: WorkloadSpec) -> set[str]:
    """Return the networks that a workload has chosen in its application; none if it has not chosen."""
    together = spec.one_off.together if spec.one_off else spec.together
    joined = {network.name for network in together.networks} if together else set()
    return joined or ({""} if spec.container and spec.container.own_networks else set())


def shares_network(caller: WorkloadSpec, target: Target) -> bool:
    """Return whether a target is in a network of a caller; one that has chosen none is in all."""
    joined = _list_joined(caller)
    return not joined or _shares_network(caller, joined, target)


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
