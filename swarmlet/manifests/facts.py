"""What the loader may know of a cluster. It asks only for what the files need."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Any, Protocol

from swarmlet.model.folder_list import FolderView
from swarmlet.model.views import NodeView, WorkloadView
from swarmlet.model.volume_list import VolumeView


class ComposeFacts(Protocol):
    """A cluster as the user who deploys sees it."""

    @property
    def nodes(self) -> Sequence[NodeView]:
        """The nodes."""
        ...

    @property
    def workloads(self) -> Sequence[WorkloadView]:
        """The workloads that ``stratoswarm ps`` lists."""
        ...

    @property
    def all_workloads(self) -> Sequence[WorkloadView]:
        """The workloads, with all that have ended."""
        ...

    @property
    def volumes(self) -> Sequence[VolumeView]:
        """The volumes that nodes keep."""
        ...

    @property
    def folders(self) -> Sequence[FolderView]:
        """The folders that devices lend."""
        ...

    @property
    def can_build(self) -> bool:
        """Whether images can be built for this deployment."""
        ...


class Facts(ComposeFacts, Protocol):
    """The same, with what only manifests of Kubernetes need."""

    @property
    def version(self) -> str:
        """The version of the coordinator, or of another one that answers and is older than 0.3.0."""
        ...

    @property
    def running(self) -> Sequence[WorkloadView]:
        """The workloads that have not ended."""
        ...

    @property
    def secrets(self) -> Collection[str]:
        """The names of the secrets."""
        ...

    def objects(self, namespace: str, *, prune: bool) -> Sequence[dict[str, Any]]:
        """Return the stored objects of Kubernetes that run nothing; with ``prune`` those that it leaves."""
        ...
