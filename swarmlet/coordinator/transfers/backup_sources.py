"""Opens the backup of a restore that the coordinator carries out, and reads its parts."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from functools import partial
from itertools import islice
from typing import IO, Final, NamedTuple

import msgspec

from swarmlet.coordinator.apps.runner import Job
from swarmlet.coordinator.transfers import node_copy
from swarmlet.coordinator.transfers.backups import PATIENCE_S
from swarmlet.coordinator.transfers.local_end import local_end
from swarmlet.coordinator.transfers.node_copy import Open
from swarmlet.coordinator.transfers.steps import Steps
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.link.node_stream import Carrier
from swarmlet.link.stream_targets import (
    AnyTarget,
    BackupPart,
    BackupPartTarget,
    FetchTarget,
    SummaryPart,
    UploadPart,
)
from swarmlet.model.backups import BACKUP_NAME, INTERRUPTED
from swarmlet.model.membership import ONLINE
from swarmlet.model.names import is_digest
from swarmlet.model.records import NodeRecord
from swarmlet.transfer.archive import check_archive
from swarmlet.transfer.backup_folder import reading
from swarmlet.transfer.backup_parts import MOST_TEXT, Summary, receive_bytes, send_part, summary_of
from swarmlet.transfer.messages import CHUNK
from swarmlet.transfer.threads import in_thread

#: The pieces of an upload that are stored at once, and the most of a summary.
_AT_ONCE, _MOST_SUMMARY = 32, 4 * MOST_TEXT // CHUNK
CHECKS: Final = "verifying the backup"


class BackupSource(NamedTuple):
    """A backup, a function that returns the sender of one of its parts, and its check if that still runs."""

    summary: Summary
    sender: Callable[[BackupPart], Open]
    check: asyncio.Future[None] | None = None

    async def unless_damaged(self, work: Awaitable[None]) -> None:
        """Do some work, but end it as soon as the check fails."""
        task = asyncio.ensure_future(work)
        try:
            if self.check is not None:
                await asyncio.wait([task, self.check], return_when=asyncio.FIRST_COMPLETED)
                if self.check.done():
                    self.check.result()
            await task
        finally:
            task.cancel()
            await asyncio.gather(task, return_exceptions=True)

    async def store_upload(self, steps: Steps, digest: str, size: int) -> None:
        """Store a file or a part of a pushed image, unless the coordinator has it."""
        content, held = steps.content, [0]

        def sender() -> contextlib.AbstractAsyncContextManager[Carrier]:
            held[0] = content.progress_of(digest)[0]
            return self.sender(UploadPart(digest, held[0]))()

        def store(pieces: Iterator[bytes]) -> None:
            # Other uploads wait while one is stored, so this one does not wait for its sender meanwhile.
            for some in iter(lambda: [*islice(pieces, _AT_ONCE)], []) if size else [[b""]]:
                content.add(digest, held[0], size, some)
                held[0] += sum(map(len, some))
            next(pieces, None)

        if not content.progress_of(digest)[1]:
            await node_copy.copy(sender, local_end(partial(receive_bytes, store)), steps.clock, PATIENCE_S)


def unless_down(steps: Steps, node: NodeRecord, target: AnyTarget) -> Open:
    """Return a function that opens a target, and fails at once when its node is down."""

    def checked() -> contextlib.AbstractAsyncContextManager[Carrier]:
        state = steps.cluster.nodes.get(node.node_uid, node).state
        if state not in ONLINE:
            raise error(Code.TRANSFER_FAILED, detail=f"{node.name} is {state}")
        return steps.opener(node.node_uid, target)()

    return checked


@contextlib.asynccontextmanager
async def in_folder(
    steps: Steps, lender: NodeRecord, wanted: FetchTarget, job: Job, *, early: bool
) -> AsyncIterator[BackupSource]:
    """Yield a backup of a lent folder, which its node checks.

    With ``early`` the check goes on during the block, and explains a failure that damage may have caused.
    """

    def sender(name: str, part: BackupPart, *, early: bool = early) -> Open:
        return unless_down(steps, lender, BackupPartTarget(name, wanted.folder, part, early))

    async def summary_by(sending: Open) -> Summary:
        received: list[bytes] = []

        def take(pieces: Iterator[bytes]) -> None:
            received[:] = islice(pieces, _MOST_SUMMARY)

        await node_copy.copy(sending, local_end(partial(receive_bytes, take)), steps.clock, PATIENCE_S)
        return _decoded(b"".join(received), lender)

    async def check_rest() -> None:
        if await summary_by(sender(summary.file, SummaryPart(), early=False)) != summary:
            raise error(Code.TRANSFER_FAILED, detail=f"{summary.file} was replaced during the restore")

    job.report(CHECKS)
    async with steps.watching(lender.node_uid, wanted.name, job.progress):
        summary = await summary_by(sender(wanted.name, SummaryPart()))
    check = asyncio.ensure_future(check_rest()) if early else None
    try:
        yield BackupSource(summary, partial(sender, summary.file), check)
    except SwarmletError as failure:
        if check is not None and failure.code not in {Code.RESTORE_OVER_DATA, *INTERRUPTED}:
            await check
        raise
    finally:
        if check is not None:
            check.cancel()
            await asyncio.gather(check, return_exceptions=True)


def _decoded(data: bytes, lender: NodeRecord) -> Summary:
    with contextlib.suppress(msgspec.MsgspecError, UnicodeDecodeError):
        summary = msgspec.msgpack.decode(data, type=Summary)
        if BACKUP_NAME.fullmatch(summary.file) and all(map(is_digest, summary.uploads)):
            return summary
    raise error(Code.NODE_UNREACHABLE, node=lender.name, detail="the node sent an invalid response")


async def in_file(file: IO[bytes], name: str, job: Job) -> BackupSource:
    """Return a backup on the coordinator's disk."""

    def progress(read: int, size: int) -> None:
        if job.is_cancelled:
            raise error(Code.TRANSFER_CANCELLED, name=job.view.name)
        loop.call_soon_threadsafe(job.progress, read, size)

    def check() -> BackupSource:
        with reading(name):
            backup = check_archive(file, name, progress)
            return BackupSource(
                summary_of(backup, name), lambda part: local_end(partial(send_part, backup, name, part))
            )

    loop = asyncio.get_running_loop()
    job.report(CHECKS)
    return await in_thread(check)
