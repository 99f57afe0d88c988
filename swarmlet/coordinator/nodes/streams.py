"""Opens streams to nodes, and passes messages about streams to the right one."""

from __future__ import annotations

import asyncio
import contextlib
import errno
import logging
import os
from collections.abc import AsyncIterator, Callable, Coroutine, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager
from typing import Any

from swarmlet.clock import Clock
from swarmlet.coordinator.content_store import Content
from swarmlet.coordinator.nodes.connections import Handler, Peer
from swarmlet.coordinator.nodes.relay import BrokenStreamError, Relay, Stream
from swarmlet.coordinator.nodes.session import Phase
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.link.engine import MOST_CONNECTIONS
from swarmlet.link.events import Carried
from swarmlet.link.node_stream import NodeStream
from swarmlet.link.stream_messages import ContentNone, ContentWant, LogsOpen, StreamClose, StreamOpened
from swarmlet.link.stream_targets import (
    AnyTarget,
    ContentTarget,
)
from swarmlet.model.log_lines import Range
from swarmlet.model.names import is_digest
from swarmlet.model.spec import Secret
from swarmlet.model.workload import WorkloadSpec

logger = logging.getLogger("swarmlet.coordinator.members.streams")

#: Seconds between two tries to send a file over a busy connection.
RETRY_S = 1.0
#: The errors with which a node says that it no longer waits for a file.
_FINAL_REFUSALS = frozenset({Code.CONTENT_MISSING, Code.DISK_FULL, Code.DATA_DIR_UNWRITABLE})

Spawn = Callable[[Coroutine[Any, Any, None]], object]


class Streams:
    """Opens and serves the streams of every member.

    Args:
        peers: The current connection of each node.
        cluster: The cluster state.
        clock: The cluster's clock.
        content: The files that users uploaded.
        spawn: Starts a task that outlives its caller.
    """

    def __init__(
        self, peers: Mapping[str, Peer], cluster: ClusterState, clock: Clock, content: Content, spawn: Spawn
    ) -> None:
        self._content = content
        self._spawn = spawn
        self._peers = peers
        self._cluster = cluster
        self._clock = clock
        self._asked: dict[str, list[WorkloadSpec]] = {}

    @property
    def handlers(self) -> Mapping[type, Handler]:
        """Return the handler of each message about streams."""
        return {StreamOpened: self._opened, StreamClose: self._closed, ContentWant: self._on_content_want}

    def output(
        self, node_uid: str, name: str, wanted: Range, *, lines: bool = True
    ) -> AbstractContextManager[Stream]:
        """Open the output of a workload or an assignment by lines.

        Without ``lines``, open the output of an assignment as text.

        Raises:
            BrokenStreamError: The node is not connected, or cannot be reached now.
        """
        request = LogsOpen(0, name, wanted.follow, wanted.tail, lines, wanted.since_ms)
        return self._relay(node_uid).output(request)

    @contextlib.asynccontextmanager
    async def open_stream(self, node_uid: str, end: AnyTarget) -> AsyncIterator[NodeStream]:
        """Open a stream to a target on a node; see :meth:`Relay.open_stream`.

        Raises:
            SwarmletError: The node cannot be reached (``SWL-518``), or cannot open the target.
        """
        name = self.name_of(node_uid)

        def broken(reason: str) -> SwarmletError:
            return error(Code.NODE_UNREACHABLE, node=name, detail=reason)

        try:
            relay = self._relay(node_uid)
        except BrokenStreamError as reason:
            raise broken(str(reason)) from None
        async with relay.open_stream(end, broken) as node_stream:
            yield node_stream

    def most_connections(self, node_uid: str) -> int:
        """Return the most streams to ports that a node takes."""
        peer = self._peers.get(node_uid)
        return MOST_CONNECTIONS if peer is None else peer.most_connections

    def delivery(self, node_uid: str) -> tuple[int, ...] | None:
        """Return the state of TCP on the connection of a node."""
        peer = self._peers.get(node_uid)
        return None if peer is None else peer.engine.delivery(peer.conn)

    def name_of(self, node_uid: str) -> str:
        """Return the name of a node, for errors."""
        node = self._cluster.nodes.get(node_uid)
        return node_uid if node is None else node.name

    @contextlib.contextmanager
    def lending(self, node_uid: str, spec: WorkloadSpec) -> Iterator[None]:
        """Let a node have an image and its login during a block, though no replica there needs them."""
        asked = self._asked.setdefault(node_uid, [])
        asked.append(spec)
        try:
            yield
        finally:
            asked.remove(spec)
            if not asked:
                del self._asked[node_uid]

    def list_asked(self, node_uid: str) -> Sequence[WorkloadSpec]:
        """Return the images that a node is fetching on request."""
        return self._asked.get(node_uid, ())

    def is_lent(self, node_uid: str, secret: Secret) -> bool:
        """Return whether a node fetches an image for which it needs this login."""
        return any(secret in spec.secrets for spec in self.list_asked(node_uid))

    def carried(self, peer: Peer, event: Carried) -> None:
        """Pass on that the native engine has ended a stream."""
        if peer.relay is not None:
            peer.relay.carried(event)

    async def _on_content_want(self, peer: Peer, want: ContentWant) -> None:
        peer.wanted_file = want
        self._spawn(self._send_file(peer, want))

    async def _send_file(self, peer: Peer, want: ContentWant) -> None:
        """Send a node a requested file; after an interruption the node requests the rest.

        A node does not repeat an unanswered request, so this keeps trying while the connection is busy.
        """
        is_damaged = want.attempt > 0 and await asyncio.to_thread(self._is_damaged, want)
        while not await self._answer(peer, want, is_damaged=is_damaged):
            await asyncio.sleep(RETRY_S)
            if peer.wanted_file is not want or self._peers.get(peer.node_uid) is not peer:
                return

    async def _answer(self, peer: Peer, want: ContentWant, *, is_damaged: bool) -> bool:
        """Send a file, or the reason why there is none; return false if the node still waits for either."""
        if is_damaged:
            why = "the file on the coordinator's disk is damaged or was removed"
            return peer.send(ContentNone(want.digest[:64], why))
        try:
            file = self._content.open(want.digest, want.offset)
        except FileNotFoundError:
            return peer.send(ContentNone(want.digest[:64], "the file was never uploaded, or was removed"))
        except OSError as failure:
            if failure.errno in {errno.EMFILE, errno.ENFILE}:
                return False
            return peer.send(ContentNone(want.digest[:64], f"the file cannot be read: {failure.strerror}"))
        has_begun = False
        try:
            async with self.open_stream(
                peer.node_uid, ContentTarget(want.digest, want.offset)
            ) as node_stream:
                has_begun = True
                await node_stream.carry(file, None)
        except SwarmletError as failure:
            if not has_begun and failure.code not in _FINAL_REFUSALS:
                return False
            logger.info("a file did not reach a node", extra={"node": peer.node_uid, "why": str(failure)})
        finally:
            os.close(file)
        return True

    def _is_damaged(self, repeated: ContentWant) -> bool:
        """Verify a file that a node requests again from its start, or from beyond its end."""
        if not is_digest(repeated.digest):
            return True
        size, _ = self._content.progress_of(repeated.digest)
        return not 0 < repeated.offset < size and not self._content.is_well(repeated.digest)

    async def _opened(self, peer: Peer, message: StreamOpened) -> None:
        if peer.relay is not None:
            peer.relay.opened(message)

    async def _closed(self, peer: Peer, message: StreamClose) -> None:
        if peer.relay is not None:
            peer.relay.closed(message)

    def _relay(self, node_uid: str) -> Relay:
        peer = self._peers.get(node_uid)
        if peer is None or not peer.welcomed:
            raise BrokenStreamError("the node is not connected")
        if peer.follow(self._clock.wall_ms()) is not Phase.MEMBER:
            raise BrokenStreamError("the node must renew its certificate first")
        if peer.relay is None:
            peer.relay = Relay(peer, peer.most_connections)
        return peer.relay
