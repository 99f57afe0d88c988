"""Reads the output to keep from the nodes as it comes, and writes it to disk (``log_store.py``).

A workload that writes faster waits for it (``workloads/logs/output_rate.py``). After an interruption it
continues from its last line; lines that a node could not keep meanwhile are marked as dropped in the output.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from typing import Final

from swarmlet.coordinator.log_store import AGENTS, LogStore, Mark
from swarmlet.coordinator.nodes.relay import GONE, BrokenStreamError, Stream
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.model.agent_facts import EXPORTS_LOGS
from swarmlet.model.log_lines import AGENT, NOBODY, Line, Range, Reader, Seen, UnreadableError
from swarmlet.model.records import AssignmentRecord
from swarmlet.model.states import TERMINAL

#: Seconds between two checks for output to read, and between two writes.
EVERY_S: Final = 1.0
#: Seconds that nodes have to send their remaining lines to a client.
_REST_TIMEOUT_S: Final = 3.0
#: Most lines that wait to be written; beyond it reading pauses.
_MOST_WAITING: Final = 20_000
#: Seconds for which the log lines of agents are kept.
AGENT_KEEP_S: Final = 7 * 86_400

logger = logging.getLogger("swarmlet.coordinator.collecting")

Open = Callable[[str, str, Range], AbstractContextManager[Stream]]


def place_of(node_uid: str) -> str:
    """Return the id under which the log lines of a node's agent are kept."""
    return AGENTS + node_uid


class _KeptOutput:
    """The kept output of one workload, or of one agent."""

    def __init__(self, seen: Seen, kept: Seen) -> None:
        #: Name of the workload or node, and the seconds for which its output is kept.
        self.name = ""
        self.keep_s = 0
        self.seen = seen
        self.kept = kept
        self.waiting: list[Line] = []
        self.writing = asyncio.Lock()
        #: Whether the last lines could not be written.
        self.is_stuck = False


class LogCollector:
    """Collects output in a loop.

    Args:
        cluster: The cluster state.
        lines: Opens the output of a workload on a node, by lines.
        logbook: Stores the output.
    """

    def __init__(self, cluster: ClusterState, lines: Open, logbook: LogStore) -> None:
        self.logbook = logbook
        self._cluster = cluster
        self._lines = lines
        self._outputs: dict[str, _KeptOutput] = {}
        self._tasks: dict[tuple[str, str], asyncio.Task[None]] = {}
        #: Ended assignments whose output was read completely.
        self._finished: set[str] = set()

    async def run(self) -> None:
        """Collect output until cancelled."""
        try:
            while True:
                self._start_readers()
                for workload_id in [key for key, book in self._outputs.items() if book.waiting]:
                    await self.settle(workload_id)
                await asyncio.sleep(EVERY_S)
        finally:
            for task in self._tasks.values():
                task.cancel()

    async def settle(self, workload_id: str) -> None:
        """Write the received lines of a workload to disk."""
        book = self._outputs.get(workload_id)
        if book is None:
            return
        async with book.writing:
            lines, book.waiting = sorted(book.waiting, key=lambda line: line.at_ms), []
            book.is_stuck = bool(lines) and not await self._write_lines(workload_id, book, lines)
            if book.is_stuck:
                book.waiting = lines + book.waiting

    async def stored_end(self, workload_id: str) -> Mark:
        """Write the received lines of a workload to disk, and return the place behind them."""
        await self.settle(workload_id)
        book = self._outputs.get(workload_id)
        async with nullcontext() if book is None else book.writing:
            return await asyncio.to_thread(self.logbook.end, workload_id)

    def is_stuck(self, workload_id: str) -> bool:
        """Return whether the disk refused the last lines of a workload."""
        book = self._outputs.get(workload_id)
        return book is not None and book.is_stuck

    def reads_rest(self, workload_id: str) -> bool:
        """Return whether all replicas of a workload have ended, and a node is still sending their output."""
        records = list(self._cluster.of_workload(workload_id))
        tasks = (self._tasks.get((record.node_uid, workload_id)) for record in records)
        has_ended = all(record.state in TERMINAL for record in records)
        return has_ended and any(task is not None and not task.done() for task in tasks)

    def list_live_tags(self, workload_id: str) -> set[str]:
        """Return the tags of the replicas of a workload whose output was not read completely."""
        records = self._cluster.of_workload(workload_id)
        return {f"{one.replica}.{one.epoch}" for one in records if one.assignment_id not in self._finished}

    async def unsent_lines(
        self, workload_id: str, replica: int | None, seen: Seen
    ) -> tuple[list[Line], set[str]]:
        """Return the lines that the nodes have not sent yet, such as the last ones before an end.

        Args:
            workload_id: The workload.
            replica: The only replica to read, if any.
            seen: The lines that were received already.

        Returns:
            The other lines by their time, and the nodes that did not send theirs in time.
        """
        nodes = {
            record.node_uid for record in self._cluster.of_workload(workload_id)
            if replica in {None, record.replica} and record.assignment_id not in self._finished
            and self._cluster.has_said_hello(record.node_uid)
        }  # fmt: skip
        lines: list[Line] = []
        results = await asyncio.gather(
            *(self._read_rest(uid, workload_id, seen.copy(), lines) for uid in nodes)
        )
        silent = {uid for uid, is_whole in zip(nodes, results, strict=True) if not is_whole}
        return sorted(lines, key=lambda line: line.at_ms), silent

    async def _read_rest(self, node_uid: str, workload_id: str, seen: Seen, lines: list[Line]) -> bool:
        """Add a node's unseen lines to ``lines``; return whether these are all."""
        open_records, reader = self._unread_on(node_uid, workload_id), Reader()
        seen.expect_repeats(open_records)
        wanted = Range(since_ms=min((seen.newest_of(tag) for tag in open_records), default=0))
        try:
            async with asyncio.timeout(_REST_TIMEOUT_S):
                with self._lines(node_uid, f"{workload_id}.", wanted) as stream:
                    async for chunk in stream.read():
                        own_lines = (line for line in reader.feed(chunk) if line.tag in open_records)
                        lines += [line for line in own_lines if seen.is_new(line)]
        except BrokenStreamError as broken:
            return broken.code in GONE
        except (TimeoutError, UnreadableError):
            return False
        return True

    async def _write_lines(self, workload_id: str, book: _KeptOutput, lines: list[Line]) -> bool:
        write, reason = self.logbook.add, "the disk is full"
        try:
            is_written = await asyncio.to_thread(write, workload_id, book.name, lines, book.keep_s, book.kept)
        except OSError as failure:
            is_written, reason = False, failure.strerror or str(failure)
        if is_written:
            for line in lines:
                book.kept.add_stored(line)
        else:
            logger.warning("failed to store logs", extra={"of": book.name, "why": reason})
        return is_written

    def _start_readers(self) -> None:
        """Start a reader for every node that may have output to keep and has no reader."""
        self._update_readers()
        for workload in self._cluster.workloads.values():
            if workload.spec.logs is None:
                continue
            for record in self._cluster.of_workload(workload.workload_id):
                source = record.node_uid, workload.workload_id
                is_there = self._cluster.has_said_hello(record.node_uid)
                if is_there and record.assignment_id not in self._finished and source not in self._tasks:
                    reading = self._read(*source, workload.spec.name, workload.spec.logs.keep_s)
                    self._tasks[source] = asyncio.create_task(reading)
        for node_uid, agent in self._cluster.agents.items():
            node, source = self._cluster.nodes.get(node_uid), (node_uid, AGENT)
            if node is not None and EXPORTS_LOGS in agent.facts and source not in self._tasks:
                self._tasks[source] = asyncio.create_task(self._read(*source, node.name, AGENT_KEEP_S))

    def _update_readers(self) -> None:
        """Apply changed settings about which output is kept, and for how long."""
        for source, task in list(self._tasks.items()):
            if task.done():
                del self._tasks[source]
                continue
            workload, book = self._cluster.workloads.get(source[1]), self._outputs.get(source[1])
            if workload is not None and workload.spec.logs is None:
                task.cancel()
            elif workload is not None and workload.spec.logs is not None and book is not None:
                book.keep_s = workload.spec.logs.keep_s

    def _unread_on(self, node_uid: str, workload_id: str) -> dict[str, AssignmentRecord]:
        """Return the assignments on a node whose output was not read completely, by their tags."""
        return {
            f"{record.replica}.{record.epoch}": record
            for record in self._cluster.of_workload(workload_id)
            if record.node_uid == node_uid and record.assignment_id not in self._finished
        }

    async def _output(self, place: str, name: str, keep_s: int) -> _KeptOutput:
        book = self._outputs.get(place)
        if book is None:
            seen = await asyncio.to_thread(self.logbook.stored_state, place)
            book = self._outputs.setdefault(place, _KeptOutput(seen, seen.copy()))
        book.name, book.keep_s = name, keep_s
        return book

    async def _read(self, node_uid: str, workload_id: str, name: str, keep_s: int) -> None:
        if workload_id == AGENT:
            await self._read_agent(node_uid, await self._output(place_of(node_uid), name, keep_s))
            return
        book = await self._output(workload_id, name, keep_s)
        open_records = self._unread_on(node_uid, workload_id)
        book.seen.expect_repeats(open_records)
        since_ms = min((book.seen.newest_of(tag) for tag in open_records), default=0)
        reader = Reader()
        try:
            with self._lines(node_uid, f"{workload_id}.", Range(follow=True, since_ms=since_ms)) as stream:
                async for chunk in stream.read():
                    for line in reader.feed(chunk):
                        record = self._cluster.assignments.get(f"{workload_id}.{line.tag}")
                        is_from_node = record is not None and record.node_uid == node_uid
                        # The node repeats the output of replicas that have ended, too.
                        is_kept = record is not None and record.assignment_id in self._finished
                        if is_from_node and not is_kept and book.seen.is_new(line):
                            book.waiting.append(line)
                    if len(book.waiting) > _MOST_WAITING:
                        await asyncio.shield(self.settle(workload_id))  # a cancelled write would lose lines
                    while len(book.waiting) > _MOST_WAITING:  # noqa: ASYNC110 - the disk sends no event
                        await asyncio.sleep(EVERY_S)
        except BrokenStreamError as broken:
            if broken.code not in GONE:
                return
        except UnreadableError:
            logger.warning("failed to read workload logs from a node", extra={"node": node_uid})
            return
        # The output of assignments that have ended by now is complete.
        self._finished |= {
            open_record.assignment_id
            for open_record in open_records.values()
            if open_record.state in TERMINAL
        }

    async def _read_agent(self, node_uid: str, book: _KeptOutput) -> None:
        book.seen.expect_repeats()
        reader = Reader()
        try:
            with self._lines(
                node_uid, AGENT, Range(follow=True, since_ms=book.seen.newest_of(NOBODY))
            ) as stream:
                async for chunk in stream.read():
                    own_lines = (line for line in reader.feed(chunk) if line.tag == NOBODY)
                    book.waiting += [line for line in own_lines if book.seen.is_new(line)]
        except BrokenStreamError:
            return
        except UnreadableError:
            logger.warning("the log of a node cannot be read", extra={"node": node_uid})
