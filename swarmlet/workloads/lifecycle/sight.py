"""Says what a node knows of a container while its engine is away, and how it reports that. Pure."""

from __future__ import annotations

import enum

from msgspec.structs import replace

from swarmlet.errors import Code
from swarmlet.model.causes import Cause, CauseKind, Why


class Sight(enum.StrEnum):
    """How much a node sees of a run."""

    WATCHED = ""  # it will learn of the end at once
    ALIVE = "alive"  # it sees the container's processes
    GONE = "gone"  # it sees that they have ended
    UNKNOWN = "unknown"


_SEEN = {
    Sight.ALIVE: "the container is still running",
    Sight.GONE: "the container has exited",
    Sight.UNKNOWN: "the container's state is unknown",
}


def explain_sight(sight: Sight, earlier: Cause, *, is_running: bool) -> Why:
    """Return the reason of a replica without its engine; one that still runs keeps its ``earlier`` kind."""
    cause = earlier if is_running and sight is Sight.ALIVE else Cause(CauseKind.UNSEEN)
    reason = f"the node's container engine is not responding, and {_SEEN[sight]}"
    return Why(reason, replace(cause, code=Code.ENGINE_MISSING))
