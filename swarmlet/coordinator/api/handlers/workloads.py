"""Handlers for single workloads and their replicas."""

from __future__ import annotations

from collections.abc import AsyncGenerator

from swarmlet.coordinator.control import (
    paging,
)
from swarmlet.coordinator.control.listing import Listing
from swarmlet.coordinator.control.logs import replica_text, workload_lines
from swarmlet.coordinator.control.workloads import (
    interpreters,
    leased,
    one_offs,
    outputs,
    scaling,
    status,
    streams,
    submissions,
    usages,
    versions,
)
from swarmlet.coordinator.control.workloads.streams import Upgrade
from swarmlet.coordinator.http.call import Call, Nothing
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.requests import (
    AttachRequest,
    ExecRequest,
    FilesRequest,
    MigrateRequest,
    OneOffRequest,
    OutputsRequest,
    ScaleRequest,
    SteerRequest,
)
from swarmlet.model.states import FINISHED
from swarmlet.model.uploads import InterpreterList
from swarmlet.model.usage import UsageList
from swarmlet.model.versions import RollbackRequest, VersionList
from swarmlet.model.views import WorkloadView
from swarmlet.model.workload_requests import SubmitRequest


async def listing(call: Call[None]) -> Listing[WorkloadRecord]:
    """``GET /v1/workloads``."""
    page, brief = call.query.page(paging.WORKLOADS), call.query.is_brief()
    hidden = frozenset() if call.query.flag("all") else FINISHED
    return await status.listing(call.context, page, brief=brief, hidden=hidden)


async def get(call: Call[None]) -> WorkloadView:
    """``GET /v1/workloads/{ref}``."""
    view = await status.get(call.context, call.ref, call.query.goal())
    if not view.spec.pod or view.state in FINISHED:
        return view
    from swarmlet.coordinator.kube.empty_services import with_empty_services  # noqa: PLC0415 - only for pods

    return await with_empty_services(call.context, view)


async def logs(call: Call[None]) -> AsyncGenerator[bytes, None]:
    """``GET /v1/workloads/{ref}/logs``."""
    replica, wanted = call.query.replica(call.context, call.ref), call.query.output_range()
    previous = call.query.flag("previous")
    return await replica_text.text(call.context, call.ref, replica, wanted, previous=previous)


async def lines(call: Call[None]) -> AsyncGenerator[bytes, None]:
    """``GET /v1/workloads/{ref}/lines``."""
    replica, wanted = call.query.replica(call.context, call.ref), call.query.output_range()
    return await workload_lines.lines(call.context, call.ref, replica, wanted, parts=call.query.flag("parts"))


async def port(call: Call[None]) -> Upgrade:
    """``GET /v1/workloads/{ref}/port``."""
    replica, number = call.query.replica(call.context, call.ref), call.query.number("port", 1, 65535)
    return await streams.port(call.context, call.ref, number, replica)


async def worker(call: Call[None]) -> Upgrade:
    """``GET /v1/workloads/{ref}/worker``."""
    return await leased.worker(call.context, call.ref, call.query.replica(call.context, call.ref))


async def renew(call: Call[Nothing]) -> WorkloadView:
    """``POST /v1/workloads/{ref}/renew``."""
    return await leased.renew(call.context, call.ref)


async def all_usage(call: Call[None]) -> UsageList:
    """``GET /v1/usage``."""
    return await usages.usage(call.context)


async def usage(call: Call[None]) -> UsageList:
    """``GET /v1/workloads/{ref}/usage``."""
    return await usages.usage(call.context, call.ref)


async def execute(call: Call[ExecRequest]) -> Upgrade:
    """``POST /v1/workloads/{ref}/exec``."""
    return await streams.execute(call.context, call.ref, call.body)


async def one_off(call: Call[OneOffRequest]) -> WorkloadView:
    """``POST /v1/workloads/{ref}/one-off``."""
    return await one_offs.submit(call.context, call.ref, call.body)


async def attach(call: Call[AttachRequest]) -> Upgrade:
    """``POST /v1/workloads/{ref}/attach``."""
    return await streams.attach(call.context, call.ref, call.body)


async def files(call: Call[FilesRequest]) -> Upgrade:
    """``POST /v1/workloads/{ref}/files``."""
    return await streams.files(call.context, call.ref, call.body)


async def download(call: Call[OutputsRequest]) -> Upgrade:
    """``POST /v1/workloads/{ref}/outputs``."""
    return await outputs.download(call.context, call.ref, call.body)


async def submit(call: Call[SubmitRequest]) -> WorkloadView:
    """``POST /v1/workloads``."""
    return await submissions.submit(call.context, call.body)


async def scale(call: Call[ScaleRequest]) -> WorkloadView:
    """``POST /v1/workloads/{ref}/scale``."""
    return await scaling.scale(call.context, call.ref, call.body.replicas)


async def restart(call: Call[Nothing]) -> WorkloadView:
    """``POST /v1/workloads/{ref}/restart``."""
    return await scaling.restart(call.context, call.ref)


async def steer(call: Call[SteerRequest]) -> WorkloadView:
    """``POST /v1/workloads/{ref}/update``."""
    return await scaling.steer(call.context, call.ref, call.body.action)


async def migrate(call: Call[MigrateRequest]) -> WorkloadView:
    """``POST /v1/workloads/{ref}/migrate``."""
    return await scaling.migrate(call.context, call.ref, call.body)


async def trigger(call: Call[Nothing]) -> WorkloadView:
    """``POST /v1/workloads/{ref}/trigger``."""
    return await scaling.trigger(call.context, call.ref)


async def retry(call: Call[Nothing]) -> WorkloadView:
    """``POST /v1/workloads/{ref}/retry``."""
    return await submissions.retry(call.context, call.ref)


async def stop(call: Call[Nothing]) -> WorkloadView:
    """``POST /v1/workloads/{ref}/stop``."""
    return await submissions.stop(call.context, call.ref)


async def rebalance(call: Call[Nothing]) -> WorkloadView:
    """``POST /v1/workloads/{ref}/rebalance``."""
    return await scaling.rebalance(call.context, call.ref)


async def list_interpreters(call: Call[SubmitRequest]) -> InterpreterList:
    """``POST /v1/interpreters``."""
    return await interpreters.listing(call.context, call.body)


async def list_versions(call: Call[None]) -> VersionList:
    """``GET /v1/workloads/{ref}/versions``."""
    return await versions.listing(call.context, call.ref)


async def roll_back(call: Call[RollbackRequest]) -> WorkloadView:
    """``POST /v1/workloads/{ref}/rollback``."""
    return await versions.roll_back(call.context, call.ref, call.body)
