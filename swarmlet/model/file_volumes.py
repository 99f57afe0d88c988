"""Turns the volumes that are single files into plain files, for versions that cannot keep them. Pure."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TypeVar

from msgspec.structs import replace

from swarmlet.model.names import few
from swarmlet.model.paths import from_root
from swarmlet.model.spec import File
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


def written_files(workload: WorkloadFields) -> set[str]:
    """Return the paths of the single files that a workload may write to."""
    return {from_root(volume.path) for volume in workload.volumes if volume.file and not volume.read_only}


def why_not_kept(name: str, paths: Iterable[str]) -> str:
    """Return the warning about a workload that has plain files where it writes."""
    return (
        f"what {name} writes to {few(sorted(paths), 3)} is gone at its next start: a coordinator or the agent"
        " of its node is too old to keep single files. Update it (stratoswarm cluster update, stratoswarm"
        " nodes update), and deploy again"
    )
