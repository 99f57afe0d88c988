"""Connects a stream to a replica of this node. Loaded with the first stream."""

from __future__ import annotations

import asyncio
import contextlib
import errno
import os
import socket
import sys
from collections.abc import AsyncIterator, Awaitable, Callable

from swarmlet import _native
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.link.events import Carried
from swarmlet.link.stream_descriptors import StreamDescriptors
from swarmlet.link.stream_targets import CommandTarget, FilesTarget, PortTarget
from swarmlet.model.exec_frames import Size
from swarmlet.model.workload import WorkloadSpec
from swarmlet.workloads.driver_protocol import ExecSession, Run

#: This agent's interpreter, without the links of a virtual environment.
_PYTHON = os.path.realpath(sys.executable)
#: Seconds within which a replica has to accept a connection: it is on this machine.
_CONNECT_S = 5.0
#: Errors of a connection that one side has closed for good.
_HUNG_UP = frozenset({0, errno.EPIPE, errno.ECONNRESET, errno.ECANCELED})

Dial = Callable[[Run, PortTarget], Awaitable[socket.socket | None]]


@contextlib.asynccontextmanager
async def joined(
    run: Run,
    target: CommandTarget | FilesTarget,
    spec: WorkloadSpec,
    is_ending: Callable[[], bool],
) -> AsyncIterator[StreamDescriptors]:
    """Open a command or files of ``run``; ``is_ending`` says whether it was asked to end.

    Raises:
        SwarmletError: The target cannot be opened.
    """
    from swarmlet.workloads import exec_session  # noqa: PLC0415 - rarely needed

    session = await (_files(run, target, spec) if isinstance(target, FilesTarget) else _command(run, target))
    async with exec_session.joined(run, session, spec.name, is_ending) as descriptors:
        yield descriptors


async def _command(run: Run, target: CommandTarget) -> ExecSession:
    return await run.exec_session(target.command, None if target.terminal is None else Size(*target.terminal))


async def _files(run: Run, target: FilesTarget, spec: WorkloadSpec) -> ExecSession:
    """Start the copying of files, with the first command that can be run in the replica."""
    from swarmlet.workloads import file_copy  # noqa: PLC0415 - rarely needed

    volumes = [volume.path for volume in spec.volumes if not volume.file]
    *others, last = file_copy.commands(spec.kind, target.path, _PYTHON, into=target.into, brought=volumes)
    for command in others:
        with contextlib.suppress(SwarmletError):
            return await run.exec_session(command, None)
    return await run.exec_session(last, None)


async def connection_to(run: Run, target: PortTarget, spec: WorkloadSpec, dial: Dial | None) -> socket.socket:
    """Connect to a port of a replica, by default its own port; from within its network if ``dial`` does.

    A process shares the network of its node; the cluster must not reach the node's other ports.

    Raises:
        SwarmletError: ``SWL-519``: the replica does not accept the connection.
    """
    port = None if target.by_name and not spec.kind.has_own_network else target.port
    try:
        if dial is not None and (connection := await dial(run, target)):
            return connection
        address = await _place_of(run, port, spec)
        family = socket.AF_INET6 if ":" in address[0] else socket.AF_INET
        return await connected(socket.socket(family, socket.SOCK_STREAM | socket.SOCK_NONBLOCK), address)
    except TimeoutError:
        why = f"the workload did not respond within {_CONNECT_S:g} s"
    except OSError as failure:
        why = os.strerror(failure.errno or errno.EIO).lower()
    raise error(Code.PORT_CLOSED, workload=spec.name, port=str(port or run.port), detail=why)


async def connected(connection: socket.socket, address: tuple[str, int]) -> socket.socket:
    """Connect a socket that does not block to an address of this machine; close it if that fails."""
    try:
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        # Within a machine the handshake is mostly over when the first call returns.
        failure = connection.connect_ex(address)
        if failure == errno.EINPROGRESS:
            failure = connection.connect_ex(address)
        if failure == errno.EALREADY:
            async with asyncio.timeout(_CONNECT_S):
                await asyncio.get_running_loop().sock_connect(connection, address)
        elif failure:
            raise OSError(failure, os.strerror(failure))  # noqa: TRY301 - as the other branch does
    except BaseException:
        connection.close()
        raise
    return connection


async def open_datagrams(
    run: Run, port: int | None, spec: WorkloadSpec, outside: tuple[list[int], str, int] | None = None
) -> socket.socket:
    """Return a stream that passes datagrams to a port of a replica, by default its own port.

    ``outside`` is the way of clients that are not private, as ``_native.connect_datagrams`` takes it.

    Raises:
        SwarmletError: ``SWL-519``: the replica has no such port.
    """
    host, port = await _place_of(run, port, spec, udp=True)
    here, there = socket.socketpair()
    with there, contextlib.ExitStack() as unfinished:
        unfinished.enter_context(here)
        _native.connect_datagrams(there.fileno(), host, port, outside)
        unfinished.pop_all()
    return here


async def _place_of(run: Run, port: int | None, spec: WorkloadSpec, *, udp: bool = False) -> tuple[str, int]:
    """Return the host and the port at which this node reaches a port of a replica.

    Raises:
        SwarmletError: ``SWL-519``: the replica has no such port.
    """
    name, wanted, port = spec.name, port, port or run.port
    if not spec.kind.has_own_network and wanted not in {None, run.port}:
        why = (
            f"this process is reachable only on its own port, {run.port};"
            f" to change that port, use --port {wanted}"
        )
        raise error(Code.PORT_CLOSED, workload=name, port=str(wanted), detail=why, own=str(run.port))
    try:
        address = None if port is None else await run.address(port, udp=udp)
    except SwarmletError as failure:
        if failure.code != Code.ENGINE_REFUSED:
            raise
        raise error(
            Code.PORT_CLOSED, workload=name, port=str(port), detail=failure.fields["detail"]
        ) from None
    if address is None:
        why = (
            "the workload has no default port: specify a port"
            if port is None
            else "the workload has no network"
        )
        raise error(Code.PORT_CLOSED, workload=name, port=str(port or "(not specified)"), detail=why)
    return address


async def hung_up(carried: Carried) -> None:
    """Accept the end of a connection whichever side closed it; raise other errors."""
    if carried.errno not in _HUNG_UP:
        raise error(Code.INTERNAL, detail=os.strerror(carried.errno))
