"""Stores files that the cluster sends, each once by its digest. Missing files are requested one at a time.

An interrupted transfer continues where it ended, over the next connection too. A file is returned only after
its digest was checked.
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
import itertools
import os
import threading
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Collection, Iterable, Mapping
from pathlib import Path

from swarmlet.errors import Code, SwarmletError, error
from swarmlet.link.events import Carried
from swarmlet.link.stream_descriptors import StreamDescriptors
from swarmlet.link.stream_messages import (
    ContentNone,
    ContentWant,
    ImageOffer,
    ImageWant,
    Offer,
    SecretSent,
    SecretWant,
)
from swarmlet.link.stream_targets import ContentTarget
from swarmlet.model.digest import Growing
from swarmlet.model.spec import File
from swarmlet.workloads.persistence import unfinished_copies
from swarmlet.workloads.persistence.eviction import Room, fit, sweep
from swarmlet.workloads.persistence.sealed_secrets import Sealed

#: Suffix of an incomplete file.
_PART = ".part"
#: Suffix of a marker beside a file that was checked and may not be synced yet: a power cut may damage it.
_FRESH = ".fresh"
#: Number of transfers with a wrong digest after which a file is given up.
_DAMAGED_MOST = 3
#: The errors of a transfer that come from this node's disk; another try would end in the same way.
_DISK_ERRORS = frozenset({errno.ENOSPC, errno.EDQUOT, errno.EFBIG, errno.EIO, errno.EROFS})


#: Bytes that are read at a time, and seconds between two reads of an incomplete file: by its user, and by the
#: check of its digest.
_PIECE, _LOOK_S, _FOLLOW_S = 256 * 1024, 0.1, 0.05
#: Seconds between two searches for unused files.
_SWEEP_S = 3600.0
#: Seconds that a request about an image waits for its answer, which a coordinator gives after at most 15.
OFFER_S = 45.0


class _Wanted:
    """A requested file."""

    def __init__(self, size: int, held: int, attempt: int) -> None:
        self.size = size
        self.held = held
        self.attempt = attempt
        self.damaged = 0
        self.waiting = 0
        self.is_receiving = False
        #: Set while a complete file is checked; the check continues when the connection ends.
        self.checking: asyncio.Future[None] | None = None
        self.growing = Growing()
        #: Held by the thread that reads the received part.
        self.reading = threading.Lock()
        self.there: asyncio.Future[None] = asyncio.get_running_loop().create_future()

    @property
    def is_busy(self) -> bool:
        """Whether the file is being received or checked."""
        return self.is_receiving or self.checking is not None


class Contents:
    """``content/<digest>`` under the data directory. For one event loop; threads use the disk."""

    def __init__(self, directory: Path, changed: Callable[[], None], room: Room | None = None) -> None:
        """Use ``directory``, created on first use, within ``room``.

        ``changed`` is called when there is a file or secret to request.
        """
        self._directory = directory
        self.room = room
        #: Returns the digests of files that replicas need for their next start.
        self.needed: Callable[[], Collection[str]] = frozenset
        #: Digests of files that each assignment needs again at every start, because they lie in volumes.
        self.in_volumes: dict[str, frozenset[str]] = {}
        self._changed = changed
        self._wanted: dict[str, _Wanted] = {}
        #: The file request that :meth:`next_requests` returned last.
        self._requested: ContentWant | None = None
        #: Files that this agent has checked.
        self._checked: set[str] = set()
        #: The secrets, which are requested in the same way.
        self.sealed = Sealed(directory.parent / "secrets", changed)
        #: Whether the coordinator answers requests about images.
        self.gets_offers = False
        self._asking: dict[int, tuple[ImageWant, asyncio.Future[Offer | None]]] = {}
        self._numbers = itertools.count(1)

    @property
    def directory(self) -> Path:
        """The folder of the files."""
        return self._directory

    async def ask_offer(self, image: str, pushed: str, held: Iterable[str]) -> Offer:
        """Return how an image gets here, however long that takes; the arguments are of ``ImageWant``."""
        offer = None if self.gets_offers else Offer()
        while offer is None:
            want = ImageWant(next(self._numbers), image, pushed, tuple(held))
            answer = asyncio.get_running_loop().create_future()
            self._asking[want.number] = want, answer
            self._changed()
            try:
                offer = await asyncio.wait_for(answer, OFFER_S)
            except TimeoutError:
                return Offer(why="the coordinator does not answer")
            finally:
                del self._asking[want.number]
        return offer

    async def make_room(self, size: int, *kept: str) -> None:
        """Make space for ``size`` more bytes in the folder, sparing the files in use and those in ``kept``.

        Raises:
            SwarmletError: ``SWL-302`` the disk is full, ``SWL-506`` that is more than this node lends.
        """
        if self.room is not None:
            await asyncio.to_thread(self.room.make, self._directory, size, {*kept, *self._in_use()})

    async def get(self, digest: str, size: int) -> Path:
        """Return a file once it is here; may be cancelled.

        Raises:
            SwarmletError: ``SWL-521`` the coordinator does not have it, ``SWL-302`` the disk is full,
                ``SWL-301`` the disk fails, ``SWL-506`` the file is larger than this node lends.
        """
        path = self._directory / digest
        if digest not in self._wanted:
            received = await asyncio.to_thread(self._look, digest)
            if received is None:
                return path
            await self.make_room(size - received, digest)
            if digest not in self._wanted:
                if path.exists():  # another caller's download ended meanwhile
                    return path
                self._wanted[digest] = _Wanted(size, received, self._first_attempt(digest))
        wanted = self._wanted[digest]
        wanted.waiting += 1
        self._changed()
        try:
            await asyncio.shield(wanted.there)
        finally:
            wanted.waiting -= 1
            self._settle(digest, wanted)
        return path

    async def read(self, digest: str, size: int, offset: int = 0) -> AsyncGenerator[bytes, None]:
        """Yield a file from ``offset`` on, even while it is received: the caller has to check the digest.

        Raises:
            SwarmletError: As :meth:`get`.
        """
        getting = asyncio.ensure_future(self.get(digest, size))
        try:
            while offset < size:
                is_whole = getting.done()
                path = getting.result() if is_whole else self._directory / f"{digest}{_PART}"
                data = await asyncio.to_thread(_piece, path, offset)
                offset += len(data)
                if data:
                    yield data
                elif is_whole:
                    raise error(
                        Code.CONTENT_MISSING, digest=digest[:12], detail="the file is shorter than expected"
                    )
                else:
                    await asyncio.wait([getting], timeout=_LOOK_S)
        finally:
            getting.cancel()

    def coming(self, files: Iterable[File]) -> str:
        """Return a text about the received part of a requested file; empty when none is requested."""
        for file in files:
            if file.digest in self._wanted:
                received = self._held(file.digest)
                name = "the program" if file.path == "." else file.path.rpartition("/")[2]
                return f"downloaded {received / 1e6:.0f} of {file.size / 1e6:.0f} MB of {name}"
        return ""

    async def fit(self, lent: int, usage: Mapping[str, int]) -> int:
        """Remove unused files, then outputs, until they and ``usage`` fit into ``lent``; return the total."""
        used = sum(usage.values())
        arguments = self._directory, max(0, lent - used), self._in_use()
        if self.room is None:
            return used + await asyncio.to_thread(fit, *arguments)
        return used + await asyncio.to_thread(self.room.fit, *arguments, usage)

    async def run(self) -> None:
        """Remove files that were unused for a while, until cancelled."""
        while True:
            await asyncio.sleep(_SWEEP_S)
            await asyncio.to_thread(sweep, self._directory, self._in_use())
            await asyncio.to_thread(unfinished_copies.sweep, str(self._directory.parent))

    def _in_use(self) -> set[str]:
        """Return the digests of all files that must stay."""
        return {*self._wanted, *self.needed(), *itertools.chain.from_iterable(self.in_volumes.values())}

    def drop(self, digests: Iterable[str]) -> None:
        """Remove files that were copied elsewhere."""
        for digest in digests:
            (self._directory / digest).unlink(missing_ok=True)

    def next_requests(self) -> tuple[ContentWant | ImageWant | SecretWant, ...]:
        """Return the next requests to the coordinator: all secrets and offers, and one file.

        The caller sends only those that differ from the result of its previous call.
        """
        others: tuple[ImageWant | SecretWant, ...] = self.sealed.next_requests()
        others += tuple(want for want, _ in self._asking.values())
        for digest, wanted in self._wanted.items():
            if wanted.waiting and wanted.checking is None:
                self._requested = ContentWant(digest, wanted.held, wanted.attempt)
                return (*others, self._requested)
        self._requested = None
        return others

    def answered(self, message: ContentNone | ImageOffer | SecretSent) -> None:
        """Handle the answer that a file does not exist, or the answer about an image or a secret."""
        if isinstance(message, ImageOffer):
            if message.number in self._asking and not (answer := self._asking[message.number][1]).done():
                answer.set_result(message.offer)
            return
        if isinstance(message, SecretSent):
            self.sealed.accept(message)
            return
        self._end(message.digest, error(Code.CONTENT_MISSING, digest=message.digest[:12], detail=message.why))

    @contextlib.asynccontextmanager
    async def join(self, target: ContentTarget) -> AsyncIterator[StreamDescriptors]:
        """Receive a requested file, from the offset where its transfer was interrupted.

        Raises:
            SwarmletError: The file is no longer requested, or it cannot be written.
        """
        wanted = self._wanted.get(target.digest)
        if wanted is None or wanted.is_busy or wanted.held != target.offset:
            raise error(
                Code.CONTENT_MISSING,
                digest=target.digest[:12],
                detail="the node no longer expects this part of the file",
            )
        part, attempt = self._directory / f"{target.digest}{_PART}", wanted.attempt
        try:
            file = os.open(part, os.O_WRONLY | os.O_CREAT | os.O_CLOEXEC, 0o600)
        except OSError as failure:
            refusal = _disk(failure, self._directory)
            self._end(target.digest, refusal)
            raise refusal from failure
        wanted.is_receiving = True
        try:
            os.ftruncate(file, target.offset)
            os.lseek(file, target.offset, os.SEEK_SET)

            async def ended(carried: Carried) -> None:
                await self._take(target.digest, wanted, file, carried)

            follower = asyncio.ensure_future(self._follow(target.digest, wanted))
            try:
                yield StreamDescriptors(None, file, ended)
            finally:
                follower.cancel()
        finally:
            if wanted.checking is None and wanted.attempt == attempt:  # else it was damaged, and is gone
                wanted.attempt += 1
                with contextlib.suppress(OSError):  # then the same part is requested again
                    wanted.held = os.fstat(file).st_size
            with contextlib.suppress(OSError):  # a lost write shows in the digest
                os.close(file)
            wanted.is_receiving = False
            self._settle(target.digest, wanted)

    # ---- helpers

    def _first_attempt(self, digest: str) -> int:
        """Return an attempt number that makes a new request differ from the last one, so that it is sent."""
        last = self._requested
        return last.attempt + 1 if last is not None and last.digest == digest else 0

    def _settle(self, digest: str, wanted: _Wanted) -> None:
        """Forget a file that nobody waits for or works on, and have the next request sent."""
        if not wanted.waiting and not wanted.is_busy and self._wanted.get(digest) is wanted:
            del self._wanted[digest]  # the received part stays for a while
        self._changed()

    async def _follow(self, digest: str, wanted: _Wanted) -> None:
        """Hash a file while it is received, so that little is left to check at its end."""
        while True:
            await asyncio.sleep(_FOLLOW_S)
            with contextlib.suppress(FileNotFoundError):  # the file does not exist yet
                await asyncio.to_thread(self._read, digest, wanted)

    def _read(self, digest: str, wanted: _Wanted) -> str:
        """Return the digest of the received part of a file."""
        with wanted.reading, (self._directory / f"{digest}{_PART}").open("rb") as file:
            return wanted.growing.follow(file)

    async def _take(self, digest: str, wanted: _Wanted, file: int, carried: Carried) -> None:
        """Check a file after its transfer, if it is complete."""
        if carried.errno in _DISK_ERRORS:
            refusal = _disk(OSError(carried.errno, os.strerror(carried.errno)), self._directory)
            self._end(digest, refusal)
            raise refusal
        if os.fstat(file).st_size < wanted.size:
            return  # the transfer was interrupted: the file is requested again
        wanted.checking = asyncio.ensure_future(self._check(digest, wanted))
        await asyncio.shield(wanted.checking)

    async def _check(self, digest: str, wanted: _Wanted) -> None:
        """Store a complete file if its digest is right, else request it again."""
        failure: SwarmletError | None = None
        try:
            if await asyncio.to_thread(self._keep, digest, wanted):
                self._end(digest, None)
                asyncio.get_running_loop().run_in_executor(None, self._sync, digest)
                return
            wanted.damaged += 1
            if wanted.damaged >= _DAMAGED_MOST:
                failure = error(
                    Code.CONTENT_MISSING, digest=digest[:12], detail="the file was damaged on every download"
                )
        except OSError as fault:
            failure = _disk(fault, self._directory)
        if failure is not None:
            self._end(digest, failure)
        wanted.checking, wanted.held, wanted.growing = None, 0, Growing()
        wanted.attempt += 1
        self._settle(digest, wanted)

    def _end(self, digest: str, failure: SwarmletError | None) -> None:
        wanted = self._wanted.pop(digest, None)
        if wanted is None or wanted.there.done():
            return
        if failure is None:
            wanted.there.set_result(None)
        else:
            wanted.there.set_exception(failure)
            wanted.there.exception()  # the caller may be gone

    def _look(self, digest: str) -> int | None:
        """Return the received bytes of a file, ``None`` when it is complete."""
        self._directory.mkdir(mode=0o700, exist_ok=True)
        if digest not in self._checked and (self._directory / f"{digest}{_FRESH}").exists():
            self._judge(digest)
        with contextlib.suppress(FileNotFoundError):
            os.utime(self._directory / digest)  # mark it as used: the oldest files are removed first
            return None
        return self._held(digest)

    def _held(self, digest: str) -> int:
        with contextlib.suppress(FileNotFoundError):
            return (self._directory / f"{digest}{_PART}").stat().st_size
        return 0

    def _keep(self, digest: str, wanted: _Wanted) -> bool:
        """Give a file its final name if its digest is right, else remove it; return whether it was right."""
        part = self._directory / f"{digest}{_PART}"
        if self._read(digest, wanted) != digest:
            part.unlink()
            return False
        (self._directory / f"{digest}{_FRESH}").touch()
        self._checked.add(digest)
        part.rename(self._directory / digest)
        return True

    def _sync(self, digest: str) -> None:
        """Sync a file to the disk; replicas may use it meanwhile."""
        with contextlib.suppress(OSError):  # the next agent verifies it
            with (self._directory / digest).open("rb") as whole:
                os.fsync(whole.fileno())
            (self._directory / f"{digest}{_FRESH}").unlink()

    def _judge(self, digest: str) -> None:
        """Verify a file that an earlier agent did not sync before its end; remove it if it is damaged."""
        whole = self._directory / digest
        with contextlib.suppress(FileNotFoundError), whole.open("rb") as file:
            if Growing().follow(file) != digest:
                whole.unlink()
        self._sync(digest)
        (self._directory / f"{digest}{_FRESH}").unlink(missing_ok=True)


def _disk(failure: OSError, directory: Path) -> SwarmletError:
    if failure.errno in {errno.ENOSPC, errno.EDQUOT}:
        return error(Code.DISK_FULL, path=str(directory))
    return error(Code.DATA_DIR_UNWRITABLE, path=str(directory), detail=failure.strerror or str(failure))


def _piece(path: Path, offset: int) -> bytes:
    """Return the next piece of a file from ``offset`` on."""
    try:
        with path.open("rb") as file:
            file.seek(offset)
            return file.read(_PIECE)
    except FileNotFoundError:  # it does not exist yet, or was just renamed
        return b""
