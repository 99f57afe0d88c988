"""Sends volumes of this node, as they are at one moment, with as short a pause of their replicas as it can.

The content goes ahead while the replicas run. Then they are paused, what has changed is written to the disk,
they go on, and that rest is sent. On a full disk they stay paused until the rest is sent.
"""

from __future__ import annotations

import asyncio
import contextlib
import math
from collections import defaultdict
from collections.abc import AsyncIterator, Callable, Iterator, Mapping, Sequence
from functools import partial
from itertools import accumulate
from typing import Final, NamedTuple

from swarmlet.errors import Code, error
from swarmlet.link.stream_targets import ExportTarget, Owner, Passes
from swarmlet.model.sizes import amount
from swarmlet.model.spec import Folder
from swarmlet.model.text import printable, program_name
from swarmlet.model.volumes import Key, refuse_unnamed_folder
from swarmlet.transfer.channel import Channel
from swarmlet.transfer.holes import data_size
from swarmlet.transfer.known_files import Known
from swarmlet.transfer.messages import Tree
from swarmlet.transfer.sender import Sender
from swarmlet.transfer.staging import unwritable
from swarmlet.transfer.threads import in_thread
from swarmlet.transfer.tree_reader import ChangedError, directory_items
from swarmlet.workloads.containers.storage.volume_copies import Pass, VolumeCopies
from swarmlet.workloads.driver_protocol import Replicas, Run
from swarmlet.workloads.exit_reasons import describe
from swarmlet.workloads.logs.output import LogBuffer
from swarmlet.workloads.resources.volumes import Volumes
from swarmlet.workloads.streams.folder_notes import with_note

#: The most passes while replicas run, and the bytes of a pass after which no further one is worth its time.
_MOST_PASSES, _LITTLE = 4, 32 * 1024 * 1024
#: Seconds that the command before a backup may take.
_COMMAND_S: Final = 6 * 3600
_OUTPUT_BYTES: Final = 4096
#: The last lines of a failed command that are shown, and the characters of each.
_SHOWN_LINES, _SHOWN = 8, 200
_TURN_S: Final = 10.0
#: Seconds for the sizes of an engine's volumes: Docker before 23 first measures all its images.
_MEASURE_S: Final = 15.0


class _Volume(NamedTuple):
    key: Key
    tree: Tree
    read: Pass
    #: The keys under which other replicas use the same host folder.
    aliases: tuple[Key, ...] = ()

    def __str__(self) -> str:
        return f"the volume {self.key[2]} of {self.tree.name.split('/')[1]}"


class Exporter:
    """Exports the volumes of this node."""

    def __init__(
        self,
        volumes: Volumes,
        copies: Callable[[], VolumeCopies],
        replicas: Replicas,
        folder: str,
        find_folder: Callable[[Folder], str],
    ) -> None:
        """Export ``volumes``; ``folder`` takes the changes that are made during an export.

        ``find_folder`` returns the path of a host folder, or refuses it; it blocks on the disk.
        """
        self._find_folder = find_folder
        self._volumes = volumes
        self._copies = copies
        self._replicas = replicas
        self._folder = folder
        self._turns: defaultdict[str, asyncio.Lock] = defaultdict(asyncio.Lock)
        #: The files that an export sent ahead, for its last pass.
        self._ahead: dict[tuple[str, ...], Known] = {}

    async def export(self, target: ExportTarget, channel: Channel) -> None:
        """Send the volumes that ``target`` names.

        Raises:
            SwarmletError: They cannot be read, or the receiver failed.
        """
        workloads = tuple(sorted({owner.workload for owner in target.owners}))
        async with contextlib.AsyncExitStack() as readers:
            for workload in workloads:
                await readers.enter_async_context(self._turn(workload))
            known = self._ahead.pop(workloads, None) or Known()
            if target.passes in {Passes.DRAFT, Passes.AHEAD}:
                self._ahead[workloads] = known
            if target.passes is not Passes.LAST:
                await self._volumes.measure(_MEASURE_S)
            volumes = await readers.enter_async_context(self._readers(target.owners))
            volumes += await readers.enter_async_context(self._folder_readers(target.owners))
            content = await self._measure_content(volumes) if target.passes is Passes.ALL else None
            sender = Sender(channel, target.source, known)
            export = _Export(sender, channel, volumes, known, (self._size(volumes), content))
            await export.begin_pass()  # a receiver without room refuses before anything runs
            await self._run_commands(target.commands)
            if target.passes is Passes.AHEAD or (target.passes is Passes.ALL and self._users(volumes)):
                await export.send_ahead()
            if target.passes is Passes.DRAFT:
                await export.send_trees(in_use=True)
            elif target.passes is not Passes.AHEAD:
                await self._send_last(export, volumes)
            await export.finish(whole=target.passes is not Passes.AHEAD)

    @contextlib.asynccontextmanager
    async def _turn(self, workload: str) -> AsyncIterator[None]:
        """Be the only export of a workload during a block; an interrupted one has a moment to end."""
        try:
            await asyncio.wait_for(self._turns[workload].acquire(), _TURN_S)
        except TimeoutError:
            raise error(
                Code.COPY_UNDER_WAY, detail=f"the volumes of {workload} are already being copied"
            ) from None
        try:
            yield
        finally:
            self._turns[workload].release()

    def _size(self, volumes: Sequence[_Volume]) -> int:
        keys = {volume.key for volume in volumes}
        return sum(kept.size for kept in self._volumes.kept() if kept.key in keys)

    async def _measure_content(self, volumes: Sequence[_Volume]) -> int:
        """Return about the bytes in the files of some volumes, towards which the progress counts."""
        total = 0
        for volume in volumes:
            stored, content = self._volumes.stored(volume.key), None
            if stored and stored.engine:
                content = await self._copies().measure_content(stored.engine)
            elif stored:
                content = self._volumes.content_sizes.get(volume.key)
            total += self._size([volume]) if content is None else content
        return total

    @contextlib.asynccontextmanager
    async def _readers(self, owners: Sequence[Owner]) -> AsyncIterator[list[_Volume]]:
        """Yield the volumes of some replicas, each with the way to read it."""
        found = [
            (owner, kept.key, stored)
            for owner in owners
            for kept in self._volumes.kept()
            if owner.has(kept)
            and not kept.folder
            and ((stored := self._volumes.stored(kept.key)) or kept.lost)
        ]
        in_engine, volumes = [stored.engine for _, _, stored in found if stored and stored.engine], []
        async with contextlib.AsyncExitStack() as reading:
            passes = await reading.enter_async_context(self._copies().readers(in_engine)) if in_engine else {}
            for owner, key, stored in found:
                if stored is None or not (
                    stored.engine in passes if stored.engine else stored.directory.is_dir()
                ):
                    raise error(
                        Code.TRANSFER_FAILED, detail=f"the volume {key[2]} of {key[0]} no longer exists"
                    )
                read = passes.get(stored.engine) or partial(directory_items, str(stored.directory))
                if note := await asyncio.to_thread(self._volumes.deployed, key):
                    read = partial(with_note, read, note)
                volumes.append(
                    _Volume(key, Tree(f"{owner.tree}/{key[2]}", bool(stored.engine), stored.held), read)
                )
            yield volumes

    @contextlib.asynccontextmanager
    async def _folder_readers(self, owners: Sequence[Owner]) -> AsyncIterator[list[_Volume]]:
        """Yield the host folders of some replicas, each with the way to read it."""
        volumes = []
        async with contextlib.AsyncExitStack() as reading:
            for owner, copied in ((owner, owner.folder) for owner in owners if owner.folder):
                key = owner.workload, owner.replica, owner.only
                path = await asyncio.to_thread(self._find_folder, copied.folder)
                read = await reading.enter_async_context(self._copies().folder_reader(key, path))
                aliases = tuple(
                    (one.workload, one.replica, one.only) for one in owners if one.only == owner.only
                )
                tree = Tree(f"{owner.tree}/{owner.only}", in_engine=True, held=False)
                volumes.append(volume := _Volume(key, tree, read, aliases))
                with _failures(volume):
                    if copied.most_bytes and await in_thread(partial(_is_larger, read, copied.most_bytes)):
                        refuse_unnamed_folder(copied.folder, f"has more than {amount(copied.most_bytes)}")
            yield volumes

    def _users(self, volumes: Sequence[_Volume]) -> list[Run]:
        keys = {key for volume in volumes for key in (volume.key, *volume.aliases)}
        ids = {user for key in keys for user in self._volumes.users(key)}
        return [run for assignment_id, run in self._replicas.runs().items() if assignment_id in ids]

    async def _run_commands(self, commands: Mapping[str, tuple[str, ...]]) -> None:
        for assignment_id, command in commands.items():
            try:
                async with asyncio.timeout(_COMMAND_S):
                    problem = await self._run_command(assignment_id, command)
            except TimeoutError:
                problem = f"did not finish within {_COMMAND_S // 3600} hours"
            if problem:
                shown = command[2] if command[1:2] == ("-c",) and command[2:] else command[0]
                raise error(
                    Code.BACKUP_COMMAND_FAILED, command=printable(program_name(shown), 80), detail=problem
                )

    async def _run_command(self, assignment_id: str, command: tuple[str, ...]) -> str:
        """Run a command in a replica; return its problem with its last lines, or nothing if it succeeds."""
        run, output = self._replicas.runs().get(assignment_id), LogBuffer(_OUTPUT_BYTES)
        if run is None:
            return "could not run: the replica has exited"
        outcome = await run.try_inside(command, output)
        if outcome.success:
            return ""
        printed = output.data().decode(errors="replace")
        if output.start:  # the first line is cut off, and may begin with the end of a secret
            printed = printed.partition("\n")[2]
        shown = _last_lines(await self._replicas.without_secrets(assignment_id, printed, command))
        return f"failed with {describe(outcome)}{shown and ': '}{shown}"

    async def _send_last(self, export: _Export, volumes: Sequence[_Volume]) -> None:
        """Send the trees; if replicas use them, pause these for as long as the disk needs."""
        users = self._users(volumes)
        if not users:
            await export.send_trees()
            self._refuse_others(volumes, users)
            return
        try:
            with contextlib.closing(export.sender.open_spool(self._folder)) as spool:
                async with contextlib.AsyncExitStack() as paused:
                    for run in users:
                        paused.push_async_callback(run.resume)
                        await run.pause()
                    with export.sender.spooling(spool):
                        await export.send_trees()
                    self._refuse_others(volumes, users)
                await export.do(spool.drain)
        except OSError as failure:
            raise unwritable(self._folder, failure) from failure

    def _refuse_others(self, volumes: Sequence[_Volume], paused: Sequence[Run]) -> None:
        """Refuse a pass during which a replica could write."""
        users = self._users(volumes)
        if users != paused or not all(run.paused_until == math.inf for run in users):
            raise error(
                Code.TRANSFER_FAILED, detail="a replica started or stopped while its volumes were read"
            )


def _is_larger(read: Pass, most_bytes: int) -> bool:
    """Return whether the files of a tree have more than some bytes. Blocks."""
    return any(size > most_bytes for size in accumulate(data_size(item.entry) for item in read(in_use=True)))


def _last_lines(printed: str) -> str:
    lines = filter(None, map(str.strip, printed.splitlines()))
    return " | ".join([printable(line, _SHOWN) for line in lines][-_SHOWN_LINES:])


class _Export:
    """The passes of one export, each on a thread."""

    def __init__(
        self,
        sender: Sender,
        channel: Channel,
        volumes: Sequence[_Volume],
        known: Known,
        sizes: tuple[int, int | None],
    ) -> None:
        """Send ``volumes``; ``sizes`` are their bytes on the disk, and those in their files."""
        self.sender = sender
        self._channel = channel
        self._volumes = volumes
        self._known = known
        self._sizes = sizes

    async def do(self, work: Callable[[], None]) -> None:
        await in_thread(work, self._channel.abort)

    async def begin_pass(self) -> None:
        await self.do(partial(self.sender.begin_pass, *self._sizes))

    async def send_ahead(self) -> None:
        """Send the content, and again what changed meanwhile, while that gets less."""
        before = float("inf")
        for _ in range(_MOST_PASSES):
            for volume in self._volumes:
                with _failures(volume):
                    await self.do(
                        partial(self.sender.send_ahead, volume.read(in_use=True, known=self._known))
                    )
            sent = self.sender.sent
            await self.begin_pass()
            if sent < _LITTLE or sent > before / 2:
                return
            before = sent

    async def send_trees(self, *, in_use: bool = False) -> None:
        for volume in self._volumes:
            with _failures(volume):
                items = volume.read(in_use=in_use, known=self._known)
                await self.do(partial(self.sender.send_tree, volume.tree, items))

    async def finish(self, *, whole: bool) -> None:
        await self.do(partial(self.sender.finish, whole=whole))


@contextlib.contextmanager
def _failures(volume: _Volume) -> Iterator[None]:
    """Turn the failures of reading a volume into errors that name it."""
    try:
        yield
    except ChangedError as changed:
        detail = f"{changed} in {volume} changed while it was read, although no replica was running"
        raise error(Code.TRANSFER_FAILED, detail=detail) from None
    except RecursionError:
        raise error(
            Code.TRANSFER_FAILED, detail=f"{volume} has folders nested hundreds of levels deep"
        ) from None
    except OSError as failure:
        where = f"{failure.filename} in {volume}" if failure.filename else str(volume)
        raise error(
            Code.TRANSFER_FAILED, detail=f"{where}: {(failure.strerror or str(failure)).lower()}"
        ) from failure
