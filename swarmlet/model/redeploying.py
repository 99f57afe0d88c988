"""Makes the request that deploys stored workloads again, on any cluster and under any name. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Final, get_args

from msgspec.structs import asdict, replace

from swarmlet.model.pulls import Finding
from swarmlet.model.requests import DeployRequest
from swarmlet.model.spec import REGISTRY, SET_BY_COORDINATOR, Mode
from swarmlet.model.workload import WorkloadFields, WorkloadSpec, secrets_in_variables
from swarmlet.model.workload_requests import PackagesRequest, SubmitRequest, UpdateRequest

_REQUESTED: Final = tuple(
    name for name, kind in WorkloadFields.__annotations__.items() if SET_BY_COORDINATOR not in get_args(kind)
)


def deployment_of(specs: Sequence[WorkloadSpec], found: Iterable[Finding] = ()) -> DeployRequest:
    """Return the request for the workloads of one application, with what the tags of their images mean."""
    own_names = {spec.name: spec.own_name for spec in specs}
    workloads = tuple(_request_of(spec, own_names) for spec in specs)
    request = DeployRequest(app=specs[0].app, workloads=workloads, found=tuple(found))
    pulled = next((spec.pulled for spec in specs if spec.pulled and spec.pulled.every), None)
    return request if pulled is None else replace(request, every=pulled.every, timezone=pulled.timezone)


def _request_of(spec: WorkloadSpec, own_names: Mapping[str, str]) -> SubmitRequest:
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
            replace(volume, of=own_names.get(volume.of, volume.of)) if volume.of else volume
            for volume in spec.volumes
        ),
        "schedule": None if schedule is None else schedule.at,
    }
    if schedule is not None:
        fields |= {"timezone": schedule.timezone, "overlap": schedule.overlap}
    return SubmitRequest(**fields)


def renamed(request: DeployRequest, name: str) -> DeployRequest:
    """Return a request with another name for its application, or for its only workload if it has none."""
    if request.app:
        return replace(request, app=name)
    workloads = tuple(replace(workload, name=name) for workload in request.workloads)
    return replace(
        request, workloads=workloads, found=tuple(replace(one, name=name) for one in request.found or ())
    )


def unpublished(request: DeployRequest) -> DeployRequest:
    """Return a request whose workloads open no ports, at the coordinator or at their nodes."""
    workloads = (replace(workload, ports=()) for workload in request.workloads)
    return replace(request, workloads=tuple(workloads))
