"""Nodes are asked for images once, again after a failure that may pass, and no longer than needed."""

from __future__ import annotations

import asyncio

from swarmlet.coordinator.nodes.image_requests import FetchedImage
from swarmlet.coordinator.scheduling.replica_steps import ImageKey, ImageNews
from swarmlet.coordinator.scheduling.updates import image_fetches
from swarmlet.coordinator.scheduling.updates.image_fetches import ImageFetches
from swarmlet.errors import error
from tests.fakes.fleet import Fleet

KEY = ImageKey("w", 2, "uid-a")


def updating() -> Fleet:
    fleet = Fleet("a")
    fleet.start()
    fleet.update()
    return fleet


async def test_a_failure_that_may_pass_stays_known_until_the_next_answer(monkeypatch) -> None:
    monkeypatch.setattr(image_fetches, "RETRY_S", 0.0)
    away = FetchedImage(failure=error("SWL-518", node="a", detail="it does not answer"), may_pass=True)
    answers, seen, planned = [away, FetchedImage()], [], asyncio.Event()

    async def fetch(_node_uid, _spec) -> FetchedImage:
        return answers.pop(0)

    fetches = ImageFetches(updating().cluster, fetch, planned.set)
    fetches.follow([KEY])
    async with asyncio.timeout(30):
        while fetches.news[KEY] != ImageNews(is_over=True):
            await planned.wait()
            planned.clear()
            fetches.follow([KEY])
            seen.append(fetches.news[KEY].may_pass)
    assert (answers, all(seen[:-1]), len(seen) > 1) == ([], True, True)


async def test_a_pull_ends_with_the_version_that_needed_it() -> None:
    fleet, began, ended = updating(), asyncio.Event(), asyncio.Event()

    async def fetch(_node_uid, _spec) -> FetchedImage:
        began.set()
        try:
            return await asyncio.Future()
        finally:
            ended.set()

    fetches = ImageFetches(fleet.cluster, fetch, lambda: None)
    async with asyncio.timeout(30):
        fetches.follow([KEY])
        await began.wait()
        fleet.update()
        fetches.follow([])
        await ended.wait()
    assert not fetches.news
