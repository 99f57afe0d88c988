"""Off-site copies of backups, as the admin API takes and shows them. Values only."""

from __future__ import annotations

import re
from typing import Annotated, Final

import msgspec

from swarmlet.model.requests import Name
from swarmlet.model.responses import View
from swarmlet.model.spec import Called, Text, Variable, limits
from swarmlet.model.warning_classes import WarningText
from swarmlet.model.workload import WorkloadSpec

#: The application that makes the copies.
OFFSITE_APP: Final = "swarmlet-offsite"
DEFAULT_KEEP: Final = "7d,4w,12m"
#: Nothing, ``all``, or numbers of hourly, daily, weekly, monthly and yearly copies.
KEEP_PATTERN: Final = r"\A(|all|[1-9][0-9]{0,3}[hdwmy](,[1-9][0-9]{0,3}[hdwmy]){0,4})\Z"
#: The variables with the address and the password of the repository.
REPOSITORY, PASSWORD = "RESTIC_REPOSITORY", "RESTIC_PASSWORD"
#: Exit codes of restic, and three of our own.
NO_REPOSITORY, WRONG_PASSWORD, NO_SUCH_BACKUP, NOT_OPENED, EMPTIED = 10, 12, 20, 21, 22
UNREADABLE: Final = 3
#: What they mean for a run that makes a copy.
MEANINGS: Final = {
    UNREADABLE: "the copy lacks files that the node cannot read; its log names them",
    NO_REPOSITORY: "there is no repository at that address any more",
    WRONG_PASSWORD: "the password of the repository is wrong",
    NOT_OPENED: "the repository does not respond, or rejects the credentials",
    EMPTIED: (
        "a host folder has become empty; restore it as described in the recovery sheet, or put a file into it"
    ),
}


class OffsiteRequest(msgspec.Struct, frozen=True, kw_only=True):
    """``POST /v1/offsite``: copy a lent folder with restic, after each backup into it.

    Attributes:
        folder: The folder with the backups.
        node: Its node, where several lend it.
        also: Further folders of that node.
        local_only: Apps whose scheduled backups may go to folders that are not copied.
        variables: The variables of restic, with its repository and its password.
        passphrase: Encrypts the keys in the cluster's own backup. It never reaches a node.
        keep: How many copies stay, such as ``7d,4w,12m``; or ``all``. Without it, as many as so far.
        limit_upload: The most KiB a second; 0 for no limit.
        image: The image of restic.
    """

    folder: Annotated[Called, limits(flag="--folder")]
    node: Annotated[Name, limits(flag="--node")] = ""
    also: Annotated[tuple[Called, ...], limits(max_length=15, flag="--also")] = ()
    local_only: Annotated[tuple[Name, ...], limits(max_length=100, flag="--local-only")] = ()
    variables: Annotated[dict[Variable, Text], limits(max_length=100, flag="--env-file")]
    passphrase: Annotated[str, limits(min_length=16, max_length=256)]
    keep: Annotated[
        str, limits(pattern=KEEP_PATTERN, flag="--keep", takes="all, or numbers such as 7d,4w,12m")
    ] = ""
    limit_upload: Annotated[int, limits(ge=0, le=10**9, flag="--limit-upload")] = 0
    image: Annotated[str, limits(max_length=512, flag="--image")] = ""

    def __repr__(self) -> str:
        """Return no variable and no passphrase: tracebacks and logs may hold this."""
        return "OffsiteRequest(...)"


class DownloadRequest(msgspec.Struct, frozen=True, kw_only=True):
    """``POST /v1/offsite/downloads``: bring back the last backup of ``app`` before a Unix second."""

    app: Annotated[str, limits(pattern=r"\A[a-z0-9-]{1,63}\Z", takes="the name of an app")]
    before: Annotated[int, limits(ge=0, le=1 << 37, flag="--before")] = 1 << 37


class OffsiteView(View, frozen=True, kw_only=True):
    """The off-site copies of a cluster.

    Attributes:
        on: Whether copies are made; all other fields are empty without that.
        repository: Their place, without a password.
        node: The node that makes them.
        folders: The folder with the backups, and further ones.
        workload_id: The workload that runs restic.
        is_running: Whether a copy is being made.
        copied_ms: The end of the last good copy.
        failure: Why the last run has failed, or why the workload waits.
        added: The bytes that the last good copy has added, if its output is still kept.
        checked_ms: When a part of the copies was last read and checked, likewise.
        warnings: The data of apps that the copies do not include.
    """

    on: bool
    repository: str = ""
    node: str = ""
    folders: tuple[str, ...] = ()
    workload_id: str = ""
    is_running: bool = False
    copied_ms: int | None = None
    failure: str = ""
    added: int | None = None
    checked_ms: int | None = None
    warnings: tuple[WarningText, ...] = ()


def without_password(repository: str) -> str:
    """Return the address of a repository as others may see it."""
    return re.sub(r"(://[^/:@]*):.*@", r"\1:***@", repository, flags=re.DOTALL)


def is_offsite(spec: WorkloadSpec) -> bool:
    """Return whether a workload has the passwords of the off-site copies."""
    return spec.app == OFFSITE_APP or spec.name.startswith(f"{OFFSITE_APP}-")
