"""Finds the images that wrote a workload's data, so that a copy of the data meets the same ones."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from swarmlet.coordinator.nodes.image_requests import FetchedImage, fetch_image
from swarmlet.coordinator.store.command import ACTOR
from swarmlet.coordinator.store.work_commands import Adjust, Deploy
from swarmlet.coordinator.transfers.application_lookup import node_of
from swarmlet.coordinator.transfers.steps import Steps
from swarmlet.errors import Code, error
from swarmlet.model.membership import ONLINE
from swarmlet.model.oci import short_name
from swarmlet.model.pulls import Finding, Pulled
from swarmlet.model.records import ImageRecord, NodeRecord, WorkloadRecord
from swarmlet.model.steps import all_images, step_images
from swarmlet.model.workload import WorkloadSpec, pinned_image, pushed_images


def _goes_by_tag(spec: WorkloadSpec) -> bool:
    """Return whether each node runs what it has under the name of a workload's image."""
    return spec.image is not None and spec.pushed is None and "@" not in (pinned_image(spec) or "")


async def _image_that_ran(steps: Steps, row: WorkloadRecord, node: NodeRecord) -> FetchedImage:
    """Return the image of a workload's container on a node; without a container, what its tag means there."""
    cluster = steps.cluster
    records = (one for one in cluster.latest(row.workload_id).values() if one.node_uid == node.node_uid)
    # During an update or a rollback, the container may be that of another image.
    same = (
        one for one in records if cluster.version(row.workload_id, one.version).spec.image == row.spec.image
    )
    of = next((record.assignment_id for record in same), "")
    return await fetch_image(steps.members, node.node_uid, row.spec, of=of, any_origin=True)


def pushed_digests(specs: Iterable[WorkloadSpec], stored: Sequence[ImageRecord]) -> dict[str, str]:
    """Return the digest of each pushed image of some workloads, by its name.

    A push deletes the earlier image if only finished workloads used it; they then get the new one.
    """
    used = [(name, image.digest) for spec in specs for name, image in pushed_images(spec).items()]
    kept = {image.digest for image in stored}
    current = {image.name: image.digest for image in stored if image.current}
    newest = {name: digest for name, _ in used if (digest := current.get(short_name(name)))}
    return newest | {name: digest for name, digest in used if digest in kept}


class Ran(NamedTuple):
    """The images of some workloads: digests of registries, and for the others identities by own names."""

    findings: list[Finding]
    identities: dict[str, str]


async def images_of(steps: Steps, rows: Iterable[WorkloadRecord]) -> Ran:
    """Return what the tags of workloads' images mean for them."""
    ran = Ran([], {})
    for row in rows:
        spec, pulled = row.spec, row.spec.pulled or Pulled()
        nodes = filter(None, (node_of(steps.cluster, row, number) for number in row.numbers))
        node = next((node for node in nodes if node.state in ONLINE), None)
        digests = pulled.all_steps | {spec.image or "": pulled.digest if spec.pushed is None else ""}
        if node is not None and _goes_by_tag(spec):
            image = await _image_that_ran(steps, row, node)
            if image.digests and spec.pull != "never":
                digests[spec.image or ""] = image.digests[0]
            elif image.identity:
                ran.identities[spec.own_name] = image.identity
        ran.findings.extend(
            Finding(spec.own_name, name, digest, is_new=True) for name, digest in digests.items() if digest
        )
    return ran


async def bring_images(
    steps: Steps, rows: Iterable[WorkloadRecord], source: NodeRecord, target: NodeRecord
) -> dict[str, str]:
    """Let ``target`` fetch the images that workloads have on ``source``.

    Returns:
        The digests by which workloads have to go there, by their ids.

    Raises:
        SwarmletError: It cannot have an image; ``SWL-587``: it can have only another one of that name.
    """
    digests = {}
    for row in rows:
        for spec in all_images(row.spec):
            if not _goes_by_tag(spec):
                if failure := (await fetch_image(steps.members, target.node_uid, spec)).failure:
                    raise failure
            elif spec.image in step_images(row.spec):  # a step has no container that outlasts its run
                ran = await fetch_image(steps.members, source.node_uid, spec)
                await _bring_same(steps, spec, ran._replace(digests=()), source, target)
            elif digest := await _bring_same(
                steps, spec, await _image_that_ran(steps, row, source), source, target
            ):
                digests[row.workload_id] = digest
    return digests


async def _bring_same(
    steps: Steps, spec: WorkloadSpec, ran: FetchedImage, source: NodeRecord, target: NodeRecord
) -> str:
    """Bring the image that ``ran`` to ``target``; return its digest, unless its tag means it there too."""
    if ran.failure is not None and ran.may_pass:
        raise ran.failure
    by_tag = await fetch_image(steps.members, target.node_uid, spec)
    is_same = by_tag.identity == ran.identity or set(by_tag.digests) & set(ran.digests)
    if by_tag.failure is None and (is_same or ran.failure is not None):
        return ""
    detail = "on that node, the name refers to a different image"
    for digest in ran.digests if spec.pull != "never" else ():
        pinned = replace(spec, pulled=Pulled(digest))
        failure = (await fetch_image(steps.members, target.node_uid, pinned)).failure
        if failure is None:
            return digest
        detail = failure.what
    raise by_tag.failure or error(
        Code.IMAGE_DIFFERS,
        node=target.name,
        source=source.name,
        name=spec.own_name,
        image=spec.image or "",
        detail=detail,
    )


async def pin_images(steps: Steps, digests: dict[str, str]) -> None:
    """Let the replicas of workloads that begin from now on go by these digests."""
    rows = [row for row in map(steps.cluster.workloads.get, digests) if row and not row.stopping]
    adjust = tuple(
        Adjust.of_pulled(row, replace(row.spec.pulled or Pulled(), digest=digests[row.workload_id]))
        for row in rows
    )
    if adjust:
        command = Deploy(at_ms=steps.clock.wall_ms(), actor=ACTOR, app=rows[0].spec.app, adjust=adjust)
        await steps.state_writer.apply(command)
