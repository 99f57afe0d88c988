"""Stores and begins operations, and goes on with those of an earlier leader.

The module of each kind has the type ``Task`` and the function ``run(context, task, job)``. A new leader calls
that function again, and ``job.read_change`` then tells it whether the operation has committed.
"""

from __future__ import annotations

import asyncio
import contextlib
from functools import partial
from importlib import import_module
from types import ModuleType
from typing import Final

import msgspec
from msgspec.structs import replace

from swarmlet.coordinator.apps.operations import Claim, Operation, OperationKind, Plan
from swarmlet.coordinator.apps.runner import Job
from swarmlet.coordinator.control.access.roles import Access, Role
from swarmlet.coordinator.control.context import Context, Services
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.backups import TransferList

#: The module below ``control/`` that carries out each kind; few coordinators need them all.
_MODULES: Final = {
    OperationKind.BACK_UP: "transfers",
    OperationKind.DEPLOY: "deployments.backups_before",
    OperationKind.USE_SHARED: "deployments.folder_switch",
    OperationKind.RESTORE: "restores.exchange",
    OperationKind.RESTORE_BACKUP: "restores.from_backups",
    OperationKind.RECOVER: "restores.recovery",
    OperationKind.MOVE: "moves",
    OperationKind.REMOVE: "deployments.volume_removal",
}
#: The kinds that users can cancel until their commit.
_CANCELLABLE: Final = frozenset(
    {OperationKind.BACK_UP, OperationKind.DEPLOY, OperationKind.RESTORE_BACKUP, OperationKind.RECOVER}
)
#: Seconds between two records of an operation that has not committed.
_RENEW_S: Final = 300
#: Seconds after its last record in which a new leader begins it again. Its app has run on meanwhile, so after
#: a longer outage it could replace data that its sender has never seen.
_STALE_S: Final = 900


def find_module(kind: OperationKind) -> ModuleType:
    """Return the module that carries out a kind of operation."""
    return import_module(f"swarmlet.coordinator.control.{_MODULES[kind]}")


async def find_repeated(context: Context) -> TransferList | None:
    """Return the operation that an earlier try of a request has begun.

    If there is none, a new leader first waits for its nodes: the checks of the request need them.
    """
    transfers = context.services.transfers
    if not transfers.jobs.find(context.key):
        await transfers.await_nodes()
    job = transfers.jobs.find(context.key)
    return TransferList(items=(job.view,)) if job else None


async def begin(
    context: Context,
    kind: OperationKind,
    name: str,
    task: msgspec.Struct,
    claim: Claim = Claim(),  # noqa: B008
) -> TransferList:
    """Lock the instances of an operation, store it, and begin it; unless an earlier try has.

    Raises:
        SwarmletError: ``SWL-572``: another operation has one of them.
    """
    return await asyncio.shield(_begin(context, kind, name, task, claim))  # a client may leave meanwhile


async def _begin(
    context: Context, kind: OperationKind, name: str, task: msgspec.Struct, claim: Claim
) -> TransferList:
    jobs, steps = context.services.transfers.jobs, context.services.transfers.steps
    if repeated := jobs.find(context.key):
        return TransferList(items=(repeated.view,))
    job = jobs.add(context.key, name, claim)
    if context.services.cluster.keeps_apps:  # else a coordinator of 0.4.0 could not read the record
        job.record = Operation(kind, context.actor)
        job.plan = Plan(context.key, context.role, msgspec.msgpack.encode(task))
    try:
        await steps.put(steps.seal_plan(job))
    except SwarmletError:
        jobs.drop(job)
        raise
    jobs.launch(job, partial(_run, context, kind, task), can_cancel=kind in _CANCELLABLE)
    return TransferList(items=(job.view,))


async def _run(context: Context, kind: OperationKind, task: msgspec.Struct, job: Job) -> None:
    steps = context.services.transfers.steps

    async def renew() -> None:
        while True:
            await asyncio.sleep(_RENEW_S)
            if not (job.has_committed or job.is_cancelled or job.is_holding):
                with contextlib.suppress(SwarmletError):  # it then ends with this leader
                    await steps.put(steps.seal_plan(job))

    renewing = asyncio.ensure_future(renew())
    try:
        await find_module(kind).run(context, task, job)
    finally:
        renewing.cancel()


async def narrow(context: Context, job: Job, task: msgspec.Struct) -> None:
    """Store a task that names what an operation has chosen, so that a new leader chooses the same."""
    steps = context.services.transfers.steps
    job.plan = job.plan and replace(job.plan, task=msgspec.msgpack.encode(task))
    await steps.put(steps.seal_plan(job))


async def cancel(context: Context, job_id: str) -> Job:
    """Ask an operation to end, and keep the next leader from beginning it again.

    Raises:
        SwarmletError: ``SWL-608``: there is no such operation, or it cannot be cancelled now.
    """
    transfers = context.services.transfers
    job = transfers.jobs.cancel(job_id)
    if job.is_cancelled and not (job.view.ended or job.has_committed):
        result = job.make_result(error(Code.TRANSFER_CANCELLED, name=job.view.name))
        await transfers.steps.put(job.make_record(result))
    return job


async def resume_all(services: Services) -> None:
    """Go on with the operations of an earlier leader; their senders were checked then."""
    jobs = services.transfers.jobs
    while jobs.interrupted:
        job, stored = jobs.interrupted.pop(0)
        jobs.launch(job, partial(_resume, services, stored))


async def _resume(services: Services, stored: Operation, job: Job) -> None:
    plan = job.plan = services.transfers.steps.unseal_plan(stored)
    if not job.has_committed:
        if services.clock.wall_ms() - plan.at_ms > _STALE_S * 1000:
            raise error(Code.TRANSFER_FORGOTTEN, name=job.view.name)
        job.view = replace(job.view, can_cancel=stored.kind in _CANCELLABLE)
        job.report("going on under a new coordinator")
        await services.transfers.await_nodes()
    context = Context.of_cluster(services, Access(stored.actor, stored.actor, Role(plan.role)), plan.key)
    task = msgspec.msgpack.decode(plan.task, type=find_module(stored.kind).Task)
    await _run(context, stored.kind, task, job)
