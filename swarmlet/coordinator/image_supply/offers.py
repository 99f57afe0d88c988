"""Answers the nodes' questions about images. What makes the answers is loaded with the first one."""

from __future__ import annotations

import asyncio
import contextlib
from collections import Counter
from collections.abc import Collection, Iterator, Mapping
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Final, NamedTuple

from swarmlet.coordinator.content_store import Content
from swarmlet.coordinator.nodes.connections import Handler, Peer
from swarmlet.coordinator.nodes.streams import Streams
from swarmlet.coordinator.sealing.values import DataKeys
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.store import queries
from swarmlet.coordinator.store.sqlite import Store
from swarmlet.errors import SwarmletError
from swarmlet.link.stream_messages import ImageOffer, ImageWant, Offer
from swarmlet.model.engines import PLATFORMS
from swarmlet.model.low_data import LONG_LEASE
from swarmlet.model.names import is_digest
from swarmlet.model.oci import short_name, untagged
from swarmlet.model.profile import container_architecture
from swarmlet.model.records import NodeRecord
from swarmlet.model.steps import all_images, login_of
from swarmlet.model.workload import WorkloadSpec, pinned_image

if TYPE_CHECKING:
    from swarmlet.coordinator.image_supply.supplier import Answer, Question, Supplier

#: Seconds after which a node is told to ask again, so that it can tell a busy coordinator from a lost one.
ANSWER_S: Final = 15.0
#: The versions of a node that are looked at, and the questions that it may have open.
_MOST_HELD, _MOST_OPEN = 3, 64
#: Seconds between two renewals of the files that are kept for nodes.
_RENEW_S: Final = 3600.0


def find_platform(node: NodeRecord) -> str:
    """Return the platform of a node's containers; empty if that is unknown."""
    return PLATFORMS.get(container_architecture(node.profile) or "", "")


def is_named(spec: WorkloadSpec, want: ImageWant) -> bool:
    """Return whether a node asks about the image of a specification; its tag may have got a digest since."""
    if spec.pushed or want.pushed:
        return spec.pushed is not None and spec.pushed.digest == want.pushed
    repository, _, digest = want.image.partition("@sha256:")
    return want.image == spec.image or (is_digest(digest) and repository == untagged(spec.image or ""))


class OfferParts(NamedTuple):
    """The parts that :class:`Offers` uses; ``listing`` is the file that lists the images of registries."""

    cluster: ClusterState
    store: Store
    keys: DataKeys
    streams: Streams
    content: Content
    listing: Path
    tasks: asyncio.TaskGroup


class Offers:
    """Tells each node how the images that it needs get to it."""

    def __init__(self, parts: OfferParts, *, fetches: bool) -> None:
        """With ``fetches``, that includes the images of registries for fleets and low-data nodes."""
        self._parts, self._fetches = parts, fetches
        self._answering: dict[Question, asyncio.Task[Answer]] = {}
        self._open = Counter[str]()
        self._expected = Counter[str]()
        self._has_ended = False

    @property
    def handlers(self) -> Mapping[type, Handler]:
        """Return the handler of the request."""
        return {ImageWant: self._on_want}

    @cached_property
    def supplier(self) -> Supplier:
        """What makes the offers."""
        from swarmlet.coordinator.image_supply.supplier import Supplier  # noqa: PLC0415 - only for containers

        return Supplier(self._parts.content, self._parts.listing)

    async def run(self) -> None:
        """Keep the images of registries that workloads name until cancelled, and then end all work."""
        try:
            while True:
                if await asyncio.to_thread(self._parts.listing.exists):
                    specs = (one for spec in self._parts.cluster.list_specs() for one in all_images(spec))
                    names = {name for spec in specs for name in (spec.image, pinned_image(spec)) if name}
                    await asyncio.to_thread(self.supplier.mirror.renew, set(map(short_name, names)))
                await asyncio.sleep(_RENEW_S)
        finally:
            self._has_ended = True
            for task in self._answering.values():
                task.cancel()
            if "supplier" in vars(self):
                self.supplier.close()

    @contextlib.contextmanager
    def expecting(self, node_uids: Collection[str]) -> Iterator[None]:
        """Treat some nodes during a block as the devices of a fleet, which they are about to become."""
        self._expected.update(node_uids)
        try:
            yield
        finally:
            self._expected -= Counter(node_uids)

    def fetches_for(self, node: NodeRecord) -> bool:
        """Return whether a node gets the images of registries through the coordinator."""
        is_device = self._expected[node.node_uid] or self._parts.cluster.apps.list_on_node(node.node_uid)
        return self._fetches and bool(is_device or LONG_LEASE in node.labels)

    def ask(self, question: Question, spec: WorkloadSpec) -> asyncio.Task[Answer]:
        """Return the task that answers a question about the image of ``spec``; others may wait for it too."""
        if question not in self._answering:
            self._answering[question] = self._parts.tasks.create_task(self._answer(question, spec))
        return self._answering[question]

    async def _answer(self, question: Question, spec: WorkloadSpec) -> Answer:
        try:
            if self._has_ended:  # the coordinator would wait for a whole download before it stops
                raise asyncio.CancelledError
            return await self.supplier.answer(question, "" if spec.pushed else await self._read_login(spec))
        finally:
            del self._answering[question]

    async def _read_login(self, spec: WorkloadSpec) -> str:
        """Return the login for the registry of an image, if the cluster has one and can read it."""
        with contextlib.suppress(SwarmletError):
            if (secret := login_of(spec)) and (
                stored := await self._parts.store.read(queries.secret, secret.name, None)
            ):
                value = self._parts.keys.unseal(stored.value, "secret", secret.name)
                return value.decode(errors="replace").rstrip("\r\n")
        return ""

    async def _on_want(self, peer: Peer, want: ImageWant) -> None:
        cluster, uid = self._parts.cluster, peer.node_uid
        running = (one for record in cluster.live_on(uid) for one in all_images(cluster.sent_spec(record)))
        spec = next(
            (one for one in (*self._parts.streams.list_asked(uid), *running) if is_named(one, want)), None
        )
        if spec is None or not (spec.pushed or self.fetches_for(cluster.nodes[uid])):
            peer.send(ImageOffer(want.number, Offer()))
        elif self._open[uid] < _MOST_OPEN:
            from swarmlet.coordinator.image_supply.supplier import Question  # noqa: PLC0415 - as above

            held = tuple(filter(is_digest, want.held[:_MOST_HELD]))
            name = "" if want.pushed else want.image
            answering = self.ask(Question(name, want.pushed, find_platform(cluster.nodes[uid]), held), spec)
            self._open[uid] += 1
            self._parts.tasks.create_task(self._reply(peer, want.number, answering))

    async def _reply(self, peer: Peer, number: int, answering: asyncio.Task[Answer]) -> None:
        done, _ = await asyncio.wait([answering], timeout=ANSWER_S)
        self._open[peer.node_uid] -= 1
        peer.send(ImageOffer(number, answering.result().offer if done else None))
