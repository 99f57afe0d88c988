"""How the replicas of a workload are replaced by those of a new version. Values only."""

# Annotations stay values here, as in ``spec.py``.
import enum
from typing import Annotated

import msgspec
from msgspec import UNSET, UnsetType

from swarmlet.model.spec import DAY_S, limits

#: The highest ``max_unavailable``.
MOST_UNAVAILABLE = 1000


class Order(enum.StrEnum):
    """Whether the new copy of a replica begins before the old one ends."""

    AUTO = "auto"  # start first where both copies may run side by side, and none needs the other's address
    START_FIRST = "start-first"
    STOP_FIRST = "stop-first"


class OnFailure(enum.StrEnum):
    """The reaction to an update that fails."""

    REVERT = "revert"
    PAUSE = "pause"


class Window(msgspec.Struct, frozen=True, gc=False):
    """The hours in which replicas may be replaced: ``Mon-Fri 02:00-05:00``, by the clock of ``zone``."""

    hours: str
    zone: str = "UTC"


class UpdateFields(msgspec.Struct, frozen=True, gc=False):
    """How replicas are replaced by those of a new version, except for the window.

    Attributes:
        order: Which copy starts or stops first.
        max_unavailable: The most replicas that the update itself may stop at a time.
        canary: The number of replicas that get the new version first; the others follow when those are
            healthy.
        healthy_for_s: Seconds for which a new replica has to be healthy before it counts.
        deadline_s: Seconds without a step after which the update has failed.
        on_failure: The reaction to a failure.
    """

    order: Order = Order.AUTO
    max_unavailable: Annotated[int, limits(ge=0, le=MOST_UNAVAILABLE)] = 1
    canary: Annotated[int, limits(ge=0, le=1000)] = 0
    healthy_for_s: Annotated[float, limits(ge=0, le=DAY_S)] = 10.0
    deadline_s: Annotated[float, limits(ge=1, le=7 * DAY_S)] = 600.0
    on_failure: OnFailure = OnFailure.REVERT


class UpdatePolicy(UpdateFields, frozen=True, gc=False):
    """How replicas are replaced, and in which hours; without ``window`` at any time, and it is not sent."""

    window: Window | UnsetType = UNSET
