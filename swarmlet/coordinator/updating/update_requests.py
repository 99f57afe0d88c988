"""Asks nodes to download a version or to switch to it, and keeps what each was asked on its connection."""

from __future__ import annotations

import asyncio
import logging
import socket
from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

from swarmlet.coordinator.nodes.members import Members
from swarmlet.coordinator.updating.waves import UpdateRequest
from swarmlet.errors import Code, SwarmletError
from swarmlet.link.node_stream import AT_ONCE
from swarmlet.link.stream_targets import UpdateTarget

#: Errors that pass by themselves: the connection broke, or another update is on trial there.
_PASSING: Final = frozenset({Code.NODE_UNREACHABLE, Code.UPDATE_UNDER_WAY})
#: Seconds until such a request is repeated on the same connection.
_PAUSE_S: Final = 10.0

logger = logging.getLogger("swarmlet.coordinator.updating.errands")


@dataclass(slots=True)
class _Asked:
    conn: int
    errand: UpdateRequest
    task: asyncio.Task[None] | None = None


class Errands:
    """The requests to nodes, in memory: a node that is asked again continues its download, or has it already.

    Args:
        members: The connected nodes.
        tasks: The group that owns the requests.
        changed: Called when a request has ended.
    """

    def __init__(self, members: Members, tasks: asyncio.TaskGroup, changed: Callable[[], None]) -> None:
        self._members = members
        self._tasks = tasks
        self._changed = changed
        self._asked: dict[str, _Asked] = {}
        #: The reasons of the nodes that refused, with their way out, until they are recorded.
        self.refusals: dict[str, str] = {}

    def of(self, node_uid: str, conn: int) -> UpdateRequest:
        """Return what a node was asked on a connection."""
        asked = self._asked.get(node_uid)
        return asked.errand if asked is not None and asked.conn == conn else UpdateRequest.NONE

    def send(self, node_uid: str, target: UpdateTarget) -> None:
        """Begin a request to a node, unless it has just gone."""
        peer = self._members.connections_by_node().get(node_uid)
        if peer is not None:
            asked = _Asked(
                peer.conn, UpdateRequest.SWITCHING if target.attempt else UpdateRequest.DOWNLOADING
            )
            asked.task = self._tasks.create_task(self._run(node_uid, target, asked))
            self._asked[node_uid] = asked

    def end(self, *, also_switches: bool) -> None:
        """End and forget the downloads, whose nodes keep what they have, and perhaps the other requests."""
        for node_uid, asked in list(self._asked.items()):
            if also_switches or asked.errand is not UpdateRequest.SWITCHING:
                del self._asked[node_uid]
                if asked.task is not None:
                    asked.task.cancel()
        if also_switches:
            self.refusals.clear()

    async def _run(self, node_uid: str, target: UpdateTarget, asked: _Asked) -> None:
        try:
            await self._ask(node_uid, target)
        except SwarmletError as failure:
            if failure.code not in _PASSING:
                self.refusals[node_uid] = f"{failure.what}; {failure.next}"
            else:
                logger.info(
                    "an update request to a node was interrupted",
                    extra={"node": node_uid, "why": failure.what},
                )
                if not target.attempt:  # a node that was asked to switch may do so all the same
                    asked.errand = UpdateRequest.RESTING
                    self._changed()
                await asyncio.sleep(_PAUSE_S)
            asked.errand = UpdateRequest.NONE
        else:
            asked.errand = UpdateRequest.SWITCHING if target.attempt else UpdateRequest.READY
        self._changed()

    async def _ask(self, node_uid: str, target: UpdateTarget) -> None:
        """Return when the node has the version ready; raise what it answers otherwise."""
        local, remote = socket.socketpair()
        with local, remote:
            try:
                async with self._members.open_stream(node_uid, target) as node_stream:
                    await node_stream.carry(remote.fileno(), remote.fileno())
            except SwarmletError as failure:
                # A stream without bytes may end, without an error, before it is seen open.
                if failure.fields.get("detail") != AT_ONCE:
                    raise
