"""Lets an app keep its domains and its schedules of backups and pulls through a restore.

The schedule of the backup could turn backups off or delete some, and its domains could reopen a removed name.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterable, Iterator, Mapping

from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.deployments import backup_schedules, deploy
from swarmlet.coordinator.control.deployments.stored_requests import deployed
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.transfers.restore_plans import current_workload
from swarmlet.errors import SwarmletError
from swarmlet.model.names import few
from swarmlet.model.requests import DeployRequest
from swarmlet.model.warning_classes import Harmless, WarningText
from swarmlet.model.workload import WorkloadFields, WorkloadSpec, with_current_domains, with_schedule_of
from swarmlet.model.workload_requests import SubmitRequest


async def checked(context: Context, request: DeployRequest) -> tuple[DeployRequest, list[WorkloadSpec]]:
    """Return the request of a backup with the settings that its app has now, and its workloads."""
    rows = deployed(context.services.cluster, request)
    now = {name: row.spec for name, row in rows.items()}
    request = replace(request, workloads=tuple(_with_schedule(one, now) for one in request.workloads))
    request = backup_schedules.unified(request, rows.values())
    if rows and request.app:  # the deployment gives its workloads the app's schedule
        request = replace(request, every=UNSET, timezone=UNSET)
    whole = replace(
        request,
        workloads=tuple(with_current_domains(one, now.get(one.name, one)) for one in request.workloads),
    )
    if whole != request:
        with contextlib.suppress(SwarmletError):  # the old version cannot have them, which gives a warning
            return whole, await deploy.checked_specs(context, whole)
        workloads = (_without_removed_domains(one, now.get(one.name, one)) for one in request.workloads)
        request = replace(request, workloads=tuple(workloads))
    return request, await deploy.checked_specs(context, request)


def _without_removed_domains(workload: SubmitRequest, current: WorkloadFields) -> SubmitRequest:
    """Return a workload with today's settings of those of its domains that it still has."""
    places = {(one.name, one.path) for one in workload.domains or ()}
    kept = tuple(one for one in current.domains or () if (one.name, one.path) in places)
    return with_current_domains(workload, replace(current, domains=kept or UNSET))


def _with_schedule(workload: SubmitRequest, now: Mapping[str, WorkloadSpec]) -> SubmitRequest:
    own = now.get(workload.name)
    if workload.backup and workload.backup.schedule:  # today's schedule may be at another workload of the app
        specs = [*filter(None, (own, *now.values()))]
        own = max(specs, key=lambda spec: bool(spec.backup and spec.backup.schedule), default=None)
    return with_schedule_of(workload, own) if own else workload


def domain_warnings(cluster: ClusterState, specs: Iterable[WorkloadSpec]) -> Iterator[WarningText]:
    """Yield a warning for each workload whose restored version lacks a domain that it has now."""
    for spec in specs:
        if row := current_workload(cluster, spec):
            now, then = ({one.name for one in each.domains or ()} for each in (row.spec, spec))
            if names := now - then:
                yield Harmless.FAILS_OPENLY.note(
                    f"{spec.own_name} loses the domain {few(sorted(names), 3)}, because its current domains"
                    " do not work with the restored version"
                )
