"""What the loader may know of a cluster. It asks only for what the files need."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Any, Protocol

from swarmlet.model.folder_list import FolderView
from swarmlet.model.views import NodeView, WorkloadView
from swarmlet.model.volume_list import VolumeView


def removed_owners(app: str, volumes: Sequence[VolumeView], listed: Sequence[WorkloadView]) -> list[str]:
    """Return ``APP/SERVICE`` for each service that has a volume and is not listed any more."""
    names = {item.spec.name for item in listed if item.spec.app == app}
    own = (one for one in volumes if one.app and one.app == app and one.workload not in names)
    return sorted({f"{app}/{one.service}" for one in own})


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

    def removed(self, app: str) -> Sequence[WorkloadView]:
        """Return the workloads that left volumes behind when an application was removed."""
        ...


class Facts(ComposeFacts, Protocol):
    """The same, with what only manifests of Kubernetes need."""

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
