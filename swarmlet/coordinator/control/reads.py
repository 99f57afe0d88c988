"""Handlers that show one thing: the cluster, a token, a node, a workload. ``lists.py`` lists."""

from __future__ import annotations

from msgspec.structs import replace

from swarmlet.coordinator.control import lookup
from swarmlet.coordinator.control.access.roles import Role
from swarmlet.coordinator.control.call import Call
from swarmlet.coordinator.control.images.pushed import with_other_tags
from swarmlet.coordinator.control.published_ports import status_of, with_ports
from swarmlet.coordinator.joining.pairings import Pairing
from swarmlet.coordinator.scheduling.pending_reasons import Prospect, prospect_of
from swarmlet.coordinator.views.nodes import claims_of, node_view, pairing_view, token_view
from swarmlet.coordinator.views.workloads import with_left_out, workload_view
from swarmlet.model.records import NodeRecord, TokenRecord, WorkloadRecord
from swarmlet.model.rollout import Obstacle
from swarmlet.model.spec import Mode
from swarmlet.model.views import (
    ClusterView,
    NodeView,
    PairingView,
    RoundTripView,
    TokenView,
    WorkloadView,
)


async def cluster(call: Call) -> ClusterView:
    """``GET /v1/cluster``."""
    reach = call.services.reach()
    view = await call.services.overview()
    return view if reach is None else replace(view, api=reach.endpoints)


async def token(call: Call) -> TokenView:
    """``GET /v1/tokens/{jti}``."""
    return show_token(call, await lookup.token(call))


async def node(call: Call) -> NodeView:
    """``GET /v1/nodes/{ref}``."""
    return show_node(call, await lookup.node(call))


async def round_trip(call: Call) -> RoundTripView:
    """``GET /v1/nodes/{ref}/rtt/{other}``: the state and the round-trip time from one node to another."""
    source, other = await lookup.member(call), await lookup.member(call, "other")
    answer = await call.services.mesh.measure(source, other)
    return RoundTripView(
        node=source.name,
        to=other.name,
        state=answer.state or None,
        rtt_ms=answer.rtt_us / 1000 if answer.rtt_us else None,
    )


async def workload(call: Call) -> WorkloadView:
    """``GET /v1/workloads/{ref}``."""
    return await with_other_tags(call.services.store, show_workload(call, lookup.workload(call)))


# ---- shared with the handlers that change something


def show_token(call: Call, row: TokenRecord) -> TokenView:
    """Return a token's view."""
    services = call.services
    return token_view(row, claims_of(row), services.cluster.nodes, services.clock.wall_ms())


def show_pairing(call: Call, pairing: Pairing) -> PairingView:
    """Return the view of a device that asks for approval."""
    return pairing_view(pairing, call.services.clock.boot())


def show_node(call: Call, row: NodeRecord) -> NodeView:
    """Return a node's view."""
    services, uid = call.services, row.node_uid
    return node_view(
        services.cluster.with_reported_devices(row),
        services.cluster.live_on(uid),
        services.members.heartbeats([uid]).get(uid),
        services.members.suspicions().get(uid),
        services.mesh.members([uid]).get(uid),
        services.clock.wall_ms(),
        services.cluster.ailments.get(uid, ()),
        services.node_updates.version,
    )


def show_workload(call: Call, row: WorkloadRecord) -> WorkloadView:
    """Return a workload's view; only administrators see the values of its environment."""
    services = call.services
    cluster, row = services.cluster, services.planning.explained(row)
    prospect = prospect_of(cluster, row) if row.workload_id in cluster.waiting else Prospect(None)
    if prospect.waits_for is None and row.rollout.obstacle is Obstacle.NO_FIT:
        prospect = Prospect(None, prospect_of(cluster, row).remedy)
    placement = services.planning.placement(row.workload_id)
    view = workload_view(cluster, row, placement, status_of(services, row), prospect)
    if row.spec.mode is Mode.DAEMON and not row.stopping:
        view = with_left_out(view, cluster, row)
    if call.role >= Role.ADMIN:
        view = replace(view, spec=cluster.whole_spec(row.workload_id, view.version))
    return with_ports(services, row, view) if row.spec.ports else view
