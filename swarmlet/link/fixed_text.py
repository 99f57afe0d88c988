"""Sends a fixed text over a stream, and then its end."""

from __future__ import annotations

import contextlib
import os
from collections.abc import AsyncIterator

from swarmlet.link.events import Carried
from swarmlet.link.stream_descriptors import StreamDescriptors
from swarmlet.system.private_files import memory_file


@contextlib.asynccontextmanager
async def memory_source(words: bytes) -> AsyncIterator[StreamDescriptors]:
    """Hold ``words`` in memory during a block, so that a stream can send them."""
    memory = memory_file("said")
    try:
        os.write(memory, words)
        os.lseek(memory, 0, os.SEEK_SET)
        yield StreamDescriptors(memory, None, _ended, ends_with_source=True)
    finally:
        os.close(memory)


async def _ended(_: Carried) -> None:
    """Do nothing: no resources are left."""
