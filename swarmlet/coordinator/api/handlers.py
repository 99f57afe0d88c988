"""Passes a request to its operation: by ``Operation``, or by a function where a query has to be read."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import aclosing
from functools import cache, partial
from importlib import import_module
from typing import Any

import msgspec

from swarmlet.coordinator.control import (
    cluster,
    contents,
    coordinators,
    events,
    node_metrics,
    nodes,
    paging,
    pairings,
    problems,
    tokens,
    volumes,
)
from swarmlet.coordinator.control.contents import MOST_BYTES, Download, Incoming
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.deployments import backups_before, deploy
from swarmlet.coordinator.control.listing import Listing
from swarmlet.coordinator.control.logs import node_lines, replica_text, workload_lines
from swarmlet.coordinator.control.workloads import (
    leased,
    status,
    streams,
    usages,
)
from swarmlet.coordinator.control.workloads.streams import Upgrade
from swarmlet.coordinator.http.call import Call, Nothing, Query
from swarmlet.coordinator.joining.pairings import Pairing
from swarmlet.coordinator.mesh.node_events import Happening
from swarmlet.coordinator.store import objects
from swarmlet.coordinator.store.audit import AuditRecord
from swarmlet.errors import Code, error, invalid_request
from swarmlet.model.backups import (
    BackupList,
    FetchRequest,
    RestoreOptions,
    TransferList,
    UploadView,
)
from swarmlet.model.constraints import Constraint, parse_constraint
from swarmlet.model.coordinators import CoordinatorList
from swarmlet.model.deployment_view import DeploymentView, FetchLine
from swarmlet.model.fleets import DeviceState, FleetView
from swarmlet.model.objects import ObjectList, ObjectsRequest
from swarmlet.model.pasted_file import PastedFile, TranslationView
from swarmlet.model.problems import ProblemList
from swarmlet.model.records import NodeRecord, TokenRecord, WorkloadRecord
from swarmlet.model.requests import (
    AvailabilityRequest,
    DeployRequest,
    PairingRequest,
    RevokeRequest,
)
from swarmlet.model.states import FINISHED
from swarmlet.model.text import printable
from swarmlet.model.uploads import ContentView
from swarmlet.model.usage import HistoryView, WorkloadHistoryView
from swarmlet.model.views import (
    ClusterView,
    NodeView,
    TokenView,
    WorkloadView,
)
from swarmlet.model.volume_list import VolumeList


class Operation(msgspec.Struct, frozen=True):
    """A handler that calls a function with the context, the parameters of the path, and the body, if any.

    Attributes:
        function: The function. One that few clusters need is given by its name below ``control/``, and is
            imported at its first call.
        field: The field of the body that the function takes in place of the whole body.
    """

    function: Callable[..., Awaitable[Any]] | str
    field: str = ""

    def loaded(self) -> Callable[..., Awaitable[Any]]:
        """Return the function."""
        if not isinstance(self.function, str):
            return self.function
        module, _, name = f"swarmlet.coordinator.control.{self.function}".rpartition(".")
        function: Callable[..., Awaitable[Any]] = getattr(import_module(module), name)
        return function

    def __call__(self, call: Call[Any]) -> Awaitable[Any]:
        """Call the function for a request."""
        arguments: list[object] = [*call.params.values()]
        if not isinstance(call.body, Nothing | None):
            arguments.append(getattr(call.body, self.field) if self.field else call.body)
        return self.loaded()(call.context, *arguments)


async def list_problems(call: Call[None]) -> ProblemList:
    """``GET /v1/problems``."""
    return await problems.listing(call.context, with_dismissed=call.query.flag("all"))


async def dismiss_problem(call: Call[Nothing]) -> ProblemList:
    """``POST /v1/problems/{id}/dismissal``."""
    return await problems.dismiss(call.context, call.params["id"], undo=False)


async def restore_problem(call: Call[Nothing]) -> ProblemList:
    """``DELETE /v1/problems/{id}/dismissal``."""
    return await problems.dismiss(call.context, call.params["id"], undo=True)


async def description(_call: Call[None]) -> msgspec.Raw:
    """``GET /v1/openapi.json``."""
    return await asyncio.to_thread(_document)


@cache
def _document() -> msgspec.Raw:
    from swarmlet.coordinator.api import openapi  # noqa: PLC0415 - it imports the routes, and few ask for it

    return msgspec.Raw(msgspec.json.encode(openapi.document()))


async def set_pairing(call: Call[PairingRequest]) -> ClusterView:
    """``POST /v1/cluster/pairing``."""
    return await cluster.set_pairing(call.context, on=call.body.on)


async def list_events(call: Call[None]) -> Listing[Happening]:
    """``GET /v1/events``."""
    limit, after = call.query.number("limit", 1, paging.MOST_RECORDS), call.query.number("after", 0, 2**62)
    return await events.listing(call.context, limit, after, with_work=call.query.flag("work"))


async def audit(call: Call[None]) -> Listing[AuditRecord]:
    """``GET /v1/audit``."""
    page, before = call.query.page(paging.RECORDS, paging.MOST_RECORDS), call.query.number("before", 1, 2**62)
    everything, verify = call.query.flag("all"), call.query.flag("verify", default=True)
    if call.query.flag("people") or "about" in call.query:
        from swarmlet.coordinator.control import changes  # noqa: PLC0415 - when somebody looks

        return await changes.listing(call.context, page, call.query.get("about", ""))
    return await events.audit(call.context, page, before, everything=everything, verify=verify)


async def list_pairings(call: Call[None]) -> Listing[Pairing]:
    """``GET /v1/pairings``."""
    return await pairings.listing(call.context, call.query.page(paging.PAIRINGS))


async def list_tokens(call: Call[None]) -> Listing[TokenRecord]:
    """``GET /v1/tokens``."""
    return await tokens.listing(call.context, call.query.page(paging.TOKENS), brief=call.query.is_brief())


async def revoke_token(call: Call[RevokeRequest]) -> TokenView:
    """``POST /v1/tokens/{jti}/revoke``."""
    return await tokens.revoke(call.context, call.params["jti"], cascade=call.body.cascade)


async def list_nodes(call: Call[None]) -> Listing[NodeRecord]:
    """``GET /v1/nodes``."""
    page, with_past = call.query.page(paging.NODES), call.query.flag("all")
    return await nodes.listing(
        call.context, page, _conditions(call.query), brief=call.query.is_brief(), with_past=with_past
    )


async def remove_node(call: Call[Nothing]) -> NodeView:
    """``DELETE /v1/nodes/{ref}``."""
    block, leave_volumes = call.query.flag("block"), call.query.flag("leave-volumes")
    return await nodes.remove(call.context, call.ref, block=block, leave_volumes=leave_volumes)


async def set_availability(call: Call[AvailabilityRequest]) -> NodeView:
    """``POST /v1/nodes/{ref}/availability``."""
    availability, leave_volumes = call.body.availability, call.body.leave_volumes
    return await nodes.set_availability(call.context, call.ref, availability, leave_volumes=leave_volumes)


async def node_history(call: Call[None]) -> HistoryView:
    """``GET /v1/nodes/{ref}/history``."""
    return await node_metrics.history(call.context, call.ref, week=_is_week(call.query))


async def workload_history(call: Call[None]) -> WorkloadHistoryView:
    """``GET /v1/workloads/{ref}/history``."""
    return await usages.history(call.context, call.ref, week=_is_week(call.query))


def _is_week(query: Query) -> bool:
    span = query.get("span", "hour")
    if span not in {"hour", "week"}:
        raise invalid_request(f"span is {span[:40]!r}: it must be hour or week", "span=hour")
    return span == "week"


async def agent_lines(call: Call[None]) -> AsyncGenerator[bytes, None]:
    """``GET /v1/nodes/{ref}/lines``."""
    wanted = call.query.output_range()
    return _begin_at_once(await node_lines.lines(call.context, call.ref, wanted), follows=wanted.follow)


async def _begin_at_once(
    chunks: AsyncGenerator[bytes, None], *, follows: bool
) -> AsyncGenerator[bytes, None]:
    """Yield chunks; for a follower first an empty one, which sends the headers before any output."""
    async with aclosing(chunks):
        if follows:
            yield b""
        async for chunk in chunks:
            yield chunk


def _conditions(query: Query) -> list[Constraint]:
    """Return the conditions for listed nodes, in the syntax of placement constraints.

    Raises:
        SwarmletError: ``SWL-608`` for a text that is no condition.
    """
    try:
        return [parse_constraint(text) for text in query.get("where", "").split(",") if text.strip()]
    except ValueError as fault:
        raise invalid_request(f"where: {fault}", "--where room==lab") from None


async def remove_coordinator(call: Call[Nothing]) -> CoordinatorList:
    """``DELETE /v1/coordinators/{name}``."""
    return await coordinators.remove(call.context, call.params["name"], call.query.get("by"))


async def list_workloads(call: Call[None]) -> Listing[WorkloadRecord]:
    """``GET /v1/workloads``."""
    page, brief = call.query.page(paging.WORKLOADS), call.query.is_brief()
    hidden = frozenset() if call.query.flag("all") else FINISHED
    node, app = (call.query.get(name, "")[:255] for name in ("node", "app"))
    return await status.listing(call.context, page, brief=brief, hidden=hidden, node=node, app=app)


async def get_workload(call: Call[None]) -> WorkloadView:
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
    chunks = await replica_text.text(call.context, call.ref, replica, wanted, previous=previous)
    return _begin_at_once(chunks, follows=wanted.follow)


async def lines(call: Call[None]) -> AsyncGenerator[bytes, None]:
    """``GET /v1/workloads/{ref}/lines``."""
    replica, wanted = call.query.replica(call.context, call.ref), call.query.output_range()
    parts = call.query.flag("parts")
    chunks = await workload_lines.lines(call.context, call.ref, replica, wanted, parts=parts)
    return _begin_at_once(chunks, follows=wanted.follow)


async def port(call: Call[None]) -> Upgrade:
    """``GET /v1/workloads/{ref}/port``."""
    replica, number = call.query.replica(call.context, call.ref), call.query.number("port", 1, 65535)
    return await streams.port(call.context, call.ref, number, replica)


async def worker(call: Call[None]) -> Upgrade:
    """``GET /v1/workloads/{ref}/worker``."""
    return await leased.worker(call.context, call.ref, call.query.replica(call.context, call.ref))


async def apply_deployment(call: Call[DeployRequest]) -> DeploymentView:
    """``POST /v1/deployments``."""
    if call.body.copies and not call.body.dry_run:
        raise invalid_request(
            "this endpoint does not copy volumes", "send the request to  POST /v1/deployments/copies"
        )
    deploy.refuse_unknown_volumes(call.body)
    return await backups_before.apply(call.context, call.body)


async def start_app(call: Call[Nothing]) -> DeploymentView:
    """``POST /v1/applications/{name}/start``."""
    from swarmlet.coordinator.control.deployments import app_lifecycle  # noqa: PLC0415 - rarely needed

    return await app_lifecycle.start(call.context, call.params["name"][:255])


async def remove_app(call: Call[Nothing]) -> DeploymentView:
    """``DELETE /v1/applications/{name}``."""
    from swarmlet.coordinator.control.deployments import app_lifecycle  # noqa: PLC0415 - rarely needed

    return await app_lifecycle.remove(call.context, call.params["name"][:255])


async def get_fleet(call: Call[None]) -> FleetView:
    """``GET /v1/fleets/{name}``."""
    from swarmlet.coordinator.control.fleets import status as fleets  # noqa: PLC0415 - for fleets alone

    words, limit = call.query.get("state", ""), call.query.number("limit", 0, paging.MOST_RECORDS * 100)
    if unknown := {*filter(None, words.split(","))} - {"all", *DeviceState}:
        raise invalid_request(
            f"state is {min(unknown)[:40]!r}", f"use all, or some of {', '.join(DeviceState)}"
        )
    states = {
        one for one in DeviceState if not {one, "all"}.isdisjoint(words.split(","))
    } or fleets.NOT_RUNNING
    limit, where = (
        fleets.USUAL_LIMIT if limit is None else limit,
        [one.text for one in _conditions(call.query)],
    )
    return await fleets.get(call.context, call.params["name"], states, limit, where)


async def translate(call: Call[PastedFile]) -> TranslationView:
    """``POST /v1/deployments/translation``."""
    from swarmlet.coordinator.control.deployments.translation import translation  # noqa: PLC0415 - loads yaml

    return await translation(call.context, call.body, partial(_usable_objects, call.context))


async def fetch_images(call: Call[DeployRequest]) -> AsyncGenerator[bytes, None]:
    """``POST /v1/deployments/images``."""
    return _encoded(await deploy.fetch(call.context, call.body))


async def _encoded(lines: AsyncGenerator[FetchLine, None]) -> AsyncGenerator[bytes, None]:
    async with aclosing(lines):
        async for line in lines:
            yield msgspec.json.encode(line) + b"\n"


async def list_objects(call: Call[Any]) -> ObjectList:
    """``GET /v1/namespaces/{name}/objects``: the objects that pods can use; with ``prune`` what it leaves."""
    return await _usable_objects(call.context, call.params["name"], prune=call.query.flag("prune"))


async def _usable_objects(context: Context, namespace: str, *, prune: bool = False) -> ObjectList:
    """Return the objects of a namespace that pods can use."""
    if not await context.reader.read(objects.has_any, namespace):
        return ObjectList()
    from swarmlet.coordinator.kube import deploys  # noqa: PLC0415 - most clusters never need it

    return await deploys.usable(context, namespace, prune=prune)


async def deploy_objects(call: Call[ObjectsRequest]) -> DeploymentView:
    """``POST /v1/namespaces/{name}/objects``: store objects and deploy their workloads, all or none."""
    from swarmlet.coordinator.kube import deploys  # noqa: PLC0415 - as above

    return await deploys.deploy(call.context, call.params["name"], call.body)


async def prune_objects(call: Call[Nothing]) -> ObjectList:
    """``DELETE /v1/namespaces/{name}/objects``: remove what ``--prune`` would; return what pods can use."""
    await call.context.services.remove_objects(call.context, call.params["name"])
    return await list_objects(call)


async def add_content(call: Call[Incoming]) -> ContentView:
    """``PUT /v1/content/{digest}``."""
    offset, size = (call.query.number(name, 0, contents.MOST_BYTES) for name in ("offset", "size"))
    return await contents.add(call.context, call.params["digest"], offset or 0, size, call.body)


async def remove_volume(call: Call[Nothing]) -> VolumeList:
    """``DELETE /v1/nodes/{ref}/volumes/{workload}/{replica}/{name}``."""
    workload, number, name = (call.params[part] for part in ("workload", "replica", "name"))
    if not number.isdecimal():
        raise error(Code.VOLUME_NOT_FOUND, name=f"{name} of replica {number[:20]} of {workload}")
    return await volumes.remove(call.context, call.ref, (workload, int(number), name))


async def list_volumes(call: Call[None]) -> VolumeList:
    """``GET /v1/volumes``."""
    fleets = volumes.Fleets.MEASURED if call.query.flag("fleets", default=True) else volumes.Fleets.LEFT_OUT
    return await volumes.listing(call.context, call.query.get("node", "")[:255], fleets)


async def list_backups(call: Call[None]) -> BackupList:
    """``GET /v1/folders/{ref}/backups``."""
    from swarmlet.coordinator.control.restores import from_backups  # noqa: PLC0415 - rarely needed

    request = FetchRequest(folder=call.ref[:255], node=call.query.get("node", "")[:255])
    return await from_backups.listing(call.context, request)


async def download_backup(call: Call[None]) -> Download:
    """``GET /v1/folders/{ref}/backups/{name}``."""
    from swarmlet.coordinator.control.restores import downloads  # noqa: PLC0415 - as above

    request = FetchRequest(folder=call.ref[:255], node=call.query.get("node", "")[:255])
    return await downloads.download(call.context, call.params["name"], request)


async def upload_backup(call: Call[Incoming]) -> UploadView:
    """``PUT /v1/restores/uploads/{name}``."""
    from swarmlet.coordinator.control.restores import from_backups  # noqa: PLC0415 - as above

    offset, size = (call.query.number(name, 0, MOST_BYTES) for name in ("offset", "size"))
    return await from_backups.add_upload(call.context, _file_name(call), offset or 0, size, call.body)


async def restore_upload(call: Call[RestoreOptions]) -> TransferList:
    """``POST /v1/restores/uploads/{name}``."""
    from swarmlet.coordinator.control.restores import from_backups  # noqa: PLC0415 - as above

    return await from_backups.from_upload(call.context, _file_name(call), call.body)


def _file_name(call: Call[Any]) -> str:
    return printable(call.params["name"], 100)


async def authority(call: Call[None]) -> AsyncGenerator[bytes, None]:
    """``GET /v1/ca``."""
    reach = call.context.services.reach()
    text = call.context.services.local_authority() if reach is None else reach.certificate

    async def once() -> AsyncGenerator[bytes, None]:
        yield text.encode()

    return once()
