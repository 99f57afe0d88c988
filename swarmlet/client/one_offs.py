"""Runs one command as a service would run, also before the service's first start."""

from __future__ import annotations

import contextlib
import dataclasses
from collections.abc import Iterator, Sequence
from functools import partial

from msgspec.structs import replace

from swarmlet.client import applications, wait
from swarmlet.client.api import Api
from swarmlet.client.deploy import plan as deploying
from swarmlet.client.deploy.options import DeployOptions
from swarmlet.client.polling import wait_until
from swarmlet.client.reporter import Reporter
from swarmlet.errors import Code, SwarmletError, error, usage_error
from swarmlet.model.causes import CauseKind, cause_of
from swarmlet.model.fleets import AT_NODE
from swarmlet.model.in_place import sources_of
from swarmlet.model.names import few, to_node_name
from swarmlet.model.requests import OneOffRequest
from swarmlet.model.states import WorkloadState
from swarmlet.model.views import WorkloadView
from swarmlet.model.warning_classes import Harmless
from swarmlet.model.workload_requests import SubmitRequest


@contextlib.contextmanager
def created(api: Api, ref: str, request: OneOffRequest, reporter: Reporter) -> Iterator[WorkloadView]:
    """Yield a task whose container waits for a client, and stop it if the block fails.

    Raises:
        SwarmletError: There is no such service, no node takes the task, or its container cannot be created.
    """
    item = api.workloads.one_off(_deployed(api, ref, reporter, no_deps=request.no_deps), request)
    try:
        yield _until_created(api, item, reporter)
    except BaseException:
        with contextlib.suppress(SwarmletError):
            api.workloads.stop(item.workload_id)
        raise


def _until_created(api: Api, item: WorkloadView, reporter: Reporter) -> WorkloadView:
    said = {""}

    def look() -> WorkloadView:
        now = api.workloads.get(item.workload_id)
        if now.state is WorkloadState.STARTING and now.reason not in said:
            said.add(now.reason)
            reporter.say(f"{now.name}: {now.reason}")
        return now

    item = wait_until(
        look,
        lambda now: now.state is not WorkloadState.STARTING or cause_of(now).kind == CauseKind.BLOCKED,
        timeout_s=None,
        late=partial(wait.late, 0),
        say=reporter.say,
    )
    if item.state is WorkloadState.PENDING:
        raise error(Code.NONE_RUNS, workload=item.name, detail=f"no node can run the command: {item.reason}")
    if item.state is not WorkloadState.RUNNING:
        raise wait.not_started(item) or error(Code.NONE_RUNS, workload=item.name, detail=item.reason)
    return item


def _deployed(api: Api, ref: str, reporter: Reporter, *, no_deps: bool) -> str:
    """Return the name of a service; first deploy the Compose file of this folder if that has not started."""
    item = _found(api, ref)
    if item is not None and (item.is_fleet or AT_NODE in ref):
        return ref
    if item is not None and item.wanted and item.state is not WorkloadState.STOPPED:
        return item.workload_id
    app, _, name = ref.rpartition("/")
    plan = _plan_here(api, item, reporter)
    if plan is None or app not in {"", plan.requests[0].app}:
        if item and item.spec.together and item.spec.together.after and not no_deps:
            reporter.warn(
                Harmless.ADVICE.note(
                    f"{item.name} is stopped; to start its dependencies, run this command in its project's"
                    " folder"
                )
            )
        return ref
    request = plan.requests[0]
    services = {one.name or "": one for one in request.workloads}
    if service := services.get(to_node_name(name) or ""):
        _deploy_for(plan, service, set() if no_deps else _needed_by(service, request.workloads))
        return f"{request.app}/{service.name}"
    if item is None:
        detail = f"{request.app} has no service {name[:63]}; its services are {few([*services], 12)}"
        raise usage_error(
            detail, "specify one of these services; for a service in a profile, set COMPOSE_PROFILES"
        )
    return ref


def _plan_here(api: Api, earlier: WorkloadView | None, reporter: Reporter) -> deploying.Plan | None:
    """Return the plan of this folder's Compose file, if there is one; what was mounted in place stays so."""
    members = (
        applications.members([earlier.spec.app], api, ended=True) if earlier and earlier.spec.app else []
    )
    newest = {one.spec.name: one.spec for one in sorted(members, key=lambda one: one.created_ms)}
    try:
        return deploying.plan(api, (), DeployOptions(in_place=bool(sources_of(newest.values()))), reporter)
    except SwarmletError as failure:
        if failure.code != Code.USAGE:
            raise
        return None


def _deploy_for(plan: deploying.Plan, service: SubmitRequest, needed: set[str]) -> None:
    """Deploy a plan with replicas only for the ``needed`` workloads, and wait until a service could start."""
    request = plan.requests[0]
    idle = tuple(one.name or "" for one in request.workloads if one.name not in needed)
    plan = dataclasses.replace(plan, requests=(replace(request, idle=idle),))
    starts = f"starting only {few(sorted(needed), 5)}" if needed else "starting no other service"
    plan.reporter.say(f"deploying {request.app} and {starts}; to start the rest, run  stratoswarm deploy")
    followed = {service.name, *needed} if needed else set()  # the service says which tasks have to succeed
    changes = deploying.apply(plan).items
    deploying.until_running(plan, (one for one in changes if one.name.rpartition("/")[2] in followed))


def _found(api: Api, ref: str) -> WorkloadView | None:
    try:
        return api.workloads.get(ref)
    except SwarmletError as failure:
        if failure.code != Code.WORKLOAD_NOT_FOUND:
            raise
        return None


def _needed_by(service: SubmitRequest, workloads: Sequence[SubmitRequest]) -> set[str]:
    """Return the names of the workloads that a service depends on, also by way of others."""
    by_name = {name: one for one in workloads if one.together for name in one.together.names}
    needed, left = set[str](), [service]
    while left:
        together = left.pop().together
        others = (by_name[name] for name in (together.after if together else ()) if name in by_name)
        left += (new := [one for one in others if one.name not in needed])
        needed.update(one.name or "" for one in new)
    return needed
