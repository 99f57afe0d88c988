"""Finds what keeps pods from starting, and names it as Kubernetes does. Pure."""

from __future__ import annotations

from typing import Final

from swarmlet.coordinator.kube.protocol.status import Object
from swarmlet.coordinator.kube.views.values import mappings
from swarmlet.errors import Code
from swarmlet.model.causes import names_error
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.rollout import Obstacle, Phase

NO_IMAGE: Final = "ErrImagePull"
#: The condition of an object whose new pods cannot start.
REPLICA_FAILURE: Final = "ReplicaFailure"
#: The condition of a pod that runs on since its successor cannot start.
UP_TO_DATE: Final = "UpToDate"


def lacks_image(reason: str) -> bool:
    """Return whether a reason says that an image cannot be pulled."""
    return names_error(reason, Code.IMAGE_NOT_FOUND)


def failure_of(row: WorkloadRecord) -> str:
    """Return why the last update of a workload failed, if it did."""
    rollout = row.rollout
    is_failed = rollout.failed == rollout.newest and rollout.phase in {Phase.PAUSED, Phase.REVERTING}
    return f"version {rollout.failed} failed: {rollout.reason}" if is_failed else ""


def trouble_of(row: WorkloadRecord) -> str:
    """Return why the newest version of a workload failed, or why a node cannot start it."""
    is_hindered = row.rollout.active and row.rollout.obstacle is Obstacle.TROUBLE
    return f"version {row.version} is waiting: {row.rollout.why}" if is_hindered else failure_of(row)


def warning_about(view: Object) -> str:
    """Return why the new pods of an object cannot start; an empty text if they can."""
    conditions = mappings(view, "status", "conditions")
    return next((str(entry["message"]) for entry in conditions if entry["type"] == REPLICA_FAILURE), "")
