"""Reads the output that the coordinator keeps, also of workloads that the cluster has forgotten."""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import AsyncGenerator, Callable, Collection, Iterator
from typing import NamedTuple

from swarmlet.coordinator.log_collector import LogCollector
from swarmlet.coordinator.log_store import BEGINNING, LogStore, Mark
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.replicas import is_live
from swarmlet.model.log_lines import Joiner, LastLines, Line, LineKind, Range, Seen, encode
from swarmlet.model.log_tail import Tail, order_replicas, select_last
from swarmlet.model.membership import ONLINE
from swarmlet.model.names import few

#: Most nodes in a remark.
_NAMED = 3
#: Seconds between two checks for newly kept lines, and the checks without any after which a node is given up.
_LOOK_S = 0.1
_QUIET_LOOKS = 30
#: Lines of a tail that are handled before other requests get their turn.
_BATCH = 2000


def not_here_yet(
    cluster: ClusterState, workload_id: str, replica: int | None, silent: Collection[str] = ()
) -> str:
    """Return a remark on nodes that may send more output, but are away or ``silent``; empty without any."""
    latest = cluster.latest(workload_id)
    live = {
        record.node_uid for number, record in latest.items() if is_live(record) and replica in {None, number}
    }
    nodes = (cluster.nodes[uid] for uid in live if uid in cluster.nodes)
    names = sorted(node.name for node in nodes if node.state not in ONLINE)
    verb = "is offline" if len(names) == 1 else "are offline"
    if not names:
        connected = (cluster.nodes[uid] for uid in silent if uid in cluster.nodes)
        names = sorted(node.name for node in connected if node.state in ONLINE)
        verb = "does not respond" if len(names) == 1 else "do not respond"
    if not names:
        return ""
    return (
        f"{few(names, _NAMED)} {verb}: showing the logs stored on the coordinator; the remaining lines"
        " follow later"
    )


class KeptSource(NamedTuple):
    """The output to read: that of a workload, or of one replica.

    While ``goes_on()`` is true, the reader follows the kept output, which has no gaps however slow it reads.
    """

    collecting: LogCollector
    workload_id: str
    replica: int | None = None
    goes_on: Callable[[], bool] = bool


async def kept_lines(
    kept: KeptSource, wanted: Range, seen: Seen, silent: set[str] | None = None
) -> AsyncGenerator[bytes, None]:
    """Yield the kept lines of a workload, and add them to ``seen``.

    With ``silent``, nodes are asked for lines that are not kept yet, and those that do not answer are added
    to it.
    """
    tails, joiner = defaultdict[int, LastLines](lambda: LastLines(wanted.tail)), Joiner()
    order: list[int] = []
    async for lines in _batches(kept, wanted, seen, silent, order):
        batch = []
        for line in lines:
            seen.add_stored(line)
            is_requested = line.kind is not LineKind.SO_FAR and kept.replica in {None, line.replica}
            if is_requested and line.at_ms >= (wanted.since_ms or 0):
                batch.append(line)
        if wanted.tail is not None:
            for line in joiner.feed(batch):
                tails[line.replica].add(line)
        elif batch:
            yield b"".join(map(encode, batch))
    for line in joiner.rest():
        tails[line.replica].add(line)
    if tails:
        last = (line for replica in dict.fromkeys((*order, *tails)) for line in tails[replica].end())
        newest = sorted(last, key=lambda line: line.at_ms)
        yield b"".join(map(encode, newest))


async def _batches(
    kept: KeptSource, requested: Range, seen: Seen, silent: set[str] | None, order: list[int]
) -> AsyncGenerator[list[Line], None]:
    """Yield the kept lines, and then the nodes' lines that are not in ``seen``.

    For a tail, earlier lines are left out, and ``order`` gets the replicas in the order of their first lines.
    """
    collecting, workload_id, replica, goes_on = kept
    begin, quiet, since_ms = BEGINNING, 0, requested.since_ms or 0
    while True:
        follows, has_more = goes_on(), collecting.reads_rest(workload_id)
        end = await collecting.stored_end(workload_id)
        quiet = 0 if follows or end != begin else quiet + 1
        if requested.tail is not None and begin == BEGINNING:
            tail = Tail(requested.tail, since_ms, replica, collecting.list_live_tags(workload_id))
            batches = _read_tail(collecting.logbook, workload_id, tail, end, order)
        else:
            batches = collecting.logbook.read(workload_id, since_ms, begin, end)
        while end != begin and (lines := await asyncio.to_thread(next, batches, None)) is not None:
            yield lines
        if not (follows or has_more) or quiet > _QUIET_LOOKS or collecting.is_stuck(workload_id):
            break
        begin = end
        await asyncio.sleep(_LOOK_S)
    if silent is not None:
        newer, unanswered = await collecting.unsent_lines(workload_id, replica, seen)
        silent |= unanswered
        yield newer


def _read_tail(
    logbook: LogStore, workload_id: str, tail: Tail, end: Mark, order: list[int]
) -> Iterator[list[Line]]:
    """Yield the stored lines that a tail needs, and add the replicas to ``order``. Blocks on the disk."""
    files = logbook.describe_files(workload_id, tail.since_ms, end)
    order += order_replicas(files, tail)
    lines = select_last(files, tail)
    for begin in range(0, len(lines), _BATCH):
        yield lines[begin : begin + _BATCH]
