"""Runs socket helpers (``native/socket_helper``), and asks them for sockets in the networks of containers.

So the agent listens and connects in a network that it may not enter, also that of a rootless engine.
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
import fcntl
import os
import re
import shutil
import socket
import struct
import tarfile
from collections import deque
from collections.abc import AsyncIterator, Iterable, Mapping
from functools import partial
from pathlib import Path
from typing import Any, Final
from urllib.parse import quote

from swarmlet import _native
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.digest import sha256_hex
from swarmlet.model.mounts import parse_mounts
from swarmlet.workloads.containers.engine import Engine
from swarmlet.workloads.containers.engine_errors import GoneError
from swarmlet.workloads.containers.identity import LABEL_CLUSTER, LABEL_HELPER
from swarmlet.workloads.containers.images.pulled_images import listed_images
from swarmlet.workloads.containers.stream import EngineStreamError, Feed
from swarmlet.workloads.driver_protocol import Node

#: The requests of ``main.c``.
TCP, TRANSPARENT, DIAGNOSIS, HOSTS, _CONFIGURE, STAY = b"s", b"t", b"d", b"h", b"n", b"k"
#: What starting or asking a helper may raise.
FAILURES: Final = (SwarmletError, GoneError, EngineStreamError, OSError)

#: Seconds in which a helper has to listen after its start, and between two looks.
_START_S: Final = 10.0
_LOOK_S: Final = 0.01
#: Unanswered requests; so many fit into the buffers of the connection.
_AT_ONCE: Final = 64
#: Sockets that are asked for ahead of their connections.
_SPARE: Final = 15
_STREAM: Final = socket.SOCK_STREAM | socket.SOCK_NONBLOCK
_INT: Final = struct.Struct("=i")
_GET_INDEX: Final = 0x8933  # netdevice(7)
#: The name of a helper's image up to the hash of its program: Podman imports no tags.
_IMAGE: Final = "localhost/swarmlet-socket-helper-"


def reason_of(failure: BaseException) -> str:
    """Return one of :data:`FAILURES` as a part of a sentence."""
    if isinstance(failure, SwarmletError):
        return str(failure.fields.get("detail") or failure.what)
    return (
        str(getattr(failure, "strerror", None) or failure) or "the network helper container is not responding"
    )


class SocketHelper:
    """The connection to one helper. Requests raise OSError; ``ended`` is done once the connection is."""

    def __init__(self, connection: socket.socket) -> None:
        self._connection = connection
        self._answers: deque[asyncio.Future[list[int]]] = deque()
        self._spare: list[list[int]] = []
        self._turns = asyncio.Semaphore(_AT_ONCE)
        self._loop = asyncio.get_running_loop()
        self.ended: asyncio.Future[None] = self._loop.create_future()
        self._loop.add_reader(connection, self._receive)

    async def ask(self, request: bytes) -> list[int]:
        """Return the descriptor with which the helper answers, if there is one."""
        async with self._turns:
            self._connection.send(request)
            answer: asyncio.Future[list[int]] = self._loop.create_future()
            self._answers.append(answer)
            try:
                return await answer
            except asyncio.CancelledError:
                if not answer.cancelled() and answer.exception() is None:
                    _close(answer.result())
                raise

    async def tcp_socket(self, kind: bytes = TCP) -> socket.socket:
        """Return a new socket of the helper's network, which does not block."""
        (descriptor,) = self._spare.pop() if kind == TCP and self._spare else await self.ask(kind)
        return socket.socket(socket.AF_INET, _STREAM, 0, descriptor)

    async def spare_socket(self) -> socket.socket:
        """Return a TCP socket as well, and ask for several at once: the helper then wakes up less often."""
        if not self._spare and not self._answers:
            for _ in range(_SPARE):
                self._connection.send(TCP)
                self._answers.append(answer := self._loop.create_future())
                answer.add_done_callback(self._keep)
        return await self.tcp_socket()

    def _keep(self, answer: asyncio.Future[list[int]]) -> None:
        if answer.exception() is None:
            self._spare.append(answer.result())
        while self._spare and self.ended.done():
            _close(self._spare.pop())

    async def interface(self) -> int:
        """Return the index of the interface that leads out of the helper's network."""
        with await self.tcp_socket() as probe:
            return int(_INT.unpack_from(fcntl.ioctl(probe, _GET_INDEX, b"eth0".ljust(40, b"\0")), 16)[0])

    async def configure(self, *messages: bytes) -> None:
        """Change the helper's network by messages of rtnetlink; what they add may exist already."""
        for message in messages:
            with contextlib.suppress(FileExistsError):
                await self.ask(_CONFIGURE + message)

    def close(self) -> None:
        """End the connection, and with it a helper that was not told to stay."""
        if not self.ended.done():
            self.ended.set_result(None)
            self._loop.remove_reader(self._connection)
            self._connection.close()
        while self._spare:
            _close(self._spare.pop())
        while self._answers:
            if not (answer := self._answers.pop()).done():
                answer.set_exception(OSError(errno.EPIPE, "the network helper container has exited"))

    def _receive(self) -> None:
        while self._receive_one() and self._answers:
            pass

    def _receive_one(self) -> bool:
        try:
            data, rights, flags, _ = self._connection.recvmsg(
                _INT.size, socket.CMSG_LEN(_INT.size), socket.MSG_CMSG_CLOEXEC
            )
        except BlockingIOError:
            return False
        except OSError:
            data, rights, flags = b"", [], 0
        if len(data) != _INT.size or not self._answers:
            self.close()
            return False
        descriptors = [_INT.unpack(value)[0] for _, _, value in rights if value]
        failure = errno.EMFILE if flags & int(socket.MSG_CTRUNC) else _INT.unpack(data)[0]
        if (answer := self._answers.popleft()).done():
            _close(descriptors)
        elif failure:
            answer.set_exception(OSError(failure, os.strerror(failure)))
        else:
            answer.set_result(descriptors)
        return True


def _close(descriptors: list[int]) -> None:
    for descriptor in descriptors:
        os.close(descriptor)


class SocketHelpers:
    """Starts the helpers of a node, which listen in its data directory. Methods raise :data:`FAILURES`."""

    def __init__(self, engine: Engine, node: Node, data_dir: str) -> None:
        self._engine = engine
        self._node = node
        self._directory = Path(os.path.realpath(data_dir), "sockets")
        #: The inspection of the container in which this agent runs; empty if it runs in none of this engine.
        self._own: Mapping[str, Any] | None = None
        self._importing = asyncio.Lock()

    async def is_agent_bridged(self) -> bool:
        """Return whether this agent is a container of its engine, without the network of its device."""
        await self._own_container()
        return self.is_known_as_bridged

    @property
    def is_known_as_bridged(self) -> bool:
        """The same, from the first start of a helper on."""
        return self._own is not None and self._own.get("HostConfig", {}).get("NetworkMode", "host") != "host"

    async def _own_container(self) -> Mapping[str, Any]:
        if self._own is None:
            self._own = await _inspect_self(self._engine)
        return self._own

    async def engine_path(self, folder: Path) -> str:
        """Return the path at which the engine finds a folder of this agent."""
        return _as_engine_sees(folder, (await self._own_container()).get("Mounts") or ())

    async def beside(self, container_id: str, name: str, *, configures: bool) -> SocketHelper:
        """Start a helper in the network of a container; it ends with its connection."""
        host = {"NetworkMode": f"container:{container_id}", "CapAdd": ["NET_ADMIN"] * configures}
        try:
            # With a read-only root the engine would mount the hosts file so too.
            return await self._start(name, {}, host)
        finally:
            self.forget(name)

    async def in_network(self, network: str, endpoint: Mapping[str, Any]) -> SocketHelper:
        """Start the helper of a network, under the network's name; it stays until it is removed."""
        host = {
            "NetworkMode": network,
            "CapAdd": ["NET_ADMIN"],
            "ReadonlyRootfs": True,
            "Sysctls": {"net.ipv4.ip_unprivileged_port_start": "0", "net.ipv4.tcp_tw_reuse": "1"},
        }
        helper = await self._start(network, {"NetworkingConfig": endpoint}, host)
        await helper.ask(STAY)
        return helper

    def earlier(self, network: str) -> SocketHelper | None:
        """Return the helper that an earlier agent left in a network, if it runs."""
        for folder in self._directory.glob(f"{network}.*"):
            with contextlib.suppress(OSError):
                return _connect(folder)
        return None

    def forget(self, name: str) -> None:
        """Remove the folder of a helper."""
        for folder in self._directory.glob(f"{name}.*"):
            shutil.rmtree(folder, ignore_errors=True)

    async def _start(self, name: str, fields: Mapping[str, Any], host: Mapping[str, Any]) -> SocketHelper:
        image = await self._image()
        await self._engine.remove(name)
        self.forget(name)
        # Processes of this node may have the agent's user, and cannot list its folders.
        folder = self._directory / f"{name}.{os.urandom(8).hex()}"
        self._directory.mkdir(0o700, exist_ok=True)
        folder.mkdir()
        folder.chmod(0o777)
        source = await self.engine_path(folder)
        body = {
            "Image": image,
            "Entrypoint": ["/socket-helper"],
            "User": "0:0",
            "StopSignal": "SIGKILL",
            "Labels": {LABEL_CLUSTER: self._node.cluster_id, LABEL_HELPER: self._node.node_uid},
            "HostConfig": {
                "Mounts": [{"Type": "bind", "Source": source, "Target": "/run/helper"}],
                "CapDrop": ["ALL"],
                "SecurityOpt": ["label=disable"],  # Docker's snap starts nothing with no-new-privileges
                "LogConfig": {"Type": "none"},
                "AutoRemove": True,
                **host,
            },
            **fields,
        }
        try:
            create = partial(self._engine.ask, f"/containers/create?name={name}", "POST", body)
            try:
                await create()
            except GoneError:  # another agent of this engine may have removed the image just now
                await self._image()
                await create()
            await self._engine.start(name)
            async with asyncio.timeout(_START_S):
                while True:
                    with contextlib.suppress(FileNotFoundError, ConnectionRefusedError):
                        return _connect(folder)
                    await asyncio.sleep(_LOOK_S)
        except BaseException:
            with contextlib.suppress(SwarmletError):
                await self._engine.remove(name)
            raise

    async def _image(self) -> str:
        """Return the name of the helper's image, which is imported if the engine lacks it."""
        program = _native.socket_helper()
        if not program:
            raise error(Code.ENGINE_REFUSED, detail="this agent has no network helper for its architecture")
        name = _IMAGE + sha256_hex(program)[:12]
        member = tarfile.TarInfo("socket-helper")
        member.mode, member.size = 0o555, len(program)
        archive = member.tobuf() + program + bytes(-len(program) % tarfile.BLOCKSIZE + 2 * tarfile.BLOCKSIZE)

        async def pieces() -> AsyncIterator[bytes]:
            yield archive

        async with self._importing:
            if await self._engine.image(name) is None:
                await _remove_images(self._engine)  # of other versions
                target = f"/images/create?fromSrc=-&repo={name}"
                async with self._engine.stream(target, "POST", feed=Feed(len(archive), pieces)) as answer:
                    await answer.read()
        return name


async def remove_helpers(engine: Engine, node: Node) -> None:
    """Remove the helpers of a node that leaves, and their images, as far as the engine does that."""
    with contextlib.suppress(*FAILURES):
        filters = quote(f'{{"label":["{LABEL_HELPER}={node.node_uid}"]}}')
        for helper in await engine.ask(f"/containers/json?all=1&filters={filters}"):
            await engine.remove(helper["Id"])
        await _remove_images(engine)


async def _remove_images(engine: Engine) -> None:
    """Remove the helpers' images of all versions, unless a container uses them."""
    for image in await listed_images(engine):
        for tag in image.get("RepoTags") or ():
            if tag.startswith(_IMAGE):
                with contextlib.suppress(SwarmletError, GoneError):
                    await engine.ask(f"/images/{tag}", "DELETE")


def _connect(folder: Path) -> SocketHelper:
    directory = os.open(folder, os.O_PATH | os.O_DIRECTORY)  # its path may be too long for a socket
    connection = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET | socket.SOCK_NONBLOCK)
    try:
        connection.connect(f"/proc/self/fd/{directory}/socket")
    except OSError:
        connection.close()
        raise
    finally:
        os.close(directory)
    return SocketHelper(connection)


async def _inspect_self(engine: Engine) -> Mapping[str, Any]:
    """Return the inspection of this agent's container; nothing unless it is one of the engine."""
    own = parse_mounts(await asyncio.to_thread(Path("/proc/self/mountinfo").read_text, errors="replace"))
    ids = (
        re.search(r"containers/([0-9a-f]{64})/", mount.root)
        for mount in own
        if mount.point == "/etc/hostname"
    )
    for found in filter(None, ids):
        with contextlib.suppress(GoneError):
            return dict(await engine.ask(f"/containers/{found[1]}/json"))
    return {}


def _as_engine_sees(path: Path, mounts: Iterable[Mapping[str, str]]) -> str:
    """Return the engine's path of a folder, where the agent's container has these mounts."""
    for mount in sorted(mounts, key=lambda mount: -len(mount["Destination"])):
        if path.is_relative_to(mount["Destination"]):
            return str(mount["Source"] / path.relative_to(mount["Destination"]))
    return str(path)
