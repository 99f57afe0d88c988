"""Checks and completes volumes that several workloads of an application use. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.model.spec import Volume
from swarmlet.model.workload import WorkloadFields, WorkloadSpec


class SharingFault(NamedTuple):
    """A volume of another workload that cannot be used: its workload and position, and why."""

    workload: str
    position: int
    detail: str


def sharing_faults(
    workloads: Iterable[WorkloadFields], app: str, *, are_stored: bool = False
) -> Iterator[SharingFault]:
    """Yield a fault for each volume that is said to belong to a workload that does not have it.

    Args:
        workloads: The workloads of one request.
        app: Their application; without one they share nothing.
        are_stored: Whether the cluster may have run them. After a rollback or a partial deployment, a volume
            can keep the name of an owner that no longer uses it.
    """
    by_name = {workload.name: workload for workload in workloads}
    for workload in by_name.values():
        for position, volume in enumerate(workload.volumes):
            if not volume.of or volume.of == workload.name:
                continue
            owner = by_name.get(volume.of)
            detail = ""
            if not app:
                detail = (
                    "only workloads of the same app can share volumes: add  app: NAME  at the top of the file"
                )
            elif owner is None:
                detail = f"this file has no workload named {volume.of}"
            elif _own(owner, volume.name) is None and not are_stored:
                detail = f"{volume.of} does not define a volume {volume.name}"
            elif owner.kind.needs_engine is not workload.kind.needs_engine:
                detail = (
                    f"{volume.of} is a {owner.kind} and this workload is a {workload.kind}, so they cannot "
                    "share volumes"
                )
            if detail:
                yield SharingFault(workload.name, position, detail)


def with_owners(specs: Sequence[WorkloadSpec], before: Iterable[WorkloadSpec] = ()) -> list[WorkloadSpec]:
    """Return workloads with the same words about each shared volume: any of them may start first.

    The owner of a shared volume names itself in ``of``.

    Args:
        specs: The workloads of one request.
        before: The workloads that the application has. If one of them owned a shared volume that it still
            uses, it stays the owner: under another one, nobody would find the data.
    """
    by_name = {spec.name: spec for spec in specs}
    shared = {(volume.of, volume.name) for spec in specs for volume in spec.volumes if volume.of}
    if not shared:
        return [*specs]
    earlier = {(spec.name, volume.name): volume.of or spec.name for spec in before for volume in spec.volumes}
    owners: dict[tuple[str, str], str] = {}
    for key in shared:
        users = [spec.name for spec in specs if key in _keys(spec)]
        had = (earlier.get((user, key[1])) for user in users)
        owners[key] = next((owner for owner in had if owner in users), str(key[0]))

    def complete(spec: WorkloadSpec, volume: Volume) -> Volume:
        key = volume.of or spec.name, volume.name
        own = _own(by_name[key[0]], key[1]) if key in shared else None
        if own is None:
            return volume
        return replace(_with_folder_of(own, volume), of=owners[key], file=own.file, size_mb=own.size_mb)

    return [
        replace(spec, volumes=tuple(complete(spec, volume) for volume in spec.volumes))
        if spec.volumes
        else spec
        for spec in specs
    ]


def _keys(spec: WorkloadSpec) -> set[tuple[str, str]]:
    """Return the owner and the name of each volume that a workload uses."""
    return {(volume.of or spec.name, volume.name) for volume in spec.volumes}


def begun_before(before: WorkloadSpec, after: WorkloadSpec) -> WorkloadSpec:
    """Return a new version of a workload whose volumes begin as before: those that are there have begun.

    A single file and a folder with a listing follow each deployment, where no program has changed them.
    """
    begun = {(one.of or before.name, one.name): one for one in before.volumes if not one.file}
    volumes = tuple(
        _continued(begun.get((volume.of or after.name, volume.name)), volume) for volume in after.volumes
    )
    return after if volumes == after.volumes else replace(after, volumes=volumes)


def _continued(before: Volume | None, after: Volume) -> Volume:
    if before is None or after.file:
        return after
    if not after.listing:
        return _with_folder_of(before, after)
    if not before.listing:
        return replace(after, earlier=before.initial)
    if before.listing == after.listing:
        return replace(after, earlier=before.earlier, overwrite=after.overwrite or before.overwrite)
    return after


def _with_folder_of(source: Volume, volume: Volume) -> Volume:
    return replace(
        volume, **{name: getattr(source, name) for name in ("initial", "listing", "earlier", "overwrite")}
    )


def _own(workload: WorkloadFields, name: str) -> Volume | None:
    """Return a workload's own volume."""
    return next(
        (
            volume
            for volume in workload.volumes
            if volume.name == name and (volume.of is UNSET or volume.of == workload.name)
        ),
        None,
    )
