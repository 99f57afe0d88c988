"""Creates a task that runs one command with the image, variables, volumes and network of a service.

It is no member of the service's application, so no deployment, backup or move meets it.
"""

from __future__ import annotations

import secrets
from typing import Final

import msgspec
from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.coordinator.control import lookup
from swarmlet.coordinator.control.access.name_checks import permitted
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.deployments.applications import pool_of
from swarmlet.coordinator.control.secrets import with_secrets
from swarmlet.coordinator.control.workloads.submissions import create
from swarmlet.coordinator.feasibility.user_scopes import kept_within
from swarmlet.coordinator.scheduling.colocation import best_place, current_seat, members_of
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.dependencies import Dependencies
from swarmlet.coordinator.state.devices import DeviceView
from swarmlet.coordinator.state.lost_volumes import error_of, loss_on
from swarmlet.coordinator.state.names import is_over, shown_name
from swarmlet.errors import invalid_request
from swarmlet.model.assignment_size import fits
from swarmlet.model.fleets import KEPT_OF_EACH
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.requests import OneOffRequest
from swarmlet.model.spec import ContainerOptions, Mode, Together
from swarmlet.model.update_policy import UpdatePolicy
from swarmlet.model.views import WorkloadView
from swarmlet.model.workload import (
    ONE_OFF_COMMAND,
    Assignment,
    OneOff,
    OnPartition,
    Resources,
    RestartPolicy,
    WorkloadSpec,
    for_node,
)

#: What makes a service of a workload, and what a single run has in its place.
_SINGLE_RUN: Final = {
    "mode": Mode.BATCH, "replicas": 1, "restart": RestartPolicy.NEVER, "retries": 0, "parallel": None,
    "deadline_s": None, "schedule": None, "on_partition": OnPartition.KEEP, "update": UpdatePolicy(),
    "port": None, "ports": (), "health": None, "backup": UNSET, "before": UNSET, "pull": UNSET,
    "app": "", "service": UNSET, "together": UNSET, "outputs": UNSET, "outputs_keep_s": UNSET,
    "pod": UNSET, "domains": UNSET, "proxy": UNSET,
}  # fmt: skip


async def submit(context: Context, ref: str, request: OneOffRequest) -> WorkloadView:
    """Create the task; its container starts when the sender attaches to it.

    Raises:
        SwarmletError: ``SWL-608``: the workload is no container, its data moves, or the task is too large.
    """
    row, cluster = lookup.workload(context, ref), context.services.cluster
    name, workload_id = shown_name(cluster, row.spec), secrets.token_hex(8)
    if not row.spec.kind.needs_engine or row.spec.one_off:
        raise invalid_request(f"{name} is not a container service", f"stratoswarm exec {name} -- COMMAND")
    if hold := cluster.whole.holds.get(row.workload_id):
        raise invalid_request(f"{name} is busy: {hold}", "try again when that has finished")
    node_uid = _find_named_node(cluster, row, request.replica)
    has_own_volumes = bool(node_uid) and (row.is_on_device or row.spec.mode is Mode.DAEMON)
    # The task would make an empty volume, which the service would then take for its own.
    if has_own_volumes and (loss := loss_on(cluster, row, 0, node_uid)):
        raise error_of(cluster, loss)
    (service,) = await permitted(context, [cluster.whole_spec(row.workload_id)], is_repeated=True)
    one_off = OneOff(
        service.name,
        service.app,
        _place(cluster, row, request),
        request.terminal and not request.detach,
        request.detach or UNSET,
        node_uid if has_own_volumes else UNSET,
    )
    constraints = (f"id=={node_uid}",) if node_uid else _node_constraint(cluster, row)
    spec = replace(
        _as_asked(await with_secrets(context.reader, service), request),
        **_SINGLE_RUN,
        name=f"{service.own_name[:50]}-run-{workload_id[:6]}",
        constraints=(*service.constraints, *constraints),
        resources=Resources(gpus=service.resources.gpus),  # the service has taken the room of its limits
        pulled=service.pulled and replace(service.pulled, every="", since_ms=0),
        one_off=one_off,
        logs=KEPT_OF_EACH if request.detach else None,
    )
    spec = kept_within(context.access.scope, spec) if context.access.scope else spec
    if not fits(Assignment(workload_id * 2, workload_id, 0, 1, for_node(spec))):
        raise invalid_request(
            f"the command is too long together with the variables of {name}", "pipe the command into  sh"
        )
    return await create(context, workload_id, spec, context.intent(request, secret=True))


def _as_asked(service: WorkloadSpec, request: OneOffRequest) -> WorkloadSpec:
    """Return a service with what a request replaces; the arguments are sealed with the variables."""
    options = service.container or ContainerOptions()
    command = request.command if request.command or request.entrypoint else service.command
    inherited = {
        name: secret for name, secret in (service.secret_env or {}).items() if name not in request.env
    }
    return replace(
        service,
        command=command[:1],
        env={**service.env, **request.env, ONE_OFF_COMMAND: msgspec.json.encode(command).decode()},
        secret_env=inherited or UNSET,
        user=request.user or service.user,
        container=replace(options, entrypoint=request.entrypoint or options.entrypoint, numbered=False),
    )


def _place(cluster: ClusterState, row: WorkloadRecord, request: OneOffRequest) -> Together | None:
    """Return a nameless place in the application of a service, after what it needs and has not ended."""
    together = row.spec.together
    if not together:
        return None
    needed = () if request.no_deps else Dependencies(cluster, row.instance).through_tasks(row)
    after = {
        name: condition for name, condition, other in needed if other.wanted and not is_over(cluster, other)
    }
    return Together(after=after, network_of=together.network_of or together.sidecar_of)


def _find_named_node(cluster: ClusterState, row: WorkloadRecord, replica: int | None) -> str:
    """Return the uid of the device or of the replica's node that a request names, if it names one."""
    if isinstance(cluster, DeviceView):
        return cluster.device.node_uid
    if replica is None:
        return ""
    if record := cluster.latest(row.workload_id).get(replica):
        return record.node_uid
    raise invalid_request(f"{row.spec.full_name} has no replica {replica}", "stratoswarm ps")


def _node_constraint(cluster: ClusterState, row: WorkloadRecord) -> tuple[str, ...]:
    """Return the constraint for the node that has the application of a service, or would get it."""
    if not row.spec.together:
        return ()
    members = members_of(cluster, row.instance) or [row]
    seat = current_seat(cluster, row.spec.app, members)
    node = (seat and seat.node) or best_place(
        cluster, pool_of(cluster), [(one.spec, 1) for one in members]
    ).pick
    return (f"name=={node.name}",) if node else ()
