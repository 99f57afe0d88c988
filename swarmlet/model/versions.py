"""The last versions of a workload and the revisions of an app, in requests and answers."""

from typing import Annotated

import msgspec

from swarmlet.model.deployment_view import Change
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


class AppRollbackRequest(msgspec.Struct, frozen=True, kw_only=True):
    """``POST /v1/applications/{name}/rollback``: go back to a ``revision``, or undo the last change."""

    revision: Annotated[int, limits(ge=1, le=2**62)] | None = None


class RevisionPart(msgspec.Struct, frozen=True, gc=False, kw_only=True):
    """A service or job that differs between two revisions.

    Attributes:
        service: Its name in the app.
        change: ``create``, ``update`` or ``remove``.
        version: The version of the workload that it was deployed as.
        image: Its image, if it has one.
        changes: What differs; ``None`` if it is in only one of the two, or the other one is not kept.
        is_job: Whether it runs to an end.
    """

    service: str
    change: Change
    version: int
    image: str | None
    changes: tuple[str, ...] | None
    is_job: bool


class RevisionView(msgspec.Struct, frozen=True, gc=False, kw_only=True):
    """One revision of an app.

    Attributes:
        revision: Its number.
        at_ms: When it was deployed, in Unix milliseconds; ``None`` if that is unknown.
        by: The name of who deployed it.
        parts: What differs from the last revision before it that did not fail.
        rollback: The services that a rollback to it would change now.
        is_current: Whether the app has it; after a partial rollback some services have another one.
        failure: Why the cluster took it back; else empty.
        failed_ms: When it did.
    """

    revision: int
    at_ms: int | None
    by: str
    parts: tuple[RevisionPart, ...]
    rollback: tuple[RevisionPart, ...]
    is_current: bool
    failure: str = ""
    failed_ms: int | None = None


class RevisionList(View, frozen=True, kw_only=True):
    """The revisions that an app can be rolled back to, the newest first."""

    items: tuple[RevisionView, ...]
