"""Learns when containers end: from the engine's events, and by a look at all of them now and then.

While the engine is away, it looks for their processes: containers may outlive an engine.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Collection, Coroutine
from typing import Any
from urllib.parse import quote

import msgspec

from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.causes import Cause, CauseKind
from swarmlet.workloads.containers import exit_states, identity
from swarmlet.workloads.containers.engine import Engine
from swarmlet.workloads.containers.output import Link
from swarmlet.workloads.containers.process_search import find_running
from swarmlet.workloads.containers.run import ContainerRun
from swarmlet.workloads.containers.stream import EngineStreamError
from swarmlet.workloads.driver_protocol import Node
from swarmlet.workloads.exit_reasons import Exit
from swarmlet.workloads.lifecycle.replica import Sight

#: Seconds between two listings of the containers, because an engine can lose an event.
RESYNC_S = 60.0
#: Seconds for the stream of events to open before a container is started.
WATCH_S = 20.0
#: Longest pause between two tries to reach the engine, in seconds.
RETRY_MAX_S = 5.0
#: Seconds between two looks for processes; an engine that is back before the first one is not reported.
AWAY_S = 5.0
#: Events that report a container's end, of Docker and of Podman.
END_EVENTS = ("die", "died", "destroy", "remove")
_UNSTARTED = "the container engine stopped before the container started"

Spawn = Callable[[Coroutine[Any, Any, None]], asyncio.Task[None]]


class EndWatcher:
    """Sets the result of each running container once it has ended."""

    def __init__(  # noqa: PLR0913, PLR0917 - its tools
        self,
        engine: Engine,
        node: Node,
        spawn: Spawn,
        link: Link,
        connected: Callable[[], Awaitable[object]],
        report: Callable[[str], None],
    ) -> None:
        """Watch the containers of ``node`` in ``engine``.

        Args:
            engine: The engine.
            node: The node.
            spawn: Starts a task that outlives its caller.
            link: Tells others whether the stream of events is open.
            connected: Connects to the engine.
            report: Gets the reason when the engine does not answer.
        """
        self._engine, self._node, self._spawn, self._link = engine, node, spawn, link
        self._connected, self._report = connected, report
        #: The running containers, by id.
        self.runs: dict[str, ContainerRun] = {}
        self._watch: asyncio.Task[None] | None = None
        self._wanted = asyncio.Event()
        self._search: asyncio.Task[None] | None = None
        #: Whether the processes of a container were ever found; an agent in a container finds none.
        self._sees_processes = False

    def watch(self, run: ContainerRun) -> None:
        """Begin to watch a container."""
        self.runs[run.container_id] = run
        self._wanted.set()
        if self._watch is None or self._watch.done():
            self._watch = self._spawn(self._watch_events())

    def note_start(self, run: ContainerRun) -> None:
        """Record that a container was started, and learn from it whether this agent sees processes."""
        run.is_started = True
        if not self._sees_processes:
            self._spawn(self._try_search())

    async def _try_search(self) -> None:
        await self._find_running()

    async def _find_running(self) -> set[str] | None:
        """Return the containers that have processes, or ``None`` if this agent cannot tell."""
        running = await asyncio.to_thread(find_running, [*self.runs])
        self._sees_processes |= bool(running)
        return running if self._sees_processes else None

    def _lose_sight(self) -> None:
        for run in self.runs.values():
            run.sight = run.sight or Sight.UNKNOWN
        if self._search is None or self._search.done():
            self._search = self._spawn(self._search_processes())

    async def _search_processes(self) -> None:
        while self.runs:
            await asyncio.sleep(AWAY_S)
            started = [run for run in self.runs.values() if run.is_started]
            running = await self._find_running()
            for run in started:
                if running is None:
                    _tell(run, Sight.UNKNOWN)
                else:
                    _tell(run, Sight.ALIVE if run.container_id in running else Sight.GONE)

    def _regain_sight(self) -> None:
        if self._search is not None:
            self._search.cancel()
            self._search = None
            for run in [*self.runs.values()]:
                _tell(run, Sight.WATCHED)

    def leave(self, run: ContainerRun) -> None:
        """Stop watching a container."""
        self.runs.pop(run.container_id, None)
        if not self.runs:
            self._wanted.clear()

    async def opened(self) -> None:
        """Wait until the stream of events is open, so that no end can be missed."""
        try:
            async with asyncio.timeout(WATCH_S):
                await self._link.up.wait()
        except TimeoutError as failure:
            raise error(Code.ENGINE_MISSING, detail="the engine's event stream did not open") from failure

    async def _watch_events(self) -> None:
        filters = {
            "type": ["container"],
            "event": END_EVENTS,
            "label": [f"{identity.LABEL_NODE}={self._node.node_uid}"],
        }
        target = "/events?filters=" + quote(msgspec.json.encode(filters))
        failures = 0
        while True:
            await self._wanted.wait()
            try:
                await self._connected()
                async with self._engine.stream(target) as reader:
                    earlier = {container_id for container_id, run in self.runs.items() if run.is_started}
                    self._link.up.set()
                    failures = 0
                    await self._resync(earlier)
                    self._regain_sight()
                    await self._read_events(reader)
                self._engine.lost()  # the engine may come back as another version
            except EngineStreamError as failure:
                self._report(str(error(Code.ENGINE_MISSING, detail=str(failure))))
                self._engine.lost()
            except SwarmletError as failure:
                self._report(str(failure))
            self._link.lost()
            self._lose_sight()
            await asyncio.sleep(min(RETRY_MAX_S, 0.25 * 2.0**failures))
            failures = min(failures + 1, 10)

    async def _read_events(self, reader: asyncio.StreamReader) -> None:
        now = asyncio.get_running_loop().time
        due = now() + RESYNC_S
        while True:
            try:
                async with asyncio.timeout_at(due):
                    line = await reader.readline()
            except TimeoutError:
                await self._resync()
                due = now() + RESYNC_S
                continue
            except ValueError:
                return  # the line is too long: open a new stream
            if not line:
                return
            run = self.runs.get(_container_of(line))
            if run is not None:
                self._spawn(self._end(run))

    async def _resync(self, earlier: Collection[str] = ()) -> None:
        """Read the state of every running container: one may have ended while no stream was open.

        Those in ``earlier`` ran before the stream was opened.
        """
        if not self.runs:
            return
        states = {container.container_id: container.state for container in await self._engine.containers()}
        for container_id, run in list(self.runs.items()):
            if run.unsure or states.get(container_id, "exited") in identity.ENDED:
                await self.settle(run, unseen=container_id in earlier)

    async def _end(self, run: ContainerRun) -> None:
        """Record the end that an event reported; try again until the engine returns the container's state."""
        failures, breaks = 0, self._link.breaks  # an engine that stops ends its containers first
        while not await self.settle(run, unseen=self._link.breaks > breaks):
            run.sight = run.sight or Sight.UNKNOWN
            await asyncio.sleep(min(RETRY_MAX_S, 0.25 * 2.0**failures))
            failures = min(failures + 1, 10)

    async def settle(self, run: ContainerRun, *, unseen: bool = False) -> bool:
        """Record the end of a container if it has ended; return false when the engine does not answer.

        ``unseen`` says that it would have ended before the stream of events was opened.
        """
        try:
            state = await self._engine.state(run.container_id)
        except SwarmletError as failure:
            self._report(str(failure))
            return False
        if run.ended.done():
            return True
        if state is None:
            run.ended.set_result(_interrupted("the container was removed outside Swarmlet"))
        elif run.earlier_start and state.get("StartedAt") == run.earlier_start:  # that is its earlier end
            if run.unsure:
                run.ended.set_result(_interrupted(_UNSTARTED))
        elif exit_states.has_ended(state):
            outcome = exit_states.read_exit(state, podman=self._engine.podman)
            run.ended.set_result(outcome._replace(unseen=unseen))
        elif run.unsure and state.get("Status") == "created":
            run.ended.set_result(_interrupted(_UNSTARTED))
        return True


def _tell(run: ContainerRun, sight: Sight) -> None:
    if not run.ended.done():
        run.sight = sight
        run.on_sight()


def _interrupted(why: str) -> Exit:
    return Exit(code=255, detail=why, cause=Cause(CauseKind.INTERRUPTED))


def _container_of(line: bytes) -> str:
    """Return the container id of an event, or an empty text when it has none."""
    try:
        event = msgspec.json.decode(line)
        return str(event["Actor"]["ID"])
    except (msgspec.DecodeError, UnicodeDecodeError, KeyError, TypeError):
        return ""
