"""Checks every name in a request: the one place that asks whether the sender may use it.

The role of a route allows all names to people of the whole cluster. For people of a part,
``reference_rules.py`` decides. The server checks each request here, and so does each operation for the
workloads that it has completed, also for kubectl.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable

from swarmlet.coordinator.control.access import references
from swarmlet.coordinator.control.access.privileged_apps import refuse_privileged
from swarmlet.coordinator.control.access.reference_rules import RULES, Part
from swarmlet.coordinator.control.access.references import Class, Reference
from swarmlet.coordinator.control.access.roles import Access, Role
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.state.backup_folders import scheduled_folders
from swarmlet.coordinator.store import backup_records
from swarmlet.errors import invalid_request
from swarmlet.model.in_place import sources_of
from swarmlet.model.offsite import is_offsite
from swarmlet.model.workload import WorkloadSpec


async def permitted(
    context: Context, specs: Collection[WorkloadSpec], *, is_repeated: bool = False
) -> list[WorkloadSpec]:
    """Return workloads as their sender may run them; one that ``is_repeated`` is in its application already.

    Raises:
        SwarmletError: ``SWL-608``: one names what the sender may not use.
    """
    refuse_in_place(context.access, specs)
    refuse_offsite(context.access, specs)
    refuse_privileged(context, specs)
    _refuse_cloud_metadata(context.access, specs)
    granted = {Class.APPLICATION, Class.NEIGHBOUR} if is_repeated else set()
    named = (reference for spec in specs for reference in references.in_spec(spec))
    await check_names(context, (reference for reference in named if reference.kind not in granted))
    return [context.services.allowed(spec) for spec in specs]


def refuse_in_place(access: Access, specs: Iterable[WorkloadSpec]) -> None:
    """Refuse workloads with folders in place, unless an administrator sends them at the local socket.

    Raises:
        SwarmletError: ``SWL-608``.
    """
    if not (access.is_local and access.role is Role.ADMIN) and sources_of(specs):
        raise invalid_request(
            "only an administrator on the coordinator's local socket may mount folders with --in-place",
            "run the command on the machine that has the folders",
        )


def refuse_offsite(access: Access, specs: Iterable[WorkloadSpec]) -> None:
    """Refuse to change or enter the workloads of the off-site copies, unless an administrator does.

    Raises:
        SwarmletError: ``SWL-608``.
    """
    if access.role < Role.ADMIN and any(map(is_offsite, specs)):
        raise invalid_request(
            "only an administrator may change or access the workloads that make off-site copies",
            "ask an administrator",
        )


def _refuse_cloud_metadata(access: Access, specs: Iterable[WorkloadSpec]) -> None:
    """Keep a restricted user from the metadata service, which has the machine's role and its join token."""
    if access.scope and any(spec.cloud_metadata for spec in specs):
        raise invalid_request(
            "a restricted user may not give a workload access to the cloud's metadata service",
            "remove cloud_metadata, or ask an administrator",
        )


async def check_names(context: Context, named: Iterable[Reference]) -> None:
    """Refuse names that the sender may not use.

    Raises:
        SwarmletError: ``SWL-608``.
    """
    scope, cluster = context.access.scope, context.services.cluster
    if not scope:
        return
    named, folders = list(named), frozenset[str]()
    if any(reference.kind is Class.FOLDER for reference in named):
        folders = await context.reader.read(backup_records.folders) | scheduled_folders(cluster.whole)
    part = Part(cluster, scope, folders)
    for reference in named:
        if objection := RULES[reference.kind](part, reference):
            subject = reference.spec.own_name if reference.spec else "this request"
            detail = f"{subject} {objection.reason}, and a user who is restricted to {scope} cannot do that"
            raise invalid_request(detail, objection.hint)
