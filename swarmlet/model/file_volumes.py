"""Turns single files and listed folders into plain ones, for versions that cannot keep them. Pure."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TypeVar

from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.model.names import few
from swarmlet.model.paths import from_root
from swarmlet.model.spec import File, Volume
from swarmlet.model.workload import WorkloadFields

_Workload = TypeVar("_Workload", bound=WorkloadFields)


def with_plain_files(workload: _Workload, earlier: Iterable[File] = ()) -> _Workload:
    """Return a workload with plain files in place of the volumes that are single files.

    They get the order of the ``earlier`` files: another order would count as a change.
    """
    places = {file.path: place for place, file in enumerate(earlier)}
    files = (
        replace(volume.initial, path=volume.path.strip("/"))
        for volume in workload.volumes
        if volume.file and volume.initial
    )
    volumes = tuple(volume for volume in workload.volumes if not volume.file)
    ordered = sorted((*workload.files, *files), key=lambda file: places.get(file.path, len(places)))
    return replace(workload, files=tuple(ordered), volumes=volumes)


def without_listings(workload: _Workload) -> _Workload:
    """Return a workload as ``32b09f17`` has it: volumes only begin with folders, and no file is mounted."""
    files = tuple(replace(file, access=UNSET, listing=UNSET) for file in workload.files)
    return replace(workload, files=files, volumes=tuple(map(_unlisted, workload.volumes)))


def _unlisted(volume: Volume) -> Volume:
    if not volume.listing:
        return volume
    initial = volume.initial if volume.initial and volume.initial.most_files else UNSET
    return replace(volume, initial=initial, listing=UNSET, earlier=UNSET, overwrite=UNSET)


def listed_paths(workload: WorkloadFields) -> set[str]:
    """Return the paths of the files and folders that :func:`without_listings` changes."""
    volumes = (volume.path for volume in workload.volumes if volume.listing)
    return {*map(from_root, (*volumes, *(file.path for file in workload.files if file.access)))}


def only_gains_listings(before: WorkloadFields, after: WorkloadFields) -> bool:
    """Return whether a workload had no listings, and its folders are still as its volumes began."""
    begun = {volume.name: volume.initial for volume in before.volumes}
    return bool(listed_paths(after) and not listed_paths(before)) and all(
        begun.get(volume.name) == _unlisted(volume).initial and not volume.overwrite
        for volume in after.volumes
        if volume.listing
    )


def why_unlisted(name: str, paths: Iterable[str]) -> str:
    """Return the warning about a workload that has to do without its listings."""
    return (
        f"{name} mounts {few(sorted(paths), 3)} without the original owners and permissions, root can write"
        " to :ro mounts, and a folder without :ro gets no later changes, because a coordinator or an agent"
        " is too old. Update it (stratoswarm cluster update, stratoswarm nodes update), and deploy again"
    )


def written_files(workload: WorkloadFields) -> set[str]:
    """Return the paths of the single files that a workload may write to."""
    return {from_root(volume.path) for volume in workload.volumes if volume.file and not volume.read_only}


def why_not_kept(name: str, paths: Iterable[str]) -> str:
    """Return the warning about a workload that has plain files where it writes."""
    return (
        f"changes that {name} makes to {few(sorted(paths), 3)} are lost at its next start, because a"
        " coordinator or the node's agent is too old to persist single-file mounts. Update it (stratoswarm"
        " cluster update, stratoswarm nodes update), and deploy again"
    )
