"""Files from the cluster are used once they are checked, and checked again after a power cut."""

from __future__ import annotations

import asyncio
import os
from hashlib import sha256
from pathlib import Path

from swarmlet.link.events import Carried
from swarmlet.link.stream_messages import ContentWant
from swarmlet.link.stream_targets import ContentTarget
from swarmlet.workloads.persistence.contents import Contents

TEXT = b"precious" * 1000
DIGEST = sha256(TEXT).hexdigest()


async def brought(contents: Contents, text: bytes) -> None:
    (want,) = contents.next_requests()
    assert isinstance(want, ContentWant)
    async with contents.join(ContentTarget(want.digest, want.offset)) as descriptors:
        assert descriptors.sink is not None
        os.write(descriptors.sink, text[want.offset :])
        await descriptors.ended(Carried(1, 1, 0, len(text), 0))


async def wanted(contents: Contents) -> asyncio.Task[Path]:
    getting = asyncio.create_task(contents.get(DIGEST, len(TEXT)))
    async with asyncio.timeout(10):
        while not contents.next_requests() and not getting.done():
            await asyncio.sleep(0.001)
    return getting


def test_a_file_that_came_damaged_is_asked_for_again(tmp_path: Path) -> None:
    async def act() -> None:
        contents = Contents(tmp_path / "content", lambda: None)
        getting = await wanted(contents)
        await brought(contents, b"x" * len(TEXT))
        assert not getting.done()
        await brought(contents, TEXT)
        assert (await getting).read_bytes() == TEXT

    asyncio.run(act())


def test_what_a_power_cut_took_of_a_file_is_noticed_by_the_next_agent(tmp_path: Path) -> None:
    place = tmp_path / "content"
    place.mkdir()

    async def act(held: bytes) -> bool:
        """Say whether a file is used as an earlier agent left it before it was on the disk."""
        (place / DIGEST).write_bytes(held)
        (place / f"{DIGEST}.fresh").touch()
        contents = Contents(place, lambda: None)
        getting = await wanted(contents)
        is_used = not contents.next_requests()
        if not is_used:
            await brought(contents, TEXT)
        assert (await getting).read_bytes() == TEXT
        return is_used

    assert asyncio.run(act(TEXT))
    assert not asyncio.run(act(bytes(len(TEXT))))
    assert sorted(path.name for path in place.iterdir()) == [DIGEST]
