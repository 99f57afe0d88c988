"""Defines every metric of a cluster: name, type and meaning.

prometheus_client writes the exposition format, and is imported at the first scrape. Series are few and fixed:
no label holds a node, a workload, an image or a token.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import TYPE_CHECKING, Any, NamedTuple

from swarmlet.model.membership import PAST, NodeState
from swarmlet.model.states import WorkloadState
from swarmlet.model.text import printable
from swarmlet.model.views import ClusterView, WaitsFor

if TYPE_CHECKING:
    from prometheus_client.core import Metric
from collections import Counter
from collections.abc import Sequence
from typing import Final

from swarmlet.coordinator.state.replicas import ENDED_ITSELF, is_live, is_well
from swarmlet.coordinator.state.workload_status import has_failed_update, is_down
from swarmlet.model.constraints import value_of
from swarmlet.model.health import Reading
from swarmlet.model.mesh import MeshView
from swarmlet.model.node_conditions import Ailment
from swarmlet.model.records import AssignmentRecord, NodeRecord, WorkloadRecord
from swarmlet.model.spec import Mode
from swarmlet.model.states import AssignmentState


class Disk(NamedTuple):
    """Bytes of the file system that the coordinator's data is on."""

    size: int
    free: int


class Snapshot(NamedTuple):
    """The input of the metrics.

    Attributes:
        view: The cluster at a glance.
        tally: The counts of its nodes and replicas.
        waiting: The number of devices that wait for approval.
        disk: The file system of the coordinator's data; ``None`` is unknown.
    """

    view: ClusterView
    tally: Tally
    waiting: int
    disk: Disk | None = None


#: Metric, counter of the network engine, meaning.
COUNTERS: tuple[tuple[str, str, str], ...] = (
    ("stratoswarm_joins", "door_joins", "Devices that joined."),
    ("stratoswarm_refused_joins", "door_refused_joins", "Join requests that were refused or deferred."),
    ("stratoswarm_heartbeats", "heartbeats_in", "Heartbeats received from nodes."),
    ("stratoswarm_handshakes", "handshakes", "TLS handshakes that succeeded."),
    ("stratoswarm_connections_accepted", "accepted", "Connections that were accepted."),
    ("stratoswarm_refused_handshakes", "refused_handshake", "Handshakes that failed."),
    ("stratoswarm_refused_certificates", "refused_certificate", "Certificates that were refused."),
    (
        "stratoswarm_refused_addresses",
        "refused_address",
        "Connections refused because one address had too many.",
    ),
    ("stratoswarm_refused_slow", "refused_slow", "Connections that did not authenticate in time."),
    ("stratoswarm_protocol_errors", "protocol_errors", "Connections closed for breaking the protocol."),
    ("stratoswarm_link_received_bytes", "bytes_in", "Bytes received over TLS connections."),
    ("stratoswarm_link_sent_bytes", "bytes_out", "Bytes sent over TLS connections."),
    ("stratoswarm_gossip_received", "gossip_in", "Gossip packets received from nodes."),
    ("stratoswarm_gossip_sent", "gossip_out", "Gossip packets sent."),
    (
        "stratoswarm_gossip_dropped",
        "gossip_dropped",
        "Datagrams dropped because they were not valid gossip from a node.",
    ),
)


def exposition(snapshot: Snapshot) -> bytes:
    """Return the metrics in the text format 0.0.4 of Prometheus."""
    from prometheus_client.exposition import generate_latest  # noqa: PLC0415 - see the module's header
    from prometheus_client.registry import Collector, CollectorRegistry  # noqa: PLC0415

    class Once(Collector):
        def collect(self) -> Iterable[Metric]:
            return families(snapshot)

    registry = CollectorRegistry(auto_describe=False)
    registry.register(Once())
    return generate_latest(registry)


def families(snapshot: Snapshot) -> Iterator[Metric]:
    """Yield ``snapshot`` as metric families."""
    from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily  # noqa: PLC0415

    view, tally = snapshot.view, snapshot.tally
    yield _labelled(
        "stratoswarm_nodes", "Nodes by state, based on their heartbeats.", _every_state(view.nodes)
    )
    yield _labelled(
        "stratoswarm_nodes_seen",
        "Nodes by state and by what other nodes report. A suspect or down node that its peers report as"
        " alive is cut off only from the coordinator.",
        tally.seen,
        "state",
        "peers",
    )
    yield _labelled(
        "stratoswarm_nodes_classified", "Nodes by class and state.", tally.classes, "class", "state"
    )
    yield _labelled(
        "stratoswarm_nodes_ailing",
        "Ready nodes by condition, such as a full disk.",
        tally.ailments,
        "ailment",
    )
    yield _labelled(
        "stratoswarm_silence_seconds",
        "Longest time in seconds since a node's last heartbeat, by node state.",
        {state: age_ms / 1000 for state, age_ms in tally.silence_ms.items()},
    )
    yield _labelled(
        "stratoswarm_nodes_in_clouds",
        "Ready cloud nodes, by the metadata that their providers report.",
        tally.clouds,
        *_OF_CLOUDS,
    )
    for name, meaning, amounts in (
        ("replicas", "Replicas and tasks without a node", tally.unplaced),
        ("cpu_cores", "CPU cores requested by replicas and tasks without a node", tally.unplaced_cores),
        ("memory_bytes", "Memory requested by replicas and tasks without a node", tally.unplaced_bytes),
    ):
        meant = (
            f"{meaning}, by what they are waiting for: free capacity, an offline node, or a configuration"
            " change."
        )
        yield _labelled(f"stratoswarm_waiting_{name}", meant, amounts, "waits_for")
    zeros = {state.value: 0 for state in WorkloadState}
    yield _labelled("stratoswarm_workloads", "Workloads by state.", zeros | view.workloads)
    for name, meaning, value in _gauges(snapshot):
        yield GaugeMetricFamily(name, meaning, value=float(value))
    for name, counter, meaning in COUNTERS:
        yield CounterMetricFamily(name, meaning, value=float(view.stats.get(counter, 0)))
    build = GaugeMetricFamily(
        "stratoswarm_build_info", "Always 1; the version is a label.", labels=["version"]
    )
    build.add_metric([view.version], 1.0)
    yield build


def _gauges(snapshot: Snapshot) -> Iterator[tuple[str, str, float]]:
    """Yield name, meaning and value of each metric that is a single number."""
    view, tally = snapshot.view, snapshot.tally
    uptime_s = max(0, view.now_ms - view.started_ms) / 1000
    yield "stratoswarm_uptime_seconds", "Seconds since this coordinator started.", uptime_s
    yield "stratoswarm_replicas_wanted", "Replicas that should run now.", tally.wanted
    yield (
        "stratoswarm_replicas_running",
        "Replicas that are running, and healthy if they have a health check.",
        tally.running,
    )
    yield "stratoswarm_workloads_down", "Workloads whose replicas are all on nodes that are down.", tally.down
    yield "stratoswarm_updates_failed", "Workloads whose newest version has failed.", tally.failed_updates
    yield (
        "stratoswarm_nodes_interrupted",
        "Ready nodes that their cloud provider is about to reclaim.",
        tally.interrupted,
    )
    yield (
        "stratoswarm_nodes_behind",
        "Nodes whose agent is older than the cluster's agent version.",
        tally.behind,
    )
    suspended = view.reassignment_suspended is not None
    yield (
        "stratoswarm_reassignment_suspended",
        "1 while most nodes are offline and no workloads are moved.",
        suspended,
    )
    yield "stratoswarm_pairing", "1 while devices without a token may request to join.", view.pairing
    yield "stratoswarm_pairings_waiting", "Devices that are waiting for approval.", snapshot.waiting
    meaning = "Current warnings of the coordinator; see cluster status."
    yield "stratoswarm_troubles", meaning, len(view.notes)
    yield "stratoswarm_connections", "Open connections.", view.stats.get("connections", 0)
    yield (
        "stratoswarm_connections_unproven",
        "Open connections that have not authenticated yet.",
        view.stats.get("unproven", 0),
    )
    if snapshot.disk is not None:
        file_system = "the file system that the coordinator's data is on"
        yield "stratoswarm_disk_size_bytes", f"Size of {file_system}.", snapshot.disk.size
        yield "stratoswarm_disk_free_bytes", f"Free space in {file_system}.", snapshot.disk.free


def _every_state(counts: Mapping[str, int]) -> dict[str, int]:
    """Return counts with a zero for states without nodes, so that a graph falls to zero."""
    return {state.value: counts.get(state.value, 0) for state in NodeState if state not in PAST}


def _labelled(name: str, meaning: str, counts: Mapping[Any, float], *labels: str) -> Metric:
    """Return a gauge with one series for each key, which has a value for each label (``state`` alone)."""
    from prometheus_client.core import GaugeMetricFamily  # noqa: PLC0415 - see the module's header

    family = GaugeMetricFamily(name, meaning, labels=labels or ("state",))
    for key, count in sorted(counts.items()):
        values = [key] if isinstance(key, str) else key
        family.add_metric(
            [printable(value) for value in values], float(count)
        )  # nodes send their class themselves
    return family


#: The peers' state of a node that they do not know: it does not gossip, or UDP does not reach it.
_NOTHING: Final = "unknown"
#: States of nodes without heartbeats.
SILENT: Final = (NodeState.SUSPECT, NodeState.DOWN)
_OF_CLOUDS: Final = ("provider", "region", "zone", "type", "interruptible")


class Tally:
    """The counts so far.

    Attributes:
        seen: Members by the state of their lease and by the state that their peers see.
        classes: Members by class and state.
        ailments: Ready members by their ailments.
        silence_ms: The longest time without a heartbeat, by state.
        behind: Members with a lower version than the cluster's agent.
        wanted: Replicas that should run now. Those that ended by themselves do not count, nor those that
            wait for their schedule.
        running: Wanted replicas that run, and are healthy where that is checked.
        down: Workloads whose replicas are all on nodes that are down.
        failed_updates: Workloads whose newest version has failed.
        clouds: Ready members by the facts of their clouds.
        interrupted: Ready members with a notice of interruption.
        unplaced: Replicas without a node, by what they wait for.
        unplaced_cores: The cores that they ask for, likewise.
        unplaced_bytes: The memory that they ask for, likewise.
    """

    def __init__(self) -> None:
        self.seen: Counter[tuple[str, str]] = Counter()
        self.classes: Counter[tuple[str, str]] = Counter()
        self.ailments: Counter[str] = Counter({ailment.value: 0 for ailment in Ailment})
        self.silence_ms: dict[str, int] = {state.value: 0 for state in SILENT}
        self.behind = 0
        self.wanted = 0
        self.running = self.down = self.failed_updates = 0
        self.clouds: Counter[tuple[str, ...]] = Counter()
        self.interrupted = 0
        self.unplaced, self.unplaced_cores, self.unplaced_bytes = (
            dict.fromkeys(WaitsFor, 0.0) for _ in range(3)
        )

    def add_node(self, node: NodeRecord, peer: MeshView | None, ailments: Sequence[str]) -> None:
        """Count a node, unless it is a past one."""
        if node.state in PAST:
            return
        state = node.state.value
        self.seen[state, peer.state if peer is not None and peer.udp else _NOTHING] += 1
        self.classes[node.profile.classification.node_class, state] += 1
        if node.state is NodeState.READY:
            self.ailments.update(ailment for ailment in ailments if ailment in self.ailments)
            self.interrupted += bool(node.notice)
            if node.profile.cloud:
                self.clouds[tuple(value_of(node, f"cloud.{name}") or "" for name in _OF_CLOUDS)] += 1

    def add_silent(self, node: NodeRecord, heartbeat: tuple[int, Reading] | None, now_ms: int) -> None:
        """Record how long a silent node had no heartbeat: since its state began, if no heartbeat is known."""
        age_ms = max(0, now_ms - node.state_since_ms) if heartbeat is None else heartbeat[0]
        self.silence_ms[node.state.value] = max(self.silence_ms[node.state.value], age_ms)

    def add_workload(
        self,
        row: WorkloadRecord,
        latest: Mapping[int, AssignmentRecord],
        nodes: Mapping[str, NodeRecord],
        waits_for: WaitsFor | None = None,
    ) -> None:
        """Count the replicas of a workload; ``waits_for`` is set while some have no node."""
        if row.stopping:
            return
        current = [latest[number] for number in row.numbers if number in latest]
        self.wanted += max(0, row.wanted - sum(_is_idle(row, record) for record in current))
        self.running += sum(is_well(record, row.spec, nodes.get(record.node_uid)) for record in current)
        self.down += is_down(row, current, nodes)
        self.failed_updates += has_failed_update(row)
        if waits_for is not None:
            # A replica that stays on a node with a notice needs another node all the same.
            noticed = {uid for record in current if (uid := record.node_uid) in nodes and nodes[uid].notice}
            placed = [record for record in current if record.node_uid not in noticed or not is_live(record)]
            self._add_waiting(row, placed, waits_for)

    def _add_waiting(
        self, row: WorkloadRecord, current: Sequence[AssignmentRecord], waits_for: WaitsFor
    ) -> None:
        """Count the replicas of a waiting workload that have no node, as far as they may run at a time."""
        live = sum(map(is_live, current))
        count = row.wanted - live - sum(record.state in ENDED_ITSELF for record in current)
        if row.spec.parallel is not None:
            count = min(count, row.spec.parallel - live)
        if count > 0:
            self.unplaced[waits_for] += count
            self.unplaced_cores[waits_for] += count * (row.spec.resources.cpu or 0)
            self.unplaced_bytes[waits_for] += count * (row.spec.resources.memory_mb or 0) * 1_000_000


def _is_idle(row: WorkloadRecord, record: AssignmentRecord) -> bool:
    """Return whether a replica has nothing to do now."""
    waits = row.spec.mode is Mode.CRON and record.state is AssignmentState.PREPARING
    return waits or record.state in ENDED_ITSELF
