"""Decides when the registry is asked what a tag means, and which image a version keeps. Pure.

A version that was pulled names its image by a digest (``Pulled``), and hands it on to later versions with the
same name of an image. The version before it gets the digest of what it runs, so that a revert finds that.
"""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator
from typing import Final, NamedTuple

from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.coordinator.apps.definitions import has_tag, may_pull
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.instances import list_latest
from swarmlet.coordinator.state.job_results import find_done
from swarmlet.coordinator.state.names import is_over
from swarmlet.coordinator.state.rendering import find_pulls
from swarmlet.model.membership import NodeState
from swarmlet.model.oci import short_name, untagged
from swarmlet.model.pulls import Finding, Pulled
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.steps import all_images, step_images
from swarmlet.model.workload import PUSHED_REPOSITORY, WorkloadSpec, image_of, pinned_image

_SECONDS: Final = {"s": 1, "m": 60, "h": 3600, "d": 86400, "w": 7 * 86400}
_AGES: Final = {"always": "every_0s", "daily": "every_1d", "weekly": "every_1w"}
#: The warning for a pull schedule that applies to none of an app's workloads.
NOTHING_TO_PULL: Final = (
    "no pull schedule was set, because the app has no image to check in a registry; images that are built,"
    " pushed, pinned to a digest or set to never pull change only when you deploy"
)

#: The earlier versions of a workload whose images a node may still have, and the images of one request.
_EARLIER: Final = 10
_MOST_REMOVED: Final = 100


def is_stale(spec: WorkloadSpec, now_ms: int) -> bool:
    """Return whether the workload's own ``pull`` wants a deployment to ask the registry now."""
    if not spec.pull or not may_pull(spec):
        return False
    parts = re.findall(r"([0-9]+)([a-z])", _AGES.get(spec.pull, spec.pull))
    age_s = sum(int(number) * _SECONDS[unit] for number, unit in parts)
    return not age_s or now_ms - (spec.pulled or Pulled()).checked_ms >= age_s * 1000


def newest(rows: Iterable[WorkloadRecord]) -> dict[str, WorkloadRecord]:
    """Return for each name the workload that runs, or else the last one."""
    return {row.spec.name: row for row in sorted(rows, key=lambda row: (not row.stopping, row.created_ms))}


def latest_spec(cluster: ClusterState, row: WorkloadRecord) -> WorkloadSpec:
    """Return the version of a workload that was deployed last, and was not taken back."""
    return cluster.version(row.workload_id, row.rollout.next).spec


def carried(
    cluster: ClusterState, app: str, specs: Iterable[WorkloadSpec], every: tuple[str, str] | None
) -> Iterator[WorkloadSpec]:
    """Yield workloads with the digests and the schedule that earlier deployments gave them.

    Args:
        cluster: The cluster.
        app: Their application; a workload that is new in it gets the schedule of the others.
        specs: The workloads, as they are deployed now.
        every: The new schedule with its time zone, empty for none; ``None`` keeps the schedule.
    """
    alone = newest(map(cluster.workloads.__getitem__, () if app else cluster.names.of_app("")))
    rows = (*list_latest(cluster, cluster.apps.find_instance(app)), *alone.values())
    earlier = {row.spec.own_name: latest_spec(cluster, row) for row in rows}
    every = find_pulls(cluster, cluster.apps.find_instance(app)) if every is None and app else every
    instance = cluster.apps.instances.get(cluster.apps.find_instance(app))
    for spec in specs:
        before, run = earlier.get(spec.own_name), find_done(cluster, instance, spec.own_name)
        if before and run and before.image != spec.image == run.spec.image:
            before = run.spec  # a later run of this job has failed, with another image
        pulled = (before and before.pulled) or Pulled()
        steps = {name: pulled.steps[name] for name in _tagged_steps(spec) if before and name in pulled.steps}
        late = {name: pulled.late_steps[name] for name in _tagged_steps(spec) if name in pulled.late_steps}
        late_ms = pulled.steps_since_ms if late else 0
        if before is None or before.image != spec.image:
            pulled = Pulled(checked_ms=pulled.checked_ms, every=pulled.every, timezone=pulled.timezone)
        if every is not None or not may_pull(spec):
            at, zone = every if every and every[0] and may_pull(spec) else ("", "UTC")
            pulled = replace(pulled, every=at, timezone=zone)
        pulled = replace(
            pulled if has_tag(spec) else Pulled(), steps=steps, late_steps=late, steps_since_ms=late_ms
        )
        yield replace(spec, pulled=UNSET if pulled == Pulled() else pulled)


def _tagged_steps(spec: WorkloadSpec) -> list[str]:
    return [name for name, image in step_images(spec).items() if has_tag(image)]


def with_findings(spec: WorkloadSpec, findings: Iterable[Finding], now_ms: int) -> WorkloadSpec:
    """Return a workload with the images that its tags and those of its steps mean now, if one is another."""
    found = {finding.image: finding for finding in findings if finding.name == spec.name}
    pinned = with_finding(spec, found.get(spec.image or ""), now_ms)
    steps = [found[name] for name in _tagged_steps(spec) if name in found and spec.pull != "never"]
    if not steps or not (pinned != spec or any(finding.is_new for finding in steps)):
        return pinned
    pulled = pinned.pulled or Pulled()
    digests = {finding.image: finding.digest for finding in steps}
    return replace(pinned, pulled=replace(pulled, steps=pulled.steps | digests))


def with_finding(spec: WorkloadSpec, finding: Finding | None, now_ms: int) -> WorkloadSpec:
    """Return a workload with the image that its tag means now, if that is another one."""
    if finding is None or finding.image != spec.image or not finding.is_new or not may_pull(spec):
        return spec
    before = spec.pulled or Pulled()
    pulled = replace(before, digest=finding.digest, since_ms=0, checked_ms=now_ms, tried="", trouble="")
    return replace(spec, pulled=pulled)


def noted(current: WorkloadSpec, coming: WorkloadSpec, finding: Finding | None, now_ms: int) -> WorkloadSpec:
    """Return the version that runs with what has to outlast a revert: its digest, the schedule, the last try.

    Args:
        current: The version that runs.
        coming: The version that is deployed; the same one if nothing changes.
        finding: What the registry said, if it was asked.
        now_ms: The cluster's time.
    """
    if not has_tag(current):
        return current
    schedule = coming.pulled or Pulled()
    pulled = replace(current.pulled or Pulled(), every=schedule.every, timezone=schedule.timezone)
    if finding is not None:
        pulled = replace(pulled, checked_ms=now_ms, trouble="")
    if finding is not None and finding.image == current.image:
        tried = finding.digest if finding.is_new else pulled.tried
        pulled = replace(pulled, digest=pulled.digest or finding.before, tried=tried)
    return replace(current, pulled=UNSET if pulled == Pulled() else pulled)


def note_steps(current: WorkloadSpec, findings: Iterable[Finding]) -> WorkloadSpec:
    """Return a version that is being replaced with the digests of what its steps have run by their tags."""
    pulled, names = current.pulled or Pulled(), _tagged_steps(current)
    found = (one for one in findings if one.name == current.name and one.image in names and one.before)
    late = {one.image: one.before for one in found if one.image not in pulled.steps}
    return (
        replace(current, pulled=replace(pulled, late_steps=late))
        if late and not pulled.late_steps
        else current
    )


class Needed(NamedTuple):
    """The digests of one repository that the cluster may still run, and the one that a tag should mean."""

    digests: tuple[str, ...]
    meant: str


def _recent(cluster: ClusterState) -> Iterator[WorkloadRecord]:
    """Yield the last two workloads of each name: earlier runs of a task never start again."""
    counts = Counter[str]()
    for row in sorted(cluster.listed.values(), key=lambda row: -row.created_ms):
        counts[row.spec.name] += 1
        if counts[row.spec.name] <= 2 or not is_over(cluster, row):
            yield row


def needed(cluster: ClusterState, spec: WorkloadSpec) -> Needed:
    """Return what nodes keep of the repository of a workload whose update is over.

    Its tag moves only if no version relies on the tag: it would get another image at its next start. Nor
    does it while workloads disagree, as a restored copy and its original may.
    """
    image = short_name(spec.image or "")
    digests, meant = set[str](), (spec.pulled or Pulled()).digest
    for row in _recent(cluster):
        records = [record for record in cluster.latest(row.workload_id).values() if not record.stop]
        rollout = row.rollout
        versions = {row.version, rollout.next, rollout.good, rollout.previous}
        versions |= {record.version for record in records}
        specs = ((version, cluster.version(row.workload_id, version).spec) for version in versions)
        for version, other in ((version, one) for version, whole in specs for one in all_images(whole)):
            if not has_tag(other) or short_name(untagged(other.image or "")) != untagged(image):
                continue
            pulled = other.pulled or Pulled()
            digests |= {pulled.digest, pulled.tried}
            by_tag = any(not pulled.holds_for(one.created_ms) for one in records if one.version == version)
            disagrees = version == row.version and pulled.digest != meant
            is_same_name = not row.stopping and short_name(other.image or "") == image
            if is_same_name and (by_tag or disagrees or not pulled.digest):
                meant = ""
    return Needed(tuple(sorted(digests - {""})), meant)


class UnusedImages:
    """Finds the images on each node that no workload needs any more."""

    def __init__(self) -> None:
        #: The images that each node may have, and has not been asked to remove.
        self._present = defaultdict[str, set[str]](set)
        #: The images that each workload needs, by its id and its versions: most never change.
        self._needed: dict[tuple[str, tuple[int | None, ...]], set[str]] = {}

    def due(self, cluster: ClusterState) -> dict[str, tuple[str, ...]]:
        """Return the images that nodes should remove now; each is returned once."""
        before, self._needed = self._needed, {}
        needed, busy = set[str](), set[str]()
        for row in (row for row in cluster.listed.values() if row.spec.image):
            rollout = row.rollout
            key = row.workload_id, (row.version, rollout.previous, rollout.good, rollout.next)
            names = self._needed[key] = before.get(key) or _names(cluster, row, key[1])
            is_gone = rollout.dropped and is_over(cluster, row)
            needed.update(() if is_gone else names)
            # A coordinator that starts knows nothing of what was removed before.
            earlier = () if key in before else _names(cluster, row, range(row.version + 1)[-_EARLIER:])
            for record in cluster.latest(row.workload_id).values():
                self._present[record.node_uid].update(earlier, () if is_gone else names)
                if rollout.active and not is_gone:  # its containers may still use them
                    busy.add(record.node_uid)
        due = {}
        for uid, present in list(self._present.items()):
            if uid not in cluster.nodes:
                del self._present[uid]
            elif uid not in busy and can_fetch(cluster, uid) and (unused := present - needed):
                due[uid] = tuple(sorted(unused)[:_MOST_REMOVED])
                present.difference_update(due[uid])
        return due


def _names(cluster: ClusterState, row: WorkloadRecord, versions: Iterable[int | None]) -> set[str]:
    """Return the images of some versions of a workload as engines name them, also by their digests."""
    specs = (cluster.version(row.workload_id, number).spec for number in versions)
    images = [image for spec in specs for image in all_images(spec) if image.image]
    names = {*map(image_of, images), *(pinned_image(image) or "" for image in images if not image.pushed)}
    return {name if name.startswith(PUSHED_REPOSITORY) else short_name(name) for name in names}


def can_fetch(cluster: ClusterState, node_uid: str) -> bool:
    """Return whether a node is there to fetch images, or to remove them."""
    return cluster.nodes[node_uid].state is NodeState.READY and cluster.has_said_hello(node_uid)
