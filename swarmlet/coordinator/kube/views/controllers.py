"""Shows workloads as Deployments and their like, with a status for ``rollout status`` and ``wait``."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, NamedTuple

from swarmlet.coordinator.kube.owners import Owner
from swarmlet.coordinator.kube.protocol.status import Object
from swarmlet.coordinator.kube.views.pod_problems import (
    NO_IMAGE,
    REPLICA_FAILURE,
    failure_of,
    lacks_image,
    trouble_of,
)
from swarmlet.coordinator.kube.views.pods import replicas_of, revision_name
from swarmlet.coordinator.kube.views.values import condition, mapping, new_object, stamp
from swarmlet.coordinator.state.workload_status import WorkloadStatus
from swarmlet.model.membership import NodeState
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.rollout import EXCHANGING, Phase
from swarmlet.model.states import AssignmentState, WorkloadState

#: The annotation of Deployments and ReplicaSets that has their version.
REVISION: Final = "deployment.kubernetes.io/revision"
_ROLLING: Final[Object] = {"type": "RollingUpdate"}
#: The fields that clients expect in a ``spec``, where a manifest leaves them out.
_DEFAULTS: Final[dict[str, Object]] = {
    "Deployment": {"replicas": 1, "strategy": _ROLLING},
    "StatefulSet": {"replicas": 1, "updateStrategy": _ROLLING, "serviceName": ""},
    "DaemonSet": {"updateStrategy": _ROLLING},
    "ReplicaSet": {"replicas": 1},
    "ReplicationController": {"replicas": 1},
    "Job": {"parallelism": 1, "suspend": False, "backoffLimit": 6},
    "CronJob": {"suspend": False},
}
#: The field with the strategy of a kind, and the limits of its rolling update: ``helm --wait`` reads them.
_STRATEGIES: Final[dict[str, tuple[str, Object]]] = {
    "Deployment": ("strategy", {"maxSurge": "25%", "maxUnavailable": "25%"}),
    "DaemonSet": ("updateStrategy", {"maxSurge": 0, "maxUnavailable": 1}),
}


class _Facts(NamedTuple):
    """The pods of an object in numbers; ``failure`` says why its last update failed."""

    owner: Owner
    status: WorkloadStatus | None
    wanted: int
    active: int
    placed: int
    ready: int
    updated: int
    available: int
    is_done: bool
    why: str
    failure: str

    @property
    def since_ms(self) -> int:
        return self.status.since_ms if self.status else self.owner.created_ms


def controller_view(owner: Owner, statuses: list[WorkloadStatus], remark: str) -> Object:
    """Return an object that has pods; ``statuses`` are those of its workloads, and ``remark`` joins them."""
    kind, facts = owner.key.kind, _facts(owner, statuses)
    metadata = {**mapping(owner.manifest, "metadata"), "uid": owner.uid}
    metadata["generation"] = generation = owner.record.generation if owner.record else owner.version
    if owner.record is None:
        metadata["labels"] = {"app": owner.key.name}
    if kind == "Deployment" and owner.rows:
        metadata["annotations"] = {**mapping(metadata, "annotations"), REVISION: str(owner.version)}
    status = _STATUS.get(kind, _replicated)(facts)
    if kind not in {"Job", "CronJob"}:
        status["observedGeneration"] = generation
        if lacks_image(facts.why) or any(map(trouble_of, owner.rows)):
            reason = NO_IMAGE if lacks_image(facts.why) else "FailedCreate"
            failing = condition(REPLICA_FAILURE, facts.since_ms, reason, facts.why, holds=True)
            status["conditions"] = [*status.get("conditions", ()), failing]
    if facts.why or remark:
        status["message"] = "; ".join(filter(None, (facts.why, remark)))
    return new_object(owner.key, owner.created_ms, metadata, spec=spec_of(owner), status=status)


def spec_of(owner: Owner) -> Object:
    """Return the ``spec`` of an object that has pods."""
    kind, applied = owner.key.kind, mapping(owner.manifest, "spec")
    spec = {**_DEFAULTS[kind], **{field: value for field, value in applied.items() if value is not None}}
    if kind in _STRATEGIES:
        field, limits = _STRATEGIES[kind]
        spec[field] = strategy = _ROLLING | mapping(spec, field)
        if strategy["type"] == _ROLLING["type"]:
            strategy["rollingUpdate"] = limits | mapping(strategy, "rollingUpdate")
    if not owner.is_current:
        spec |= _described(owner, owner.rows[0])
    if "replicas" in _DEFAULTS[kind] and owner.rows:
        spec["replicas"] = owner.rows[0].wanted
    if kind != "CronJob" and not spec.get("selector"):
        labels = (
            {"job-name": owner.key.name} if kind == "Job" else mapping(spec, "template", "metadata", "labels")
        )
        spec["selector"] = labels if kind == "ReplicationController" else {"matchLabels": labels}
    return spec


def _described(owner: Owner, row: WorkloadRecord) -> Object:
    """Return the fields of a ``spec`` that a workload decides."""
    spec, template = row.spec, {"template": owner.template()}
    if owner.key.kind == "CronJob" and spec.schedule:
        schedule = {"schedule": spec.schedule.at, "timeZone": spec.schedule.timezone}
        schedule_and_state = {**schedule, "suspend": not row.wanted}
        return {**schedule_and_state, "concurrencyPolicy": "Forbid", "jobTemplate": {"spec": template}}
    if owner.key.kind == "Job":
        tasks = {"completions": row.wanted, "parallelism": spec.parallel or row.wanted}
        return {**tasks, "backoffLimit": spec.retries, **template}
    return template


def _facts(owner: Owner, statuses: list[WorkloadStatus]) -> _Facts:
    pods = [replica for replica in replicas_of(owner) if replica.is_active]
    waits = owner.record.waits if owner.record else ()
    unplaced = (owner.cluster.nodes[uid] for status in statuses[:1] for uid in status.unplaced)
    # Kubernetes also wants a daemon's pod on a node that is full, but not on one that is offline.
    wanted = owner.rows[0].wanted + sum(one.state is NodeState.READY for one in unplaced) if owner.rows else 0
    ready = sum(pod.is_ready for pod in pods)
    updated = 0 if waits else sum(pod.is_updated for pod in pods)
    is_complete = len(pods) == updated == ready == wanted
    is_exchanging = any(row.rollout.phase in EXCHANGING for row in owner.rows)
    failure = next(filter(None, map(failure_of, owner.rows)), "")
    troubles = list(map(trouble_of, owner.rows))
    names_image = any(map(lacks_image, troubles))
    states = (status.reason for status in statuses if not (names_image and lacks_image(status.reason)))
    reasons = (*waits, *troubles, *states, *map(_window, owner.rows))
    return _Facts(
        owner,
        statuses[0] if statuses else None,
        wanted,
        active=len(pods),
        placed=sum(pod.assignment is not None for pod in pods),
        ready=ready,
        updated=updated,
        # The last new pod counts once it has been healthy for long enough, which ends the update.
        available=max(0, ready - (is_complete and is_exchanging)),
        is_done=is_complete and not is_exchanging and not waits,
        why="; ".join(dict.fromkeys(filter(None, reasons))),
        failure=failure,
    )


def _window(row: WorkloadRecord) -> str:
    return row.rollout.reason if row.rollout.next else ""


def _replicated(facts: _Facts) -> Object:
    return {"replicas": facts.active, "readyReplicas": facts.ready, "availableReplicas": facts.available}


def _deployment(facts: _Facts) -> Object:
    has_all = facts.ready >= facts.wanted and not (facts.owner.record and facts.owner.record.waits)
    minimum = "MinimumReplicasAvailable" if has_all else "MinimumReplicasUnavailable"
    progress = "NewReplicaSetAvailable" if facts.is_done else "ReplicaSetUpdated"
    progress = "ProgressDeadlineExceeded" if facts.failure else progress
    return {
        **_replicated(facts),
        "updatedReplicas": facts.updated,
        "unavailableReplicas": max(0, facts.wanted - facts.available),
        "conditions": [
            condition("Available", facts.since_ms, minimum, facts.why, holds=has_all),
            condition("Progressing", facts.since_ms, progress, facts.failure, holds=not facts.failure),
        ],
    }


def _stateful_set(facts: _Facts) -> Object:
    owner = facts.owner
    before = (owner.rows[0].rollout.good or 0) if owner.rows else 0
    is_changing = any(row.rollout.phase is not Phase.SETTLED or row.rollout.next for row in owner.rows)
    current = before if is_changing or facts.updated < facts.active else owner.version
    return {
        **_replicated(facts),
        "updatedReplicas": facts.updated,
        "currentReplicas": facts.active if current == owner.version else facts.active - facts.updated,
        "currentRevision": revision_name(owner, current),
        "updateRevision": revision_name(owner, owner.version),
    }


def _daemon_set(facts: _Facts) -> Object:
    # Until the scheduler has looked at a new one, it must not seem to be complete without any pod.
    is_unplanned = facts.status is None or facts.status.state is WorkloadState.STARTING
    return {
        "desiredNumberScheduled": max(facts.wanted, int(is_unplanned)),
        "currentNumberScheduled": facts.placed,
        "updatedNumberScheduled": facts.updated,
        "numberReady": facts.ready,
        "numberAvailable": facts.available,
        "numberMisscheduled": 0,
    }


def _job(facts: _Facts) -> Object:
    owner, status = facts.owner, facts.status
    if status is None:
        return {}
    latest = owner.cluster.latest(owner.rows[0].workload_id).values()
    view: Object = {
        "startTime": stamp(owner.rows[0].created_ms),
        "active": facts.active,
        "ready": facts.ready,
        "succeeded": status.succeeded,
        "failed": sum(record.state is AssignmentState.FAILED for record in latest),
    }
    if status.state is WorkloadState.SUCCEEDED:
        view["completionTime"] = stamp(status.since_ms)
        view["conditions"] = [condition("Complete", status.since_ms, "CompletionsReached", holds=True)]
    elif status.state is WorkloadState.FAILED:
        failed = condition("Failed", status.since_ms, "BackoffLimitExceeded", status.reason, holds=True)
        view["conditions"] = [failed]
    return view


def _cron_job(facts: _Facts) -> Object:
    pods = list(replicas_of(facts.owner))
    latest = (facts.owner.cluster.latest(row.workload_id) for row in facts.owner.rows)
    runs = [run for records in latest for record in records.values() for run in record.runs]
    good = [run.ended_ms for run in runs if run.exit_code == 0]
    namespace = facts.owner.key.namespace
    return {
        "active": [{"kind": "Pod", "namespace": namespace, "name": pod.name} for pod in pods if pod.is_ready],
        **({"lastScheduleTime": stamp(1000 * max(run.due for run in runs))} if runs else {}),
        **({"lastSuccessfulTime": stamp(max(good))} if good else {}),
    }


_STATUS: Final[dict[str, Callable[[_Facts], Object]]] = {
    "Deployment": _deployment,
    "StatefulSet": _stateful_set,
    "DaemonSet": _daemon_set,
    "Job": _job,
    "CronJob": _cron_job,
}
