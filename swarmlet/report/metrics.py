"""Every metric of a node, once: name, type, meaning. prometheus_client writes the exposition format.

The library costs megabytes and tens of milliseconds, so the first scrape imports it; a node without scrapes
never pays. Series are few and fixed (M1): no label holds a workload, an image, a path or a token.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING

import msgspec

from swarmlet.model.node_conditions import Ailment

if TYPE_CHECKING:
    from prometheus_client.core import Metric
    from prometheus_client.registry import CollectorRegistry


class Snapshot(msgspec.Struct, frozen=True, kw_only=True):
    """The values for the metrics at the moment of a scrape; ``None`` omits a metric."""

    version: str
    target: str
    uptime_s: float
    cpu_percent: float | None = None
    memory_used: int | None = None
    memory_total: int | None = None
    net_rx: int | None = None
    net_tx: int | None = None
    workloads_active: int = 0
    heartbeat_success: bool = False
    connected: bool = False
    reconnects: int = 0
    heartbeats_sent: int = 0
    heartbeats_acked: int = 0
    heartbeats_acked_us: int = 0
    link_rx: int = 0
    link_tx: int = 0
    gossip_members: dict[str, int] = msgspec.field(default_factory=dict)
    gossip_rx: int = 0
    gossip_tx: int = 0
    gossip_dropped: int = 0
    certificate_expiry_s: float | None = None
    clock_skew_s: float | None = None
    temperature_c: float | None = None
    disk_free: int | None = None
    disk_written: int | None = None
    resident_memory: int | None = None
    health: int = 0
    ailments: tuple[str, ...] = ()


#: Metric, field of :class:`Snapshot`, meaning. The first five, and the network counter below, have the
#: specification's names.
GAUGES: tuple[tuple[str, str, str], ...] = (
    ("swarmlet_uptime_seconds", "uptime_s", "Seconds since the agent started."),
    (
        "swarmlet_cpu_usage_percent",
        "cpu_percent",
        "CPU use of the device, all cores together, 0 to 100.",
    ),
    (
        "swarmlet_memory_usage_bytes",
        "memory_used",
        "Memory in use on the device, or in the agent's cgroup if that has a limit.",
    ),
    ("swarmlet_workloads_active", "workloads_active", "Replicas preparing, running or stopping."),
    (
        "swarmlet_cluster_heartbeat_success",
        "heartbeat_success",
        "1 while the coordinator acknowledges heartbeats and counts the node as alive, else 0.",
    ),
    ("swarmlet_memory_total_bytes", "memory_total", "Memory of the device, or its cgroup limit."),
    ("swarmlet_cluster_connected", "connected", "1 while the node is connected to the coordinator, else 0."),
    (
        "swarmlet_certificate_expiry_timestamp_seconds",
        "certificate_expiry_s",
        "When the node's certificate expires, in Unix time.",
    ),
    (
        "swarmlet_clock_skew_seconds",
        "clock_skew_s",
        "This device's clock minus the coordinator's clock; for information only.",
    ),
    ("swarmlet_temperature_celsius", "temperature_c", "Temperature of the hottest CPU sensor."),
    ("swarmlet_disk_free_bytes", "disk_free", "Free space in the file system of the data directory."),
    ("swarmlet_agent_resident_memory_bytes", "resident_memory", "Resident memory of the agent itself."),
    (
        "swarmlet_health",
        "health",
        "0 healthy, 1 degraded, 2 failing: the node should not get workloads.",
    ),
)


class Exposition:
    """Renders snapshots for a scraper."""

    def __init__(self) -> None:
        self._registry: CollectorRegistry | None = None
        self._latest: Snapshot | None = None

    def render(self, snapshot: Snapshot, accept: str = "") -> tuple[str, bytes]:
        """Return the content type and the body for a scrape.

        Args:
            snapshot: The values.
            accept: The scraper's ``Accept`` header; it may prefer OpenMetrics.
        """
        from prometheus_client.exposition import choose_encoder  # noqa: PLC0415 - see the module's header
        from prometheus_client.registry import CollectorRegistry  # noqa: PLC0415

        if self._registry is None:
            self._registry = CollectorRegistry(auto_describe=False)
            self._registry.register(self)
        self._latest = snapshot
        encoder, content_type = choose_encoder(accept)
        return content_type, encoder(self._registry)

    def describe(self) -> Iterable[Metric]:
        """Return nothing: names are fixed, so the registry does not have to check for conflicts."""
        return ()

    def collect(self) -> Iterator[Metric]:
        """Yield the metrics of the latest snapshot."""
        if self._latest is not None:
            yield from families(self._latest)


def families(snapshot: Snapshot) -> Iterator[Metric]:
    """Yield ``snapshot`` as metric families; unknown values are omitted, never zero."""
    from prometheus_client.core import (  # noqa: PLC0415
        CounterMetricFamily,
        GaugeMetricFamily,
        SummaryMetricFamily,
    )

    for name, field, meaning in GAUGES:
        value = getattr(snapshot, field)
        if value is not None:
            yield GaugeMetricFamily(name, meaning, value=float(value))
    ailments = GaugeMetricFamily(
        "swarmlet_ailment", "1 while the node has the condition in the label, else 0.", labels=["ailment"]
    )
    for ailment in Ailment:
        ailments.add_metric([ailment.value], float(ailment in snapshot.ailments))
    yield ailments
    yield _both_ways(
        "swarmlet_network_bytes",
        "Bytes sent and received on the device's network interfaces since boot.",
        (snapshot.net_rx, snapshot.net_tx),
    )
    yield _both_ways(
        "swarmlet_cluster_link_bytes",
        "Bytes sent and received on the connection to the cluster since the agent started.",
        (snapshot.link_rx, snapshot.link_tx),
    )
    members = GaugeMetricFamily(
        "swarmlet_gossip_members",
        "Cluster members known to this node through gossip, including this node.",
        labels=["state"],
    )
    for state, count in sorted(snapshot.gossip_members.items()):
        members.add_metric([state], float(count))
    yield members
    yield _both_ways(
        "swarmlet_gossip_packets",
        "Gossip packets sent and received since the agent started.",
        (snapshot.gossip_rx, snapshot.gossip_tx),
    )
    yield CounterMetricFamily(
        "swarmlet_gossip_dropped",
        "UDP packets dropped by gossip: malformed, forged, replayed, or encrypted with an expired key.",
        value=float(snapshot.gossip_dropped),
    )
    yield CounterMetricFamily(
        "swarmlet_cluster_heartbeats",
        "Heartbeats sent since the agent started.",
        value=float(snapshot.heartbeats_sent),
    )
    yield SummaryMetricFamily(
        "swarmlet_cluster_heartbeat_rtt_seconds",
        "Round-trip time of heartbeats to the coordinator, in seconds.",
        count_value=snapshot.heartbeats_acked,
        sum_value=snapshot.heartbeats_acked_us / 1e6,
    )
    yield CounterMetricFamily(
        "swarmlet_cluster_reconnects",
        "Reconnections to the coordinator since the agent started.",
        value=float(snapshot.reconnects),
    )
    if snapshot.disk_written is not None:
        yield CounterMetricFamily(
            "swarmlet_disk_written_bytes",
            "Bytes that the agent itself has written to disk; does not grow while idle.",
            value=float(snapshot.disk_written),
        )
    build = GaugeMetricFamily(
        "swarmlet_build_info",
        "Always 1; the labels contain the version and the build target.",
        labels=["version", "target"],
    )
    build.add_metric([snapshot.version, snapshot.target], 1.0)
    yield build


def _both_ways(name: str, meaning: str, counts: tuple[int | None, int | None]) -> Metric:
    from prometheus_client.core import CounterMetricFamily  # noqa: PLC0415 - see the module's header

    family = CounterMetricFamily(name, meaning, labels=["direction"])
    for direction, count in zip(("receive", "transmit"), counts, strict=True):
        if count is not None:
            family.add_metric([direction], float(count))
    return family
