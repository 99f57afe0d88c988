"""Files from the cluster are used once they are checked, and no request for one is lost."""

from __future__ import annotations

import asyncio
import contextlib
import errno
import os
import threading
from hashlib import sha256
from pathlib import Path

import pytest

from swarmlet.errors import SwarmletError
from swarmlet.link.events import Carried
from swarmlet.link.stream_messages import ContentNone, ContentWant
from swarmlet.link.stream_targets import ContentTarget
from swarmlet.model.spec import File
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


async def wanted(contents: Contents, digest: str = DIGEST) -> asyncio.Task[Path]:
    getting = asyncio.create_task(contents.get(digest, len(TEXT)))
    async with asyncio.timeout(10):
        while not contents.coming([File("a", digest, len(TEXT))]) and not getting.done():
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


async def cancel(getting: asyncio.Task[Path]) -> None:
    getting.cancel()
    await asyncio.wait([getting])


async def test_a_file_that_arrives_while_another_replica_looks_for_it_is_not_requested_again(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    contents, has_looked, has_arrived = Contents(tmp_path, lambda: None), threading.Event(), threading.Event()
    look = contents._look

    def look_slowly(digest: str) -> int | None:
        received = look(digest)
        has_looked.set()
        has_arrived.wait(10)
        return received

    with monkeypatch.context() as slow_disk:
        slow_disk.setattr(contents, "_look", look_slowly)
        slow = asyncio.create_task(contents.get(DIGEST, len(TEXT)))
        await asyncio.to_thread(has_looked.wait, 10)
    fast = await wanted(contents)
    await brought(contents, TEXT)
    has_arrived.set()
    assert await asyncio.wait_for(slow, 10) == await fast
    assert not contents.next_requests()


@pytest.mark.parametrize("end", ["cancelled", "refused", "removed"])
async def test_a_repeated_request_differs_from_the_last_one_so_that_it_is_sent(
    tmp_path: Path, end: str
) -> None:
    contents = Contents(tmp_path, lambda: None)
    getting = await wanted(contents)
    (first,) = contents.next_requests()
    if end == "refused":
        contents.answered(ContentNone(DIGEST, "it was removed"))
    elif end == "removed":
        await brought(contents, TEXT)
        await getting
        contents.drop([DIGEST])
    await cancel(getting)
    getting = await wanted(contents)
    assert contents.next_requests() not in [(), (first,)]
    await brought(contents, TEXT)
    assert (await getting).read_bytes() == TEXT


@pytest.mark.parametrize("end", ["cancelled", "refused"])
async def test_the_next_file_is_requested_when_the_first_is_given_up(tmp_path: Path, end: str) -> None:
    changes = []
    contents, other = Contents(tmp_path, lambda: changes.append("changed")), "0" * 64
    first, second = await wanted(contents, other), await wanted(contents)
    changes.clear()
    if end == "refused":
        contents.answered(ContentNone(other, "it was removed"))
    await cancel(first)
    assert changes
    assert contents.next_requests() == (ContentWant(DIGEST, 0),)
    await cancel(second)


@pytest.mark.parametrize("is_interrupted", [False, True])
async def test_a_replica_takes_over_the_download_of_one_that_was_stopped(
    tmp_path: Path, is_interrupted: bool
) -> None:
    contents = Contents(tmp_path, lambda: None)
    stopped = await wanted(contents)
    async with contents.join(ContentTarget(DIGEST, 0)) as descriptors:
        os.write(descriptors.sink, TEXT[:100])
        await cancel(stopped)
        assert not contents.next_requests()
        getting = asyncio.create_task(contents.get(DIGEST, len(TEXT)))
        while not contents.next_requests():
            await asyncio.sleep(0.001)
        (want,) = contents.next_requests()
        with pytest.raises(SwarmletError, match="no longer expects"):  # two transfers would damage the file
            async with contents.join(ContentTarget(DIGEST, want.offset)):
                pass
        os.write(descriptors.sink, TEXT[100 : 200 if is_interrupted else None])
        await descriptors.ended(Carried(1, 1, 0, 0, 0))
    if is_interrupted:
        assert contents.next_requests() == (ContentWant(DIGEST, 200, 1),)
        await brought(contents, TEXT)
    assert (await getting).read_bytes() == TEXT


async def test_an_interrupted_download_that_nobody_waits_for_is_forgotten(tmp_path: Path) -> None:
    contents = Contents(tmp_path, lambda: None)
    stopped = await wanted(contents)
    async with contents.join(ContentTarget(DIGEST, 0)):
        await cancel(stopped)
    assert (contents.next_requests(), contents.coming([File("a", DIGEST, len(TEXT))])) == ((), "")


@pytest.mark.parametrize(
    ("number", "code"),
    [(errno.ENOSPC, "SWL-302"), (errno.EDQUOT, "SWL-302"), (errno.EFBIG, "SWL-301"), (errno.EIO, "SWL-301")],
)
async def test_a_disk_that_refuses_the_file_ends_the_wait(tmp_path: Path, number: int, code: str) -> None:
    contents = Contents(tmp_path, lambda: None)
    getting = await wanted(contents)
    with contextlib.suppress(SwarmletError):
        async with contents.join(ContentTarget(DIGEST, 0)) as descriptors:
            await descriptors.ended(Carried(1, 1, 0, 0, number))
    assert not contents.next_requests()
    with pytest.raises(SwarmletError) as refusal:
        await getting
    assert refusal.value.code == code
