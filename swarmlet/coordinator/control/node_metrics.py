"""Returns a node's measurements: its own metrics now, and the last hour or week."""

from __future__ import annotations

import asyncio
import zlib
from collections.abc import AsyncGenerator

from swarmlet.coordinator.control import lookup
from swarmlet.coordinator.control.context import Context
from swarmlet.errors import Code, error
from swarmlet.link.node_stream import read_answer
from swarmlet.link.stream_targets import MetricsTarget
from swarmlet.model.records import NodeRecord
from swarmlet.model.usage import HistoryView

#: Seconds for a node to answer: less than a scraper waits, so that the scraper gets the reason.
_ANSWER_S = 8.0
#: Most bytes of a node's metrics; they usually have some thousand.
_MOST_BYTES = 256 * 1024


async def metrics(context: Context, ref: str) -> AsyncGenerator[bytes, None]:
    """Return the current answer of a node's own ``/metrics``."""
    return _text(context, await lookup.member(context, ref))


async def _text(context: Context, node: NodeRecord) -> AsyncGenerator[bytes, None]:
    try:
        async with (
            asyncio.timeout(_ANSWER_S),
            context.services.members.open_stream(node.node_uid, MetricsTarget()) as node_stream,
        ):
            packed = await read_answer(node_stream)
    except TimeoutError:
        raise error(Code.NODE_UNREACHABLE, node=node.name, detail="the node does not respond") from None
    yield _unpacked(packed, node.name)


def _unpacked(packed: bytes, name: str) -> bytes:
    """Return the unpacked answer of a node, which may send anything.

    Raises:
        SwarmletError: ``SWL-518``: the answer is damaged, or too large.
    """
    reader = zlib.decompressobj()
    try:
        text = reader.decompress(packed, _MOST_BYTES)
    except zlib.error:
        text = b""
    if not reader.eof or not text:
        raise error(Code.NODE_UNREACHABLE, node=name, detail="the node sent an invalid response")
    return text


async def history(context: Context, ref: str, *, week: bool) -> HistoryView:
    """Return the measurements of the last hour, or of the last ``week``."""
    node, services = await lookup.node(context, ref), context.services
    now_s = context.now_ms() / 1000
    first, step, values = services.history.of(node.node_uid, now_s, week=week)
    cpu, memory, temperature, disk, network = zip(*values, strict=True)
    return HistoryView(
        node_uid=node.node_uid,
        begun_ms=round(1000 * min(services.history.begun_s, now_s)),
        from_ms=round(first * 1000),
        step_ms=step * 1000,
        cpu_permille=cpu,
        memory_permille=memory,
        temperature_c=temperature,
        disk_free=disk,
        network=network,
    )
