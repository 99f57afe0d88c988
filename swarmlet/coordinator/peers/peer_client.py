"""Sends requests to the other coordinators, each on a connection of its own."""

from __future__ import annotations

import asyncio
import contextlib
import os
from collections.abc import AsyncIterator, Callable, Collection, Coroutine, Iterable
from pathlib import Path
from typing import Any, Final, TypeVar

import aiohttp
import msgspec

from swarmlet.coordinator.group.votes import copies, deciding
from swarmlet.coordinator.host.disk import append, refused, sync
from swarmlet.coordinator.peers.messages import HEADER, MEMBER
from swarmlet.errors import CATALOGUE, Code, SwarmletError, error
from swarmlet.link.tls import Context
from swarmlet.model.coordinators import CoordinatorRecord
from swarmlet.model.responses import ErrorView

T = TypeVar("T")

#: Sends a request to one coordinator.
Ask = Callable[[CoordinatorRecord], Coroutine[None, None, T]]

#: Seconds for a connection, and of silence after which a coordinator counts as gone.
_CONNECT_S: Final = 2.0
_SILENCE_S: Final = 30.0
_PIECE: Final = 1 << 20
#: The status of an answer while the coordinator still works on the request.
NOT_YET: Final = 202


class OtherCoordinators:
    """The coordinators that this one knows.

    Args:
        own: The number of this coordinator.
        trust: The TLS context that verifies the others' certificates.
        key: The shared key by which coordinators recognise each other.
    """

    def __init__(self, own: int, trust: Context, key: str) -> None:
        self._own = own
        self._trust = trust
        self._headers = {HEADER: key, MEMBER: str(own)}
        #: All coordinators by their numbers, this one too.
        self.records: dict[int, CoordinatorRecord] = {}
        self._tasks: set[asyncio.Task[Any]] = set()

    def put(self, records: Iterable[CoordinatorRecord]) -> None:
        """Replace the known coordinators."""
        self.records = {record.number: record for record in records}

    def all(self) -> tuple[CoordinatorRecord, ...]:
        """Return all coordinators but this one."""
        return tuple(record for number, record in self.records.items() if number != self._own)

    def everybody(self) -> tuple[CoordinatorRecord, ...]:
        """Return all coordinators."""
        return tuple(self.records.values())

    @contextlib.asynccontextmanager
    async def request(
        self, coordinator: CoordinatorRecord, path: str, body: bytes | None = None
    ) -> AsyncIterator[aiohttp.ClientResponse]:
        """Send a request to a coordinator: a ``POST`` with a body, else a ``GET``.

        Raises:
            SwarmletError: ``SWL-726``: the coordinator does not answer; or its refusal.
        """
        timeout = aiohttp.ClientTimeout(total=None, connect=_CONNECT_S, sock_read=_SILENCE_S)
        url, method = f"https://{coordinator.api}{path}", "GET" if body is None else "POST"
        try:
            async with (
                aiohttp.ClientSession(timeout=timeout, headers=self._headers) as session,
                session.request(method, url, data=body, ssl=self._trust) as answer,
            ):
                if answer.status >= 400:
                    raise _refusal(coordinator, await answer.read())
                yield answer
        except (aiohttp.ClientError, OSError) as failure:
            raise error(
                Code.OTHER_COORDINATOR_AWAY, name=coordinator.name, detail=_detail(coordinator, failure)
            ) from failure

    async def get(self, coordinator: CoordinatorRecord, path: str) -> bytes:
        """Return the answer of a coordinator; raises as :meth:`request`."""
        async with self.request(coordinator, path) as answer:
            return await answer.read()

    async def repeat_until_done(self, coordinator: CoordinatorRecord, path: str, body: bytes = b"") -> bytes:
        """Repeat a request until the coordinator has done it, however long that takes.

        Raises:
            SwarmletError: As :meth:`request`.
        """
        while True:
            async with self.request(coordinator, path, body) as answer:
                if answer.status != NOT_YET:
                    return await answer.read()

    async def fetch(self, coordinator: CoordinatorRecord, path: str, target: Path) -> None:
        """Write the answer of a coordinator to a file, and flush the file to the disk.

        Raises:
            SwarmletError: As :meth:`request`; ``SWL-301``, ``SWL-302``.
        """
        async with self.request(coordinator, path) as answer:
            await asyncio.to_thread(_begin, target)
            async for piece in answer.content.iter_chunked(_PIECE):
                await asyncio.to_thread(_add, target, piece)
            await asyncio.to_thread(sync, target)

    async def most(self, voters: Collection[int], ask: Ask[T], *, strict: bool = True) -> list[T]:
        """Ask all at once, and return when every later majority will have one that answered.

        This coordinator counts as one that answered. The other requests go on.

        Args:
            voters: The current voters, also nodes, which cannot be asked.
            ask: Sends the request to one coordinator.
            strict: Accept no fewer answers. Else a current majority is enough where others cannot answer.

        Raises:
            SwarmletError: ``SWL-727``: too few of them could do it.
        """
        coordinators = sum(number in self.records for number in voters)
        nodes = len(voters) - coordinators
        needed = copies(coordinators, nodes)
        least = needed if strict else deciding(coordinators, nodes)
        waiting = {asyncio.create_task(ask(coordinator)): coordinator for coordinator in self.all()}
        for task in waiting:
            self._tasks.add(task)
            task.add_done_callback(self._forget)
        answers: list[T] = []
        failures: list[str] = []
        while len(answers) + 1 < needed:
            if not waiting:
                if len(answers) + 1 >= least:
                    break
                raise error(Code.FEW_COORDINATORS, detail="; ".join(failures))
            done, _ = await asyncio.wait(waiting, return_when=asyncio.FIRST_COMPLETED)
            for task in done:
                coordinator = waiting.pop(task)
                failure = task.exception()
                if isinstance(failure, SwarmletError):
                    failures.append(failure.what)
                elif coordinator.number in voters:
                    answers.append(task.result())
        return answers

    def _forget(self, task: asyncio.Task[Any]) -> None:
        self._tasks.discard(task)
        if not task.cancelled():
            task.exception()  # else asyncio logs it as never retrieved


def _detail(coordinator: CoordinatorRecord, failure: Exception) -> str:
    """Return why a request failed; aiohttp's own text for a failed connection shows its TLS object."""
    if not isinstance(failure, aiohttp.ClientConnectorError):
        return str(failure) or "no response in time"
    cause = failure.__cause__
    if isinstance(cause, ConnectionError) and cause.errno:
        return f"{coordinator.api}: {os.strerror(cause.errno).lower()}"
    return f"{coordinator.api}: {str(cause or '') or 'no connection'}"


def _refusal(coordinator: CoordinatorRecord, body: bytes) -> SwarmletError:
    with contextlib.suppress(msgspec.MsgspecError, UnicodeDecodeError):
        refusal = msgspec.json.decode(body, type=ErrorView).error
        if refusal.code in CATALOGUE:
            return error(refusal.code, **refusal.fields)
    return error(
        Code.OTHER_COORDINATOR_AWAY,
        name=coordinator.name,
        detail="it refused the request without giving a reason",
    )


def _begin(path: Path) -> None:
    with refused(path.parent):
        path.unlink(missing_ok=True)
        append(path, b"")


def _add(path: Path, piece: bytes) -> None:
    with refused(path.parent):
        append(path, piece)
