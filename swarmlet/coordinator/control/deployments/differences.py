"""Compares the workloads of a deployment with those that the cluster has. Pure."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from types import MappingProxyType
from typing import Final, NamedTuple

from msgspec.structs import asdict, replace

from swarmlet.coordinator.apps.definitions import is_everywhere, keeps_replicas
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.instances import find_latest, list_history, list_members
from swarmlet.coordinator.state.names import has_failed, is_over
from swarmlet.errors import Code, error
from swarmlet.manifests.shared_volumes import begun_before
from swarmlet.model.deployment_view import Change
from swarmlet.model.pulls import Pulled
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.rollout import Phase
from swarmlet.model.spec import NETWORK_CAPABILITIES, ROOT_CAPABILITIES, ContainerOptions, Mode
from swarmlet.model.workload import (
    RestartPolicy,
    WorkloadSpec,
    ends_by_itself,
    is_service,
    set_guard,
)

#: Lists of a specification whose order means nothing.
_UNORDERED: Final = ("constraints", "devices", "ports", "scratch", "secrets", "volumes")


class Difference(NamedTuple):
    """The change of one workload.

    Attributes:
        change: The kind of change.
        spec: The requested specification; the current one of a workload that is gone from the file.
        row: The workload that the cluster has, if there is one.
        detail: The differences, for a person.
    """

    change: Change
    spec: WorkloadSpec
    row: WorkloadRecord | None = None
    detail: str = ""


def differences(
    cluster: ClusterState,
    app: str,
    specs: Sequence[WorkloadSpec],
    renamed: Mapping[str, str] = MappingProxyType({}),
    *,
    prune: bool,
) -> tuple[Difference, ...]:
    """Return the change of each workload, in the order of the request; those no longer in it come last.

    Args:
        cluster: The cluster.
        app: The application; workloads of another one are not touched.
        specs: The workloads of the application.
        renamed: The new name of each service that ends because it is renamed.
        prune: Whether workloads that are gone from the request end.

    Raises:
        SwarmletError: ``SWL-505``; a name belongs to a workload that is not of this application.
    """
    earlier = {new: old for old, new in renamed.items()}
    changes = [
        Difference(Change.CREATE, spec, None, f"renamed from {earlier[spec.own_name]}, and keeps its data")
        if spec.own_name in earlier
        else _difference(cluster, app, spec, find_current(cluster, spec))
        for spec in specs
    ]
    services = {spec.own_name for spec in specs}
    for row in list_members(cluster, cluster.apps.find_instance(app)):
        if row.spec.own_name in services or (row.stopping and row.spec.pod):  # such a pod was deleted already
            continue
        if new_name := renamed.get(row.spec.own_name):
            changes.append(
                Difference(Change.REMOVE, row.spec, row, f"renamed to {new_name}, and stops first")
            )
        elif prune or not (is_over(cluster, row) or _is_idle(row)):
            changes.append(Difference(Change.REMOVE if prune else Change.GONE, row.spec, row))
    return tuple(changes)


def list_ending(cluster: ClusterState, diffs: Sequence[Difference]) -> list[str]:
    """Return the ids of the workloads that a deployment stops: replaced ones, and all runs of pruned ones."""
    replaced = [row.workload_id for change, _, row, _ in diffs if row and change is Change.REPLACE]
    pruned = {row.spec.own_name: row for change, _, row, _ in diffs if row and change is Change.REMOVE}
    runs = list_history(cluster, next(iter(pruned.values())).instance) if pruned else []
    earlier = (run for run in runs if run.spec.own_name in pruned and not run.stopping)
    return [*replaced, *dict.fromkeys(run.workload_id for run in (*pruned.values(), *earlier))]


def _is_idle(row: WorkloadRecord) -> bool:
    """Return whether a workload is only defined, as a service of a profile is after ``run --like``."""
    return row.spec.together is not None and not row.wanted


def find_current(cluster: ClusterState, spec: WorkloadSpec) -> WorkloadRecord | None:
    """Return the workload whose name on nodes a new one has: a running one, else that of its service."""
    rows = [*map(cluster.workloads.__getitem__, cluster.names.named(spec.name))]
    if running := next((row for row in rows if not is_over(cluster, row)), None):
        return running
    if not spec.app:
        return max(rows, key=lambda row: (not row.stopping, row.created_ms), default=None)
    latest = find_latest(cluster, cluster.apps.find_instance(spec.app), spec.own_name)
    return latest if latest and latest.spec.name == spec.name else None


def _difference(
    cluster: ClusterState, app: str, spec: WorkloadSpec, row: WorkloadRecord | None
) -> Difference:
    if row is None or row.stopping:
        return Difference(Change.CREATE, spec)
    over = is_over(cluster, row)
    if (row.spec.app, row.spec.own_name) != (app, spec.own_name):
        if over:
            return Difference(Change.CREATE, spec)
        way = (
            f"give the workload another name in the file, or run  stratoswarm stop {row.spec.full_name} "
            " and deploy again"
        )
        raise error(Code.NAME_TAKEN, name=spec.name, instead=way)
    before = cluster.whole_spec(row.workload_id, row.rollout.next)
    after = _keep_reduced(before, _ordered_as(before, begun_before(before, spec)))
    difference = _change(row, before, after, over=over)
    if difference.change in {Change.UNCHANGED, Change.ADJUST} and has_failed(cluster, row):
        # What it lacked may be there now: an image with the same name, a file on its node.
        return Difference(Change.CREATE, spec, None, "the previous run failed")
    return difference


def is_same_work(cluster: ClusterState, run: WorkloadRecord, spec: WorkloadSpec) -> bool:
    """Return whether a job would do what an earlier run has done, whichever services own its volumes."""
    before = cluster.whole_spec(run.workload_id)
    owners = {volume.name: volume.of for volume in spec.volumes}
    volumes = tuple(replace(volume, of=owners.get(volume.name, volume.of)) for volume in before.volumes)
    before = replace(before, name=spec.name, volumes=volumes)
    after = _keep_reduced(before, _ordered_as(before, begun_before(before, spec)))
    return keeps_replicas(before, after) and run.wanted == spec.replicas


def _ordered_as(before: WorkloadSpec, after: WorkloadSpec) -> WorkloadSpec:
    """Return a new version with the lists of the old one, where only their meaningless order differs."""
    lists = ((name, getattr(before, name), getattr(after, name)) for name in _UNORDERED)
    same = {name: old for name, old, new in lists if old != new and Counter(old) == Counter(new)}
    return replace(after, **same) if same else after


def _keep_reduced(before: WorkloadSpec, after: WorkloadSpec) -> WorkloadSpec:
    """Return a new version with the reduced privileges of the old one, if they alone would restart it.

    The engine's privileges need no restart, but the settings that withhold some of them do. A container with
    reduced privileges never had those.
    """
    old, new = (spec.container or ContainerOptions() for spec in (before, after))
    if before.privileges or not after.privileges or old == new:
        return after
    held = {"ALL", *ROOT_CAPABILITIES, *(NETWORK_CAPABILITIES if old.net_admin else ())}
    drops_alike = held.isdisjoint({*old.cap_drop} ^ {*new.cap_drop})
    is_alike = replace(new, cap_drop=old.cap_drop, no_new_privileges=old.no_new_privileges) == old
    kept = replace(after, container=before.container, privileges=before.privileges)
    return kept if drops_alike and is_alike and keeps_replicas(before, kept) else after


def _change(row: WorkloadRecord, before: WorkloadSpec, spec: WorkloadSpec, *, over: bool) -> Difference:
    """Return the change of a workload that belongs to the application."""
    differs = tuple(dict.fromkeys(changed_fields(before, spec)))
    counts = ""
    if spec.mode is not Mode.DAEMON and row.wanted != spec.replicas:
        counts = f"replicas {row.wanted} to {spec.replicas}"
    detail = ", ".join(filter(None, (*differs, counts)))
    goes_on = keeps_replicas(before, spec)
    if goes_on and (differs or not counts) and row.rollout.phase is Phase.PAUSED and not over:
        notice = "the paused update starts over"
        return Difference(Change.UPDATE, spec, row, ", ".join(filter(None, (detail, notice))))
    if not detail:
        return Difference(Change.UNCHANGED, spec, row, "already finished" if over else "")
    # A version that waits for its window is replaced by another one that waits.
    goes_on = goes_on and row.rollout.next is None
    if goes_on and not counts:
        return Difference(Change.ADJUST, spec, row, detail)
    if over and not (is_service(before) and is_service(spec) and before.restart is not RestartPolicy.ALWAYS):
        return Difference(Change.CREATE, spec, None, f"{detail}; runs again")
    if ends_by_itself(before) or ends_by_itself(spec) or is_everywhere(before) is not is_everywhere(spec):
        return Difference(Change.REPLACE, spec, row, detail)
    return Difference(Change.SCALE if goes_on else Change.UPDATE, spec, row, detail)


def changed_fields(before: WorkloadSpec, after: WorkloadSpec) -> Iterator[str]:
    """Yield a description of each changed field, except the number of replicas and who deployed it."""
    for name in WorkloadSpec.__struct_fields__:
        old, new = getattr(before, name), getattr(after, name)
        if name not in {"replicas", "restricted"} and old != new:
            describe = _DESCRIBE.get(name)
            if text := describe(before, after) if describe else _change_text(name, old, new):
                yield text


def _env(before: WorkloadSpec, after: WorkloadSpec) -> str:
    """Return the names of changed variables; their values may be secret."""
    old, new = before.env, after.env
    return f"env {_few(sorted(name for name in old.keys() | new.keys() if old.get(name) != new.get(name)))}"


def _files(before: WorkloadSpec, after: WorkloadSpec) -> str:
    old, new = before.files, after.files
    paths = dict.fromkeys(file.path for file in (*new, *old) if (file in old) != (file in new))
    return "files " + _few(["in its folder" if path == "." else path for path in paths])


def left_volumes(before: WorkloadSpec, after: WorkloadSpec) -> tuple[str, ...]:
    """Return the names of the volumes that a new version no longer mounts."""
    return tuple(sorted({one.name for one in before.volumes} - {one.name for one in after.volumes}))


def _volumes(before: WorkloadSpec, after: WorkloadSpec) -> str:
    if removed := left_volumes(before, after):
        return f"volumes (no longer mounted, and not deleted: {_few([*removed])})"
    changed = [volume for volume in after.volumes if volume not in before.volumes]
    is_files = changed and all(volume.file or volume.listing for volume in changed)
    return f"files {_few([volume.path.strip('/') for volume in changed])}" if is_files else "volumes"


def _pushed(before: WorkloadSpec, after: WorkloadSpec) -> str:
    """Return nothing when the image has another name, which is a change of its own."""
    return f"{after.image} points to a new image" if before.image == after.image else ""


def _pulled(before: WorkloadSpec, after: WorkloadSpec) -> str:
    old, new = before.pulled or Pulled(), after.pulled or Pulled()
    image = _pushed(before, after) if old.digest != new.digest and after.pushed is None else ""
    if image and not old.digest:  # it may be the image that ran before
        image = f"{after.image} is pinned to its digest"
    elif image and not new.digest:
        image = f"{after.image} is no longer pinned to its digest"
    times = f"pulls at {new.every} ({new.timezone})" if new.every else "no longer pulls automatically"
    is_same = (old.every, old.timezone) == (new.every, new.timezone)
    steps = (f"{name} points to a new image" for name in new.steps if old.steps.get(name) != new.steps[name])
    return ", ".join(filter(None, (image, *steps, "" if is_same else times)))


def _together(before: WorkloadSpec, after: WorkloadSpec) -> str:
    old, new = before.together, after.together
    if not old or not new or replace(old.for_node(), after=new.after) != new.for_node():
        return "together"
    texts = {
        f"starts after {_few([*new.after]) or 'nothing'}": old.after != new.after,
        f"restarts with {_few(new.restart_with) or 'nothing'} from now on": old.restart_with
        != new.restart_with,
        "the health check defined in the image, if any": old.image_health != new.image_health,
        "its networks": old.networks != new.networks,
    }
    return ", ".join(text for text, differs in texts.items() if differs)


def _container(before: WorkloadSpec, after: WorkloadSpec) -> str:
    old, new = (asdict(spec.container or ContainerOptions()) for spec in (before, after))
    return f"container {_few([name for name in new if old[name] != new[name]])}".rstrip()


def _domains(before: WorkloadSpec, after: WorkloadSpec) -> str:
    old, new = ({one.name + one.path.rstrip("/") for one in spec.domains or ()} for spec in (before, after))
    changes = {"adds": new - old, "removes": old - new}
    said = "; ".join(f"{verb} {_few(sorted(names))}" for verb, names in changes.items() if names)
    return f"domains ({said})" if said else "domains"


def _guarded(before: WorkloadSpec, after: WorkloadSpec) -> str:
    """Return nothing unless ports or domains that admitted anyone get today's default."""
    return "who can reach it" if after.guarded and set_guard(before).guarded else ""


def _backup(before: WorkloadSpec, after: WorkloadSpec) -> str:
    old, new = (
        f"{one.schedule}, keeping {one.keep} in {one.folder}" if one and one.schedule else "no schedule"
        for one in (before.backup, after.backup)
    )
    return "backup" if old == new else f"backup ({new}; before: {old})"


_DESCRIBE: Final = {
    "after": lambda _, after: f"starts after {_few([*(after.after or ())]) or 'no daemon'} from now on",
    "backup": _backup,
    "domains": _domains,
    "guarded": _guarded,
    "privileges": lambda _, after: f"{after.privileges or 'reduced'} privileges from its next start",
    "container": _container,
    "pod": lambda _before, _after: "its Kubernetes details, such as labels",
    "together": _together,
    "pulled": _pulled,
    "env": _env,
    "files": _files,
    "volumes": _volumes,
    "pushed": _pushed,
}


def _few(names: Sequence[str]) -> str:
    return " ".join(names[:5]) + (f" and {len(names) - 5} more" if len(names) > 5 else "")


def _change_text(name: str, before: object, after: object) -> str:
    if isinstance(before, str | int | float | None) and isinstance(after, str | int | float | None):
        return f"{name} {'none' if before is None else before} to {'none' if after is None else after}"
    return name
