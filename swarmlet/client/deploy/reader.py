"""Gives the loader the files of this machine and the facts of a cluster, and words what it refuses."""

from __future__ import annotations

import contextlib
import gc
import os
import shlex
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Final, NamedTuple

from msgspec.structs import replace

from swarmlet.client.api import Api
from swarmlet.client.deploy import outside_files
from swarmlet.client.deploy.cluster_facts import ClusterFacts
from swarmlet.client.deploy.given_files import Given
from swarmlet.client.deploy.options import DeployOptions
from swarmlet.client.reporter import Reporter
from swarmlet.client.shells import unreplaced
from swarmlet.client.uploads import Uploads, from_bytes
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.manifests.bundle import Bundle, Droppable, Format
from swarmlet.manifests.document import Fault
from swarmlet.manifests.files import Files
from swarmlet.manifests.loader import load
from swarmlet.manifests.options import LoadOptions
from swarmlet.model.warning_classes import Harmless

#: Problems that an error lists.
_MOST_PROBLEMS: Final = 50
_SWITCHES: Final = (
    "dry_run", "prune", "detach", "pull", "adopt", "replace", "together", "spread", "in_place", "privileged",
    "build", "use_shared", "no_adopt", "no_backup",
)  # fmt: skip


class Source(NamedTuple):
    """What the loader was given."""

    files: Files
    facts: ClusterFacts
    options: LoadOptions


class Reading(NamedTuple):
    """A bundle with its packages, the files to upload for it, and whether the cluster stores objects.

    ``name`` is what messages call the files.
    """

    bundle: Bundle
    uploads: Uploads
    stores_objects: bool
    name: str
    source: Source


def read(api: Api, given: Given, options: DeployOptions, reporter: Reporter) -> Reading:
    """Return what files ask for, and warn of what is not kept or leaves the project.

    Raises:
        SwarmletError: ``SWL-400`` when one cannot be opened, ``SWL-405`` with the faults of all.
    """
    reading = read_unchecked(api, given, options, reporter)
    bundle = reading.bundle
    if bundle.faults:
        raise _refused(reading.name, bundle.faults, _next_step(given, options, bundle))
    if bundle.format is not Format.KUBERNETES:
        folder = reading.uploads.folder
        for sentence in outside_files.outside(folder, _sent(bundle, folder)):
            reporter.warn(Harmless.AS_WRITTEN.note(sentence))
        for wanted in bundle.requests[0].workloads:
            entrypoint = wanted.container.entrypoint if wanted.container else ()
            if literal := unreplaced((*entrypoint, *wanted.command), wanted.env):
                reporter.warn(Harmless.AS_ORIGINAL.note(f"{wanted.name}: {literal}"))
    return reading


def read_unchecked(api: Api, given: Given, options: DeployOptions, reporter: Reporter) -> Reading:
    """Return as :func:`read`, with the faults in the bundle."""
    environment = os.environ if options.environment is None else options.environment
    files, uploads = given.files(environment, reporter.warn, in_use=options.adopt)
    facts = ClusterFacts(api)
    for_loader = LoadOptions(*(getattr(options, name) for name in LoadOptions._fields))
    with _without_collector():
        bundle = load(files, dict(environment), facts, for_loader)
    if len(bundle.compose_files) > len(given.names):
        reporter.say(f"using {' and '.join(bundle.compose_files)}")
    for warning in bundle.warnings:
        reporter.warn(warning)
    for digest, content in bundle.uploads.contents.items():
        uploads.add(from_bytes(content, digest))
    if bundle.requirements:
        bundle = _with_packages(api, bundle, uploads, reporter)
    names = given.names if bundle.format is Format.KUBERNETES else files.paths[:1]
    name = " and ".join(map(files.shown, names))
    return Reading(bundle, uploads, facts.stores_objects, name, Source(files, facts, for_loader))


@contextlib.contextmanager
def _without_collector() -> Iterator[None]:
    """Pause the search for cycles: values form none, and it takes a third of the time."""
    if was_collecting := gc.isenabled():
        gc.disable()
    try:
        yield
    finally:
        if was_collecting:
            gc.enable()


def _with_packages(api: Api, bundle: Bundle, uploads: Uploads, reporter: Reporter) -> Bundle:
    """Return the bundle of a deploy file with the packages of its workloads; missing ones are faults."""
    from swarmlet.client.deploy.packages import packages  # noqa: PLC0415 - loads what runs pip

    (request,) = bundle.requests
    workloads, faults = [*request.workloads], [*bundle.faults]
    for index, workload in enumerate(request.workloads):
        if (needed := bundle.requirements.get(workload.name)) is None:
            continue
        try:
            workloads[index] = packages(api, workload, needed.asked, uploads, reporter)
        except SwarmletError as refusal:
            if refusal.code == Code.NO_PACKAGES:
                faults.append(needed.where.fault(f"{refusal.what}: {refusal.next}"))
            elif not faults:
                raise
    return bundle._replace(requests=(replace(request, workloads=tuple(workloads)),), faults=faults)


def _sent(bundle: Bundle, folder: Path) -> Iterator[Path]:
    """Yield the files and folders of which something goes to the cluster."""
    for path in (*bundle.uploads.paths, *bundle.included):
        yield folder / os.path.expanduser(path)  # noqa: PTH111 - never raises
    yield from outside_files.read_by(folder, bundle.builds.values())
    yield from (folder / name for needed in bundle.requirements.values() for name in needed.asked.packages)


def _next_step(given: Given, options: DeployOptions, bundle: Bundle) -> str:
    """Return what to do about faults: the commands that allow them or leave them out, if there are any."""
    if bundle.is_too_large:
        return "fix the file and deploy again; docs/reference/limits.md lists every limit"
    if bundle.as_privileged is not None:
        rest = bundle.as_privileged
        command = _command(given, options._replace(privileged=True), rest.forbidden)
        way = (
            "to give the app this access, which amounts to root on its node, run  swarmlet privileged on  "
            f"there (if you have not already), and then  {command}{_name_removed(rest)}"
        )
        way = way if rest.is_all else f"fix the other errors; {way}"
        return (
            f"{way}  Or:  {_leaving_out(given, options, bundle.droppable)}" if bundle.droppable.keys else way
        )
    if not bundle.droppable.keys:
        page = (
            "guides/kubectl.md lists every kind and"
            if bundle.format is Format.KUBERNETES
            else "reference/deploying.md lists every"
        )
        return f"fix the file and deploy again; docs/{page} field"
    return _leaving_out(given, options, bundle.droppable)


def _leaving_out(given: Given, options: DeployOptions, droppable: Droppable) -> str:
    keys, forbidden, is_all, _ = droppable
    all_out = _command(given, options, keys)
    way = f"{all_out}  deploys without the refused settings"
    if not forbidden:
        way = (
            "deploy again once an administrator has granted the permission. To deploy without the refused "
            f"settings:  {all_out}"
        )
    elif forbidden != keys:
        some_out = _command(given, options, forbidden)
        way = (
            f"{some_out}  once an administrator has granted the permission. To deploy without any of the "
            f"refused settings:  {all_out}"
        )
    way += _name_removed(droppable)
    return way if is_all else f"fix the other errors, then  {way}"


def _name_removed(droppable: Droppable) -> str:
    """Return the words that follow a command which leaves out whole services; nothing for any other."""
    noun = "services" if droppable.services[1:] else "service"
    return (
        f"  (this leaves out the whole {noun} {', '.join(droppable.services)})" if droppable.services else ""
    )


def _command(given: Given, options: DeployOptions, without: Iterable[str]) -> str:
    """Return the command that deploys the same files without some more keys or services."""
    every = sorted({*options.without, *without})
    if given.is_content:
        return ", ".join(["privileged=True"] * options.privileged + [f"without={every}"] * bool(every))
    flags = [f"--{name.replace('_', '-')}" for name in _SWITCHES if getattr(options, name)]
    flags += [
        f"--{name.replace('_', '-')}={getattr(options, name)}"
        for name in ("every", "timezone", "namespace", "project_name")
        if getattr(options, name)
    ]
    flags += [f"--no-copy={path}" for path in options.no_copy]
    flags += ["--without", ",".join(every)] if every else []
    return shlex.join(["stratoswarm", "deploy", *given.names, *flags])


def _refused(name: str, faults: Iterable[Fault], hint: str) -> Exception:
    """Return the error with all faults of a file; ``hint`` says what to do."""
    in_order = sorted(set(faults), key=lambda fault: (getattr(fault.line, "file", ""), *fault))
    problems = [f"{fault.place(name)}: {fault.refusal()}" for fault in in_order]
    more = [f"and {len(problems) - _MOST_PROBLEMS} more"] if len(problems) > _MOST_PROBLEMS else []
    lines = "".join(f"\n  {line}" for line in problems[:_MOST_PROBLEMS] + more)
    return error(Code.FILE_FAULTS, file=name, count=str(len(problems)), problems=lines, hint=hint)
