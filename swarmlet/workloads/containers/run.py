"""A running container: its end, the reason if its program never ran, and the signals to it."""

from __future__ import annotations

import asyncio
import math
from collections.abc import Awaitable, Callable, Mapping
from typing import TYPE_CHECKING, Any

from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.exec_frames import Size
from swarmlet.model.spec import HealthCheck
from swarmlet.workloads.containers import exit_states, resolvers
from swarmlet.workloads.containers.engine import Engine
from swarmlet.workloads.containers.engine_errors import GoneError
from swarmlet.workloads.containers.pause_gate import PauseGate
from swarmlet.workloads.containers.request import read_measure
from swarmlet.workloads.driver_protocol import ExecSession, Measure
from swarmlet.workloads.exit_reasons import Exit
from swarmlet.workloads.hints import why_unfit
from swarmlet.workloads.lifecycle.replica import Sight
from swarmlet.workloads.logs.output import LogBuffer

if TYPE_CHECKING:
    from swarmlet.workloads.containers.commands import Inside

#: Seconds to wait for the rest of an ended container's output.
DRAIN_S = 5.0
#: Seconds in which an init may report that it cannot run the program, before the container counts as running.
#: Most report it before the engine has answered; a later report counts as the container's end.
SETTLE_S = 0.1
#: Seconds that a container has to end with the one whose network it has.
GRACE_S = 10.0
#: Bytes at the end of its output that are searched for the reason of a failure.
LAST_BYTES = 4096
#: Seconds after which a program ran well: a later failure does not show that it lacks rights.
NEW_S = 60.0
#: Seconds between two tries to resume a container while its engine is away.
_RESUME_S = 1.0
#: Seconds before a second look for a program: Podman misses files of a container that has just ended.
_AGAIN_S = 0.5


class ContainerRun:
    """A running container; its output begins at the buffer's current end."""

    def __init__(  # noqa: PLR0913 - its properties
        self,
        engine: Engine,
        container_id: str,
        stop_signal: str,
        *,
        note: str,
        buffer: LogBuffer,
        program: exit_states.Program,
        port: int | None = None,
        network_of: str = "",
    ) -> None:
        self.container_id = container_id
        self.note, self.is_warning = note, False
        #: The container whose network it has: it ends with that one, as it could reach nothing afterwards.
        self.network_of = network_of
        self.port = port
        self.ended: asyncio.Future[Exit] = asyncio.get_running_loop().create_future()
        self.output: asyncio.Task[None] | None = None
        #: Whether the engine went away during the start: the container may run, or may never have started.
        self.unsure = False
        #: Whether the container was started; it may have ended since.
        self.is_started = False
        #: For a container that starts again: ``StartedAt`` of its earlier run.
        self.earlier_start = ""
        #: Runs in place of the stop signal, and sends it.
        self.before_stop: Callable[[], Awaitable[None]] | None = None
        #: Why the agent has ended the container as failed.
        self._failure = ""
        #: Called when the program fails soon after its start for lack of root's rights.
        self.lacked_root: Callable[[], Awaitable[None]] | None = None
        self._is_interrupted = False
        self.paused_until = 0.0
        self.sight = Sight.WATCHED
        self.on_sight: Callable[[], None] = lambda: None
        self.image_check: HealthCheck | None = None
        self._began_s = asyncio.get_running_loop().time()
        self._engine = engine
        self._gate = PauseGate(engine, container_id)
        self._change: asyncio.Task[None] | None = None
        self._inside: Inside | None = None
        self._addresses: dict[tuple[int, bool], tuple[str, int]] = {}
        self._stop_signal = stop_signal
        self._buffer = buffer
        self._began = buffer.end
        self._program = program

    async def wait(self) -> Exit:
        """Return how the container ended, once its output was read."""
        outcome = await asyncio.shield(self.ended)
        if self._is_interrupted:  # as after a boot, its exit code says nothing
            outcome = outcome._replace(unseen=True)
        if self.output is not None:
            await asyncio.wait([self.output], timeout=DRAIN_S)
            self.output.cancel()
        if self._failure:
            return Exit(code=1, detail=self._failure)
        unstarted = self.unstarted() if outcome.code in exit_states.UNSTARTED_CODES else None
        if unstarted is not None:
            return outcome.never_ran(await self.true_cause(unstarted))
        if outcome.success:
            return outcome
        output = self._last_output()
        if self._is_new() and exit_states.was_taken_for_script(output) and (foreign := await self._foreign()):
            return outcome.never_ran(foreign)
        if self.lacked_root is not None and self._is_new() and exit_states.needs_root(output):
            await self.lacked_root()
        return outcome._replace(hint=exit_states.hint(output, self._program))

    async def address(self, port: int, *, udp: bool = False) -> tuple[str, int] | None:
        """Return where this node reaches a port of the container; it is read once, as it never changes."""
        known = self._addresses.get((port, udp))
        address = known or await self._engine.address(self.container_id, port, udp=udp)
        if address is not None:
            self._addresses[port, udp] = address
        return address

    async def try_inside(
        self, command: tuple[str, ...], buffer: LogBuffer, settings: Mapping[str, Any] | None = None
    ) -> Exit:
        """Run a command within the container, with ``settings`` such as ``User``; return how it ended."""
        if self._inside is None:
            from swarmlet.workloads.containers.commands import Inside  # noqa: PLC0415 - rarely needed

            self._inside = Inside(self._engine, self.container_id, self._gate)
        return await self._inside.run(command, buffer, settings)

    async def used(self, _machine: Callable[[int], Measure | None]) -> Measure | None:
        """Return the usage that the engine reports for the container."""
        return read_measure(await self._engine.stats(self.container_id))

    async def exec_session(self, command: tuple[str, ...], terminal: Size | None) -> ExecSession:
        """Run an interactive command within the container."""
        from swarmlet.workloads.containers import exec_session  # noqa: PLC0415 - rarely needed

        async with self._gate.starting():
            return await exec_session.begin(self._engine, self.container_id, command, terminal)

    async def settle(self) -> None:
        """Wait for the moment in which an init may report that there is no program.

        Raises:
            SwarmletError: ``SWL-501``, ``SWL-510``, ``SWL-514``: the program cannot run.
        """
        if self._buffer.end == self._began:
            changes = self._buffer.changes
            more_output = asyncio.ensure_future(changes.wait(changes.count))
            either: tuple[asyncio.Future[Any], ...] = (more_output, self.ended)
            await asyncio.wait(either, timeout=SETTLE_S, return_when=asyncio.FIRST_COMPLETED)
            more_output.cancel()
        unstarted = self.unstarted()
        if unstarted is not None:
            raise unstarted

    def unstarted(self) -> SwarmletError | None:
        """Return why the program never ran, if the whole output is a message about that."""
        return exit_states.unstarted(self._buffer.data(self._began), self._program)

    async def true_cause(self, failure: SwarmletError) -> SwarmletError:
        """Return the program's real fault, if the engine reports an existing program as missing."""
        missing = failure.code == Code.COMMAND_NOT_FOUND
        if not missing and exit_states.UNKNOWN_FORM not in str(failure):
            return failure
        program, head = await self._program_file()
        why = program and why_unfit(program, head, missing=missing)
        return self._program.fault(Code.COMMAND_FORBIDDEN, detail=why) if why else failure

    async def _foreign(self) -> SwarmletError | None:
        """Return the error of a program that was compiled for another processor or system."""
        program, head = await self._program_file()
        why = b"\0" in head and why_unfit(program, head, missing=False)
        return self._program.fault(Code.COMMAND_FORBIDDEN, detail=why) if why else None

    async def _program_file(self) -> tuple[str, bytes]:
        try:
            found = await self._engine.program(self.container_id)
            if not found[0] and self._engine.podman:
                await asyncio.sleep(_AGAIN_S)
                found = await self._engine.program(self.container_id)
        except SwarmletError:
            return "", b""
        return found

    async def watch_dns(self, seen: Callable[[tuple[str, ...]], None]) -> None:
        """Pass the DNS servers that the container would get now to ``seen``, until cancelled."""
        if not self.network_of:  # else it has those of the other container, and restarts with it
            await resolvers.watch(self._engine, self.container_id, seen)

    async def pause(self) -> None:
        """Freeze the container; commands in it wait for :meth:`resume`, which must follow a failure too."""
        await self._in_turn(self._freeze)

    async def resume(self) -> None:
        """Thaw the container; if its engine is away, as soon as that is back."""
        await self._in_turn(self._thaw)

    async def _in_turn(self, change: Callable[[], Awaitable[None]]) -> None:
        """Pause or resume after the earlier change, and finish even if the caller is cancelled."""
        earlier = self._change

        async def after_earlier() -> None:
            if earlier is not None:
                await asyncio.wait([earlier])
            await change()

        self._change = asyncio.create_task(after_earlier())
        await asyncio.shield(self._change)

    async def _freeze(self) -> None:
        self.paused_until = math.inf
        try:
            if is_safe := await self._gate.close():
                await self._engine.ask(f"/containers/{self.container_id}/pause", "POST")
        except (SwarmletError, GoneError) as failure:
            why = failure.fields.get("detail") if isinstance(failure, SwarmletError) else failure
            raise self._cannot_pause(str(why)) from failure
        if not is_safe:
            raise self._cannot_pause("a command is still starting in it")

    def _cannot_pause(self, why: str) -> SwarmletError:
        detail = f"{self._program.node} cannot pause a container ({why}); stop the workload for the backup"
        return error(Code.TRANSFER_FAILED, detail=detail)

    async def _thaw(self) -> None:
        while not self.ended.done():
            try:
                await self._engine.ask(f"/containers/{self.container_id}/unpause", "POST")
            except GoneError:
                pass
            except SwarmletError as failure:  # mostly: it is not paused
                if failure.code == Code.ENGINE_MISSING:
                    await asyncio.sleep(_RESUME_S)
                    continue
            break
        self.paused_until = asyncio.get_running_loop().time()
        self._gate.open()

    async def terminate(self) -> None:
        """Send the signal that the image names, SIGTERM by default; ``pre_stop`` hooks run first."""
        if self.paused_until == math.inf:
            await self.resume()
        await (self.before_stop() if self.before_stop else self._signal(self._stop_signal))

    async def end(self) -> None:
        """End the container as interrupted, without its hooks."""
        self._is_interrupted, self.before_stop = True, None
        await self.terminate()
        await self._kill_after(GRACE_S)

    async def stop(self, grace_s: float, failure: str = "") -> None:
        """Send the stop signal, and kill the container after ``grace_s``; with ``failure`` it has failed."""
        self._failure = failure
        await self._signal(self._stop_signal)
        await self._kill_after(grace_s)

    async def _kill_after(self, grace_s: float) -> None:
        await asyncio.wait([self.ended], timeout=grace_s)
        # The same container may have started again by now.
        if not self.ended.done():
            await self.kill()

    async def kill(self) -> None:
        """Kill the container at once."""
        await self._signal("SIGKILL")

    async def _signal(self, name: str) -> None:
        try:
            await self._engine.kill(self.container_id, name)
        except SwarmletError:
            return  # the engine is away: the grace continues, and the kill after it is repeated

    def _is_new(self) -> bool:
        return asyncio.get_running_loop().time() - self._began_s < NEW_S

    def _last_output(self) -> bytes:
        return self._buffer.data(max(self._began, self._buffer.end - LAST_BYTES))
