"""What a deployment is for, and the changes that it will make. Values only."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from types import MappingProxyType
from typing import NamedTuple

from msgspec import UNSET

from swarmlet.coordinator.apps.operations import Progress
from swarmlet.coordinator.apps.records import Aim, Purpose
from swarmlet.coordinator.control.deployments.differences import Difference
from swarmlet.coordinator.store.work_commands import Adjust, History, Steer
from swarmlet.model.pulls import Finding
from swarmlet.model.requests import DeployRequest
from swarmlet.model.volumes import FolderCopy
from swarmlet.model.warning_classes import WarningText
from swarmlet.model.workload import WorkloadSpec


class Occasion(NamedTuple):
    """Why workloads are deployed; by default because a user has sent them.

    Attributes:
        aim: What the deployment means for the records of its app, as far as that is known beforehand.
        stored: At a start, the specifications that the request was made from, by their own names. Their
            images stay, and no job runs for having changed.
        done: At a restore, the jobs that have succeeded on the restored data.
        is_held: Whether the app was stopped for it, so that all of it starts afresh and no version waits.
        operation: The record of the operation that it completes.
    """

    aim: Aim = Aim()
    stored: Mapping[str, WorkloadSpec] | None = None
    done: Collection[str] | None = None
    is_held: bool = False
    operation: Progress = UNSET

    @property
    def is_by_user(self) -> bool:
        """Whether a user has sent the workloads, and the cluster has not made them from its records."""
        return self.stored is None and self.aim.purpose is Purpose.DEPLOY


class Resumed(NamedTuple):
    """How a new workload goes on from a stopped one.

    Attributes:
        history: The versions that it takes over.
        base: The version that worked, if it starts with another one and may have to go back.
    """

    history: History
    base: WorkloadSpec | None = None


class Plan(NamedTuple):
    """The changes of a deployment, which passed all checks.

    Attributes:
        request: The deployment.
        diffs: The change of each workload.
        ids: The ids of new workloads, by their names.
        found: What registries said about the tags of images.
        warnings: Sentences for the sender.
        steer: Further changes of replicas, which are made together with the others.
        released: The changes by which workloads that end or have ended give up their domains.
        copies: The volumes to copy into shared folders first, by the uids of their nodes.
        resumed: The new workloads that go on from stopped ones, by their names.
        inherited: The names of the new workloads whose work is in the data already, and that do not run.
        nodes: The uid of the node on which a new workload has to begin, by its name.
        occasion: Why it is made; its aim has the jobs whose results are gone.
    """

    request: DeployRequest
    diffs: Sequence[Difference]
    ids: dict[str, str]
    found: Sequence[Finding]
    warnings: tuple[WarningText, ...] = ()
    steer: tuple[Steer, ...] = ()
    released: tuple[Adjust, ...] = ()
    copies: Mapping[str, Sequence[FolderCopy]] = MappingProxyType({})
    resumed: Mapping[str, Resumed] = MappingProxyType({})
    inherited: frozenset[str] = frozenset()
    nodes: Mapping[str, str] = MappingProxyType({})
    occasion: Occasion = Occasion()
