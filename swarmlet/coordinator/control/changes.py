"""Handlers that change something. Each is one command with the request's key: a repeat changes nothing."""

from __future__ import annotations

import secrets

from swarmlet.coordinator.control import lookup, volumes
from swarmlet.coordinator.control.access.permissions import permitted
from swarmlet.coordinator.control.access.roles import Role
from swarmlet.coordinator.control.call import Call
from swarmlet.coordinator.control.contents import refuse_missing
from swarmlet.coordinator.control.deployments.stored_specs import sealer_for
from swarmlet.coordinator.control.images.pushed import with_image
from swarmlet.coordinator.control.reads import show_node, show_pairing, show_token, show_workload
from swarmlet.coordinator.control.secrets import with_secrets
from swarmlet.coordinator.feasibility.user_scopes import key_of
from swarmlet.coordinator.host import zones
from swarmlet.coordinator.joining.token_claims import capability
from swarmlet.coordinator.store import queries
from swarmlet.coordinator.store.commands import (
    AllowHardware,
    LabelNode,
    ReadmitNode,
    RemoveNode,
    RevokeToken,
    SetAvailability,
    SetPairing,
)
from swarmlet.coordinator.store.work_commands import StopWorkload, SubmitWorkload
from swarmlet.errors import Code, error, invalid_request
from swarmlet.manifests.shared_volumes import sharing_faults
from swarmlet.manifests.validation import workload_spec
from swarmlet.model.membership import Availability, NodeState
from swarmlet.model.requests import (
    ApproveRequest,
    AvailabilityRequest,
    EventRequest,
    LabelsRequest,
    PairingRequest,
    ReadmitRequest,
    RevokeRequest,
)
from swarmlet.model.steps import all_env
from swarmlet.model.views import (
    ClusterView,
    EventList,
    NodeView,
    PairingView,
    TokenView,
    WorkloadView,
)
from swarmlet.model.workload import WorkloadSpec
from swarmlet.model.workload_requests import SubmitRequest


async def revoke_token(call: Call) -> TokenView:
    """``POST /v1/tokens/{jti}/revoke``."""
    request: RevokeRequest = call.body
    row = await lookup.token(call)
    await call.services.state_writer.apply(
        RevokeToken(at_ms=_now_ms(call), actor=call.actor, key=call.key, jti=row.jti, cascade=request.cascade)
    )
    current = await call.services.store.read(queries.token, row.jti)
    return show_token(call, current or row)


async def set_pairing(call: Call) -> ClusterView:
    """``POST /v1/cluster/pairing``: let devices without a token ask for approval, or not."""
    request: PairingRequest = call.body
    await call.services.state_writer.apply(
        SetPairing(at_ms=_now_ms(call), actor=call.actor, key=call.key, on=request.on)
    )
    return await call.services.overview()


async def approve(call: Call) -> PairingView:
    """``POST /v1/pairings/{ref}/approve``: mint a token for a device that waits."""
    request: ApproveRequest = call.body
    pairing = call.services.pairing.find(call.params["ref"])
    await call.services.pairing.approve(pairing, request.allow, call.actor)
    return show_pairing(call, pairing)


async def deny(call: Call) -> PairingView:
    """``POST /v1/pairings/{ref}/deny``. No command: the log stores no requests of strangers (D4)."""
    pairing = call.services.pairing.find(call.params["ref"])
    await call.services.pairing.deny(pairing)
    return show_pairing(call, pairing)


async def post_event(call: Call) -> EventList:
    """``POST /v1/events``: send a text to every member once. No command: the log does not store it."""
    request: EventRequest = call.body
    call.services.mesh.broadcast(request.text, call.key)
    return EventList(items=())


async def remove_node(call: Call) -> NodeView:
    """``DELETE /v1/nodes/{ref}``; with ``block``, its hardware may not come back until it is allowed."""
    row = await lookup.named_whole(call)
    hint = f"stratoswarm nodes drain {row.name}  moves it away first"
    if row.state is not NodeState.READY:
        hint = (
            f"{row.name} is {row.state}: start it and drain it, or first bring a backup to another node by"
            "  stratoswarm volume restore FILE --to NODE --replace"
        )
    await volumes.leave(call, row, hint, agreed=call.flag("leave-volumes"))
    await call.services.state_writer.apply(
        RemoveNode(
            at_ms=_now_ms(call),
            actor=call.actor,
            key=call.key,
            node_uid=row.node_uid,
            block=call.flag("block"),
        )
    )
    current = await call.services.store.read(queries.node, row.node_uid)
    return show_node(call, current or row)


async def allow_node(call: Call) -> NodeView:
    """``POST /v1/nodes/{ref}/allow``: remove the block of a removed node's hardware."""
    row = await lookup.removed(call)
    await call.services.state_writer.apply(
        AllowHardware(at_ms=_now_ms(call), actor=call.actor, key=call.key, node_uid=row.node_uid)
    )
    return show_node(call, row)


async def readmit_node(call: Call) -> NodeView:
    """``POST /v1/nodes/{ref}/readmit``: let a node renew after its grace period."""
    request: ReadmitRequest = call.body
    row = await lookup.member(call)
    try:
        allow = tuple(capability(word) for word in request.allow)
    except ValueError as fault:
        raise invalid_request(str(fault), "--allow docker") from fault
    await call.services.state_writer.apply(
        ReadmitNode(at_ms=_now_ms(call), actor=call.actor, key=call.key, node_uid=row.node_uid, allow=allow)
    )
    call.services.members.resettle(row.node_uid)
    return show_node(call, call.services.cluster.nodes[row.node_uid])


async def label_node(call: Call) -> NodeView:
    """``PATCH /v1/nodes/{ref}/labels``; only administrators set labels that limit who may use a node."""
    request: LabelsRequest = call.body
    scope_labels = {
        key_of(principal.scope) for principal in call.services.cluster.people.everybody() if principal.scope
    }
    if call.role < Role.ADMIN and (reserved := sorted(scope_labels & request.labels.keys())):
        raise error(Code.LABEL_OF_A_SCOPE, label=reserved[0])
    row = await lookup.member(call)
    await call.services.state_writer.apply(
        LabelNode(
            at_ms=_now_ms(call), actor=call.actor, key=call.key, node_uid=row.node_uid, labels=request.labels
        )
    )
    return show_node(call, call.services.cluster.nodes[row.node_uid])


async def set_availability(call: Call) -> NodeView:
    """``POST /v1/nodes/{ref}/availability``."""
    request: AvailabilityRequest = call.body
    row = await lookup.member(call)
    if request.availability is Availability.DRAINING:
        hint = f"stratoswarm nodes drain {row.name}  takes it along"
        await volumes.leave(call, row, hint, agreed=request.leave_volumes)
    await call.services.state_writer.apply(
        SetAvailability(
            at_ms=_now_ms(call),
            actor=call.actor,
            key=call.key,
            node_uid=row.node_uid,
            availability=request.availability,
        )
    )
    return show_node(call, call.services.cluster.nodes[row.node_uid])


async def submit(call: Call) -> WorkloadView:
    """``POST /v1/workloads``."""
    workload_id = secrets.token_hex(8)
    spec = await submitted_spec(call, workload_id)
    await refuse_missing(call.services, [spec])
    asked = (await sealer_for(call.services, [spec])).asked(workload_id, spec)
    result = await call.services.state_writer.apply(
        SubmitWorkload(
            at_ms=_now_ms(call),
            actor=call.actor,
            key=call.key,
            intent=call.intent(secret=bool(all_env(spec))),
            workload_id=workload_id,
            spec=asked.spec,
            env=asked.env,
        )
    )
    # A repeated request returns the workload of the first one.
    row = call.services.cluster.workloads.get(result.workloads[0])
    if row is None:
        raise error(Code.WORKLOAD_NOT_FOUND, name=result.workloads[0])
    return show_workload(call, row)


async def submitted_spec(call: Call, workload_id: str) -> WorkloadSpec:
    """Return the workload of a ``SubmitRequest`` with what the cluster adds to it, or raise its refusal."""
    request: SubmitRequest = call.body
    store = call.services.store
    for fault in sharing_faults((request,), ""):
        raise invalid_request(fault.detail, "stratoswarm deploy FILE")
    (allowed,) = await permitted(call, [workload_spec(request, workload_id)])
    spec = await with_secrets(store, await with_image(store, allowed))
    zones.refuse_unknown([spec])
    call.services.publishing.refuse_taken([spec])
    call.services.publishing.refuse_shared([spec])
    return spec


async def stop(call: Call) -> WorkloadView:
    """``POST /v1/workloads/{ref}/stop``."""
    row = lookup.workload(call)
    await call.services.state_writer.apply(
        StopWorkload(at_ms=_now_ms(call), actor=call.actor, key=call.key, workload_id=row.workload_id)
    )
    return show_workload(call, call.services.cluster.workloads[row.workload_id])


def _now_ms(call: Call) -> int:
    return call.services.clock.wall_ms()
