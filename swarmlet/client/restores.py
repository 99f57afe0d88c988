"""Restores a backup from a file of this machine or from a lent folder, and recovers a lost node."""

from __future__ import annotations

import contextlib
import shlex
import tempfile
from collections.abc import Coroutine, Iterable, Iterator, Mapping
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple, TypeVar

from swarmlet.client import transfers
from swarmlet.client.api import Api
from swarmlet.client.deploy.plan import own_node
from swarmlet.client.reporter import Reporter
from swarmlet.client.uploads import Local, bring
from swarmlet.client.wait import is_over
from swarmlet.errors import Code, SwarmletError, usage_error
from swarmlet.model.backups import (
    FetchRequest,
    FolderRestoreRequest,
    RecoverRequest,
    RestoreOptions,
    RestorePlan,
    RestoreRequest,
    TransferView,
)
from swarmlet.model.deployment_view import ChangeView
from swarmlet.model.requests import DeployRequest, ImageRequest
from swarmlet.model.spec import File
from swarmlet.model.warning_classes import WarningText
from swarmlet.model.workload import WorkloadSpec
from swarmlet.transfer import restore as operation
from swarmlet.transfer.archive import Archive, check_archive
from swarmlet.transfer.backup_fetch import write_backup
from swarmlet.transfer.backup_parts import sources_of, summary_of, upload_of
from swarmlet.transfer.restore_choices import check_options
from swarmlet.transfer.staging import staging

_Result = TypeVar("_Result")


class Restored(NamedTuple):
    """The name of a restored application, and the changes of its workloads; none after a dry run."""

    name: str
    changes: tuple[ChangeView, ...]


def restore(api: Api, backup: str, options: RestoreOptions, reporter: Reporter) -> Restored:
    """Restore the file ``backup``; in a folder, the backup or the application with this name.

    Raises:
        SwarmletError: The backup is damaged, the cluster refuses it, or a step failed.
    """
    check_options(options)
    if not isinstance(options, FolderRestoreRequest):
        opened = _opened(backup, reporter)
    elif restored := _by_coordinator(api, Path(backup).name or backup, options, reporter):
        return restored
    else:
        opened = _fetched(api, Path(backup).name or backup, options, reporter)
    with opened as (name, archive):
        done = _run(operation.restore(summary_of(archive, name), options, _Target(api, archive, reporter)))
    return Restored(done.name, done.changes)


def recover(api: Api, node: str, request: RecoverRequest, reporter: Reporter) -> TransferView:
    """Restore the applications of a lost node; return the ended job, which may have failed in part."""
    (job,) = api.volumes.recover(node, request).items
    return transfers.until_ended(api, reporter, job, with_notes=False)


def _by_coordinator(
    api: Api, name: str, request: FolderRestoreRequest, reporter: Reporter
) -> Restored | None:
    """Restore from node to node; return ``None`` if the backup has to come through this machine."""
    if "/" in request.folder:
        hint = "to list the names of the host folders, run  swarmlet share  on the node"
        raise usage_error("--folder needs the name of a host folder, not a path", hint)
    try:
        job = transfers.follow(api, reporter, api.volumes.restore_backup(name, request).items[0])
    except SwarmletError as refusal:
        if "needs_client" in refusal.fields:
            return None
        raise
    return Restored(job.restored, job.changes)


@contextlib.contextmanager
def _opened(path: str, reporter: Reporter) -> Iterator[tuple[str, Archive]]:
    try:
        if path == "-" or Path(path).is_fifo():
            raise usage_error(
                "a backup cannot be read from standard input: it needs a file",
                "save the backup to a file, and specify that file",
            )
        with Path(path).open("rb") as file:
            yield path, check_archive(file, path, transfers.Progress("checking the backup", reporter))
    except OSError as failure:
        detail = f"the file {path} cannot be read: {(failure.strerror or str(failure)).lower()}"
        hint = "specify a file that was written by  stratoswarm volume backup"
        if isinstance(failure, FileNotFoundError | PermissionError):
            hint += (
                ";  for a backup in a host folder, run  stratoswarm volume restore "
                f"{shlex.quote(Path(path).name)} --folder NAME"
            )
        raise usage_error(detail, hint) from None


@contextlib.contextmanager
def _fetched(
    api: Api, name: str, place: FolderRestoreRequest, reporter: Reporter
) -> Iterator[tuple[str, Archive]]:
    """Yield a backup of a lent folder with its name; it is a temporary file of this machine meanwhile."""
    connect = partial(api.volumes.fetch_backup, name, FetchRequest(folder=place.folder, node=place.node))
    with tempfile.TemporaryDirectory() as folder, tempfile.TemporaryFile() as file:
        try:
            with staging(f"{folder}/backup") as staged:
                progress = transfers.Progress(f"downloading from {place.folder}", reporter)
                transfers.converse(connect, reporter, partial(transfers.receive_into, staged, progress))
                found = write_backup(staged, file)
        except SwarmletError as failure:
            if failure.code == Code.NO_ROOM_FOR_COPY:
                failure.fields["path"] = f"{tempfile.gettempdir()} (TMPDIR)"
            raise
        yield found, check_archive(file, found)


def _run(coroutine: Coroutine[Any, Any, _Result]) -> _Result:
    """Run a coroutine that never waits. It needs no event loop, so this also works inside one."""
    try:
        coroutine.send(None)
    except StopIteration as ended:
        result: _Result = ended.value
        return result
    raise AssertionError("the client's steps block, and never wait")


@dataclass(frozen=True)
class _Target:
    """The cluster for one restore (``transfer/restore.py``), by its API."""

    api: Api
    backup: Archive
    reporter: Reporter

    def say(self, text: str) -> None:
        self.reporter.say(text)

    def warn(self, text: WarningText) -> None:
        self.reporter.warn(text)

    def in_place(self, deployment: DeployRequest) -> DeployRequest:
        return own_node(self.api).restored(deployment)

    async def plan(self, request: RestoreRequest) -> RestorePlan:
        return self.api.volumes.restore_plan(request)

    async def running(self) -> Iterable[WorkloadSpec]:
        return [item.spec for item in self.api.workloads.list().items if not is_over(item)]

    async def images(self) -> Mapping[str, str]:
        return {image.name: image.digest for image in self.api.images.list().items}

    async def upload(self, digest: str, size: int) -> None:
        file = File(path=digest, digest=digest, size=size)
        bring(self.api, Local(file, digest, partial(upload_of, self.backup, digest)))

    async def send(self, node: str, transfer: str, trees: Mapping[str, str]) -> None:
        plan = RestorePlan(name=transfer, nodes=dict.fromkeys(trees.values(), node))
        transfers.send_volumes(self.api, self.reporter, plan, sources_of(self.backup, trees))

    async def wait_for_check(self) -> None:
        pass  # a file of this machine is checked first

    async def finish(self, request: RestoreRequest, images: Mapping[str, str]) -> tuple[ChangeView, ...]:
        for name, digest in images.items():
            self.api.images.push(ImageRequest(name=name, digest=digest))
        (job,) = self.api.volumes.restore(request).items
        return transfers.follow(self.api, self.reporter, job).changes
