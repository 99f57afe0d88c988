"""Finds updates whose image keeps its data at another path than the running one. Pure."""

from __future__ import annotations

from collections.abc import Collection

from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.paths import from_root, is_in
from swarmlet.model.volume_paths import declared_volumes
from swarmlet.model.workload import WorkloadSpec, host_access


def may_keep_data(spec: WorkloadSpec) -> bool:
    """Return whether anything outlives a workload's container; apps on one node keep each ``VOLUME``."""
    return spec.kind.needs_engine and bool(spec.together or _list_mounts(spec))


def find_moved_volume(
    old: WorkloadSpec, old_paths: Collection[str], new: WorkloadSpec, new_paths: Collection[str]
) -> SwarmletError | None:
    """Return the refusal of a version that would start without the data of the running one, if it would.

    The paths are those that the two images declare with ``VOLUME``. A changed mount at a path that only one
    of them declares is the user's decision where the data goes.
    """
    before, after = {*map(from_root, old_paths)}, {*map(from_root, new_paths)}
    gone, added = sorted(before - after), sorted(after - before)
    had, has = _list_mounts(old), _list_mounts(new)
    if any(is_in(path, place) for path, _ in had.items() ^ has.items() for place in before ^ after):
        return None
    left = [(one.path, one.name) for one in declared_volumes(old, gone) if old.together]
    if unmounted := [one.path for one in declared_volumes(new, added)]:
        left += ((path, name) for path, name in had.items() if any(is_in(path, place) for place in gone))
    if not left:
        return None
    (path, name), places = left[0], unmounted or added
    return error(
        Code.VOLUME_MOVED,
        image=new.image or "",
        old=path,
        new=" or ".join(places) or path,
        change=f"keeps its data in {' and '.join(places)}" if places else "has no VOLUME for its data",
        source=name,
    )


def _list_mounts(spec: WorkloadSpec) -> dict[str, str]:
    """Return the name of the volume or folder at each path of a workload."""
    host = host_access(spec)
    names = {one.path: one.name for one in spec.volumes} | {one.path: one.name for one in spec.folders or ()}
    if host:
        names |= {one.path: one.source for one in host.mounts} | {one.path: one.name for one in host.volumes}
    return {from_root(path): name for path, name in names.items()}
