"""Runs a container for the one client that attaches to it. Loaded with the first such container.

The container starts when its client is there, and ends when that leaves. So the command never runs twice,
and its input and output pass no log.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Awaitable, Callable
from typing import Any, Final

from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.exec_frames import Size
from swarmlet.workloads.containers.engine_errors import GoneError
from swarmlet.workloads.containers.exec_session import Attached, connect
from swarmlet.workloads.containers.exit_states import why_unstarted
from swarmlet.workloads.containers.run import ContainerRun
from swarmlet.workloads.driver_protocol import ExecSession
from swarmlet.workloads.exit_reasons import Exit, shell_code

#: Seconds for which a created container waits for its client.
ATTACH_S: Final = 60.0
_ABANDONED: Final = "the command never started, because no client attached to it"


def attachable(body: dict[str, Any], *, terminal: bool) -> dict[str, Any]:
    """Return a create request whose container has the streams of a client, and no log."""
    streams = dict.fromkeys(("OpenStdin", "StdinOnce", "AttachStdin", "AttachStdout", "AttachStderr"), True)
    host = body["HostConfig"] | {"LogConfig": {"Type": "none"}}
    return body | streams | {"Tty": terminal, "HostConfig": host}


class OneOffRun(ContainerRun):
    """A created container, which a session without a command starts."""

    _has_client = False

    async def wait(self) -> Exit:
        """Return how the container ended, or that nobody came for it."""
        await asyncio.wait([self.ended], timeout=ATTACH_S)
        if not self._has_client:
            self._give_up(_ABANDONED)
        return await super().wait()

    async def terminate(self) -> None:
        """Send the container its signal; one without a client has ended with that."""
        if not self._has_client:
            self._give_up(_ABANDONED)
        await super().terminate()

    async def exec_session(self, command: tuple[str, ...], terminal: Size | None) -> ExecSession:
        """Attach to the container and start it; with a ``command`` run that inside it."""
        if command:
            return await super().exec_session(command, terminal)
        if self._has_client or self.ended.done():
            raise error(Code.ENGINE_REFUSED, detail="another client has already attached to this command")
        self._has_client, path = True, f"/containers/{self.container_id}"
        with contextlib.ExitStack() as undo:
            undo.callback(self._give_up, "the command could not be started")
            reader, writer = await connect(self._engine, f"{path}/attach?stream=1&stdin=1&stdout=1&stderr=1")
            undo.callback(writer.close)
            await self._start()
            undo.pop_all()
        self.is_started = True
        if terminal is not None:
            await self.resize(terminal)
        return _Session(self, reader, writer, is_terminal=terminal is not None)

    async def _start(self) -> None:
        try:
            await self._engine.start(self.container_id)
        except SwarmletError as failure:
            raise why_unstarted(failure.fields.get("detail", ""), self._program) or failure from None

    async def resize(self, size: Size) -> None:
        """Change the size of the container's terminal, unless it has just ended."""
        with contextlib.suppress(SwarmletError, GoneError):
            query = f"h={size.rows}&w={size.columns}"
            await self._engine.ask(f"/containers/{self.container_id}/resize?{query}", "POST")

    def _give_up(self, why: str) -> None:
        if not self.ended.done():
            self.ended.set_result(Exit(unstarted=why))


class _Session(Attached):
    """The input and output of a container's own program."""

    def __init__(
        self, run: OneOffRun, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, *, is_terminal: bool
    ) -> None:
        super().__init__(reader, writer, is_terminal=is_terminal)
        self._run = run
        self._left: asyncio.Future[Exit] = asyncio.get_running_loop().create_future()

    async def stream_output(self, on_output: Callable[[int, bytes], Awaitable[None]]) -> Exit:
        await self._copy_output(on_output)
        done, _ = await asyncio.wait([self._run.ended, self._left], return_when=asyncio.FIRST_COMPLETED)
        return Exit(code=shell_code(done.pop().result()))

    async def resize(self, size: Size) -> None:
        await self._run.resize(size)

    def kill(self) -> None:
        super().kill()
        if not self._left.done():
            self._left.set_result(Exit(code=1))

    async def close(self) -> None:
        self.kill()
        if not self._run.ended.done():
            await self._run.end()
