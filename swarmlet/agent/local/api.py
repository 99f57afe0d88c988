"""The local API of a running agent: builds the answer for each path. Read-only."""

from __future__ import annotations

import os
from collections import Counter
from typing import NamedTuple

from swarmlet import __version__, _native
from swarmlet.agent.connection.node import Node
from swarmlet.agent.connection.status import ConnectionStatus
from swarmlet.agent.local.health_loop import HealthLoop
from swarmlet.agent.local.ports import LocalPorts
from swarmlet.clock import Clock
from swarmlet.config.node_settings import Config
from swarmlet.hardware.readings import written
from swarmlet.link.engine import Link
from swarmlet.mesh.gossip import Gossiping
from swarmlet.model.health import Health, Sample
from swarmlet.report.health import HealthBoard, HealthView
from swarmlet.report.metrics import Exposition, Snapshot
from swarmlet.report.requests import Request, Response, Route, json_response
from swarmlet.report.status import GossipView, StatusView
from swarmlet.workloads.supervisor import Supervisor


class ViewParts(NamedTuple):
    """The sources of the views."""

    config: Config
    node: Node
    workloads: Supervisor
    link: Link
    board: HealthBoard
    connection_status: ConnectionStatus
    health_loop: HealthLoop
    clock: Clock
    started: float
    ports: LocalPorts


class Views:
    """Builds each view on request."""

    def __init__(self, parts: ViewParts) -> None:
        self._parts = parts
        self._exposition = Exposition()
        self._target = _native.build_info().get("target", "unknown")
        self.notes: list[str] = []

    def routes(self) -> dict[str, Route]:
        """Return the paths of the local API."""
        return {"/health": self._health, "/cluster/status": self._status, "/metrics": self._metrics}

    def metrics_routes(self) -> dict[str, Route]:
        """Return the one path of the metrics port."""
        return {"/metrics": self._metrics}

    def health(self) -> HealthView:
        """Return the body of ``/health``."""
        parts, now = self._parts, self._parts.clock.boot()
        name = parts.node.credentials.memory.name
        return parts.board.view(now, node=name, version=__version__, uptime_s=now - parts.started)

    def status(self) -> StatusView:
        """Return the body of ``/cluster/status``."""
        parts, now = self._parts, self._parts.clock.boot()
        memory = parts.node.credentials.memory
        skew = parts.connection_status.skew_s
        return StatusView(
            node=memory.name,
            node_uid=memory.node_uid,
            joined=True,
            connected=parts.connection_status.connected,
            cluster=memory.settings.cluster_name,
            cluster_id=memory.settings.cluster_id,
            node_class=memory.node_class,
            connection=parts.connection_status.view(now),
            lease=parts.connection_status.lease,
            gossip=_gossip(parts.node.gossiping),
            certificate_not_after_ms=parts.node.credentials.identity.not_after_ms,
            clock_skew_seconds=None if skew is None else round(skew, 3),
            workloads_active=parts.workloads.active,
            generation=parts.workloads.generation,
            limits=parts.config.limits(),
            health=parts.board.overall().name.lower(),
            api_port=parts.ports.api.port,
            metrics_port=None if parts.ports.metrics is None else parts.ports.metrics.port,
            data_dir=parts.config.data_dir,
            pid=os.getpid(),
            version=__version__,
            uptime_seconds=round(now - parts.started, 1),
            notes=tuple(filter(None, (*self.notes, parts.ports.note, parts.node.engine.warning))),
            enforcement=parts.node.profile.enforcement,
            start_fault=parts.workloads.start_fault,
            engine_fault="" if parts.node.engine.report.version else parts.node.engine.warning,
        )

    def metrics(self) -> bytes:
        """Return the body of ``/metrics``."""
        return self._exposition.render(self.snapshot())[1]

    def snapshot(self) -> Snapshot:
        """Return the values of the metrics."""
        parts = self._parts
        sample = parts.health_loop.sample or Sample()
        is_measured = parts.health_loop.sample is not None
        stats = parts.link.engine.stats()
        connection_status = parts.connection_status
        return Snapshot(
            version=__version__,
            target=self._target,
            uptime_s=parts.clock.boot() - parts.started,
            cpu_percent=sample.cpu_percent if is_measured else None,
            memory_used=sample.memory_used if is_measured else None,
            memory_total=sample.memory_total if is_measured else None,
            net_rx=sample.net_rx if is_measured else None,
            net_tx=sample.net_tx if is_measured else None,
            workloads_active=parts.workloads.active,
            heartbeat_success=connection_status.connected and connection_status.lease == "held",
            connected=connection_status.connected,
            reconnects=connection_status.reconnects,
            heartbeats_sent=stats.get("heartbeats_out", 0),
            heartbeats_acked=stats.get("heartbeats_acked", 0),
            heartbeats_acked_us=stats.get("heartbeats_acked_us", 0),
            link_rx=stats.get("bytes_in", 0),
            link_tx=stats.get("bytes_out", 0),
            gossip_members=_by_state(parts.node.gossiping),
            gossip_rx=stats.get("gossip_in", 0),
            gossip_tx=stats.get("gossip_out", 0),
            gossip_dropped=stats.get("gossip_dropped", 0),
            certificate_expiry_s=parts.node.credentials.identity.not_after_ms / 1000,
            clock_skew_s=connection_status.skew_s,
            temperature_c=sample.temperature_c,
            disk_free=sample.disk_free,
            disk_written=written(),
            resident_memory=sample.resident if is_measured else None,
            health=int(parts.board.overall()),
            ailments=parts.health_loop.ailments,
        )

    def _health(self, _request: Request) -> Response:
        # An agent without a connection to the cluster is not failing: a restart would only lose time.
        failing = self._parts.board.overall() is Health.FAILING
        return json_response(self.health(), 503 if failing else 200)

    def _status(self, _request: Request) -> Response:
        return json_response(self.status())

    def _metrics(self, request: Request) -> Response:
        accept = ",".join(request.all("accept"))
        content_type, body = self._exposition.render(self.snapshot(), accept)
        return Response(200, content_type, body)


def _by_state(mesh: Gossiping | None) -> dict[str, int]:
    return {} if mesh is None else dict(Counter(member.state for member in mesh.members()))


def _gossip(mesh: Gossiping | None) -> GossipView | None:
    if mesh is None:
        return None
    members = mesh.members()
    return GossipView(
        address=mesh.address,
        members=len(members),
        alive=sum(member.state == "alive" for member in members),
        trouble=mesh.trouble,
    )
