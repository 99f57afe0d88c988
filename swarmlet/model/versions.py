"""The last versions of a workload, in requests and answers."""

from typing import Annotated

import msgspec

from swarmlet.model.responses import View
from swarmlet.model.spec import limits


class RollbackRequest(msgspec.Struct, frozen=True, kw_only=True):
    """``POST /v1/workloads/{ref}/rollback``: deploy an earlier ``version`` again, as a new one."""

    version: Annotated[int, limits(ge=1, le=2**62, flag="--to")]


class VersionView(msgspec.Struct, frozen=True, gc=False, kw_only=True):
    """One version of a workload.

    Attributes:
        version: Its number.
        at_ms: When it was deployed, in Unix milliseconds; ``None`` if that is unknown.
        by: The name of who deployed it.
        image: Its image, if it has one.
        changes: What differs from the version that it replaced; ``None`` if that one is not kept.
        is_current: Whether it is the one that replicas get.
        failure: Why the cluster gave it up, or what held it up until it was replaced; else empty.
        failed_ms: When the cluster gave it up.
    """

    version: int
    at_ms: int | None
    by: str
    image: str | None
    changes: tuple[str, ...] | None
    is_current: bool
    failure: str = ""
    failed_ms: int | None = None


class VersionList(View, frozen=True, kw_only=True):
    """The last versions, the newest first."""

    items: tuple[VersionView, ...]
