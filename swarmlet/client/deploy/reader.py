"""Reads the files that ``stratoswarm deploy`` names into requests, and words their faults."""

from __future__ import annotations

import contextlib
import gc
import shlex
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from msgspec import UNSET

from swarmlet.client.api import Api
from swarmlet.client.deploy import compose_project, manifest_files, outside_files
from swarmlet.client.deploy.compose_project import Project
from swarmlet.client.deploy.given_files import Given
from swarmlet.client.deploy.options import DeployOptions
from swarmlet.client.reporter import Reporter
from swarmlet.client.shells import unreplaced
from swarmlet.client.uploads import Uploads
from swarmlet.errors import Code, SwarmletError, error, usage_error
from swarmlet.manifests.budget import Budget, TooLargeError
from swarmlet.manifests.compose import convert
from swarmlet.manifests.compose.convert import Converted
from swarmlet.manifests.compose.values import parts_of, text_of
from swarmlet.manifests.deploy import scripts, sources
from swarmlet.manifests.deploy import workloads as deploy_workloads
from swarmlet.manifests.deploy.scripts import Needed
from swarmlet.manifests.document import Fault, FaultyError, Value
from swarmlet.model.requests import DeployRequest, Placing
from swarmlet.model.workload_requests import SubmitRequest

if TYPE_CHECKING:
    from swarmlet.client.deploy.manifests import Manifests

#: Problems that an error lists.
_MOST_PROBLEMS = 50
_FOR_MANIFESTS = ("namespace", "together", "spread")


def read_manifests(given: Given, options: DeployOptions, api: Api, reporter: Reporter) -> Manifests | None:
    """Return the requests of the manifests of Kubernetes that are given; ``None`` for other files.

    Raises:
        SwarmletError: ``SWL-400`` when one cannot be opened, ``SWL-405`` with the faults of all.
    """
    files = manifest_files.chosen(
        given.names, compose_project.environment_of(options), given.read, reporter.warn
    )
    if not files:
        if option := next((name for name in _FOR_MANIFESTS if getattr(options, name)), None):
            raise usage_error(f"--{option} is for manifests of Kubernetes, and none is named", "leave it out")
        return None
    from swarmlet.client.deploy.manifests import Manifests  # noqa: PLC0415 - for manifests alone

    if options.adopt:
        raise usage_error("--adopt is for Compose files, and these are manifests", "leave it out")
    name = " and ".join(map(given.shown, given.names))
    with _within_limits(name):
        manifests = Manifests(files, options, api)
    if manifests.faults:
        hint = "change that and deploy again; docs/kubectl.md lists every kind and field"
        if manifests.optional:
            first = "" if manifests.is_all_optional else "correct the rest, then  "
            hint = f"{first}{_without(given, options, manifests.optional)}  leaves out what is refused"
        raise _refused(name, manifests.faults, hint)
    for notice in manifests.notices:
        reporter.warn(f"{_place(notice, name)}: {notice.text}")
    return manifests


def read_request(
    given: Given, options: DeployOptions, api: Api, reporter: Reporter
) -> tuple[DeployRequest, Uploads]:
    """Return the request of the files that are given, and the files to upload before it.

    Warn of keys of a Compose file that have no effect here.

    Raises:
        SwarmletError: ``SWL-400`` when it cannot be opened, ``SWL-405`` with all its faults.
    """
    chosen = compose_project.choose(given.names, compose_project.environment_of(options))
    name = given.shown(chosen.paths[0])
    with _within_limits(name):
        root, faults, around, project, volumes = _read_files(chosen, given, options, api, reporter)
        root, needed, unfit = scripts.prepared(root, around.has)
        root, unread = sources.resolved(root, around)
        deployment, invalid = deploy_workloads.parse_workloads(root)
    faults = [*faults, *unfit, *unread, *invalid]
    add_packages = partial(_with_packages, api, around, reporter)
    workloads = tuple(
        _complete(workload, needed.get(workload.name), add_packages, faults)
        for workload in deployment.workloads
    )
    if faults:
        raise _refused(name, faults, _way_on(given, options, project, faults) if project else "")
    if options.prune and not deployment.app:
        detail = f"--prune ends what belongs to the same app, and {name} names none"
        raise usage_error(detail, "write  app: NAME  at the top of the file")
    sent = [*around.paths, *(project.named if project else ())]
    sent += outside_files.read_by(around.folder, around.builds.values())
    sent += (around.folder / name for item in needed.values() for name in item.asked)
    for sentence in outside_files.outside(around.folder, sent):
        reporter.warn(sentence)
    for wanted in workloads:
        entrypoint = wanted.container.entrypoint if wanted.container else ()
        if literal := unreplaced((*entrypoint, *wanted.command), wanted.env):
            reporter.warn(f"{wanted.name}: {literal}")
    return DeployRequest(
        workloads=workloads,
        app=deployment.app,
        prune=options.prune,
        dry_run=options.dry_run,
        app_volumes=volumes or UNSET,
        compose=UNSET if project is None else _placing(project, adopts=options.adopt),
    ), around


def _placing(project: Project, *, adopts: bool) -> Placing:
    """Return whether the services of a project have to run together."""
    is_asked = text_of(parts_of(project.root).get("x-together")).lower() == "true"
    return Placing.TOGETHER if adopts or is_asked else Placing.FITTING


@contextlib.contextmanager
def _within_limits(name: str) -> Iterator[None]:
    """Refuse files that pass a limit, with that as their only fault."""
    if was_collecting := gc.isenabled():
        gc.disable()  # values form no cycles, and the search for some takes a third of the time
    try:
        yield
    except TooLargeError as excess:
        fault = Fault(excess.line or 1, excess.path[:200], str(excess))
        raise _refused(
            name, [fault], "change that and deploy again; docs/limits.md lists every limit"
        ) from None
    finally:
        if was_collecting:
            gc.enable()


class _Files(NamedTuple):
    """A deploy file, the folder around it, and the Compose project that it was made of, with its volumes."""

    root: Value
    faults: list[Fault]
    around: Uploads
    project: Project | None = None
    volumes: tuple[str, ...] = ()


def _read_files(
    chosen: compose_project.Chosen, given: Given, options: DeployOptions, api: Api, reporter: Reporter
) -> _Files:
    """Read the files that are given; warn of what has no effect in Compose files.

    Raises:
        SwarmletError: ``SWL-400`` when one cannot be opened, ``SWL-405`` when the first one cannot be read.
    """
    path, budget = chosen.paths[0], Budget()
    name = given.shown(path)
    around = Uploads(compose_project.folder_of(path), in_use=options.adopt)
    data = given.read(path)
    try:
        root, faults = compose_project.read_first(data, "" if path == "-" else path, budget)
    except FaultyError as fault:
        raise _refused(name, [fault.fault]) from None
    if not convert.is_compose(root):
        if options.adopt:
            raise usage_error(
                f"--adopt is for Compose files, and {name} is none", f"stratoswarm deploy {path}"
            )
        if len(chosen.paths) > 1:
            detail = f"{path} is no Compose file, and no other file can lie over it"
            raise usage_error(detail, f"stratoswarm deploy {path}")
        workloads = parts_of(parts_of(root).get("workloads")).values()
        deploy_workloads.count_workloads(workloads, Budget(), ("files", "volumes"))
        return _Files(root, faults, around)
    project = compose_project.Project(chosen, (root, faults), budget, api, options)
    root, notices, faults, secrets, builds, _, volumes, _ = _converted(project, around, options.without)
    around.secrets, around.builds = project.values_of(secrets, faults), builds
    if len(project.paths) > len(given.names):
        reporter.say(f"reads {' and '.join(project.paths)}")
    for notice in convert.grouped(notices):
        reporter.warn(f"{_place(notice, name)} {notice.text}")
    return _Files(root, faults, around, project, volumes)


def _converted(project: Project, around: Uploads, without: Collection[str]) -> Converted:
    """Return the deploy file that a Compose project stands for, without refused values of some keys."""
    while True:
        converted = project.converted()
        root, unread = sources.resolved(converted.root, around)
        _, invalid = deploy_workloads.parse_workloads(root)
        faults = [*converted.faults, *unread, *invalid]
        if not (project.leave_out([*faults, *project.unlent], without) or project.leave_out_lenient(faults)):
            return converted


def _with_packages(
    api: Api, uploads: Uploads, reporter: Reporter, workload: SubmitRequest, asked: Sequence[str]
) -> SubmitRequest:
    from swarmlet.client.deploy.packages import packages  # noqa: PLC0415 - loads what runs pip

    return packages(api, workload, asked, uploads, reporter.say)


def _complete(
    workload: SubmitRequest,
    needed: Needed | None,
    choose: Callable[[SubmitRequest, Sequence[str]], SubmitRequest],
    faults: list[Fault],
) -> SubmitRequest:
    """Return a workload with the packages that it needs; add missing packages to ``faults``."""
    if needed is None or not needed.asked:
        return workload
    try:
        return choose(workload, needed.asked)
    except SwarmletError as refusal:
        if refusal.code == Code.NO_PACKAGES:
            faults.append(needed.where.fault(f"{refusal.what}: {refusal.next}"))
        elif not faults:
            raise
        return workload


def _place(fault: Fault, name: str) -> str:
    """Return the file, line and path of a fault; the file is ``name`` unless the line has another."""
    return f"{getattr(fault.line, 'file', name)}:{fault.line} {fault.path}".rstrip()


def _way_on(given: Given, options: DeployOptions, project: Project, faults: Sequence[Fault]) -> str:
    """Return the command that deploys a Compose file without what is refused; empty when there is none."""
    keys, is_all = project.refused_keys(faults)
    if not keys:
        return ""
    forbidden, _ = project.refused_keys([fault for fault in faults if fault not in project.asks])
    all_out = _without(given, options, keys)
    way = f"{all_out}  leaves out what is refused"
    if not forbidden:
        way = f"deploy again once an owner has allowed it. Without it:  {all_out}"
    elif forbidden != keys:
        some_out = _without(given, options, forbidden)
        way = f"{some_out}  once an owner has allowed the rest. Without all:  {all_out}"
    return way if is_all else f"correct the rest, then  {way}"


def _without(given: Given, options: DeployOptions, keys: Iterable[str]) -> str:
    """Return the command that deploys the same files without some keys."""
    every = sorted({*options.without, *keys})
    if given.is_content:
        return f"without={every}"
    flags = [
        f"--{name.replace('_', '-')}"
        for name in ("dry_run", "prune", "detach", "pull", "adopt", "replace", "together", "spread")
        if getattr(options, name)
    ]
    flags += [
        f"--{name}={getattr(options, name)}"
        for name in ("every", "timezone", "namespace")
        if getattr(options, name)
    ]
    return shlex.join(["stratoswarm", "deploy", *given.names, *flags, "--without", ",".join(every)])


def read_workload(
    api: Api, data: bytes, reporter: Reporter
) -> tuple[SubmitRequest | None, Uploads, list[Fault]]:
    """Return the only workload of a deploy file unless that has faults, and the files to upload."""
    uploads = Uploads(".")
    try:
        root, faults = compose_project.read_first(data, "workload.json")
        deploy_workloads.count_workloads(
            parts_of(parts_of(root)["workloads"]).values(), Budget(), ("files", "volumes")
        )
        root, needed, unfit = scripts.prepared(root, uploads.has)
        root, unread = sources.resolved(root, uploads)
        deployment, invalid = deploy_workloads.parse_workloads(root)
    except (FaultyError, TooLargeError) as fault:
        return None, uploads, [Fault(1, "", str(fault))]
    if faults := [*faults, *unfit, *unread, *invalid]:
        return None, uploads, faults
    (request,) = deployment.workloads
    if wanted := needed.get(request.name):
        request = _with_packages(api, uploads, reporter, request, wanted.asked)
    return request, uploads, []


def _refused(name: str, faults: Iterable[Fault], hint: str = "") -> Exception:
    """Return the error with all faults of a file; ``hint`` says what to do if that is not to correct them."""
    in_order = sorted(set(faults), key=lambda fault: (getattr(fault.line, "file", ""), *fault))
    problems = [f"{_place(fault, name)}: {fault.text}" for fault in in_order]
    more = [f"and {len(problems) - _MOST_PROBLEMS} more"] if len(problems) > _MOST_PROBLEMS else []
    lines = "".join(f"\n  {line}" for line in problems[:_MOST_PROBLEMS] + more)
    hint = hint or "change that and deploy again; docs/deploying.md lists every field"
    return error(Code.FILE_FAULTS, file=name, count=str(len(problems)), problems=lines, hint=hint)
