"""Keeps processes away from other apps' secrets and volumes, on a node that cannot isolate them.

Without Landlock, root and user namespaces, a process can read all that the agent can. Of two workloads that
must not be on such a node together, the later one is refused.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping

from swarmlet.errors import Code, error
from swarmlet.model.volumes import key_of
from swarmlet.model.workload import Assignment
from swarmlet.workloads.driver_protocol import Job, Node
from swarmlet.workloads.resources.grants import Grant


def find_conflict(new: Assignment, present: Iterable[Assignment], volume_owners: Iterable[str]) -> str:
    """Return what a process could read if ``new`` started, or an empty text. Pure.

    Args:
        new: The replica that is about to start.
        present: The replicas that have started on the node.
        volume_owners: The workloads that have volumes in the agent's data directory, also stopped ones.
    """
    own = _list_app(new)
    strangers = [other for other in present if own.isdisjoint(_list_app(other))]
    for reader, holder in (pair for other in strangers for pair in ((new, other), (other, new))):
        if not reader.spec.kind.needs_engine and (data := _describe_data(holder)):
            return f"the process {reader.spec.name} could read the {data} of {holder.spec.name}"
    if new.spec.kind.needs_engine:
        return ""
    owner = min(set(volume_owners) - own, default="")
    return owner and f"the process {new.spec.name} could read the volumes of {owner}"


def _list_app(assignment: Assignment) -> set[str]:
    """Return the names of the workloads whose data a replica may read."""
    spec = assignment.spec
    owners = (key_of(spec, assignment.replica, volume)[0] for volume in spec.volumes)
    return {spec.name, *(assignment.siblings or ()), *owners}


def _describe_data(assignment: Assignment) -> str:
    """Return what a replica has that a process could read; a container's volumes are in its engine."""
    spec = assignment.spec
    return "secrets" if spec.secrets else "volumes" if spec.volumes and not spec.kind.needs_engine else ""


class Unisolated:
    """Refuses such starts (:class:`~swarmlet.workloads.resources.grants.ResourceProvider`)."""

    def __init__(self, node: Node, volume_owners: Callable[[], Iterable[str]]) -> None:
        """Guard ``node``; ``volume_owners`` names the workloads with volumes in its data directory."""
        self._node = node
        self._volume_owners = volume_owners
        self._present: dict[str, Assignment] = {}

    async def grant(self, job: Job) -> Grant:
        """Record a replica that may start.

        Raises:
            SwarmletError: ``SWL-630``: a process could read the secrets or volumes of another app.
        """
        if conflict := find_conflict(job.assignment, self._present.values(), self._volume_owners()):
            raise error(Code.NOT_ISOLATED, node=self._node.name, detail=conflict)
        self._present[job.assignment.assignment_id] = job.assignment
        return Grant()

    async def recall(self, job: Job, labels: Mapping[str, str]) -> None:  # noqa: ARG002 - the protocol's
        """Record a container that runs on from an earlier agent."""
        self._present[job.assignment.assignment_id] = job.assignment

    async def take_back(self, assignment_id: str) -> None:
        """Forget a replica that has stopped."""
        self._present.pop(assignment_id, None)
