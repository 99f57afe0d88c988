"""Serves the streams that back up, restore and move volumes. Loaded with the first of them."""

from __future__ import annotations

import asyncio
import contextlib
import os
import socket
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from functools import partial
from typing import Final

import msgspec
from msgspec.structs import replace

from swarmlet.errors import Code, SwarmletError, error, invalid_request
from swarmlet.link.events import Carried
from swarmlet.link.fixed_text import memory_source
from swarmlet.link.stream_descriptors import StreamDescriptors
from swarmlet.link.stream_targets import (
    Ahead,
    ArchiveTarget,
    BackupFileTarget,
    BackupPartTarget,
    BackupsTarget,
    DraftTarget,
    ExportTarget,
    FetchTarget,
    FolderCopiesTarget,
    ForgetTarget,
    Installed,
    InstallTarget,
    MarkTarget,
    Passes,
    ProgressTarget,
    ReceiveTarget,
    TransferTarget,
    Written,
)
from swarmlet.model.backup_layout import BEFORE_DEPLOY
from swarmlet.model.fleets import AT_NODE
from swarmlet.model.names import is_node_name
from swarmlet.model.spec import Folder
from swarmlet.model.volumes import NodeVolumes
from swarmlet.transfer import backup_fetch
from swarmlet.transfer.arriving import Arriving
from swarmlet.transfer.basis import backup_staging
from swarmlet.transfer.channel import Channel
from swarmlet.transfer.receiver import receive
from swarmlet.transfer.staging import Staging, staging, unwritable
from swarmlet.transfer.threads import in_thread
from swarmlet.workloads.containers.storage.volume_copies import VolumeCopies
from swarmlet.workloads.driver_protocol import Replicas, Settings
from swarmlet.workloads.persistence import unfinished_copies
from swarmlet.workloads.persistence.verified_backups import VerifiedBackups
from swarmlet.workloads.resources.folders import FolderProvider
from swarmlet.workloads.resources.grants import HostPath
from swarmlet.workloads.resources.volumes import Volumes
from swarmlet.workloads.streams import folder_backups, own_backups
from swarmlet.workloads.streams.drafts import Draft
from swarmlet.workloads.streams.volume_export import Exporter
from swarmlet.workloads.streams.volume_install import Installer
from swarmlet.workloads.streams.writing_ahead import AheadByName, WritingAhead

#: The bytes of received chunks whose removal delays nothing noticeably.
_QUICKLY_REMOVED: Final = 64 * 1024 * 1024


class Transfers:
    """The transfers of this node."""

    def __init__(
        self,
        settings: Settings,
        volumes: Volumes,
        copies: Callable[[], VolumeCopies],
        replicas: Replicas,
        used: Callable[[], int],
    ) -> None:
        """Copy ``volumes``; ``used`` returns the bytes that all work takes."""
        self._settings = settings
        self._volumes = volumes
        self._used = used
        self._exporter = Exporter(volumes, copies, replicas, settings.data_dir, self._find_data_folder)
        self._installer = Installer(volumes, copies, replicas.runs, self._find_data_folder)
        self._verified = VerifiedBackups(settings.data_dir)
        self._reader = folder_backups.BackupReader(self._verified, settings.node.cluster_id)
        #: The bytes so far and of all, for each receiver and each check that is under way.
        self._progress: dict[str, tuple[int, int]] = {}
        self._ahead, self._drafts = AheadByName[WritingAhead](), AheadByName[Draft]()
        #: The last restore with each name.
        self._restores: dict[str, tuple[InstallTarget, asyncio.Future[Installed]]] = {}
        self._tidying: asyncio.Future[None] | None = None

    async def tidy(self) -> None:
        """Remove the copies that an earlier agent did not finish. That is done once, before any new copy."""

        async def work() -> None:
            spare = await asyncio.to_thread(unfinished_copies.spare_volumes, self._settings.data_dir)
            await self._installer.remove_left(spare)

        self._tidying = self._tidying or asyncio.ensure_future(work())
        await asyncio.wait([self._tidying])

    @contextlib.asynccontextmanager
    async def serve(self, target: TransferTarget) -> AsyncIterator[StreamDescriptors]:
        """Open a target for the length of a block.

        Raises:
            SwarmletError: The transfer failed.
        """
        match target:
            case ExportTarget():
                stream = _conversation(partial(self._exporter.export, target))
            case ReceiveTarget(folder=""):
                path = await self._staging_path(target.name)
                await self._ahead.drop(target.name, target.ahead.owners if target.ahead else ())
                if target.ahead:
                    await self._drafts.drop(target.name, target.ahead.owners)
                if target.similar:
                    similar = ExportTarget(target.similar, "", Passes.AHEAD)
                    await self._copy_here(similar, partial(self._receive, target.name, path))
                stream = _conversation(partial(self._receive, target.name, path, ahead=target.ahead))
            case ReceiveTarget():
                stream = _conversation(
                    partial(self._receive_backup, target, await self._backup_folder(target))
                )
            case FetchTarget() | BackupFileTarget() | BackupPartTarget():
                path = await asyncio.to_thread(self._lent_path, target.folder, read_only=True)
                stream = _conversation(partial(self._send_backup, path, target))
            case _:
                stream = memory_source(msgspec.msgpack.encode(await self._answer(target)))
        async with stream as descriptors:
            yield descriptors

    async def _answer(
        self,
        target: BackupsTarget
        | ProgressTarget
        | ArchiveTarget
        | DraftTarget
        | InstallTarget
        | MarkTarget
        | ForgetTarget
        | FolderCopiesTarget,
    ) -> object:
        match target:
            case BackupsTarget():
                path = await asyncio.to_thread(self._lent_path, target.folder, read_only=True)
                return await asyncio.to_thread(folder_backups.listing, path, self._verified, target.name)
            case ProgressTarget():
                return self._progress.get(target.name, (0, 0))
            case ArchiveTarget():
                return await self._write_backup(target, await self._backup_folder(target))
            case FolderCopiesTarget():
                folders = {
                    one.key: (await asyncio.to_thread(self._shared, one.folder, one.host_path)).source
                    for one in target.copies
                }
                return await self._installer.copy_into(folders)
            case InstallTarget():
                return await self._install_once(target)
            case DraftTarget():
                await self._write_draft(target)
            case ForgetTarget():
                await asyncio.to_thread(
                    lambda: own_backups.forget(self._lent_path(BEFORE_DEPLOY), target.app)
                )
            case MarkTarget():
                await self._mark(target)
        return NodeVolumes(self._volumes.kept())

    async def _write_backup(self, target: ArchiveTarget, folder: str) -> Written:
        if (own := target.own) is None:
            return await in_thread(partial(folder_backups.write, folder, target, self._verified))
        size = sum(one.size for one in self._volumes.kept() if any(owner.has(one) for owner in own.owners))
        await asyncio.to_thread(own_backups.refuse_crowded, folder, size)
        receiver = partial(self._receive_backup, ReceiveTarget(target.name, origin=target.origin), folder)
        if failures := await self._copy_here(own, receiver):
            raise failures[0]
        written = await in_thread(partial(folder_backups.write, folder, target, self._verified))
        app = target.origin.app.partition(AT_NODE)[0]
        if target.keep:
            await asyncio.to_thread(own_backups.forget, folder, app, written.path.rpartition("/")[2])
        return written

    async def _staging_path(self, name: str) -> str:
        _check_name(name)
        await self.tidy()
        return str(await asyncio.to_thread(unfinished_copies.make, self._settings.data_dir) / name)

    async def _backup_folder(self, target: ReceiveTarget | ArchiveTarget) -> str:
        _check_name(target.name)
        return await asyncio.to_thread(self._lent_path, target.folder)

    def _shared(self, folder: str, host_path: str = "", *, read_only: bool = False) -> HostPath:
        provider = FolderProvider(self._settings.sharing, self._settings.node, self._settings.data_dir)
        return provider.place(Folder(folder, "/", read_only=read_only), host_path)

    def _find_data_folder(self, folder: Folder) -> str:
        """Return the path of a host folder that is copied; that needs the rights of root in a container."""
        if not self._settings.allows_root():
            name = folder.host_path or folder.name
            raise invalid_request(
                f"{name} cannot be copied, because {self._settings.node.name} lets no container run as root",
                f"add  exclude: [{name}]  to the backup settings, or restore other volumes with  --only",
            )
        return self._shared(folder.name, folder.host_path or "").source

    def _lent_path(self, folder: str, *, read_only: bool = False) -> str:
        if folder == BEFORE_DEPLOY and all(one.name != folder for one in self._settings.sharing().folders):
            return own_backups.make_folder(self._settings.data_dir)
        path = self._shared(folder, read_only=read_only).source
        if not os.path.isdir(path):  # noqa: PTH112 - a text
            hint = f"give the agent access to the folder; for an agent in a container, add  -v {path}:{path}"
            raise error(
                Code.DEVICE_MISSING,
                device=folder,
                node=self._settings.node.name,
                detail="the agent cannot access the folder",
                hint=hint,
            )
        return path

    @contextlib.contextmanager
    def _progress_of(self, name: str) -> Iterator[Callable[[int, int], None]]:
        """Yield a function that records how far the work with this name is."""
        try:
            yield lambda done, size: self._progress.update({name: (done, size)})
        finally:
            self._progress.pop(name, None)

    async def _receive(self, name: str, path: str, channel: Channel, ahead: Ahead | None = None) -> None:
        lent_gb = self._settings.limits.storage_gb

        def work(arriving: Arriving | None) -> None:
            most = None if lent_gb is None else int(lent_gb * 1e9) - self._used() - staged.size
            with self._progress_of(name) as on_progress:
                try:
                    receive(channel, staged, most=most, on_progress=on_progress, arriving=arriving)
                except OSError as failure:
                    raise unwritable(os.path.dirname(path), failure) from failure  # noqa: PTH120 - a text

        with contextlib.ExitStack() as opened:
            staged = await in_thread(partial(opened.enter_context, staging(path)))
            if ahead is None:
                await in_thread(partial(work, None), channel.abort)
                await in_thread(opened.close)
                return
            writing = WritingAhead(self._installer, ahead, staged, opened.pop_all())
        self._ahead.add(name, writing)
        try:
            await in_thread(partial(work, writing.arriving), channel.abort)
        finally:
            writing.received.set()
            if not writing.arriving.is_whole:
                self._ahead.drop_soon(name, writing)

    async def _receive_backup(self, target: ReceiveTarget, folder: str, channel: Channel) -> None:
        def work() -> None:
            with (
                backup_staging(folder, target.name, target.origin, channel.check_aborted) as staged,
                self._progress_of(target.name) as on_progress,
            ):
                receive(channel, staged, on_progress=on_progress)

        await in_thread(work, channel.abort)

    async def _send_backup(
        self, folder: str, target: FetchTarget | BackupFileTarget | BackupPartTarget, channel: Channel
    ) -> None:
        def work() -> None:
            if isinstance(target, FetchTarget):
                backup_fetch.send_backup(channel, folder, target.name, self._settings.node.cluster_id)
            elif isinstance(target, BackupFileTarget):
                backup_fetch.send_file(channel, folder, target.name)
            else:
                with self._progress_of(target.name) as on_progress:
                    self._reader.send(folder, target, on_progress, channel)

        await in_thread(work, channel.abort)

    async def _copy_here(
        self, export: ExportTarget, receiver: Callable[[Channel], Awaitable[None]]
    ) -> list[BaseException]:
        """Give this node's own volumes to a receiver; return the failures of both ends."""
        sending, receiving = socket.socketpair()
        with sending, receiving:
            ends = await asyncio.gather(
                _one_end(partial(self._exporter.export, export), Channel(sending)),
                _one_end(receiver, Channel(receiving)),
                return_exceptions=True,
            )
        return [*filter(None, ends)]

    async def _write_draft(self, target: DraftTarget) -> None:
        path = await self._staging_path(target.name)
        await self._ahead.drop(target.name, target.owners)
        await self._drafts.drop(target.name, target.owners)
        if target.owners:
            with contextlib.ExitStack() as opened:
                staged = await in_thread(partial(opened.enter_context, staging(path)))
                self._drafts.add(target.name, draft := Draft(self._installer, target))
                await draft.write(staged)

    async def _install_once(self, target: InstallTarget) -> Installed:
        """Install a restore even if its coordinator goes away, and give the next one the same answer."""
        if not target.used_ms:
            return await self._install(target)
        last, task = self._restores.get(target.name, (None, None))
        if task is None or last != target or (task.done() and (task.cancelled() or task.exception())):
            task = asyncio.ensure_future(self._install(target))
            self._restores[target.name] = target, task
        return replace(await asyncio.shield(task), items=self._volumes.kept())

    async def _install(self, target: InstallTarget) -> Installed:
        path = await self._staging_path(target.name)
        writing = self._ahead.take(target.name) if target.owners else None
        await self._ahead.drop(target.name, target.owners)
        if writing is not None and (written := await writing.result()) is not None:
            losses = await self._installer.put_in_place(written, target)
            return Installed(self._volumes.kept(), losses)
        with contextlib.ExitStack() as opened:
            if not target.owners:
                await self._drafts.drop(target.name)  # its writing has the lock of the directory
            staged = await in_thread(partial(opened.enter_context, staging(path)))
            installed = await self._install_staged(target, staged) if target.owners else None
            is_large = target.owners and staged.size > _QUICKLY_REMOVED  # the application waits to start
            await in_thread(partial(unfinished_copies.remove_later, path) if is_large else staged.discard)
        return installed or Installed(self._volumes.kept())

    async def _install_staged(self, target: InstallTarget, staged: Staging) -> Installed:
        if (draft := self._drafts.take(target.name)) and await draft.install(target, staged):
            return Installed(self._volumes.kept())
        await self._drafts.drop(target.name, target.owners)
        return await self._installer.install(target, staged)

    async def _mark(self, target: MarkTarget) -> None:
        for volume in self._volumes.kept():
            if any(owner.has(volume) for owner in target.owners):
                await asyncio.to_thread(
                    self._volumes.mark, volume.key, target.backed_up_ms, target.verified, target.used_ms
                )


def _check_name(name: str) -> None:
    if not is_node_name(name):
        raise error(Code.TRANSFER_FAILED, detail=f"{name[:80]!r} is not the name of an app")


async def _one_end(work: Callable[[Channel], Awaitable[None]], channel: Channel) -> None:
    """Run one end of a transfer; its failure is sent to the other end, and raised."""
    try:
        await work(channel)
    except SwarmletError as failure:
        await in_thread(partial(channel.fail, failure), channel.abort)
        raise
    finally:
        channel.abort()


@contextlib.asynccontextmanager
async def _conversation(work: Callable[[Channel], Awaitable[None]]) -> AsyncIterator[StreamDescriptors]:
    """Connect a stream to one end of a transfer."""
    near, far = socket.socketpair()
    channel = Channel(near)

    async def ended(_: Carried) -> None:
        channel.abort()
        await serving

    with near, far:
        serving = asyncio.ensure_future(_one_end(work, channel))
        try:
            yield StreamDescriptors(far.fileno(), far.fileno(), ended, ends_with_source=True)
        finally:
            channel.abort()
            serving.cancel()
            await asyncio.gather(serving, return_exceptions=True)
