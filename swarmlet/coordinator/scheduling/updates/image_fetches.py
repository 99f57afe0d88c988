"""Lets nodes fetch the images of new versions before their old copies are stopped.

The results are only in memory: the next coordinator asks again, and a node with the image answers at once.
"""

from __future__ import annotations

import asyncio
import logging
from collections import Counter
from collections.abc import Callable, Iterable
from typing import Final, Protocol

from swarmlet.coordinator.nodes.image_requests import FetchedImage
from swarmlet.coordinator.scheduling.replica_steps import ImageKey, ImageNews
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.replicas import is_live
from swarmlet.model.image_volumes import find_moved_volume, may_keep_data
from swarmlet.model.states import AssignmentState
from swarmlet.model.steps import all_images
from swarmlet.model.workload import WorkloadSpec

#: Seconds until a node is asked again after a failure that may pass; doubles with each one in a row.
RETRY_S: Final = 5.0
RETRY_MOST_S: Final = 300.0

logger = logging.getLogger("swarmlet.coordinator.planning")


class Fetch(Protocol):
    """Asks nodes for images."""

    async def __call__(
        self, node_uid: str, spec: WorkloadSpec, /, *, of: str = "", any_origin: bool = False
    ) -> FetchedImage:
        """Return once a node has a workload's image or cannot have it; ``of`` asks for a replica's image."""


class ImageFetches:
    """The images that nodes were asked for; ``changed`` requests a plan."""

    def __init__(self, cluster: ClusterState, fetch: Fetch, changed: Callable[[], None]) -> None:
        self._cluster = cluster
        self._fetch = fetch
        self._changed = changed
        self.news: dict[ImageKey, ImageNews] = {}
        self._tasks: dict[ImageKey, asyncio.Task[None]] = {}
        self._failures: Counter[ImageKey] = Counter()

    def follow(self, wanted: Iterable[ImageKey]) -> None:
        """Ask for the images that a plan waits for, and forget those of updates that have ended."""
        for key in [key for key in self.news if not self._is_needed(key)]:
            self._forget(key)
        for key in filter(self._is_needed, wanted):
            task = self._tasks.get(key)
            if task is None or (task.done() and self.news[key].may_pass):
                self.news.setdefault(key, ImageNews())
                self._tasks[key] = asyncio.create_task(self._ask(key))

    def close(self) -> None:
        """End all requests."""
        for key in list(self.news):
            self._forget(key)

    def _is_needed(self, key: ImageKey) -> bool:
        cluster = self._cluster
        return (
            key.workload_id in cluster.rolling and cluster.workloads[key.workload_id].version == key.version
        )

    def _forget(self, key: ImageKey) -> None:
        del self.news[key], self._failures[key]
        self._tasks.pop(key).cancel()

    async def _ask(self, key: ImageKey) -> None:
        try:
            wanted = self._cluster.version(key.workload_id, key.version).spec
            image = await fetch_version(self._cluster, self._fetch, key, wanted)
            news = ImageNews(is_over=True, failure=str(image.failure or ""), may_pass=image.may_pass)
        except Exception as fault:
            # A fault of the coordinator must not leave an update waiting for ever.
            logger.exception("failed to request an image pull from a node", extra={"node": key.node_uid})
            news = ImageNews(
                is_over=True,
                failure=f"failed to request the pull from the node: {type(fault).__name__}",
                may_pass=True,
            )
        self.news[key] = news
        self._tell(key)
        if news.may_pass:
            await asyncio.sleep(min(RETRY_S * 2 ** min(self._failures[key], 16), RETRY_MOST_S))
            self._failures[key] += 1
            self._tell(key)

    def _tell(self, key: ImageKey) -> None:
        self._cluster.mark_dirty([key.workload_id])
        self._changed()


async def fetch_version(
    cluster: ClusterState, fetch: Fetch, key: ImageKey, wanted: WorkloadSpec
) -> FetchedImage:
    """Let a node fetch the images of a workload's next version and of its steps; return the first failure.

    An image also fails if it would not find the data of the node's present replica.
    """
    images = []
    for spec in all_images(wanted):
        images.append(await fetch(key.node_uid, spec))
        if images[-1].failure is not None:
            return images[-1]
    latest = cluster.latest(key.workload_id).values() if key.workload_id in cluster.workloads else ()
    here = (one for one in latest if one.node_uid == key.node_uid)
    ran = (one for one in here if one.state is AssignmentState.RUNNING or (one.restarts and is_live(one)))
    old = next((one for one in ran if one.version != key.version), None)
    if old is None or not may_keep_data(spec := cluster.version(key.workload_id, old.version).spec):
        return images[0]
    running = await fetch(key.node_uid, spec, of=old.assignment_id, any_origin=True)
    if running.may_pass and old.state is AssignmentState.RUNNING:
        return running
    return images[0]._replace(failure=find_moved_volume(spec, running.volumes, wanted, images[0].volumes))
