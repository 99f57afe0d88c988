"""Handlers for tokens, which may replace a node, and for new names of nodes."""

from __future__ import annotations

from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.coordinator.control import lookup
from swarmlet.coordinator.control.call import Call
from swarmlet.coordinator.joining.admission_rules import Ceiling
from swarmlet.coordinator.joining.node_replacement import consequences, inheriting, naming
from swarmlet.coordinator.store import queries
from swarmlet.coordinator.store.apply import node_replacement
from swarmlet.coordinator.store.commands import RenameNode
from swarmlet.coordinator.views.nodes import claims_of
from swarmlet.errors import invalid_request
from swarmlet.model.membership import RETURNED
from swarmlet.model.names import is_node_name, to_node_name
from swarmlet.model.records import NodeRecord
from swarmlet.model.requests import MintRequest, RenameRequest
from swarmlet.model.views import MintedView, RenamedView


async def mint(call: Call) -> MintedView:
    """``POST /v1/tokens``: sign and record a token."""
    request: MintRequest = call.body
    services = call.services
    if request.labels or request.replace is not UNSET:
        await _require_format(call)
    if request.replace is UNSET:
        minted = await services.mint(request, call.actor, call.key)
        return replace(minted, notes=_about_agent(call, minted))
    node = await lookup.named_whole(call, request.replace)
    minted = await services.mint(inheriting(request, node, await _ceiling(call, node)), call.actor, call.key)
    notes = (*consequences(services.cluster, node), *_about_agent(call, minted))
    return replace(minted, replaces=node.name, notes=notes)


def _about_agent(call: Call, minted: MintedView) -> tuple[str, ...]:
    """Return a warning if a token's device would fetch an agent whose update is halted."""
    halts = () if minted.installer is None else call.services.node_updates.notes()
    return tuple(f"the agent that the line installs may be faulty: {halt}" for halt in halts)


async def rename_node(call: Call) -> RenamedView:
    """``POST /v1/nodes/{ref}/rename``."""
    request: RenameRequest = call.body
    services, node = call.services, await lookup.member(call)
    if not is_node_name(request.name):
        detail = f"{request.name!r} is no name of a node: it has small letters, digits and inner hyphens"
        raise invalid_request(
            detail, f"stratoswarm nodes rename {node.name} {to_node_name(request.name) or 'NAME'}"
        )
    await _require_format(call)
    await services.state_writer.apply(
        RenameNode(
            at_ms=services.clock.wall_ms(),
            actor=call.actor,
            key=call.key,
            intent=f"{node.node_uid} {request.name}",
            node_uid=node.node_uid,
            was=node.name,
            to=request.name,
        )
    )
    services.members.resettle(node.node_uid)
    workloads = naming(services.cluster, node, replace(node, name=request.name))
    return RenamedView(node_uid=node.node_uid, name=request.name, was=node.name, workloads=tuple(workloads))


async def _ceiling(call: Call, node: NodeRecord) -> Ceiling:
    """Return what a node's token allowed; a restored database may lack the token."""
    token = None if node.jti == RETURNED else await call.services.store.read(queries.token, node.jti)
    return Ceiling((), ()) if token is None else Ceiling.of(claims_of(token))


async def _require_format(call: Call) -> None:
    """Refuse while another coordinator would apply the command differently."""
    if call.services.group is not None:
        await call.services.group.prepare(node_replacement.FORM, ())
