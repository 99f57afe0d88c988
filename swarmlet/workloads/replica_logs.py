"""Stores the output of this node's replicas: in memory while they run, on disk too once they have ended."""

from __future__ import annotations

import asyncio
import re
from collections.abc import AsyncGenerator, Callable, Coroutine, Iterable, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any

from swarmlet.errors import Code, error
from swarmlet.model.workload import Kind
from swarmlet.workloads.lifecycle.replica import IDLE, Replica
from swarmlet.workloads.logs.output import KILLED, STDOUT, LogBuffer, LogBuffers, OutputPart
from swarmlet.workloads.logs.output_rate import Keeper
from swarmlet.workloads.persistence.kept_output import KeptOutput
from swarmlet.workloads.persistence.shared_output import Surviving

if TYPE_CHECKING:
    from swarmlet.model.log_lines import Range

#: Bytes kept of the agent's own log.
_AGENT_BYTES = 128 * 1024
_GONE = f"earlier log lines are lost: {KILLED}"

#: Returns for each assignment on this node whether it has ended.
Ended = Callable[[], Mapping[str, bool]]


class ReplicaLogs:
    """The output of all assignments that this node still has."""

    def __init__(
        self,
        directory: Path,
        node: str,
        spawn: Callable[[Coroutine[Any, Any, None]], object],
        now_ms: Callable[[], int],
    ) -> None:
        """Store the output of ended replicas in ``directory``; ``node`` is the name of this node."""
        self._node = node
        self._kept = KeptOutput(directory, spawn, self._drop_copy)
        self._surviving = Surviving(directory)
        self._now_ms = now_ms
        self._agent = LogBuffer(_AGENT_BYTES)
        self._buffers = LogBuffers(ended=self._kept.put, now_ms=now_ms)

    def add_agent_line(self, at_ms: int, line: str) -> None:
        """Store a line of the agent's own log."""
        if not self._agent.end:
            self._agent.note("the agent was started", at_ms)
        self._agent.append(STDOUT, line.encode("utf-8", "replace") + b"\n", at_ms)

    def open(self, assignment_id: str, *, dies_with_agent: bool = False, kept: bool = False) -> LogBuffer:
        """Return the output buffer of an assignment that is about to run.

        With ``dies_with_agent``, the output is also copied to disk: nothing else keeps it when the agent is
        killed. With ``kept``, the coordinator reads all of the output, and the replica waits for that.
        """
        buffer = self._buffers.open(assignment_id)
        if dies_with_agent and buffer.copier is None:
            buffer.copier = self._surviving.copy(assignment_id)
        if kept and buffer.keeper is None:
            buffer.keeper = Keeper(buffer.start)
        return buffer

    def end(self, assignment_id: str) -> None:
        """Close the output of an ended assignment; keep it while there is room."""
        self._buffers.end(assignment_id)

    async def recall(self, replicas: Iterable[Replica]) -> None:
        """Restore the output of processes, even if the agent was killed; engines keep that of containers."""
        survivors = await asyncio.to_thread(self._surviving.take)
        for replica in filter(_goes_on, replicas):
            name = replica.assignment.assignment_id
            kept, survived = await self._kept.take(name), survivors.pop(name, [])
            if kept is not None or survived:
                buffer = self.open(name, dies_with_agent=True)
                buffer.restore((*(kept or ()), *survived))
                buffer.note(_restart_remark(replica, was_killed=bool(survived)))
            elif _has_run(replica):
                self.open(name).note(
                    _GONE if _is_scheduled(replica) else f"{_GONE}, and is restarting the workload"
                )
        for name, survived in survivors.items():  # these replicas ended right before the agent was killed
            if await self._kept.read(name) is None:
                self._kept.put(name, self._restored(survived))

    async def save(self, replicas: Iterable[Replica]) -> None:
        """Store the output of processes that the next agent starts again."""
        for name in [replica.assignment.assignment_id for replica in filter(_goes_on, replicas)]:
            buffer = self._buffers.find(name)
            if buffer is not None and buffer.end:
                self._kept.put(name, buffer)
        await self._kept.settled()
        self._surviving.clear()

    async def text(self, assignment_id: str, ended: Ended, wanted: Range) -> AsyncGenerator[bytes, None]:
        """Yield the output of an assignment unchanged, as soon as it comes, also unfinished lines.

        Raises:
            SwarmletError: On the first step: ``SWL-504`` when the assignment is not here, ``SWL-513`` when it
                ended and its output went with the agent before this one, or to make room.
        """
        from swarmlet.workloads.logs.line_reader import read_text  # noqa: PLC0415 - only when somebody reads

        ended_by_id = ended()
        buffer = self._buffers.find(assignment_id)
        if buffer is None:
            # An assignment that has not ended may still begin.
            goes_on = not ended_by_id.get(assignment_id, True)
            buffer = self.open(assignment_id) if goes_on else await self._from_disk(assignment_id)
        if buffer is None:
            code = Code.OUTPUT_GONE if assignment_id in ended_by_id else Code.WORKLOAD_NOT_FOUND
            raise error(code, name=assignment_id, workload=assignment_id, node=self._node)
        async for chunk in read_text(buffer, wanted):
            yield chunk

    async def lines(self, name: str, ended: Ended, wanted: Range) -> AsyncGenerator[bytes, None]:
        """Yield the lines (``model/log_lines.py``) of an assignment, or of a workload's newest assignments.

        With a dot behind a workload's name, yield the lines of all its assignments.

        Raises:
            SwarmletError: On the first step: ``SWL-504`` when this node has no assignment of that name.
        """
        from swarmlet.model.log_lines import AGENT, NOBODY  # noqa: PLC0415 - as above
        from swarmlet.workloads.logs.line_reader import read_lines  # noqa: PLC0415 - as above

        if name == AGENT:
            agent = self._agent
            async for chunk in read_lines(lambda: {NOBODY: agent}, agent.changes, lambda: True, wanted):
                yield chunk
            return
        on_disk = await self._only_on_disk(name)

        def buffers() -> dict[str, LogBuffer]:
            all_buffers = on_disk | self._buffers.all()
            return {
                tag: all_buffers[assignment_id] for tag, assignment_id in _named(name, all_buffers).items()
            }

        def goes_on() -> bool:
            return any(
                not has_ended for assignment_id, has_ended in ended().items() if _is_of(name, assignment_id)
            )

        if not buffers() and not any(_is_of(name, assignment_id) for assignment_id in ended()):
            raise error(Code.WORKLOAD_NOT_FOUND, name=name, workload=name, node=self._node)
        keeps = wanted.follow and name.endswith(".")  # only ``coordinator/log_collector.py`` asks so
        async for chunk in read_lines(buffers, self._buffers.changes, goes_on, wanted, keeps=keeps):
            yield chunk

    async def forget(self) -> None:
        """Remove the stored output of ended replicas from the disk."""
        await asyncio.to_thread(self._kept.clear)
        self._surviving.clear()

    def _drop_copy(self, assignment_id: str) -> None:
        """Drop the copy of an ended replica's output, which is now on disk."""
        buffer = self._buffers.find(assignment_id)
        if buffer is None:
            self._surviving.drop(assignment_id)
        elif buffer.closed and buffer.copier is not None:
            buffer.copier.drop()

    async def _only_on_disk(self, name: str) -> dict[str, LogBuffer]:
        """Return the buffers of assignments whose output is only on disk."""
        matching = [
            assignment_id
            for assignment_id in await self._kept.assignments()
            if _is_of(name, assignment_id) and self._buffers.find(assignment_id) is None
        ]
        buffers = {assignment_id: await self._from_disk(assignment_id) for assignment_id in matching}
        return {assignment_id: buffer for assignment_id, buffer in buffers.items() if buffer is not None}

    async def _from_disk(self, assignment_id: str) -> LogBuffer | None:
        parts = await self._kept.read(assignment_id)
        return None if parts is None else self._restored(parts)

    def _restored(self, parts: Iterable[OutputPart]) -> LogBuffer:
        buffer = LogBuffer(now_ms=self._now_ms)
        buffer.restore(parts)
        buffer.close()
        return buffer


def _goes_on(replica: Replica) -> bool:
    return replica.assignment.spec.kind is not Kind.CONTAINER and not replica.ended


def _is_scheduled(replica: Replica) -> bool:
    return replica.assignment.spec.schedule is not None


def _restart_remark(replica: Replica, *, was_killed: bool) -> str:
    """Return the remark between the output before and after a restart of the agent."""
    if not was_killed:
        return f"the agent was restarted{'' if _is_scheduled(replica) else ', and the workload with it'}"
    if _is_scheduled(replica) and replica.phase in IDLE:
        return KILLED
    return f"{KILLED}, and the workload with it; the last log lines may be missing"


def _has_run(replica: Replica) -> bool:
    """Return whether the replica may have written output before it was read from the journal."""
    return bool(replica.attempt or replica.restarts or replica.rota.last) or replica.phase not in IDLE


#: Matches the workload in an assignment's id, before its replica and epoch.
_ID = re.compile(r"(.+)\.[0-9]+\.[0-9]+\Z")


def _is_of(name: str, assignment_id: str) -> bool:
    """Return whether ``name`` is the name of an assignment or of its workload."""
    match = _ID.match(assignment_id)
    return match is not None and name in {assignment_id, match[1], f"{match[1]}."}


def _named(name: str, assignment_ids: Iterable[str]) -> dict[str, str]:
    """Return the assignments that ``name`` requests by their tags (``model/log_lines.py``).

    Only a dot behind a workload's name requests more than the newest assignment of each replica.
    """
    matching = [assignment_id for assignment_id in assignment_ids if _is_of(name, assignment_id)]
    ordered = sorted((*_replica_and_epoch(assignment_id), assignment_id) for assignment_id in matching)
    if not name.endswith("."):
        newest = {replica: (replica, epoch, found) for replica, epoch, found in ordered}
        ordered = list(newest.values())
    return {f"{replica}.{epoch}": assignment_id for replica, epoch, assignment_id in ordered}


def _replica_and_epoch(assignment_id: str) -> tuple[int, int]:
    _, replica, epoch = assignment_id.rsplit(".", 2)
    return int(replica), int(epoch)
