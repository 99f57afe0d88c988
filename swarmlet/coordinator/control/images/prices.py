"""Tells before a deployment how many bytes of images each node will receive, and which lack the space."""

from __future__ import annotations

import asyncio
import contextlib
from collections import defaultdict
from collections.abc import AsyncGenerator, Iterable, Mapping, Sequence
from typing import Final, NamedTuple

from swarmlet.coordinator.control.context import Services
from swarmlet.coordinator.image_supply.offers import Offers, find_platform
from swarmlet.coordinator.image_supply.stored_images import StoredImage, read_image
from swarmlet.coordinator.image_supply.supplier import Answer, Question
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.instances import list_members
from swarmlet.model.deployment_view import Download, FetchLine
from swarmlet.model.oci import count_shared, short_name, untagged
from swarmlet.model.pulls import SPARE, count_delta_space
from swarmlet.model.sizes import amount
from swarmlet.model.steps import all_images
from swarmlet.model.workload import PUSHED_REPOSITORY, WorkloadSpec, image_of, pinned_image

#: Seconds between two lines of progress.
_LINE_S: Final = 1.0
#: How much larger a layer usually is when it is unpacked.
_GROWTH: Final = 3


class Cost(NamedTuple):
    """The price of some images for one node.

    Attributes:
        size: The bytes that it receives.
        whole: Those without deltas.
        space: The disk space for the new layers.
        delta_space: The disk space that applying the deltas takes for a moment.
    """

    size: int
    whole: int
    space: int
    delta_space: int

    def adjust_to(self, free: int) -> Cost:
        """Return the price with ``free`` bytes of disk space, 0 if unknown; deltas may need more."""
        return self._replace(size=self.whole, delta_space=0) if 0 < free < self.delta_space else self

    def count_needed(self) -> int:
        """Return the free disk space without which a node cannot take the images."""
        return self.size + self.space + SPARE


class _Case(NamedTuple):
    """What nodes with one price have in common: their platform, and the images that they have and need."""

    platform: str
    held: frozenset[str]
    needed: frozenset[str]


def add_up(answers: Iterable[Answer], held: Iterable[StoredImage]) -> Cost:
    """Return what some offers cost a node that has the images ``held``; each layer comes once. Pure."""
    stacks, size, whole, space, delta_space = [image.digests for image in held], 0, 0, 0, 0
    for offer, image in ((offer, image) for offer, image in answers if image):
        deltas = {delta.layer.digest: delta for delta in offer.deltas}
        shared = max((count_shared(image.digests, stack) for stack in stacks), default=0)
        stacks.append(image.digests)
        if shared < len(image.layers):
            size, whole = size + image.size + image.config.size, whole + image.size + image.config.size
        for layer in dict.fromkeys(image.layers[shared:]):
            delta = deltas.get(layer.digest)
            size += delta.size if delta else layer.size
            whole += layer.size
            space += delta.layer.size if delta else _GROWTH * layer.size
        if deltas and shared < len(image.layers):
            old, new = sum(one.size for one in offer.old_layers), sum(one.layer.size for one in offer.deltas)
            unchanged = _GROWTH * sum(layer.size for layer in image.layers if layer.digest not in deltas)
            delta_space = max(delta_space, count_delta_space(unchanged + new, old, new))
    return Cost(size, whole, space, delta_space)


def _list_present(cluster: ClusterState, node_uid: str) -> list[WorkloadSpec]:
    """Return what a node runs, and the services of the fleets that it belongs to, also while it is away."""
    rows = (row for one in cluster.apps.list_on_node(node_uid).values() for row in list_members(cluster, one))
    running = (cluster.version(one.workload_id, one.version).spec for one in cluster.live_on(node_uid))
    return [*running, *(row.spec for row in rows)]


class Pricing:
    """Finds the price of the images that some nodes need, by their uids. That makes the deltas too."""

    def __init__(
        self, services: Services, offers: Offers, needs: Mapping[str, Sequence[WorkloadSpec]]
    ) -> None:
        self._services, self._offers = services, offers
        self._specs: dict[str, WorkloadSpec] = {}
        self._unpriced: dict[str, str] = {}
        self._doing = "is looking at the nodes"
        self._needs = needs
        #: The images of each specification by their names in engines. Devices share their specifications.
        self._named: dict[int, tuple[WorkloadSpec, dict[str, WorkloadSpec]]] = {}

    def _name_images(self, specs: Iterable[WorkloadSpec]) -> dict[str, WorkloadSpec]:
        found: dict[str, WorkloadSpec] = {}
        for spec in (one for one in specs if one.image):
            if id(spec) not in self._named:
                names = {
                    image_of(one) if one.pushed else pinned_image(one) or "": one for one in all_images(spec)
                }
                self._named[id(spec)] = spec, names
            found |= self._named[id(spec)][1]
        return found

    async def _sort_nodes(self) -> dict[_Case, list[str]]:
        cluster, cases = self._services.cluster, defaultdict[_Case, list[str]](list)
        for uid, specs in self._needs.items():
            await asyncio.sleep(0)
            if node := cluster.nodes.get(uid):
                held, named = (
                    frozenset(self._name_images(_list_present(cluster, uid))),
                    self._name_images(specs),
                )
                fetches = self._offers.fetches_for(node)
                sent = {
                    name for name, one in named.items() if one.pushed or (fetches and one.pull != "never")
                }
                self._specs |= named
                cases[_Case(find_platform(node), held, frozenset(sent) - held)].append(uid)
        return cases

    async def report(self) -> AsyncGenerator[FetchLine, None]:
        """Yield what the coordinator is doing every second, and then the downloads."""
        working = asyncio.ensure_future(self._list_downloads())
        try:
            while not (await asyncio.wait([working], timeout=_LINE_S))[0]:
                yield FetchLine(doing=f"the coordinator {self._describe_pull() or self._doing}")
            if working.result() or self._unpriced:
                yield FetchLine(downloads=working.result(), unpriced=self._unpriced)
        finally:
            working.cancel()

    def _describe_pull(self) -> str:
        repositories = set(map(untagged, self._specs))
        for name, (done, total) in self._offers.supplier.mirror.progress.items():
            if untagged(name) in repositories:
                return f"is pulling {name}: {amount(done)} of {amount(total)}"
        return ""

    async def _list_downloads(self) -> tuple[Download, ...]:
        by_cost = defaultdict[Cost, dict[str, int]](dict)
        for case, uids in (await self._sort_nodes()).items():
            if case.needed and (cost := await self._find_cost(case)).size:
                readings = self._services.members.heartbeats(uids)
                for uid in uids:
                    free = readings[uid][1].disk_free if uid in readings else 0
                    by_cost[cost.adjust_to(free)][self._services.cluster.called(uid)] = free
        downloads = []
        for cost, nodes in sorted(by_cost.items(), key=lambda item: -len(item[1])):
            needed = cost.count_needed()
            lacking = sorted(name for name, free in nodes.items() if 0 < free < needed)
            downloads.append(Download(tuple(sorted(nodes)), cost.size, cost.whole, needed, tuple(lacking)))
        return tuple(downloads)

    async def _find_cost(self, case: _Case) -> Cost:
        held, answers = await asyncio.to_thread(self._read_held, case), []
        for name in sorted(case.needed):
            spec, repository = self._specs[name], short_name(untagged(name))
            self._doing = f"is comparing {spec.image} with the version on the nodes"
            digests = tuple(
                digest for other, (digest, _) in held.items() if short_name(untagged(other)) == repository
            )
            pushed = spec.pushed.digest if spec.pushed else ""
            question = Question("" if pushed else name, pushed, case.platform, digests)
            answers.append(answer := await asyncio.shield(self._offers.ask(question, spec)))
            if answer.image is None and not pushed:
                self._unpriced[spec.image or ""] = (
                    answer.offer.why or "each node has its own registry by that name"
                )
        return add_up(answers, (image for _, image in held.values()))

    def _read_held(self, case: _Case) -> dict[str, tuple[str, StoredImage]]:
        """Return the digest and the image of each name that some nodes have, as far as it is known here."""
        found = {}
        for name in sorted(case.held):
            is_pushed = name.startswith(PUSHED_REPOSITORY)
            digest = (
                name.rpartition(":")[2]
                if is_pushed
                else self._offers.supplier.mirror.find(name, case.platform)
            )
            with contextlib.suppress(OSError, ValueError):
                found[name] = digest, read_image(self._services.content, digest, case.platform)
        return found
