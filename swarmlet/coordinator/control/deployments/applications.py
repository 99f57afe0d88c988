"""Completes the workloads of a deployment: their names in the cluster, and the node that they share. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.coordinator.control.deployments.app_volumes import (
    list_app_volumes,
    list_unrecorded,
    mount_stored,
)
from swarmlet.coordinator.control.deployments.renames import find_renames
from swarmlet.coordinator.feasibility.facts import demand_of
from swarmlet.coordinator.feasibility.filters import unmet
from swarmlet.coordinator.scheduling.colocation import (
    AppPlacement,
    Best,
    best_node,
    best_place,
    find_seat,
    members_of,
    runs_on,
)
from swarmlet.coordinator.scheduling.node_pool import NodePool
from swarmlet.coordinator.scheduling.pending_reasons import last_resort, remedy
from swarmlet.coordinator.scheduling.volume_affinity import home_of
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.instances import list_history
from swarmlet.coordinator.state.names import unique_name
from swarmlet.coordinator.state.volume_owners import refuse_lost_name, refuse_name_of_app
from swarmlet.errors import Code, error, invalid_request
from swarmlet.manifests.shared_volumes import with_owners
from swarmlet.model.names import few
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.requests import DeployRequest
from swarmlet.model.warning_classes import Harmless, WarningText
from swarmlet.model.workload import WorkloadSpec

_SPREAD: Final = (
    "request fewer resources, or spread the app over several nodes with  x-together: false  (for Kubernetes"
    " manifests:  --without limits  or  --spread)"
)


class Layout(NamedTuple):
    """The workloads of a deployment, as the cluster stores them.

    Attributes:
        specs: The workloads.
        renamed: The new name of each service that one of them renames.
        volumes: The volumes of the whole app that its instance has yet to record.
    """

    specs: list[WorkloadSpec]
    renamed: Mapping[str, str] = {}
    volumes: Mapping[str, str] = {}


def lay_out(cluster: ClusterState, request: DeployRequest, specs: Iterable[WorkloadSpec]) -> Layout:
    """Give the workloads of a request their names on nodes, and the stored volumes of their app.

    They do not run together if earlier versions left their data on several nodes: no data moves by itself.
    """
    requested, app = list(specs), request.app
    if not app:
        for spec in requested:
            refuse_name_of_app(cluster, spec)
        return Layout(requested)
    requested = _with_replicas_of_mains(cluster, app, requested)
    for spec in requested:
        refuse_lost_name(cluster.whole, app, spec.name)
    names = {spec.name: unique_name(cluster.whole, app, spec.name) for spec in requested}
    volumes = list_app_volumes(cluster, request, requested)
    renames = find_renames(cluster, request, {names[spec.name]: spec for spec in requested}, volumes)
    homes = _homes(cluster, app, [spec.name for spec in requested if spec.together])
    is_spread = len({uid for uid, row, _ in homes if not request.prune or row.spec.own_name in names}) > 1
    named = _named(cluster, app, requested, {**names, **renames.names}, is_spread=is_spread)
    named = mount_stored(named, volumes)
    instance = cluster.apps.instances.get(cluster.apps.find_instance(app))
    return Layout(named, renames.services, list_unrecorded(instance, named, volumes))


def _with_replicas_of_mains(
    cluster: ClusterState, app: str, specs: Sequence[WorkloadSpec]
) -> list[WorkloadSpec]:
    """Return workloads in which each sidecar has as many replicas as its main workload.

    Raises:
        SwarmletError: ``SWL-608``: neither the application nor ``specs`` have that workload.
    """
    running = (
        replace(row.spec, replicas=row.wanted)
        for row in members_of(cluster.whole, cluster.apps.find_instance(app))
    )
    known = {spec.own_name: spec for spec in (*running, *specs)}
    counts = {name: spec.replicas for name, spec in known.items() if spec.together and not spec.sidecar_of}
    for spec in specs:
        if spec.sidecar_of and spec.sidecar_of not in counts:
            detail = f"{spec.name} is a sidecar of {spec.sidecar_of}, and {app} has no such main workload"
            raise invalid_request(
                detail,
                "set sidecar_of to a workload that runs together with the rest of its app, and is not"
                " itself a sidecar",
            )
    return [replace(spec, replicas=counts.get(spec.sidecar_of, spec.replicas)) for spec in specs]


def _named(
    cluster: ClusterState,
    app: str,
    specs: Sequence[WorkloadSpec],
    names: Mapping[str, str],
    *,
    is_spread: bool,
) -> list[WorkloadSpec]:
    """Return workloads under their unique ``names``, with the owners that their shared volumes had."""
    before = [row.spec for row in list_history(cluster, cluster.apps.find_instance(app))]
    own = {spec.name: spec.own_name for spec in before} | {unique: name for name, unique in names.items()}
    complete = with_owners(specs, [_renamed(spec, own) for spec in before])
    return [_placed(spec, names, is_spread=is_spread) for spec in complete]


def _renamed(spec: WorkloadSpec, names: Mapping[str, str]) -> WorkloadSpec:
    """Return a workload with other names for itself and for the owners of its volumes."""
    volumes = tuple(
        replace(volume, of=names.get(volume.of, volume.of)) if volume.of else volume
        for volume in spec.volumes
    )
    return replace(spec, name=names[spec.name], volumes=volumes)


def _placed(spec: WorkloadSpec, names: Mapping[str, str], *, is_spread: bool) -> WorkloadSpec:
    together, service = spec.together, spec.name if names[spec.name] != spec.name else UNSET
    if together:
        found_as = tuple(dict.fromkeys((spec.name, *together.names)))
        together = UNSET if is_spread else replace(together, names=found_as)
    options = spec.container
    is_pod = spec.pod and not spec.pod.as_before
    if service and is_pod and options and options.numbered and not options.hostname:  # nodes know only `name`
        options = replace(options, hostname=spec.name)
    return replace(_renamed(spec, names), service=service, together=together, container=options)


def _homes(
    cluster: ClusterState, app: str, joining: Collection[str]
) -> list[tuple[str, WorkloadRecord, int]]:
    """Return the node, workload and replica of the data that has to be together for these workloads."""
    rows = (cluster.workloads[item] for item in sorted(cluster.names.of_app(app)) if joining)
    return [
        (home.node_uid, row, number)
        for row in rows
        if (row.spec.together or row.spec.own_name in joining) and not row.stopping
        for number in row.numbers
        if (home := home_of(cluster, row, number)) is not None
    ]


def why_spread(cluster: ClusterState, app: str, joining: Collection[str]) -> str:
    """Return why workloads, by own names, cannot run together; empty if they can, or must not anyway."""
    homes = _homes(cluster, app, joining)
    nodes = [cluster.nodes[uid] for uid in sorted({uid for uid, _, _ in homes})]
    constraints = [one for _, row, _ in homes for one in demand_of(row.spec).constraints]
    target = next((node for node in nodes if unmet(constraints, node) is None), None)
    if not nodes[1:] or target is None:
        return ""
    _, row, number = next(home for home in homes if home[0] != target.node_uid)
    of_pods = " (with kubectl: delete the Service, and apply it again)" if row.spec.pod else ""
    return (
        f"{few(sorted(joining), 5)} cannot run together on one node, because their data is on"
        f" {few(sorted(node.name for node in nodes), 5)}; move the data to one node, for example with"
        f"  stratoswarm migrate {app}/{row.spec.own_name} --replica {number} --to {target.name}  and deploy"
        f" again{of_pods}"
    )


def refuse_lost_order(cluster: ClusterState, request: DeployRequest, specs: Iterable[WorkloadSpec]) -> None:
    """Refuse Compose services that wait for each other while their data keeps them on several nodes.

    Raises:
        SwarmletError: ``SWL-608``.
    """
    apart = {spec.own_name for spec in specs if not spec.together}
    asking = [one for one in request.workloads if one.together] if request.compose else []
    waiting = sorted(one.name for one in asking if one.name in apart and one.together and one.together.after)
    if waiting and (why := why_spread(cluster, request.app, [one.name for one in asking])):
        detail, _, way = why.partition("; ")
        raise invalid_request(
            f"{detail}, so {few(waiting, 5)} would not wait for its  depends_on",
            f"{way};  or, to start them in any order, add  x-together: false  at the top of the file",
        )


def refuse_limited_neighbours(cluster: ClusterState, app: str, own_names: Collection[str]) -> None:
    """Refuse to add workloads to an app of restricted users, unless the deployment replaces theirs.

    Raises:
        SwarmletError: ``SWL-608``: their workloads could reach the new ones.
    """
    rows = [row for row in map(cluster.workloads.__getitem__, cluster.names.of_app(app)) if not row.stopping]
    others = sorted(row.spec.own_name for row in rows if row.spec.own_name not in own_names)
    if others and all(cluster.people.is_limited(row.created_by) for row in rows):
        raise invalid_request(
            f"the app {app} belongs to the restricted user {rows[0].created_by.partition(':')[2]}, and"
            f" {few(others, 5)} could reach the new workloads",
            "give your app another name, or deploy with  --prune  to remove those workloads",
        )


def limited_neighbours(cluster: ClusterState, app: str, own_names: Collection[str]) -> Iterator[WarningText]:
    """Yield a warning for each further workload of an application that a limited person has made."""
    for row in (cluster.workloads[item] for item in sorted(cluster.names.of_app(app)) if app):
        name = row.spec.own_name
        if not row.stopping and name not in own_names and cluster.people.is_limited(row.created_by):
            yield Harmless.AS_BEFORE.note(
                f"{name}, which belongs to the restricted user {row.created_by.partition(':')[2]}, is"
                f" also in the app {app} and can reach its workloads; to prevent that, run  stratoswarm"
                f" stop {app}/{name}"
            )


def pool_of(cluster: ClusterState) -> NodePool:
    """Return the nodes of a cluster, to try placements on."""
    return NodePool(cluster.groups, cluster.nodes, cluster.loads, (), cluster.conditions)


def seat_for(
    cluster: ClusterState, pool: NodePool, app: str, specs: Sequence[WorkloadSpec]
) -> AppPlacement | None:
    """Return the node for an application that is deployed; ``None`` if its workloads may run anywhere.

    Raises:
        SwarmletError: ``SWL-528``: no node has room for all of it, and no absent one may return with room; or
            its own node never has.
    """
    together = [spec for spec in specs if spec.together]
    if not together:
        return None
    wanted = [(spec, spec.replicas) for spec in together]
    names = few([spec.own_name for spec in together], 5)
    if seat := find_seat(cluster, app, cluster.apps.find_instance(app)):
        refusal = seat.never_fits(cluster, wanted)
        if refusal is not None:
            raise error(
                Code.NO_NODE_FOR_APPLICATION,
                app=app,
                workloads=names,
                reasons=refusal.reason,
                hint="request fewer resources",
            )
        return seat
    best = best_place(cluster, pool, wanted)
    if best.pick is not None:
        return AppPlacement(cluster.nodes[best.pick.node_uid], runs_on(app))
    if best.may_come:
        return AppPlacement(None, best.reason)
    reasons, advice = _why_no_seat(cluster, pool, together, best)
    if any(spec.devices and not spec.pod for spec in together):
        advice += "; if the app does not need its devices, deploy it with  --without devices"
    raise error(Code.NO_NODE_FOR_APPLICATION, app=app, workloads=names, reasons=reasons, hint=advice)


def _why_no_seat(
    cluster: ClusterState, pool: NodePool, together: Sequence[WorkloadSpec], best: Best
) -> tuple[str, str]:
    """Return why no node takes all of these workloads, and the next step."""
    alone = ((spec, best_node(pool, [(spec, 1)])) for spec in together)
    unfit = next(((spec, result) for spec, result in alone if result.pick is None), None)
    if unfit is None and len(together) > 1:
        return best.reason, _SPREAD
    if (advice := remedy(cluster, best.demand)) or unfit is None or len(together) == 1:
        return best.reason, advice or last_resort(cluster, best.demand)
    # Constraints that contradict each other would hide why this workload cannot run anywhere.
    spec, result = unfit
    reasons = f"no node can run {spec.own_name} even by itself: {result.reason}"
    return reasons, remedy(cluster, result.demand) or last_resort(cluster, result.demand)
