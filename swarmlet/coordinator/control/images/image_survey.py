"""Lets nodes fetch the images of workloads before anything changes, and finds out which tags have moved."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Mapping, Sequence
from typing import Final, NamedTuple

from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.coordinator.control.context import Services
from swarmlet.coordinator.control.images.pull_rules import can_fetch, latest_spec
from swarmlet.coordinator.nodes.image_requests import FetchedImage, fetch_image
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.deployment_view import Arriving
from swarmlet.model.pull_progress import Fetching
from swarmlet.model.pulls import Finding
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.steps import all_images
from swarmlet.model.workload import WorkloadSpec, pinned_image

#: Most nodes that are asked about one workload; the others get the image when their replicas start.
_MOST_NODES: Final = 8
#: The failure of a node that is away.
_NOT_ASKED: Final = Code.NODE_UNREACHABLE


class PullTask(NamedTuple):
    """The image of one workload, and where to fetch it.

    Attributes:
        spec: The workload as it is deployed, or with the image of one of its steps.
        nodes: The nodes, each with an assignment of the workload's version there, or an empty text.
        anew: Whether to ask the registry what the tag means now.
        row: The workload that the cluster has under this name.
    """

    spec: WorkloadSpec
    nodes: Mapping[str, str]
    anew: bool = False
    row: WorkloadRecord | None = None


class Outcome(NamedTuple):
    """What became of an errand; ``digests`` are all names of the image that the tag means now."""

    errand: PullTask
    finding: Finding | None = None
    digests: tuple[str, ...] = ()
    failure: SwarmletError | None = None
    may_pass: bool = False

    @property
    def is_unasked(self) -> bool:
        """Whether no node could be asked."""
        return self.failure is not None and self.failure.code == _NOT_ASKED

    @property
    def trouble(self) -> str:
        """The failure in a few words, for a sentence about the workload."""
        if self.failure is None:
            return ""
        if self.failure.code == Code.IMAGE_NOT_FOUND:
            return f"{self.errand.spec.image} cannot be pulled: {self.failure.fields['detail']}"
        return self.failure.what


def nodes_of(cluster: ClusterState, row: WorkloadRecord) -> dict[str, str]:
    """Return the nodes that run a workload or ran it last, those first that can be asked."""
    nodes = {
        record.node_uid: record.assignment_id if record.version == row.version else ""
        for record in cluster.latest(row.workload_id).values()
        if record.node_uid in cluster.nodes
    }
    in_order = sorted(nodes, key=lambda uid: not can_fetch(cluster, uid))
    return {uid: nodes[uid] for uid in in_order[:_MOST_NODES]}


class Survey:
    """One round of questions to nodes; workloads with the same image share the answer."""

    def __init__(self, services: Services) -> None:
        self._services = services
        self._asked: dict[tuple[object, ...], asyncio.Task[FetchedImage]] = {}
        self._arriving: dict[tuple[object, ...], Arriving] = {}

    @property
    def arriving(self) -> tuple[Arriving, ...]:
        """The images that have been on their way for more than a moment."""
        return tuple(self._arriving.values())

    async def run(self, errands: Sequence[PullTask]) -> list[Outcome]:
        """Return the outcome of each errand, however long the pulls take; cancelling ends them."""
        try:
            # All look at what they have first: during a pull a tag means the new image for a moment.
            earlier = await asyncio.gather(*map(self._earlier, errands))
            return await asyncio.gather(*map(self._outcome, errands, earlier))
        finally:
            for task in self._asked.values():
                task.cancel()

    async def _earlier(self, errand: PullTask) -> dict[str, FetchedImage]:
        """Return the image that each node has for the workload so far, if its name stays the same."""
        if not errand.anew or errand.row is None:
            return {}
        images = all_images(latest_spec(self._services.cluster, errand.row))
        before = next((one for one in images if one.image == errand.spec.image), None)
        if before is None or before.pushed is not None:
            return {}
        by_tag = pinned_image(before) == before.image == errand.row.spec.image
        spec = replace(errand.spec, pulled=before.pulled)
        asked = (self._ask(uid, spec, of=replica if by_tag else "") for uid, replica in errand.nodes.items())
        return dict(zip(errand.nodes, await asyncio.gather(*asked), strict=True))

    async def _outcome(self, errand: PullTask, earlier: Mapping[str, FetchedImage]) -> Outcome:
        spec = replace(errand.spec, pulled=UNSET) if errand.anew else errand.spec
        nodes = self._services.cluster.nodes
        engines = {uid: nodes[uid].profile.container_engine or "" for uid in errand.nodes if uid in nodes}

        async def ask(uids: Sequence[str]) -> dict[str, FetchedImage]:
            asked = (self._ask(uid, spec, anew=errand.anew) for uid in uids)
            return dict(zip(uids, await asyncio.gather(*asked), strict=True))

        later = asked_later(engines, earlier)
        answers = await ask([uid for uid in errand.nodes if uid not in later])
        answers |= {uid: earlier[uid] for uid in later if is_confirmed(earlier[uid], answers.values())}
        answers |= await ask([uid for uid in later if uid not in answers])
        return outcome_of(errand, earlier, {uid: answers[uid] for uid in errand.nodes})

    def _ask(
        self, node_uid: str, spec: WorkloadSpec, *, anew: bool = False, of: str = ""
    ) -> asyncio.Task[FetchedImage]:
        key = node_uid, pinned_image(spec), anew, of
        members = self._services.members

        def progress(report: Fetching) -> None:
            node = members.streams.name_of(node_uid)
            self._arriving[key] = Arriving(spec.image or "", node, report.done, report.total)

        if key not in self._asked:
            fetch = fetch_image(members, node_uid, spec, anew=anew, of=of, progress=progress)
            self._asked[key] = asyncio.create_task(fetch)
            self._asked[key].add_done_callback(lambda _: self._arriving.pop(key, None))
        return self._asked[key]


def asked_later(engines: Mapping[str, str], earlier: Mapping[str, FetchedImage]) -> list[str]:
    """Return the nodes that wait for the answers of others, by their engines and the images that they have.

    A registry counts each question of Podman as a pull. Docker's about an unchanged tag is a free ``HEAD``.
    """
    having = [uid for uid in engines if uid in earlier and earlier[uid].digests]
    podmans = [uid for uid in having if engines[uid].startswith("podman")]
    if len(podmans) < len(having):
        return podmans
    first = {earlier[uid].platform: uid for uid in reversed(podmans)}
    return [uid for uid in podmans if uid not in first.values()]


def is_confirmed(image: FetchedImage, answers: Iterable[FetchedImage]) -> bool:
    """Return whether a tag still means ``image``: one of the digests in each answer is the tag's own."""
    return any(answer.digests and set(answer.digests) <= set(image.digests) for answer in answers)


def outcome_of(
    errand: PullTask, earlier: Mapping[str, FetchedImage], answers: Mapping[str, FetchedImage]
) -> Outcome:
    """Return the outcome of an errand, by the images that its nodes had and have. Pure.

    Identities decide whether an image is new: a digest also changes with the images for other processors.
    """
    spec = errand.spec
    # A node that has not said what it had cannot tell whether the image is new.
    silent = {uid: one for uid, one in earlier.items() if one.failure and one.failure.code == _NOT_ASKED}
    answers = {**answers, **silent}
    failures = [
        Outcome(errand, None, (), one.failure, one.may_pass) for one in answers.values() if one.failure
    ]
    images = {uid: one for uid, one in answers.items() if one.failure is None}
    failures.sort(key=lambda outcome: (outcome.is_unasked, outcome.may_pass))
    if failures and not (images and failures[0].is_unasked):
        return failures[0]
    if not images:
        nobody = error(_NOT_ASKED, node=f"for {spec.own_name}", detail="no node can run the workload now")
        return Outcome(errand, failure=nobody, may_pass=True)
    digests = _common(images.values())
    if not errand.anew or not digests:
        return Outcome(errand)
    is_new = any(earlier.get(uid, FetchedImage()).identity != one.identity for uid, one in images.items())
    before = _common(one for one in earlier.values() if one.failure is None)
    is_by_tag = pinned_image(spec) == spec.image
    was = (before[0] if is_new else digests[0]) if before and is_by_tag else ""
    return Outcome(errand, Finding(spec.name, spec.image or "", digests[0], is_new, was), digests)


def _common(images: Iterable[FetchedImage]) -> tuple[str, ...]:
    """Return the digests that all nodes have for an image, which lead to it on each processor; else any."""
    every = [image.digests for image in images if image.digests]
    first = every[0] if every else ()
    return tuple(digest for digest in first if all(digest in other for other in every)) or first
