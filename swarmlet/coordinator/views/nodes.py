"""Turns rows and readings into the views that users see (``model/views.py``, ``brief_views.py``). Pure."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import NamedTuple

from swarmlet import __version__, _native
from swarmlet.coordinator.feasibility.filters import OVERDUE
from swarmlet.coordinator.joining.admission_rules import GRACE_MS, counts_from_ms
from swarmlet.coordinator.joining.pairings import Pairing
from swarmlet.model.brief_views import MeshNodeView, NodeRow, TokenRow
from swarmlet.model.compatibility import REINSTALL_AGENT, is_supported
from swarmlet.model.constraints import labels_of
from swarmlet.model.health import Reading
from swarmlet.model.low_data import LEASE_MS, LONG_LEASE
from swarmlet.model.membership import PAST, Availability, NodeState
from swarmlet.model.mesh import MeshView, peers_remark
from swarmlet.model.node_conditions import advice, current, explain, is_ill
from swarmlet.model.records import AssignmentRecord, NodeRecord, TokenRecord
from swarmlet.model.releases import is_higher
from swarmlet.model.states import TokenState
from swarmlet.model.views import NodeName, NodeView, PairingView, TokenView
from swarmlet.tokens.claims import Claims

#: Bytes of a token's signature.
_SIGNATURE = 64
#: The value in heartbeats for an unknown temperature.
_NO_TEMPERATURE = -32768
_HEALTH = {0: "ok", 1: "degraded", 2: "failing"}
_LOW_DATA = f"in low-data mode, a failure of the node is detected only after {LEASE_MS // 60000} minutes"

#: The next step for a node that is not ready.
_NEXT_STEP = {
    NodeState.JOINED: "on the node, run  swarmlet run",
    NodeState.SUSPECT: "wait: the node's workloads are moved only if the node goes on to count as down",
    NodeState.DOWN: "check the node's power and network; on the node, run  swarmlet status",
    NodeState.LEFT: "to get the node back, join the device again with a new token",
    NodeState.REVOKED: "to get the node back, run  swarmlet leave  on it, then join it with a new token",
}


class _Report(NamedTuple):
    """A node's last heartbeat, lease and peers, put together."""

    age_ms: int | None
    reading: Reading | None
    ailments: tuple[str, ...]
    reason: str
    mesh: MeshNodeView | None


def _report_of(
    node: NodeRecord,
    heartbeat: tuple[int, Reading] | None,
    twice: str | None,
    peers: MeshView | None,
    reported: tuple[str, ...],
) -> _Report:
    age_ms, reading = (None, None) if heartbeat is None else heartbeat
    ailments = () if reading is None else current(reported, reading.health, reading.disk_free)
    low_data = _LOW_DATA if LONG_LEASE in node.labels and node.state is NodeState.READY else ""
    mesh = None if peers is None or LONG_LEASE in node.labels else _mesh_view(node, peers)
    of_cloud = (
        "; ".join(filter(None, (node.notice, node.profile.cloud.trouble))) if node.profile.cloud else ""
    )
    if twice is not None:
        reason = two_speak(twice)
    elif ailments or low_data or of_cloud or (mesh is not None and mesh.note):
        notes = (node.state_reason, "" if mesh is None else mesh.note, explain(ailments), of_cloud, low_data)
        reason = "; ".join(note for note in notes if note)
    else:
        reason = node.state_reason
    return _Report(age_ms, reading, ailments, reason, mesh)


def _availability(node: NodeRecord) -> Availability:
    return Availability.DRAINING if node.notice else node.availability


def is_behind(node: NodeRecord, newest: str) -> bool:
    """Return whether a member's agent has a lower version than ``newest``."""
    return node.version != newest and node.state not in PAST and is_higher(newest, node.version)


def two_speak(why: str) -> str:
    """Return the reason for a node whose identity two devices seem to use; ``why`` is the sign of it."""
    return f"two devices seem to use this node's identity: {why}"


def node_view(  # noqa: PLR0913, PLR0917 - one value per thing that is known
    node: NodeRecord,
    live: Iterable[AssignmentRecord],
    heartbeat: tuple[int, Reading] | None,
    twice: str | None = None,
    peers: MeshView | None = None,
    now_ms: int = 0,
    ailments: tuple[str, ...] = (),
    newest: str = "",
) -> NodeView:
    """Return the view of one node.

    Args:
        node: The record of the node.
        live: The assignments of the node that have not ended.
        heartbeat: Age in milliseconds and reading of the last heartbeat, if one came since the start.
        twice: The sign that two devices use the node's identity, if there is one.
        peers: The view of the node in the coordinator's mesh, if there is one.
        now_ms: Cluster time.
        ailments: The ailments that the node reports.
        newest: The version of the cluster's agent.
    """
    report = _report_of(node, heartbeat, twice, peers, ailments)
    reading, hardware, classification = report.reading, node.profile.hardware, node.profile.classification
    overdue = node.state is NodeState.READY and now_ms > node.not_after_ms
    return NodeView(
        node_uid=node.node_uid,
        name=node.name,
        state=node.state,
        since_ms=node.state_since_ms,
        reason=f"{report.reason}; {OVERDUE}" if overdue else report.reason,
        next_step=_step(node, now_ms, twice, report.ailments),
        availability=_availability(node),
        health=None if reading is None else _HEALTH.get(reading.health),
        node_class=classification.node_class,
        suitability=classification.suitability,
        class_reason=classification.reason,
        arch=hardware.architecture,
        cpu_cores=hardware.cpu_cores,
        cpu_permille=None if reading is None else reading.cpu_permille,
        memory_used=(reading.memory_used if reading else 0) or None,
        memory_total=_memory_total(node, reading),
        temperature_c=_temperature(reading),
        disk_free=None if reading is None else reading.disk_free,
        net_rx=None if reading is None else reading.net_rx,
        net_tx=None if reading is None else reading.net_tx,
        workloads=len(list(live)),
        heartbeat_age_ms=report.age_ms,
        version=node.version,
        behind=newest if is_behind(node, newest) else None,
        labels=labels_of(node),
        capabilities=node.capabilities,
        limits=node.limits,
        seen=node.seen,
        boot_id=node.boot_id,
        joined_ms=node.joined_ms,
        token=node.jti,
        certificate_serial=node.serial,
        certificate_expires_ms=node.not_after_ms,
        replaced_by=node.replaced_by,
        mesh=report.mesh,
        profile=node.profile,
        ailments=report.ailments,
    )


def node_row(  # noqa: PLR0913, PLR0917 - as above
    node: NodeRecord,
    live: Iterable[AssignmentRecord],
    heartbeat: tuple[int, Reading] | None,
    twice: str | None = None,
    peers: MeshView | None = None,
    ailments: tuple[str, ...] = (),
    now_ms: int = 0,
    newest: str = "",
) -> NodeRow:
    """Return the table row of one node, with the parameters of :func:`node_view`."""
    report = _report_of(node, heartbeat, twice, peers, ailments)
    reading, hardware = report.reading, node.profile.hardware
    return NodeRow(
        node_uid=node.node_uid,
        name=node.name,
        state=node.state,
        reason=report.reason,
        availability=_availability(node),
        health=None if reading is None else _HEALTH.get(reading.health),
        node_class=node.profile.classification.node_class,
        arch=hardware.architecture,
        cpu_cores=hardware.cpu_cores,
        cpu_permille=None if reading is None else reading.cpu_permille,
        memory_used=(reading.memory_used if reading else 0) or None,
        memory_total=_memory_total(node, reading),
        temperature_c=_temperature(reading),
        disk_free=None if reading is None else reading.disk_free,
        workloads=len(list(live)),
        heartbeat_age_ms=report.age_ms,
        version=node.version,
        behind=newest if is_behind(node, newest) else None,
        labels=labels_of(node),
        seen=node.seen,
        mesh=report.mesh,
        ailments=report.ailments,
        since_ms=node.state_since_ms,
        next_step=_step(node, now_ms, twice, report.ailments),
    )


_FIND_THE_COPY = (
    "find the device with a copy of this node's data directory, and stop its agent; if the copy may be"
    " stolen, run  stratoswarm nodes rm {name}  and join the node again"
)


def _mesh_view(node: NodeRecord, peers: MeshView) -> MeshNodeView:
    return MeshNodeView(
        state=peers.state,
        why=peers.why,
        age_ms=peers.age_ms,
        address=peers.address,
        udp=peers.udp,
        rtt_ms=peers.rtt_us / 1000 if peers.rtt_us else None,
        note=peers_remark(node.state, peers),
    )


def _step(node: NodeRecord, now_ms: int, twice: str | None, ailments: tuple[str, ...]) -> str:
    return _next_step(node, now_ms, ailments) if twice is None else _FIND_THE_COPY.format(name=node.name)


def _next_step(node: NodeRecord, now_ms: int, ailments: tuple[str, ...]) -> str:
    if node.replaced_by is not None:
        return "none: the same device joined again as another node"
    if node.state in {NodeState.SUSPECT, NodeState.DOWN} and now_ms - counts_from_ms(node) > GRACE_MS:
        return (
            "the node was offline for too long to reconnect automatically; to let it back in, run:"
            f" stratoswarm nodes readmit {node.name}"
        )
    if node.state is not NodeState.READY:
        return (
            _step_for_version(node)
            or (node.state is NodeState.DOWN and _step_in_cloud(node))
            or _NEXT_STEP[node.state]
        )
    if node.availability is not Availability.ACTIVE:
        return f"to allow new workloads on the node: stratoswarm nodes uncordon {node.name}"
    if not is_ill(ailments):
        return ""
    return f"{advice(ailments)}; for details, run  swarmlet health  on the node".lstrip("; ")


def _step_for_version(node: NodeRecord) -> str:
    """Return the next step for a member that is away, if the coordinator refuses the version of its agent."""
    is_refused = node.state not in PAST and not is_supported(node.version)
    return f"the agent {node.version} does not work with {__version__}; {REINSTALL_AGENT}" * is_refused


def _step_in_cloud(node: NodeRecord) -> str:
    """Return the next step for a node that is down, if that was to be expected."""
    if node.ephemeral and not node.profile.volumes:
        return "none: the node is ephemeral, and is removed automatically if it stays offline"
    announced = (
        "the cloud provider announced this shutdown; if the node does not come back, run:  stratoswarm nodes"
        f" rm {node.name}"
    )
    return announced if node.notice else ""


def _memory_total(node: NodeRecord, reading: Reading | None) -> int | None:
    if reading is not None and reading.memory_total:
        return reading.memory_total
    known_gb = node.profile.hardware.memory_gb
    return None if known_gb is None else int(known_gb * 1e9)


def _temperature(reading: Reading | None) -> float | None:
    if reading is None or reading.temperature_centi == _NO_TEMPERATURE:
        return None
    return reading.temperature_centi / 100


def pairing_view(pairing: Pairing, now: float) -> PairingView:
    """Return the view of a device without a token at ``now`` (seconds on the boot clock)."""
    request = pairing.asking
    return PairingView(
        pairing_id=pairing.pairing_id,
        code=pairing.code,
        state=pairing.state.value,
        name=request.name,
        node_class=request.node_class,
        hardware=request.hardware,
        version=request.version,
        seen=pairing.seen,
        left_ms=pairing.left_ms(now),
        silent_ms=pairing.silent_ms(now),
        token=pairing.jti,
    )


def claims_of(token: TokenRecord) -> Claims:
    """Return the decoded claims of a token."""
    # The record has no signature, but the decoder reads claims only with one.
    return Claims.from_tuple(_native.decode_claims(token.claims + bytes(_SIGNATURE)))


def token_view(token: TokenRecord, claims: Claims, nodes: Mapping[str, NodeRecord], now_ms: int) -> TokenView:
    """Return the view of one token, with the limits from its claims."""
    joined = (_node_name(uid, nodes) for uid in token.nodes)
    return TokenView(
        jti=token.jti,
        state=token_state(token, now_ms),
        created_ms=token.created_ms,
        created_by=token.created_by,
        expires_ms=token.expires_ms,
        max_uses=token.max_uses,
        uses=token.uses,
        revoked_ms=token.revoked_ms,
        endpoints=claims.endpoints,
        node_classes=claims.node_classes,
        allow=claims.allow,
        cidrs=claims.cidrs,
        name_pattern=claims.name_pattern,
        nodes=tuple(node for node in joined if not (token.remove_after_s and node.state in PAST)),
        labels=token.labels,
        replaces=None if token.replaces is None else _node_name(token.replaces, nodes),
        ephemeral=token.remove_after_s > 0,
        remove_after_s=token.remove_after_s,
    )


def token_row(token: TokenRecord, claims: Claims, now_ms: int) -> TokenRow:
    """Return the table row of one token."""
    return TokenRow(
        jti=token.jti,
        state=token_state(token, now_ms),
        expires_ms=token.expires_ms,
        max_uses=token.max_uses,
        uses=token.uses,
        node_classes=claims.node_classes,
        allow=claims.allow,
        ephemeral=token.remove_after_s > 0,
    )


def _node_name(node_uid: str, nodes: Mapping[str, NodeRecord]) -> NodeName:
    node = nodes.get(node_uid)
    if node is None:
        return NodeName(node_uid, node_uid, NodeState.REVOKED)
    return NodeName(node_uid, node.name, node.state)


def token_state(token: TokenRecord, now_ms: int) -> TokenState:
    """Return the current state of a token."""
    if token.revoked_ms is not None:
        return TokenState.REVOKED
    if token.uses >= token.max_uses and not token.remove_after_s:
        return TokenState.USED_UP
    return TokenState.EXPIRED if now_ms >= token.expires_ms else TokenState.USABLE
