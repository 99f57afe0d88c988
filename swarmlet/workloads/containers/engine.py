"""Owns the engine's socket, and sends control calls with deadlines.

Most are sent on the event loop (``async_calls.py``). Those of ``blocking_calls.py`` run on a few separate
threads. Every failure becomes an error of the catalogue.
``request.py`` builds the requests for containers; ``driver_protocol.py`` decides when to send them.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractAsyncContextManager
from functools import partial
from typing import Any, TypeVar
from urllib.parse import quote, urlencode
from weakref import WeakValueDictionary

import msgspec

from swarmlet.clock import SystemClock
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.engines import usual_sockets
from swarmlet.model.image_stores import make_alias
from swarmlet.model.oci import short_name, untagged
from swarmlet.model.workload import Resources
from swarmlet.workloads.containers.async_calls import CALL_S, request_bytes, request_json
from swarmlet.workloads.containers.blocking_calls import Calls, handshake
from swarmlet.workloads.containers.engine_errors import GoneError, UnderWayError
from swarmlet.workloads.containers.features import EngineFeatures
from swarmlet.workloads.containers.identity import (
    LABEL_ASSIGNMENT,
    LABEL_NETWORK_OF,
    LABEL_NODE,
    LABEL_WORKLOAD,
    Found,
    helper_names,
    read_found,
)
from swarmlet.workloads.containers.images.inspection import find_mounts, look_into, program_of
from swarmlet.workloads.containers.images.user_and_paths import Image, Places, read_image, unseen
from swarmlet.workloads.containers.images.wasted_downloads import WastedDownloads
from swarmlet.workloads.containers.logins import login_for
from swarmlet.workloads.containers.pull_progress import watch_pull
from swarmlet.workloads.containers.request import (
    as_oci,
    has_network_of_device,
    limits,
    memory_used,
    read_address,
    read_forwarded,
)
from swarmlet.workloads.containers.stream import check_listening, open_stream
from swarmlet.workloads.driver_protocol import Node, NotYetError

#: Number of checks, and seconds between them, for a removal that is under way already. The engine keeps the
#: container's name until the removal is over.
REMOVAL_LOOKS, LOOK_S = 1200, 0.5
#: Images that are pulled at the same time: an image that is stuck blocks no other.
PULLS = 3
#: Seconds that running calls get when the agent ends.
CLOSE_S = 3.0
#: Threads for control calls.
_THREADS = 3
#: Containers that start at the same time, and seconds that each start may take. An engine mostly waits
#: meanwhile.
_STARTS, _START_S = 40, 300

_T = TypeVar("_T")

_NOT_FORWARDED = (
    "the container engine is rootless, and can reach only ports that were published when the container"
    " started: publish this port, then restart the workload"
)


class Engine:
    """One container engine, behind one unix socket."""

    def __init__(self, where: str, node: Node) -> None:
        """Use the socket at ``where``; ``auto`` uses the first usual socket, ``off`` none at all."""
        self._where = where
        self._node = node
        self._is_open = False
        self._facts: EngineFeatures | None = None
        self._path = ""
        self._version = ""
        self._places: dict[tuple[str, str], Places] = {}
        self._image_lock = asyncio.Lock()
        self._connecting = asyncio.Lock()
        self._pulls = asyncio.Semaphore(PULLS)
        self._starts = asyncio.Semaphore(_STARTS)
        self._pull_locks: WeakValueDictionary[str, asyncio.Lock] = WeakValueDictionary()
        self._repository_locks: WeakValueDictionary[str, asyncio.Lock] = WeakValueDictionary()
        self._threads: ThreadPoolExecutor | None = None
        #: Returns what has to hold while the container with an id is started.
        self.cover_start: Callable[[str], AbstractAsyncContextManager[object]] = contextlib.nullcontext
        #: The bytes that have arrived of each image that is being pulled, and those that are known.
        self.progress: dict[str, tuple[int, int]] = {}
        self.wasted = WastedDownloads(SystemClock())
        #: Gets the image of a registry through the coordinator, and returns whether that sends it.
        self.relay: Callable[[str], Awaitable[bool]] | None = None

    @property
    def has_answered(self) -> bool:
        """Return whether the engine ever answered: else it cannot have containers of this node."""
        return self._facts is not None

    @property
    def podman(self) -> bool:
        """Return whether the engine is known to be Podman."""
        return self._facts is not None and self._facts.podman

    @property
    def path(self) -> str:
        """The engine's socket, once it was found."""
        return self._path

    async def connect(self) -> EngineFeatures:
        """Return the engine's capabilities; the first call finds the engine and greets it.

        Raises:
            SwarmletError: ``SWL-503``: there is no engine, this user may not use it, or it is too old.
        """
        async with self._connecting:
            if not self._is_open or self._facts is None:
                return await self._open()
            return self._facts

    def learn(self, facts: EngineFeatures) -> None:
        """Replace the engine's capabilities until the next connection."""
        self._facts = facts

    async def containers(self, assignment_id: str | None = None, *, workload_id: str = "") -> list[Found]:
        """Return this node's containers in any state, or those created for one assignment or workload."""
        labels = [f"{LABEL_NODE}={self._node.node_uid}"]
        if assignment_id is not None:
            labels.append(f"{LABEL_ASSIGNMENT}={assignment_id}")
        if workload_id:
            labels.append(f"{LABEL_WORKLOAD}={workload_id}")
        # The container for reading an image belongs to no assignment, and must not count as left over.
        async with contextlib.nullcontext() if labels[1:] else self._image_lock:
            filters = quote(msgspec.json.encode({"label": labels}))
            entries = await self.ask(f"/containers/json?all=1&filters={filters}")
        return [read_found(entry) for entry in entries]

    async def image(self, name: str) -> Image | None:
        """Return a local image, or ``None`` when the engine lacks it."""
        try:
            return read_image(await self.ask(f"/images/{quote(name, safe='/:')}/json"), name)
        except GoneError:
            digest = name.partition("@sha256:")[2]
            image = await self.image(alias := make_alias(name, digest)) if digest else None
            return image and image._replace(alias=alias)

    async def places(self, image: Image) -> Places:
        """Return the user of a container of a local image, and the paths that it may write.

        The first call creates a container of the image, reads its files and removes it; nothing runs. Without
        access to these files, the container gets only the usual paths.
        """
        key = (image.identity, image.user)
        async with self._image_lock:
            if key not in self._places:
                labels = {LABEL_NODE: self._node.node_uid}
                try:
                    found_places = await self._blocking(lambda calls: look_into(calls, image, labels))
                except (SwarmletError, GoneError) as failure:
                    if isinstance(failure, SwarmletError) and failure.code == Code.ENGINE_MISSING:
                        raise
                    return unseen(image.user)
                self._places[key] = found_places
            return self._places[key]

    async def find_mounts(self, image: Image, targets: Sequence[str]) -> dict[str, str]:
        """Return the path without links of each of these mounts that lies behind a link of a local image."""
        labels = {LABEL_NODE: self._node.node_uid}
        async with self._image_lock:
            with contextlib.suppress(GoneError):  # the start reports a missing image
                return await self._blocking(lambda calls: find_mounts(calls, image, labels, targets))
        return {}

    def name_lock(self, name: str) -> asyncio.Lock:
        """Return the lock to hold while moving an image's name: a pull finds its image by that name."""
        return self._pull_locks.setdefault(name, asyncio.Lock())

    def repository_lock(self, name: str) -> asyncio.Lock:
        """Return the lock to hold while removing tags in the repository of an image.

        During :meth:`pull_anew` the old image lacks its name, so the engine deletes it with its last tag.
        """
        return self._repository_locks.setdefault(short_name(untagged(name)), asyncio.Lock())

    async def pull(self, name: str, login: str | None = None) -> None:
        """Pull an image from its registry unless another call just did; ``login`` is for the registry.

        Raises:
            SwarmletError: ``SWL-502`` with the engine's message, ``SWL-503`` when it went away.
        """
        async with self.name_lock(name), self._pulls:
            if await self.image(name) is None:
                await self._pull(name, login)

    async def pull_anew(self, name: str, login: str | None, *, keeps_tag: bool) -> Image:
        """Pull and return the image that a registry has under ``name`` now; fails as :meth:`pull`.

        With ``keeps_tag`` an image that has this name here keeps it: containers that start again by the name
        get what they had.
        """
        async with self.name_lock(name):
            before = await self.image(name) if keeps_tag and "@" not in name else None
            if before is None:
                async with self._pulls:
                    return await self._pull(name, login)
            async with self.repository_lock(name), self._pulls:
                try:
                    return await self._pull(name, login)
                finally:
                    await asyncio.shield(self.tag(before.identity, name))

    async def _pull(self, name: str, login: str | None) -> Image:
        facts = await self.connect()
        async with self.wasted.guard(name, facts.folders):
            if not (self.relay and await self.relay(name)):
                if login is None:
                    login = await self._in_thread(partial(login_for, name))
                headers = {} if login is None else {"X-Registry-Auth": login}
                target = f"/images/create?{urlencode(_pull_query(name))}"
                await watch_pull(partial(self.stream, target, "POST", headers=headers), name, self.progress)
        image = await self.image(name)
        if image is None:
            raise error(Code.ENGINE_MISSING, detail=f"the engine stopped before it finished pulling {name}")
        return image

    async def tag(self, image: str, name: str) -> None:
        """Give a local image a further name, unless it is gone."""
        repository = untagged(name)
        query = urlencode({"repo": repository, "tag": name[len(repository) + 1 :] or "latest"})
        with contextlib.suppress(GoneError):
            await self.ask(f"/images/{quote(image, safe='/:')}/tag?{query}", "POST")

    async def create(self, body: dict[str, Any], name: str) -> tuple[str, tuple[str, ...]]:
        """Create a container; return its id, and the engine's warnings.

        Raises:
            SwarmletError: ``SWL-507`` the engine refuses.
            NotYetError: The image was removed, and may be pulled again.
        """
        try:
            created = await self.ask(f"/containers/create?name={quote(name)}", "POST", body)
        except GoneError as missing:
            failure = error(
                Code.IMAGE_NOT_FOUND,
                image=str(body["Image"]),
                detail="the image was removed while the container was being created",
            )
            raise NotYetError(failure) from missing
        return str(created["Id"]), tuple(str(warning) for warning in created.get("Warnings") or ())

    async def start(self, container_id: str) -> None:
        """Start a created container.

        Raises:
            SwarmletError: ``SWL-507`` with the engine's message.
        """
        async with self._starts, self.cover_start(container_id):
            try:
                await self.ask(f"/containers/{container_id}/start", "POST", limit_s=_START_S)
            except GoneError as failure:
                raise error(Code.ENGINE_REFUSED, detail=str(failure)) from failure

    async def state(self, container_id: str) -> dict[str, Any] | None:
        """Return ``State`` of a container's inspection, or ``None`` when it is gone."""
        inspected = await _unless_gone(self.ask(f"/containers/{container_id}/json"))
        return None if inspected is None else dict(inspected["State"])

    async def address(self, container_id: str, port: int, *, udp: bool) -> tuple[str, int] | None:
        """Return where this machine reaches a port of a container; ``None`` without a network, or if gone.

        Raises:
            SwarmletError: ``SWL-507``: a rootless engine does not forward that port.
        """
        facts = await self.connect()
        inspected = await _unless_gone(self.ask(f"/containers/{container_id}/json"))
        if inspected is None:
            return None
        host = read_address(inspected)
        if facts.reached or has_network_of_device(inspected):
            return None if host is None else (host, port)
        forwarded = read_forwarded(inspected, port, udp=udp)
        if forwarded is None and host is not None:
            raise error(Code.ENGINE_REFUSED, detail=_NOT_FORWARDED)
        return forwarded

    async def command(
        self,
        container_id: str,
        command: Sequence[str],
        *,
        stdin: bool = False,
        tty: bool = False,
        settings: Mapping[str, Any] | None = None,
    ) -> str:
        """Prepare a command in a running container; return the command's id.

        It runs as the container's program does, unless ``settings`` has fields such as ``User``.

        Raises:
            SwarmletError: ``SWL-507``: the container does not run.
        """
        body = {"Cmd": command, "Tty": tty, "AttachStdin": stdin, "AttachStdout": True, "AttachStderr": True}
        try:
            created = await self.ask(f"/containers/{container_id}/exec", "POST", {**body, **(settings or {})})
        except GoneError as failure:
            raise error(Code.ENGINE_REFUSED, detail=str(failure)) from failure
        return str(created["Id"])

    async def command_state(self, command_id: str) -> dict[str, Any] | None:
        """Return the inspection of a command, ``None`` when its container is gone."""
        return await _unless_gone(self.ask(f"/exec/{command_id}/json"))

    async def resize(self, command_id: str, rows: int, columns: int) -> None:
        """Change the size of a command's terminal."""
        await _unless_gone(self.ask(f"/exec/{command_id}/resize?h={rows}&w={columns}", "POST"))

    async def program(self, container_id: str) -> tuple[str, bytes]:
        """Return the path of a container's program, and its first bytes; both empty when it is missing."""
        return await _unless_gone(self._blocking(lambda calls: program_of(calls, container_id))) or ("", b"")

    async def memory_used(self, container_id: str) -> float:
        """Return the megabytes that a container uses, 0 when it is gone."""
        return memory_used(await self.stats(container_id))

    async def stats(self, container_id: str) -> dict[str, Any]:
        """Return the engine's statistics of a container; empty when it is gone."""
        target = f"/containers/{container_id}/stats?stream=false&one-shot=true"
        return await _unless_gone(self.ask(target)) or {}

    async def bound(self, container_id: str, bounds: Resources) -> None:
        """Change the limits of a running container.

        Raises:
            SwarmletError: ``SWL-507``: the container uses more, or the engine cannot change them.
        """
        new = limits(bounds, await self.connect())
        target = f"/containers/{container_id}/update"
        body: Mapping[str, object] = new
        if self.podman:  # it has Docker's route only since 5.1
            target, body = f"/libpod{target}", as_oci(new)
        try:
            if new:
                await self._blocking(lambda calls: calls.post(target, body))
        except GoneError as failure:
            if "no such container" not in str(failure).lower():  # Podman lacks the route
                raise error(Code.ENGINE_REFUSED, detail=str(failure)) from failure

    async def kill(self, container_id: str, signal: str) -> None:
        """Send a signal to a container if it runs."""
        await _unless_gone(self.ask(f"/containers/{container_id}/kill?signal={quote(signal)}", "POST"))

    async def remove(self, container_id: str) -> None:
        """Kill and remove a container and its anonymous volumes; return once it is gone.

        Raises:
            SwarmletError: ``SWL-507``: the engine cannot remove it, or needs minutes for it.
        """
        try:
            await self._remove(container_id)
        except SwarmletError as refusal:
            if "dependent containers" not in str(refusal):  # Podman, of those that have its network
                raise
            guests = (
                one for one in await self.containers() if one.labels.get(LABEL_NETWORK_OF) == container_id
            )
            for name in (*helper_names(container_id), *(one.container_id for one in guests), container_id):
                await self._remove(name)

    async def _remove(self, container_id: str) -> None:
        try:
            # On a thread, so that an agent that ends waits for it.
            await self._blocking(lambda calls: calls.remove(container_id))
        except UnderWayError as failure:
            for _ in range(REMOVAL_LOOKS):
                if await self.state(container_id) is None:
                    return
                await asyncio.sleep(LOOK_S)
            raise error(Code.ENGINE_REFUSED, detail=str(failure)) from failure
        except GoneError:
            return

    def stream(
        self, target: str, method: str = "GET", **more: Any
    ) -> AbstractAsyncContextManager[asyncio.StreamReader]:
        """Open a long answer of a connected engine; ``target`` has no version of the API."""
        return open_stream(*self.place(target), method, **more)

    def place(self, target: str) -> tuple[str, str]:
        """Return the socket, and ``target`` with the version of the API."""
        # Podman's own API counts by Podman's versions, and has these networks since version 4.
        version = "4.0.0" if target.startswith("/libpod/networks") else self._version
        return self._path, f"/v{version}{target}"

    def lost(self) -> None:
        """Drop the connection to an engine that went away; the next call connects again."""
        self._is_open = False

    async def close(self) -> None:
        """Close the connection once running calls are over; containers run on."""
        if self._threads is not None:
            self._threads.shutdown(wait=False, cancel_futures=True)
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(CLOSE_S):
                    await asyncio.to_thread(self._threads.shutdown, wait=True)
        self._is_open = False

    async def _open(self) -> EngineFeatures:
        """Connect to the first engine that this user can reach, and later only to that engine.

        An engine that does not answer may be starting, with containers of this node: no other engine replaces
        it.
        """
        if self._where == "off":
            raise error(Code.ENGINE_MISSING, detail="containers are turned off (SWARM_DOCKER_HOST=off)")
        named = (self._where.removeprefix("unix://"),)
        candidates = (
            (self._path,) if self._path else usual_sockets(os.getuid()) if self._where == "auto" else named
        )
        why = f"there is no socket at {candidates[0]}"
        for path in candidates:
            try:
                await check_listening(path)
            except FileNotFoundError:
                continue
            except PermissionError:
                why = f"the agent's user has no permission to use {path}"
                continue
            self._version, facts = await self._in_thread(partial(handshake, path))
            self._path, self._facts, self._is_open = path, facts, True
            return facts
        raise error(Code.ENGINE_MISSING, detail=why)

    async def ask(
        self, target: str, method: str = "GET", body: object = None, limit_s: float = CALL_S
    ) -> Any:
        """Return the answer to a request; it fails as :func:`request_json` does."""
        await self.connect()
        path, target = self.place(target)
        with self._noting_loss():
            return await request_json(path, target, method, body=body, limit_s=limit_s)

    async def change_network(self, network: str, action: str, body: Mapping[str, Any]) -> None:
        """Send ``connect`` or ``disconnect`` for a container to a network; Podman answers with no JSON.

        Raises:
            GoneError: The network or the container does not exist.
            SwarmletError: ``SWL-507`` with the engine's message, ``SWL-503`` when it does not answer.
        """
        await self.connect()
        path, target = self.place(f"/networks/{network}/{action}")
        with self._noting_loss():
            await request_bytes(path, target, "POST", body=body, limit_s=CALL_S)

    async def _blocking(self, work: Callable[[Calls], _T]) -> _T:
        await self.connect()
        with self._noting_loss():
            return await self._in_thread(partial(work, Calls(*self.place(""))))

    @contextlib.contextmanager
    def _noting_loss(self) -> Iterator[None]:
        try:
            yield
        except SwarmletError as failure:
            if failure.code == Code.ENGINE_MISSING:
                self.lost()
            raise

    async def _in_thread(self, work: Callable[[], _T]) -> _T:
        if self._threads is None:
            self._threads = ThreadPoolExecutor(_THREADS, thread_name_prefix="engine")
        try:
            async with asyncio.timeout(CALL_S + 5.0):
                return await asyncio.get_running_loop().run_in_executor(self._threads, work)
        except TimeoutError as failure:
            raise error(
                Code.ENGINE_MISSING, detail=f"the engine did not respond within {CALL_S:.0f} s"
            ) from failure


async def _unless_gone(call: Awaitable[_T]) -> _T | None:
    """Return the result of a call, or ``None`` when its object does not exist or has ended."""
    try:
        return await call
    except GoneError:
        return None


def _pull_query(name: str) -> dict[str, str]:
    """Return an image's name as a pull takes it; without a tag the engine would pull all tags."""
    tagged, _, digest = name.partition("@")
    repository = tagged if digest else untagged(name)
    return {"fromImage": repository, "tag": digest or name[len(repository) + 1 :] or "latest"}
