"""Finds the workload and the replica that a pod and one of its containers stand for."""

from __future__ import annotations

from typing import NamedTuple

from swarmlet.coordinator.kube.call import KubeCall
from swarmlet.coordinator.kube.mirror import owners_of
from swarmlet.coordinator.kube.protocol.resources import BY_KIND
from swarmlet.coordinator.kube.protocol.status import bad_request, not_found
from swarmlet.coordinator.kube.views.pods import Replica, replicas_of
from swarmlet.coordinator.kube.views.values import mappings
from swarmlet.model.records import AssignmentRecord, WorkloadRecord


class Located(NamedTuple):
    """One container of a pod; it has no ``assignment`` while it has no node."""

    row: WorkloadRecord
    replica: int
    assignment: AssignmentRecord | None
    container: str


async def find_pod(kube: KubeCall) -> Replica:
    """Return the pod that a request names.

    Raises:
        StatusError: There is none.
    """
    owners = await owners_of(kube.context)
    for owner in reversed((*owners.deleted, *owners.by_key.values())):
        if owner.key.namespace == kube.namespace and kube.name.startswith(owner.key.name):
            for replica in replicas_of(owner):
                if replica.name == kube.name:
                    return replica
    raise not_found(BY_KIND["Pod"], kube.name)


async def locate(kube: KubeCall, container: str = "") -> Located:
    """Return a container of the pod that a request names; the first stands for init containers too.

    Raises:
        StatusError: There is no such pod or container, or the pod waits for another object.
    """
    pod = await find_pod(kube)
    owner, rows = pod.owner, pod.owner.containers
    if not rows:
        raise bad_request(
            f"pod {kube.name} has not started; to see why, run  kubectl describe pod {kube.name}"
        )
    name = container
    if name not in rows:
        template = owner.template(pod.version)
        others = (
            *mappings(template, "spec", "containers")[:1],
            *mappings(template, "spec", "initContainers"),
        )
        if name and all(other.get("name") != name for other in others):
            raise bad_request(f"pod {kube.name} has no container {name[:63]}; it has: {', '.join(rows)}")
        name = next(iter(rows))
    assignment = pod.assignment_of(rows[name])
    return Located(rows[name], assignment.replica if assignment else pod.number, assignment, name)
