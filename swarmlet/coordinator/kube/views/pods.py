"""Shows replicas as pods: ``NAME-NUMBER``, with one container for each workload of their owner."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final, NamedTuple

from swarmlet.coordinator.kube.owners import Owner
from swarmlet.coordinator.kube.protocol.resources import BY_KIND
from swarmlet.coordinator.kube.protocol.status import Object
from swarmlet.coordinator.kube.views import container_states as states
from swarmlet.coordinator.kube.views.containers import running_spec
from swarmlet.coordinator.kube.views.nodes import address_of
from swarmlet.coordinator.kube.views.pod_problems import NO_IMAGE, UP_TO_DATE, lacks_image, trouble_of
from swarmlet.coordinator.kube.views.values import (
    condition,
    containers_in,
    mapping,
    mappings,
    new_object,
    stamp,
    uid_of,
)
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.replicas import is_live, is_well
from swarmlet.manifests.kubernetes.names import Key
from swarmlet.manifests.kubernetes.services import POD_NAME
from swarmlet.model.membership import NodeState
from swarmlet.model.records import AssignmentRecord, WorkloadRecord
from swarmlet.model.states import AssignmentState

#: The label by which pods name their version, for the kinds that have a history.
VERSION_LABELS: Final = {
    "Deployment": "pod-template-hash",
    "StatefulSet": "controller-revision-hash",
    "DaemonSet": "controller-revision-hash",
}


class Replica(NamedTuple):
    """A pod: the number of its replica, and the assignment of its first container unless it has no node."""

    owner: Owner
    number: int
    assignment: AssignmentRecord | None = None

    @property
    def name(self) -> str:
        """The name of the pod."""
        key = self.owner.key
        return key.name if key.kind == "Pod" else f"{key.name}-{self.number}"

    @property
    def version(self) -> int:
        """The version of the first workload that the pod has."""
        return self.assignment.version if self.assignment else self.owner.version

    @property
    def is_active(self) -> bool:
        """Whether the pod has not ended, and was not asked to."""
        return self.assignment is None or (is_live(self.assignment) and not self.assignment.stop)

    @property
    def is_ready(self) -> bool:
        """Whether all containers run and are healthy."""
        rows = self.owner.rows
        return bool(rows) and all(_is_ready(self.owner.cluster, self.assignment_of(row)) for row in rows)

    @property
    def is_updated(self) -> bool:
        """Whether all containers have the version that was asked for last."""
        pairs = ((row, self.assignment_of(row)) for row in self.owner.rows)
        return all(not record or record.version == (row.rollout.next or row.version) for row, record in pairs)

    def assignment_of(self, row: WorkloadRecord) -> AssignmentRecord | None:
        """Return the assignment of one of the pod's workloads, if it has one on the pod's node."""
        first = self.assignment
        if first is None or row.workload_id == first.workload_id:
            return first
        same = self.owner.cluster.latest(row.workload_id).get(self.number)
        return same if same is not None and same.node_uid == first.node_uid and _is_shown(same) else None


def _is_shown(record: AssignmentRecord) -> bool:
    return is_live(record) or record.state in states.ENDED


def _is_ready(cluster: ClusterState, record: AssignmentRecord | None) -> bool:
    if record is None:
        return False
    spec = cluster.version(record.workload_id, record.version).spec
    return is_well(record, spec, cluster.nodes.get(record.node_uid))


def replicas_of(owner: Owner) -> Iterator[Replica]:
    """Yield the pods of an object; tasks of a batch whose turn has not come have none."""
    if not owner.rows:
        if owner.key.kind == "Pod":
            yield Replica(owner, 0)
        return
    row = owner.rows[0]
    latest, wanted = owner.cluster.latest(row.workload_id), set(() if row.stopping else row.numbers)
    turns = (row.spec.parallel or len(wanted)) - sum(map(is_live, latest.values()))
    for number in sorted(wanted.union(latest)):
        record = latest.get(number)
        has_ended = (
            record is not None and record.state in states.ENDED and not record.stop and number in wanted
        )
        if record is not None and (is_live(record) or (has_ended and record.version == row.version)):
            yield Replica(owner, number, record)
        elif number in wanted and (turns > 0 or row.spec.parallel is None):
            turns -= 1
            yield Replica(owner, number)


def reference(owner: Owner) -> Object:
    """Return the entry of ``ownerReferences`` that names an object."""
    kind, _, name = owner.key
    version = BY_KIND[kind].api_version
    return {"apiVersion": version, "kind": kind, "name": name, "uid": owner.uid, "controller": True}


def revision_name(owner: Owner, version: int) -> str:
    """Return the name of the ReplicaSet or the ControllerRevision of a version."""
    return f"{owner.key.name}-v{version}"


def pod_view(replica: Replica, waits: str) -> Object:
    """Return a pod; ``waits`` is the reason why replicas of its owner have no node."""
    owner, record = replica.owner, replica.assignment
    template = owner.template(replica.version if record and owner.key.kind != "Pod" else None)
    node = owner.cluster.nodes.get(record.node_uid) if record else None
    created_ms = record.created_ms if record and owner.key.kind != "Pod" else owner.created_ms
    spec = running_spec(mapping(template, "spec"), is_applied=owner.key.kind == "Pod")
    status = _status(replica, template, created_ms, waits)
    if node is not None:
        spec, status["hostIP"] = {**spec, "nodeName": node.name}, address_of(node)
    key = Key("Pod", owner.key.namespace, replica.name)
    return new_object(key, created_ms, _metadata(replica, template), spec=spec, status=status)


def _metadata(replica: Replica, template: Object) -> Object:
    owner, record = replica.owner, replica.assignment
    kind, metadata = owner.key.kind, mapping(template, "metadata")
    if kind == "Pod":
        return {**metadata, "uid": owner.uid}
    labels, controller = dict(mapping(metadata, "labels")), reference(owner)
    if kind in VERSION_LABELS:
        labels[VERSION_LABELS[kind]] = f"v{replica.version}"
    if kind in {"Job", "CronJob"}:
        labels |= dict.fromkeys(("job-name", "batch.kubernetes.io/job-name"), owner.key.name)
    if kind == "StatefulSet":
        labels[POD_NAME] = replica.name
    if kind == "Deployment":
        name = revision_name(owner, replica.version)
        controller |= {"kind": "ReplicaSet", "name": name, "uid": uid_of(owner.uid, replica.version)}
    # A pod keeps its id when it gets a node, since its assignment has the next epoch.
    workload_id = owner.rows[0].workload_id
    last = owner.cluster.latest(workload_id).get(replica.number)
    epoch = record.epoch if record else last.epoch + 1 if last else 1
    own = {
        "uid": uid_of(workload_id, replica.number, epoch),
        "labels": labels,
        "ownerReferences": [controller],
    }
    if annotations := mapping(metadata, "annotations"):
        own["annotations"] = annotations
    if record is not None and record.stop:
        own["deletionTimestamp"] = stamp(record.state_since_ms)
    return own


def _status(replica: Replica, template: Object, created_ms: int, waits: str) -> Object:
    owner, first = replica.owner, replica.assignment
    if first is None:
        unplaced = condition("PodScheduled", created_ms, "Unschedulable" if waits else "", waits, holds=False)
        return {"phase": "Pending", "message": waits, "conditions": [unplaced]}
    records = {name: replica.assignment_of(row) for name, row in owner.containers.items()}
    # An earlier version may have called its first container otherwise.
    statuses = {
        str(container.get("name")): _container_status(
            owner, container, first if index == 0 else records.get(str(container.get("name")))
        )
        for index, container in enumerate(containers_in(template))
    }
    spec = owner.cluster.version(first.workload_id, first.version).spec
    is_initialized = states.is_initialized(first, spec)
    has_begun = is_initialized and (first.state in states.RUNNING or first.restarts > 0)
    since_ms, is_ready = first.healthy_ms or first.state_since_ms, replica.is_ready
    inits = {str(item.get("name")): item for item in mappings(template, "spec", "initContainers")}
    steps = states.step_statuses([item for name, item in inits.items() if name not in statuses], first, spec)
    statuses |= {str(step["name"]): step for step in steps}
    steps = [statuses.pop(name) for name in inits]
    why = _why(owner, [record for record in records.values() if record])
    # An old pod runs on while its node pulls the new image, so there may be no new pod that shows a failure.
    trouble = "" if lacks_image(why) else next(filter(lacks_image, map(trouble_of, owner.rows)), "")
    outdated = condition(UP_TO_DATE, owner.rows[0].rollout.since_ms, NO_IMAGE, trouble, holds=False)
    return {
        "phase": states.ENDED.get(first.state, "Running" if has_begun else "Pending"),
        "message": "; ".join(filter(None, (why, trouble))),
        "startTime": stamp(created_ms),
        "conditions": [
            condition("Initialized", created_ms, holds=is_initialized),
            condition("Ready", since_ms, holds=is_ready),
            condition("ContainersReady", since_ms, holds=is_ready),
            condition("PodScheduled", created_ms, holds=True),
            *([outdated] if trouble else []),
        ],
        "containerStatuses": list(statuses.values()),
        **({"initContainerStatuses": steps} if steps else {}),
    }


def _why(owner: Owner, records: list[AssignmentRecord]) -> str:
    node = owner.cluster.nodes.get(records[0].node_uid)
    if node is not None and node.state is not NodeState.READY and is_live(records[0]):
        return f"{node.name} is {node.state}: {node.state_reason}"
    reasons = [record.reason for record in records if record.reason]
    running = (record for record in records if record.state is AssignmentState.RUNNING and not record.stop)
    if not reasons and not all(_is_ready(owner.cluster, record) for record in running):
        return "the container has not passed its health check yet"
    return "; ".join(reasons)


def _container_status(owner: Owner, container: Object, record: AssignmentRecord | None) -> Object:
    if record is None:
        return states.waiting_status(container, "ContainerCreating")
    spec = owner.cluster.version(record.workload_id, record.version).spec
    return states.program_status(container, record, spec, ready=_is_ready(owner.cluster, record))
