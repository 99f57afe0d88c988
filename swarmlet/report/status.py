"""The status of an agent and its cluster, for ``swarmlet status`` and ``/cluster/status``."""

from __future__ import annotations

import msgspec

from swarmlet.model.profile import Enforcement
from swarmlet.model.responses import View


class ConnectionView(msgspec.Struct, frozen=True, kw_only=True):
    """The connection to the coordinator. ``retry_in_seconds`` counts down while ``state`` is ``waiting``."""

    state: str
    since_seconds: float
    coordinator: str | None = None
    reconnects: int = 0
    code: str | None = None
    why: str = ""
    next: str = ""
    retry_in_seconds: float | None = None


class GossipView(msgspec.Struct, frozen=True, kw_only=True):
    """The state of this node in the mesh. ``trouble`` says why UDP does not reach it; empty when it does."""

    address: str | None
    members: int
    alive: int
    trouble: str


class StatusView(View, frozen=True, kw_only=True):
    """The body of ``/cluster/status`` and of ``swarmlet status``. Unknown values are ``null``."""

    node: str | None
    node_uid: str | None
    joined: bool
    connected: bool
    cluster: str | None
    cluster_id: str | None
    node_class: str | None
    connection: ConnectionView
    lease: str
    gossip: GossipView | None
    certificate_not_after_ms: int | None
    clock_skew_seconds: float | None
    workloads_active: int
    generation: int
    limits: dict[str, float]
    health: str
    api_port: int | None
    metrics_port: int | None
    data_dir: str
    pid: int
    version: str
    uptime_seconds: float
    notes: tuple[str, ...] = ()
    enforcement: Enforcement | None = None
    start_fault: str = ""
    engine_fault: str = ""
