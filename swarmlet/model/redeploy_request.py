"""Makes the request that deploys stored workloads again, on any cluster and under any name. Pure."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from types import MappingProxyType
from typing import Final, get_args

from msgspec import UNSET
from msgspec.structs import asdict, replace

from swarmlet.model.names import few
from swarmlet.model.oci import untagged
from swarmlet.model.pulls import Finding
from swarmlet.model.requests import DeployRequest
from swarmlet.model.spec import REGISTRY, SET_BY_COORDINATOR, BackupPolicy, Mode, Privileges, Volume
from swarmlet.model.volumes import name_folder_volume
from swarmlet.model.workload import (
    WorkloadFields,
    WorkloadSpec,
    host_access,
    name_privileges,
    secrets_in_variables,
)
from swarmlet.model.workload_requests import PackagesRequest, SubmitRequest, UpdateRequest

_REQUESTED: Final = tuple(
    name for name, kind in WorkloadFields.__annotations__.items() if SET_BY_COORDINATOR not in get_args(kind)
)


def deployment_of(
    specs: Sequence[WorkloadSpec],
    found: Iterable[Finding] = (),
    app_volumes: Mapping[str, str] = MappingProxyType({}),
) -> DeployRequest:
    """Return the request for the workloads of one application.

    Args:
        specs: The workloads.
        found: What the tags of their images mean.
        app_volumes: The name on nodes under which each volume of the whole application is stored.
    """
    own_names, users = (
        {spec.name: spec.own_name for spec in specs},
        defaultdict[tuple[str, str], list[str]](list),
    )
    for spec in specs:
        for volume in spec.volumes:
            users[volume.of or spec.name, volume.name].append(spec.own_name)
    # A volume of the application outlives the workload that it is stored under.
    owners = {key: own_names.get(key[0], names[0]) for key, names in users.items()}
    named = {
        key[1]: owners[key] for key in users if key[0] not in own_names or app_volumes.get(key[1]) == key[0]
    }

    request = DeployRequest(
        app=specs[0].app,
        workloads=tuple(_request_of(spec, owners) for spec in specs),
        found=tuple(found),
        app_volumes=tuple(named) or UNSET,
        volume_owners=named or UNSET,
        privileged=any(map(host_access, specs)) or UNSET,
    )
    pulled = next((spec.pulled for spec in specs if spec.pulled and spec.pulled.every), None)
    return request if pulled is None else replace(request, every=pulled.every, timezone=pulled.timezone)


def _request_of(spec: WorkloadSpec, owners: Mapping[tuple[str, str], str]) -> SubmitRequest:
    update = asdict(spec.update)
    window, schedule = update.pop("window"), spec.schedule
    fields = {name: getattr(spec, name) for name in _REQUESTED} | {
        "name": spec.own_name,
        "replicas": 1 if spec.mode is Mode.DAEMON else spec.replicas,
        "update": UpdateRequest(
            **update, **({"window": window.hours, "zone": window.zone} if window else {})
        ),
        "packages": tuple(
            PackagesRequest(
                abi=bundle.interpreter.abi, platform=bundle.interpreter.platform, files=bundle.files
            )
            for bundle in spec.packages
        ),
        "secrets": tuple(
            secret.name
            for secret in spec.secrets
            if not secret.name.startswith(REGISTRY) and secret.name not in secrets_in_variables(spec)
        ),
        "before": spec.before and tuple(replace(step, pushed=None) for step in spec.before),
        "volumes": tuple(
            replace(one, of=owners[one.of, one.name]) if one.of else one for one in spec.volumes
        ),
        "privileges": name_privileges(spec),
        "schedule": None if schedule is None else schedule.at,
    }
    if schedule is not None:
        fields |= {"timezone": schedule.timezone, "overlap": schedule.overlap}
    return SubmitRequest(**fields)


def as_copy(
    request: DeployRequest, name: str, images: Mapping[str, str], trees: Iterable[str] = ()
) -> DeployRequest:
    """Return the request for a copy of an application that changes nothing outside itself.

    It pulls no images and makes no backups by itself, gets no visitors of domains, is not privileged, and
    only reads shared folders; for those among the ``trees`` of its backup it gets volumes. ``images`` has its
    own names for pushed images.
    """
    request = rename_images(replace_folders(request, trees), images)
    workloads = tuple(
        replace(
            workload,
            folders=workload.folders
            and tuple(replace(folder, read_only=True) for folder in workload.folders),
            backup=BackupPolicy(workload.backup.command)
            if workload.backup and workload.backup.command
            else UNSET,
            container=workload.container and replace(workload.container, host=None),
            privileges=Privileges.REDUCED if host_access(workload) else workload.privileges,
            domains=UNSET,
            proxy=UNSET,
        )
        for workload in request.workloads
    )
    return _renamed(replace(request, workloads=workloads, every=request.every and ""), name)


def rename_images(request: DeployRequest, names: Mapping[str, str]) -> DeployRequest:
    """Return a request in which some images of workloads and of their steps have other names."""

    def rename(workload: SubmitRequest) -> SubmitRequest:
        steps = (
            replace(one, image=one.image and names.get(one.image, one.image)) for one in workload.before or ()
        )
        image = workload.image and names.get(workload.image, workload.image)
        return replace(workload, image=image, before=workload.before and tuple(steps))

    return replace(request, workloads=tuple(map(rename, request.workloads)))


def replace_folders(request: DeployRequest, trees: Iterable[str]) -> DeployRequest:
    """Return a request with volumes in place of the host folders that are among the trees of a backup."""
    users = {(tree.split("/")[1], tree.rpartition("/")[2]) for tree in trees}
    owners = {volume: workload for workload, volume in sorted(users)}

    def convert(workload: SubmitRequest) -> SubmitRequest:
        mounts = {name_folder_volume(one): one for one in workload.folders or () if not one.source}
        if not (names := sorted(mounts.keys() & owners.keys())):
            return workload
        volumes = (
            Volume(
                name,
                mounts[name].path,
                of=UNSET if (workload.name, name) in users else owners[name],
                read_only=mounts[name].read_only or UNSET,
            )
            for name in names
        )
        folders = tuple(
            one for one in workload.folders or () if one.source or name_folder_volume(one) not in names
        )
        return replace(workload, volumes=(*workload.volumes, *volumes), folders=folders or UNSET)

    return replace(request, workloads=tuple(map(convert, request.workloads)))


def differences_of_copy(request: DeployRequest) -> list[str]:
    """Return a sentence for each thing that :func:`as_copy` takes from a request."""
    folders = sorted(
        {one.name for workload in request.workloads for one in workload.folders or () if not one.read_only}
    )
    domains = sorted({domain.name for workload in request.workloads for domain in workload.domains or ()})
    sentences = {
        "the copy does not pull new images automatically": request.every,
        "the copy makes no backups automatically": any(
            one.backup and one.backup.schedule for one in request.workloads
        ),
        f"the copy has read-only access to the original's host folders: {', '.join(folders)}": folders,
        f"the copy has no domains, so that visitors stay with the original: {few(domains, 5)}": domains,
        "the copy is not privileged, so that it cannot change its host": any(
            map(host_access, request.workloads)
        ),
        "the copy is not the proxy of the cluster's domains": any(
            workload.proxy for workload in request.workloads
        ),
    }
    return [sentence for sentence, applies in sentences.items() if applies]


def image_of_copy(image: str, name: str) -> str:
    """Return the name that a pushed image has for the copy ``name``."""
    repository = untagged(image)
    return f"{repository}:{(image[len(repository) + 1 :] or 'latest')[:60]}-{name}"


def _renamed(request: DeployRequest, name: str) -> DeployRequest:
    """Return a request with another name for its application, or for its only workload if it has none."""
    if request.app:
        return replace(request, app=name)
    workloads = tuple(replace(workload, name=name) for workload in request.workloads)
    return replace(
        request, workloads=workloads, found=tuple(replace(one, name=name) for one in request.found or ())
    )


def unpublished(request: DeployRequest) -> DeployRequest:
    """Return a request whose workloads have no domains, and open no ports at the coordinator or at nodes."""
    workloads = (replace(workload, ports=(), domains=UNSET) for workload in request.workloads)
    return replace(request, workloads=tuple(workloads))
