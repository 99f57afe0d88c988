"""Fetches the images of a deployment first, and refuses it if one is missing or for another processor."""

from __future__ import annotations

import asyncio
import contextlib
from collections import defaultdict
from collections.abc import AsyncGenerator, Iterable, Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from swarmlet.coordinator.apps.definitions import may_pull
from swarmlet.coordinator.apps.fleet_rules import matches
from swarmlet.coordinator.control.context import Context, Services
from swarmlet.coordinator.control.deployments.differences import Difference
from swarmlet.coordinator.control.images import pull_rules
from swarmlet.coordinator.control.images.image_survey import Outcome, PullTask, Survey, nodes_of
from swarmlet.coordinator.scheduling.colocation import best_node
from swarmlet.coordinator.scheduling.node_pool import NodePool
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.job_results import find_done
from swarmlet.coordinator.store.work_commands import Adjust, Deploy
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.deployment_view import Change, FetchLine
from swarmlet.model.fleets import FleetSettings
from swarmlet.model.low_data import LONG_LEASE
from swarmlet.model.records import NodeRecord, WorkloadRecord
from swarmlet.model.requests import DeployRequest
from swarmlet.model.steps import all_images
from swarmlet.model.warning_classes import Harmless
from swarmlet.model.workload import WorkloadSpec

#: Seconds between two lines of progress.
_LINE_S: Final = 1.0
#: Changes after which nodes may need another image or other files.
NEW: Final = frozenset({Change.CREATE, Change.REPLACE, Change.UPDATE})


class Coming(NamedTuple):
    """The workloads of a deployment, whether any of them changes, and the images that nodes fetch first."""

    specs: Sequence[WorkloadSpec]
    is_new: bool
    errands: Sequence[PullTask]
    fleet: FleetSettings | None


def errands_of(
    services: Services, diffs: Iterable[Difference], seat: NodeRecord | None, *, pull: bool
) -> Iterator[PullTask]:
    """Yield the images that a deployment fetches first: the proxy's, and those together or pulled.

    Args:
        services: The cluster.
        diffs: The changes of the deployment, without new images.
        seat: The node of the workloads that run together, if one of them changes.
        pull: Whether to ask the registry about every tag.
    """
    cluster, now_ms = services.cluster, services.clock.wall_ms()
    for change, spec, row, _ in diffs:
        if change in {Change.GONE, Change.REMOVE} or spec.image is None:
            continue
        for image in all_images(spec):
            if (pull and may_pull(image)) or pull_rules.is_stale(image, now_ms):
                instance = cluster.apps.instances.get(cluster.apps.find_instance(spec.app))
                done = find_done(cluster, instance, spec.own_name)  # a later run may have had another image
                is_as_done = done is not None and done.spec.image == spec.image
                yield errand_for(cluster, image, done if is_as_done else row or done, seat)
            elif change in NEW and spec.together and seat is not None:
                yield PullTask(image, {seat.node_uid: ""})
            elif change in NEW and spec.proxy:
                yield PullTask(image, errand_for(cluster, image, None).nodes)


def find_asked_device(cluster: ClusterState, conditions: Sequence[str]) -> NodeRecord | None:
    """Return the device of a fleet that asks registries what tags mean; one on a metered line comes last."""
    devices = (
        one
        for one in cluster.nodes.values()
        if matches(conditions, one) and pull_rules.can_fetch(cluster, one.node_uid)
    )
    return min(devices, key=lambda one: (LONG_LEASE in one.labels, one.name), default=None)


def errand_for(
    cluster: ClusterState, spec: WorkloadSpec, row: WorkloadRecord | None, seat: NodeRecord | None = None
) -> PullTask:
    """Return the question what the tag of a workload means now: to its nodes, or to the one that it gets."""
    nodes = {} if row is None else nodes_of(cluster, row)
    if seat is None and (fleet := cluster.apps.find_fleet(spec.app)):
        seat = find_asked_device(cluster, fleet.settings.where)
    if spec.together and seat is not None:
        nodes = {seat.node_uid: nodes.get(seat.node_uid, "")}
    if not nodes:
        pool = NodePool(cluster.groups, cluster.nodes, cluster.loads, (), cluster.conditions)
        pick = best_node(pool, [(spec, 1)]).pick
        nodes = {} if pick is None else {pick.node_uid: ""}
    return PullTask(spec, nodes, anew=True, row=row)


async def fetched(
    services: Services, app: str, errands: Sequence[PullTask], *, pull: bool
) -> AsyncGenerator[FetchLine, None]:
    """Yield the progress of some errands every second, and then what they found.

    Raises:
        SwarmletError: ``SWL-529`` with each image that is missing or for another processor, and each that
            is to be pulled anew but cannot be now.
    """
    survey = Survey(services)
    running = asyncio.ensure_future(_judged(survey, app, errands, pull=pull))
    try:
        while not (await asyncio.wait([running], timeout=_LINE_S))[0]:
            yield FetchLine(arriving=survey.arriving)
        yield running.result()
    finally:
        running.cancel()


async def fetch_with_price(
    services: Services, request: DeployRequest, coming: Coming
) -> AsyncGenerator[FetchLine, None]:
    """Yield the lines of :func:`fetched`, and before the last one what the images cost metered nodes.

    Devices fetch in the rollout, so their price is that of the images which tags were found to mean. Other
    nodes fetch now, after their price.
    """
    cluster, offers, fleet = services.cluster, services.offers, coming.fleet
    lines = fetched(services, request.app, coming.errands, pull=bool(request.pull))
    devices = _list_devices(cluster, request.app, fleet.where) if fleet else []
    needs = defaultdict[str, list[WorkloadSpec]](list)
    for errand in (one for one in coming.errands if not (fleet or one.anew)):
        for uid in (uid for uid in errand.nodes if LONG_LEASE in cluster.nodes[uid].labels):
            needs[uid].append(errand.spec)
    with offers.expecting(devices) if offers else contextlib.nullcontext():
        async for line in _report_price(services, needs):
            yield line
        async with contextlib.aclosing(lines):
            async for line in lines:
                if line.found is not None and (coming.is_new or any(one.is_new for one in line.found)):
                    now_ms = services.clock.wall_ms()
                    specs = [pull_rules.with_findings(spec, line.found, now_ms) for spec in coming.specs]
                    async for own in _report_price(services, dict.fromkeys(devices, specs)):
                        yield own
                yield line


def _list_devices(cluster: ClusterState, app: str, conditions: Sequence[str]) -> list[str]:
    """Return the nodes that would take up a new revision of a fleet."""
    record = cluster.apps.find(app)
    instances = cluster.apps.list_devices(record.app_id) if record else {}
    devices = {uid: cluster.apps.instances[one].device for uid, one in instances.items()}
    pinned = {uid for uid, device in devices.items() if device and device.pin}
    nodes = (
        one for one in cluster.nodes.values() if one.profile.container_engine and matches(conditions, one)
    )
    return [one.node_uid for one in nodes if one.node_uid not in pinned]


async def _report_price(
    services: Services, needs: Mapping[str, Sequence[WorkloadSpec]]
) -> AsyncGenerator[FetchLine, None]:
    if needs and services.offers:
        from swarmlet.coordinator.control.images.prices import Pricing  # noqa: PLC0415 - few deployments have one

        async with contextlib.aclosing(Pricing(services, services.offers, needs).report()) as lines:
            async for line in lines:
                yield line


async def _judged(survey: Survey, app: str, errands: Sequence[PullTask], *, pull: bool) -> FetchLine:
    outcomes = await survey.run(errands)
    found = tuple(outcome.finding for outcome in outcomes if outcome.finding is not None)
    failed = [outcome for outcome in outcomes if outcome.failure is not None]
    if refused := [one for one in failed if one.errand.anew or not one.may_pass]:
        raise _refusal(app, refused, _missing(failed), pull=pull)
    waiting = [one for one in failed if not one.is_unasked]
    warnings = [
        Harmless.STATE.note(f"{one.errand.spec.own_name} will wait for its image: {one.trouble}")
        for one in waiting
    ]
    return FetchLine(warnings=tuple(warnings), found=found, missing=_missing(waiting))


def _missing(outcomes: Iterable[Outcome]) -> tuple[str, ...]:
    """Return the workloads whose images a node could not pull."""
    return tuple(
        one.errand.spec.own_name
        for one in outcomes
        if one.failure and one.failure.code == Code.IMAGE_NOT_FOUND
    )


def _refusal(app: str, refused: Sequence[Outcome], missing: Iterable[str], *, pull: bool) -> SwarmletError:
    """Return one error for all images that cannot be used, with a way on for each kind of them."""
    problems = "".join(f"\n  {one.errand.spec.own_name}: {one.trouble}" for one in refused)
    hints = "; ".join(dict.fromkeys(_hint(one, pull=pull) for one in refused))
    return error(
        Code.IMAGES_UNUSABLE, app=app or "the file", problems=problems, hint=hints, missing=" ".join(missing)
    )


def _hint(outcome: Outcome, *, pull: bool) -> str:
    if outcome.may_pass:
        return f"try again later, or deploy without {'--pull' if pull else 'the pull policy in the file'}"
    if outcome.failure is not None and outcome.failure.code == Code.OTHER_PROCESSOR:
        processor, made_for = (outcome.failure.fields[name] for name in ("processor", "made_for"))
        return f"specify an image for {processor}, or select another node with  platform: linux/{made_for}"
    return (
        "check the image's name and tag; for a local image, run  stratoswarm image push IMAGE  and for a"
        " private registry, run  stratoswarm secret set registry/HOST"
    )


async def note(context: Context, app: str, specs: Iterable[tuple[WorkloadRecord, WorkloadSpec]]) -> None:
    """Store what is known about the tags of versions that run, where that is news; no replica notices it."""
    cluster, adjust = context.services.cluster, list[Adjust]()
    for row, spec in specs:
        now = cluster.workloads.get(row.workload_id)
        if (
            now is not None
            and not now.stopping
            and now.version == row.version
            and now.spec.pulled != spec.pulled
        ):
            adjust.append(Adjust.of_pulled(now, spec.pulled))
    if adjust:
        at_ms = context.services.clock.wall_ms()
        await context.writer.apply(Deploy(at_ms=at_ms, actor=context.actor, app=app, adjust=tuple(adjust)))
