"""Runs one session: receives messages, carries out the session's actions, keeps one timer. Has no rules.

Messages are handled one after the other, so that desired states are applied in order. Local events (a new
observation, a lapsed lease, a request to leave) arrive through :meth:`Conversation.post` and wait for one
message at most. Only connections to ports open at once: they wait for no disk.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections import deque

import msgspec

from swarmlet._native import KIND_CONTROL, KIND_CREDIT
from swarmlet.agent.connection import events as ev
from swarmlet.agent.connection.node import Node
from swarmlet.agent.connection.session import Session
from swarmlet.agent.connection.snapshot_parts import salvage
from swarmlet.agent.connection.streams import Streams
from swarmlet.errors import Code, SwarmletError
from swarmlet.link.engine import Connection, ConnectionClosedError
from swarmlet.link.events import Frame
from swarmlet.link.messages import (
    Desired,
    MeshWord,
    decode,
    encode,
)
from swarmlet.link.stream_messages import LogsOpen, StreamClose, StreamOpen
from swarmlet.workloads.supervisor import Supervisor

_log = logging.getLogger("swarmlet.agent.conversation")

#: Most received messages that wait to be handled; the connection is not read meanwhile.
MOST_WAITING = 64
#: Most messages of the mesh that wait; the oldest is dropped, as each of them is requested again.
MOST_MESH = 16
#: Timeout for the opening of the connection, which the engine ends earlier.
_LONG_S = 86_400.0
#: Outcomes after which the connection stays open until another connection replaces it.
REPLACED = frozenset({ev.Outcome.RENEWED, ev.Outcome.SILENT})


class Conversation:
    """One connection of a member, from dialling to its end."""

    def __init__(self, session: Session, connection: Connection, node: Node, workloads: Supervisor) -> None:
        self._session = session
        self._connection = connection
        self._node = node
        self._workloads = workloads
        self._deadline: float | None = None
        self._inbox: asyncio.Queue[ev.Event | Frame | None] = asyncio.Queue(MOST_WAITING)
        self._local: dict[type[ev.Event], ev.Event] = {}
        self._mesh: deque[ev.MeshSays] = deque(maxlen=MOST_MESH)
        self._has_observations = False
        self._follow_ups: deque[ev.Event] = deque()
        self._send_lock = asyncio.Lock()
        self._streams: Streams | None = None
        self._end: ev.End | None = None
        #: Cleared when the agent ends: new workloads would only be stopped again.
        self.takes_work = True
        #: The previous connection, which is closed once this one is welcomed.
        self.replaces: Connection | None = None

    def post(self, event: ev.Event) -> None:
        """Queue a local event; only the newest event of each kind is kept."""
        self._local[type(event)] = event
        self._wake()

    def mesh_says(self, messages: tuple[MeshWord, ...]) -> None:
        """Queue messages of the mesh for the coordinator, in order."""
        self._mesh.append(ev.MeshSays(messages))
        self._wake()

    def changed(self) -> None:
        """Report new observations soon."""
        self._has_observations = True
        self._wake()

    def _wake(self) -> None:
        with contextlib.suppress(asyncio.QueueFull):  # a full queue wakes the session anyway
            self._inbox.put_nowait(None)

    async def run(self) -> ev.End:
        """Run the session; return how it ended.

        The connection is closed then, unless the outcome is in :data:`REPLACED`: in that case it is no longer
        read, but its heartbeats continue until the next connection closes it.
        """
        async with asyncio.TaskGroup() as group:
            streams = self._streams = Streams(
                self._workloads, self._node, self._send_frame, self._connection.carry, group
            )
            reader = group.create_task(self._read(streams))
            try:
                while self._end is None:
                    await self._handle(await self._next(streams))
            finally:
                if self._end is None or self._end.outcome not in REPLACED:
                    self._connection.close()
                reader.cancel()
                self._workloads.network.connected(None)
                streams.close_all()
        return self._end

    async def _next(self, streams: Streams) -> ev.Event:
        while True:
            if self._follow_ups:
                return self._follow_ups.popleft()
            if self._local:
                return self._local.pop(next(iter(self._local)))
            if self._mesh:
                return self._mesh.popleft()
            if self._has_observations:
                self._has_observations = False
                return ev.Observations(
                    self._workloads.unacknowledged(), self._workloads.contents.next_requests()
                )
            try:
                event = await (self._inbox.get() if self._deadline is None else self._in_time())
            except TimeoutError:
                self._deadline = None
                return ev.TimedOut()
            if isinstance(event, Frame):
                await streams.grant(event.stream, event.payload)
            elif event is not None:
                return event

    async def _in_time(self) -> ev.Event | Frame | None:
        async with asyncio.timeout_at(self._deadline):
            return await self._inbox.get()

    async def _read(self, streams: Streams) -> None:
        """Turn received frames into events until the connection ends."""
        try:
            await self._connection.opened(_LONG_S)
            await self._inbox.put(ev.Opened())
            while True:
                frame = await self._connection.next_frame()
                if frame.kind == KIND_CREDIT:
                    await self._inbox.put(frame)  # in order: its stream may not be open yet
                elif frame.kind == KIND_CONTROL:
                    event = self._understand(frame.payload)
                    request = self._session.port_request(event)
                    if request is None or not streams.open(request):
                        await self._inbox.put(event)
        except ConnectionClosedError as end:
            await self._inbox.put(ev.Closed(end.closed.reason, end.closed.detail))
        except TimeoutError:
            await self._inbox.put(ev.Closed("timed-out", "the connection did not open within a day"))

    def _understand(self, payload: bytes) -> ev.Event:
        """Decode a message; one unreadable assignment must not discard the others."""
        try:
            return ev.Received(decode(payload))
        except msgspec.MsgspecError as fault:
            try:
                return ev.Received(*salvage(payload, self._node.now_ms()))
            except (msgspec.MsgspecError, UnicodeDecodeError):
                return ev.Garbled(str(fault)[:200])

    # ---- actions

    async def _handle(self, event: ev.Event) -> None:
        for action in self._session.handle(event):
            if isinstance(action, ev.End):
                self._end = action
            else:
                await self._do(action)

    async def _do(self, action: ev.Action) -> None:
        match action:
            case ev.Send(message):
                await self._send_frame(KIND_CONTROL, 0, encode(message))
            case ev.SayHello():
                hello = self._node.hello()
                self._session.volumes, self._session.engine = hello.volumes, self._node.engine.report
                self._session.cloud, self._session.fallbacks = hello.profile.cloud, hello.fallbacks or ()
                self._session.low_data_wish = hello.low_data or ""
                await self._send_frame(KIND_CONTROL, 0, encode(hello))
            case ev.Apply(desired):
                await self._apply(desired)
            case ev.Acknowledge(taken):
                await self._workloads.acknowledge(taken)
            case ev.RequestRenewal():
                self._follow_ups.append(ev.Requested(await self._node.request_renewal()))
            case ev.Store(renewed):
                self._follow_ups.append(ev.Stored(await self._node.store(renewed)))
            case ev.Answered(message):
                self._workloads.contents.answered(message)
            case ev.Settle(name, settings):
                self._node.settled(name, settings)
            case ev.OpenStream(request):
                await self._open_stream(request)
            case _:
                self._do_now(action)

    def _do_now(self, action: ev.Action) -> None:
        match action:
            case ev.SetTimer(seconds):
                self._deadline = None if seconds is None else asyncio.get_running_loop().time() + seconds
            case ev.Learn(time_ms):
                self._node.learn(time_ms)
            case ev.Ready(name, settings):
                self._workloads.contents.gets_offers = self._session.gets_offers
                if self.replaces is not None:
                    self.replaces.close()
                self._node.welcomed(name, settings)
                self._greet_mesh()
                self._greet_network()
            case ev.MeshTold() | ev.NetworkTold():
                self._pass_on(action)
            case ev.Flush():
                self._has_observations = True
            case ev.CloseStream(stream) if self._streams is not None:
                self._streams.close(stream)
            case ev.Note(text):
                _log.warning("problem in the exchange with the coordinator", extra={"detail": text})
            case ev.Hangup(reason):
                self._connection.close(reason)

    def _pass_on(self, told: ev.MeshTold | ev.NetworkTold) -> None:
        if isinstance(told, ev.MeshTold):
            self._node.handle_mesh_message(told.message)
        elif self.takes_work:
            self._workloads.network.get().handle(told.message)

    def _greet_network(self) -> None:
        self._workloads.network.connected(lambda message: self._send_frame(KIND_CONTROL, 0, encode(message)))

    def _greet_mesh(self) -> None:
        self._mesh.clear()
        hello = self._node.mesh_hello()
        if hello is not None:
            self._mesh.append(ev.MeshSays((hello,)))

    async def _apply(self, desired: Desired) -> None:
        if not self.takes_work:
            return
        try:
            is_applied = await self._workloads.apply(desired)
        except SwarmletError as failure:
            # The desired state is applied, and the journal is written again later; a snapshot would meet the
            # same disk.
            _log.warning(
                "failed to save the list of workloads to disk; retrying later", extra={"code": failure.code}
            )
            is_applied = True
        self._follow_ups.append(ev.Applied(is_applied, self._workloads.generation))

    async def _open_stream(self, request: LogsOpen | StreamOpen) -> None:
        if self._streams is not None and not self._streams.open(request):
            refusal = StreamClose(request.stream, Code.REQUEST_REFUSED)
            await self._send_frame(KIND_CONTROL, 0, encode(refusal))

    async def _send_frame(self, kind: int, stream: int, payload: bytes) -> None:
        """Send one frame at a time. Close a connection that accepts no data; its reader reports a break."""
        if not self._send_lock.locked() and self._connection.try_send(kind, stream, payload):
            return
        async with self._send_lock:
            try:
                await self._connection.send_frame(kind, stream, payload)
            except TimeoutError:
                self._connection.close("timed-out")
            except ConnectionClosedError:
                if stream:
                    raise
