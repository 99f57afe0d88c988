"""Streams the log of a node's agent."""

from __future__ import annotations

from collections.abc import AsyncGenerator

from swarmlet.coordinator.control import lookup
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.log_collector import LogCollector, place_of
from swarmlet.coordinator.nodes.relay import BrokenStreamError
from swarmlet.coordinator.views.kept_lines import KeptSource, kept_lines
from swarmlet.errors import Code, error
from swarmlet.model.log_lines import AGENT, Range, Reader, Seen, UnreadableError, encode
from swarmlet.model.records import NodeRecord


async def lines(context: Context, ref: str, requested: Range) -> AsyncGenerator[bytes, None]:
    """Return the latest log of a node's agent, by lines (``model/log_lines.py``)."""
    collecting = context.services.collecting
    node = await lookup.node(context, ref)
    if collecting is not None and collecting.logbook.find(place_of(node.node_uid)) is not None:
        return _kept_and_new(context, node, collecting, requested)
    node = await lookup.member(context, ref)
    return _lines(context, node, requested, Seen())


async def _kept_and_new(
    context: Context, node: NodeRecord, collecting: LogCollector, requested: Range
) -> AsyncGenerator[bytes, None]:
    """Yield the lines that the coordinator keeps, and then the newer ones."""
    seen = Seen()
    async for part in kept_lines(KeptSource(collecting, place_of(node.node_uid)), requested, seen):
        yield part
    if requested.follow:
        seen.expect_repeats()
        since_ms = max(requested.since_ms or 0, seen.newest_ms)
        async for part in _lines(context, node, Range(follow=True, since_ms=since_ms), seen):
            yield part


async def _lines(
    context: Context, node: NodeRecord, requested: Range, seen: Seen
) -> AsyncGenerator[bytes, None]:
    reader = Reader()
    try:
        with context.services.members.output(node.node_uid, AGENT, requested) as stream:
            async for chunk in stream.read():
                if batch := b"".join(encode(line) for line in reader.feed(chunk) if seen.is_new(line)):
                    yield batch
    except (BrokenStreamError, UnreadableError) as broken:
        raise error(Code.NODE_UNREACHABLE, node=node.name, detail=str(broken)) from broken
