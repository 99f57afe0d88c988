"""Connects a stream to an interactive command inside a replica.

The bytes of the stream are parts (``model/exec_frames.py``), since one stream carries the command's output,
its errors, its end and its input.
"""

from __future__ import annotations

import asyncio
import contextlib
import socket
from collections.abc import AsyncIterator, Awaitable, Callable
from functools import partial

from swarmlet.errors import Code, SwarmletError, error
from swarmlet.link.events import Carried
from swarmlet.link.stream_descriptors import StreamDescriptors
from swarmlet.model import exec_frames
from swarmlet.model.exec_frames import Part, Parts
from swarmlet.workloads.driver_protocol import ExecSession, Run
from swarmlet.workloads.exit_reasons import shell_code
from swarmlet.workloads.logs.output import STDERR

_READ_BYTES = 64 * 1024
#: Seconds to wait for the end of a replica, which may be why a command in it was killed.
_CAUSE_S = 1.0


@contextlib.asynccontextmanager
async def joined(
    run: Run, exec_session: ExecSession, name: str, is_ending: Callable[[], bool]
) -> AsyncIterator[StreamDescriptors]:
    """Connect a client to a command in ``run``; the command ends when the client disconnects.

    ``is_ending`` says whether the replica was asked to end.
    """
    near, far = socket.socketpair()
    near.setblocking(False)  # noqa: FBT003 - the parameter has no name
    with near, far:
        server_task = asyncio.ensure_future(
            serve_parts(near, exec_session, name, partial(_is_over, run, is_ending))
        )
        try:

            async def ended(_: Carried) -> int | None:
                return await server_task

            yield StreamDescriptors(far.fileno(), far.fileno(), ended, ends_with_source=True)
        finally:
            server_task.cancel()
            await asyncio.wait([server_task])
            await exec_session.close()


async def serve_parts(
    near: socket.socket,
    exec_session: ExecSession,
    name: str = "",
    is_over: Callable[[], Awaitable[bool]] | None = None,
) -> int | None:
    """Exchange parts with a command over a socket until the command ends; return its exit code.

    For a command in a replica, ``name`` is its workload, and ``is_over`` says whether the replica has ended.
    """
    loop = asyncio.get_running_loop()
    sending = asyncio.Lock()

    async def send_output(stream: int, data: bytes) -> None:
        part = Part.ERRORS if stream == STDERR else Part.OUTPUT
        async with sending:
            try:
                await loop.sock_sendall(near, exec_frames.packed(part, data))
            except OSError:  # the client is gone
                exec_session.kill()

    input_task = asyncio.ensure_future(_type(near, exec_session))
    code = None
    with contextlib.suppress(OSError):
        try:
            outcome = await exec_session.stream_output(send_output)
            if outcome.detail or (outcome.signal is not None and is_over and await is_over()):
                detail = outcome.detail or "the replica exited"
                raise error(Code.EXEC_CUT_OFF, workload=name, detail=detail)
            code = shell_code(outcome)
            last = exec_frames.packed_exit(code)
        except SwarmletError as failure:
            last = exec_frames.packed_failure(failure)
        finally:
            input_task.cancel()
            await asyncio.wait([input_task])
        await loop.sock_sendall(near, last)
        near.shutdown(socket.SHUT_WR)
    return code


async def _type(near: socket.socket, exec_session: ExecSession) -> None:
    """Pass the client's input to the command; kill the command when the client is gone."""
    loop = asyncio.get_running_loop()
    incoming = Parts()
    with contextlib.suppress(OSError, ValueError):
        while data := await loop.sock_recv(near, _READ_BYTES):
            for part, payload in incoming.feed(data):
                if part is Part.INPUT:
                    await exec_session.write(payload)
                elif part is Part.SIZE:
                    await exec_session.resize(exec_frames.read_size(payload))
    exec_session.kill()


async def _is_over(run: Run, is_ending: Callable[[], bool]) -> bool:
    """Return whether the replica is ending, after a command in it was killed."""
    if is_ending():
        return True
    waiting = asyncio.ensure_future(run.wait())
    done, _ = await asyncio.wait([waiting], timeout=_CAUSE_S)
    waiting.cancel()
    return bool(done)
