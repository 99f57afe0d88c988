"""A cluster in memory whose nodes do at once what the real planner decides, on a clock of its own."""

from __future__ import annotations

from collections.abc import Container
from typing import Any

from msgspec.structs import replace

from swarmlet.coordinator.scheduling.planner import Plan, plan
from swarmlet.coordinator.scheduling.replica_steps import ImageKey, ImageNews, PlanContext
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.replicas import is_live
from swarmlet.model.causes import Cause, CauseKind, Why
from swarmlet.model.exits import Exits
from swarmlet.model.membership import NodeState
from swarmlet.model.records import AssignmentRecord, WorkloadRecord
from swarmlet.model.rollout import Rollout, begun
from swarmlet.model.spec import Mode
from swarmlet.model.states import AssignmentState as State
from swarmlet.model.workload import RestartPolicy
from tests.fakes.records import AGENT, CLUSTER, assignment, node, profile, workload

#: Commands whose replicas end at once, and never pass a health check.
CRASHES, SICK = ("crash",), ("sick",)


def trouble(reason: str, retry_s: int | None = None, **fields: str) -> Why:
    """Return what an agent reports of a replica that does not start; an error begins with its code."""
    code = reason.partition(":")[0] if reason.startswith("SWL-") else ""
    cause = Cause(CauseKind.ERROR, code, fields, retry_s=retry_s) if code else Cause()
    return Why(reason + cause.retry_text, cause)


class Fleet:
    """Nodes of four cores each. Only what the cluster state marks is planned, as in the scheduler's loop."""

    def __init__(self, names: str = "abc") -> None:
        self.now_ms = 1000
        self.cluster = ClusterState(CLUSTER)
        self.images: dict[ImageKey, ImageNews] = {}
        #: The result of each fetch; ``None`` while nodes have every image.
        self.registry: ImageNews | None = None
        #: Why new replicas do not start on a node, by its name.
        self.trouble: dict[str, Why] = {}
        #: The versions that crash on a node, by its name.
        self.broken: dict[str, Container[int]] = {}
        #: The results of the fetches of single nodes, by uid.
        self.fetches: dict[str, ImageNews] = {}
        #: Since when nodes that still count as ready are cut off, by uid.
        self.cut_ms: dict[str, int] = {}
        self.stopped: list[AssignmentRecord] = []
        self._wake_ms: dict[str, float] = {}
        for name in names:
            self.cluster.put_agent(f"uid-{name}", AGENT)
            self.cluster.put_node(
                node(name, profile=profile(name, engine="docker"), capabilities=("docker",))
            )

    def __getitem__(self, name: str) -> WorkloadRecord:
        return self.cluster.workloads[name]

    def start(self, name: str = "w", **given: Any) -> None:
        row = workload(
            name, created_ms=self.now_ms, **{"mode": Mode.SERVICE, "restart": RestartPolicy.ALWAYS, **given}
        )
        is_daemon = row.spec.mode is Mode.DAEMON
        self.cluster.put_workload(replace(row, rollout=Rollout(numbers="")) if is_daemon else row)

    def update(self, name: str = "w", **given: Any) -> None:
        row = self[name]
        spec = replace(row.spec, **given)
        rollout = begun(row.rollout, row.version, self.now_ms, canary=spec.update.canary > 0)
        self.cluster.put_workload(replace(row, version=rollout.newest, spec=spec, rollout=rollout))

    def change(self, name: str, **given: Any) -> None:
        self.cluster.put_node(replace(self.cluster.nodes[f"uid-{name}"], **given))

    def power(self, name: str, *, on: bool) -> None:
        """Switch a node; after a boot its replicas count one more restart."""
        state = NodeState.READY if on else NodeState.DOWN
        if self.cluster.nodes[f"uid-{name}"].state is state:
            return
        self.change(name, state=state, state_since_ms=self.now_ms)
        for record in list(self.cluster.live_on(f"uid-{name}")) if on else ():
            self._report(record, State.PREPARING, restarts=record.restarts + 1)

    def serving(self, name: str = "w") -> list[tuple[str, int]]:
        """Return the node and the version of each replica that works."""
        return sorted(
            (self.cluster.nodes[record.node_uid].name, record.version)
            for record in self.cluster.of_workload(name)
            if record.state is State.RUNNING
            and not record.stop
            and self._is_on(record)
            and self.cluster.version(name, record.version).spec.command not in {CRASHES, SICK}
            and not self._is_broken(record)
        )

    def run(self, seconds: int = 60) -> None:
        for _ in range(seconds):
            self.tick()

    def wait(self, seconds: int) -> None:
        """Let time pass in which nothing happens, and see what follows."""
        self.now_ms += seconds * 1000
        self.run(10)

    def tick(self) -> Plan:
        """Let a second pass: nodes report, and the scheduler plans."""
        self.now_ms += 1000
        cluster = self.cluster
        for record in [record for record in cluster.assignments.values() if is_live(record)]:
            if self._is_on(record):
                self._act(record)
        due = {name for name, at_ms in self._wake_ms.items() if at_ms <= self.now_ms}
        context = PlanContext(self.now_ms, images=self.images, silent_ms=self._silent_ms)
        decided = plan(cluster, cluster.take_dirty_workloads() | due, context, cluster.take_changed_nodes())
        self._wake_ms = {name: at for name, at in self._wake_ms.items() if name not in decided.decided}
        self._wake_ms.update(dict.fromkeys(decided.later, self.now_ms + (decided.wake_s or 0) * 1000))
        for key in decided.fetch:
            news = self.fetches.get(key.node_uid) or self.registry or ImageNews(is_over=True)
            self.images[key] = news
            cluster.mark_dirty([key.workload_id])
        self._apply(decided)
        return decided

    def _silent_ms(self, node_uid: str) -> int:
        return self.now_ms - self.cut_ms.get(node_uid, self.now_ms)

    def _is_on(self, record: AssignmentRecord) -> bool:
        return self.cluster.nodes[record.node_uid].state is NodeState.READY

    def _is_broken(self, record: AssignmentRecord) -> bool:
        return record.version in self.broken.get(self.cluster.nodes[record.node_uid].name, ())

    def _act(self, record: AssignmentRecord) -> None:
        spec = self.cluster.version(record.workload_id, record.version).spec
        trouble = self.trouble.get(self.cluster.nodes[record.node_uid].name)
        if record.stop:
            self._report(record, State.STOPPED if record.state is State.STOPPING else State.STOPPING)
        elif record.state is not State.RUNNING and trouble is not None:
            self._report(record, State.PREPARING, reason=trouble.reason, cause=trouble.cause)
        elif record.state is not State.RUNNING:
            self._report(record, State.RUNNING, healthy_ms=None if spec.command == SICK else self.now_ms)
        elif spec.command == CRASHES or self._is_broken(record):
            again = Why("exit code 1; starts again in 1 s", Cause(CauseKind.EXITED, retry_s=1))
            ended = {"restarts": record.restarts + 1, "exit_code": 1, **again._asdict()}
            exits = Exits(record.restarts + 1, self.now_ms, 1000) if self._is_broken(record) else None
            self._report(record, State.PREPARING, exits=exits, **ended)
        elif spec.command == SICK and spec.health and self.now_ms - record.state_since_ms > 60_000:
            sick = "health check failed 3 times: GET / answered 500"
            self._report(record, State.RUNNING, reason=sick, cause=Cause(CauseKind.CHECK_FAILED))

    def _report(self, record: AssignmentRecord, state: State, **given: Any) -> None:
        since_ms = record.state_since_ms if record.state is state else self.now_ms
        fields = {"reason": "", "cause": Cause(), "exit_code": None, "healthy_ms": None, **given}
        self.cluster.put_assignment(replace(record, state=state, state_since_ms=since_ms, **fields))

    def _apply(self, decided: Plan) -> None:
        cluster, stop = self.cluster, list(decided.stop)
        for steer in decided.steer:
            spec = cluster.version(steer.workload_id, steer.version).spec
            row = replace(self[steer.workload_id], version=steer.version, spec=spec, rollout=steer.rollout)
            cluster.put_workload(row)
            records = cluster.of_workload(row.workload_id)
            stop += [record.assignment_id for record in records if record.replica not in row.numbers]
        for name in decided.lose:
            cluster.put_assignment(replace(cluster.assignments[name], state=State.LOST))
        for record in map(cluster.assignments.__getitem__, stop):
            if is_live(record) and not record.stop:
                self.stopped.append(record)
                cluster.put_assignment(replace(record, stop=True))
        for place in decided.place:
            version = place.version or self[place.workload_id].version
            times = {"created_ms": self.now_ms, "state_since_ms": self.now_ms}
            given = {"node_uid": place.node_uid, "state": State.ASSIGNED, "version": version, **times}
            cluster.put_assignment(assignment(place.workload_id, place.replica, place.epoch, **given))
        for name, reason in decided.pending.items():
            cluster.put_workload(replace(self[name], pending_reason=reason))
