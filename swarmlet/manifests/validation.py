"""Checks a submitted workload beyond the types of ``model/workload.py``. Pure.

Every refusal is ``SWL-608`` with the fault and a value that would be accepted.
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Iterator
from typing import Final

import msgspec

from swarmlet.errors import invalid_request
from swarmlet.manifests.contradictions import FieldFault, contradictions
from swarmlet.manifests.domain_validation import domain_faults
from swarmlet.model.assignment_size import fits
from swarmlet.model.classification import NODE_CLASSES, parse_class
from swarmlet.model.constraints import parse_constraint
from swarmlet.model.names import MAX_NAME, is_node_name, to_node_name
from swarmlet.model.outputs import overlap, place_of
from swarmlet.model.paths import from_root, is_in
from swarmlet.model.spec import Isolation, Mode, Step, is_root
from swarmlet.model.steps import disk_scratch
from swarmlet.model.workload import LEAST_CONTAINER_MB, Assignment, Kind, RestartPolicy, WorkloadSpec
from swarmlet.model.workload_requests import SubmitRequest

#: The longest any assignment id gets: workload id, replica, epoch.
_LONG_ID = "x" * 64

#: Directories of every container that end with its program.
_IN_MEMORY: Final = ("/dev", "/proc", "/run", "/sys")

_OF_CONTAINERS: Final = ("image", "entrypoint", "user", "never_root", "directory", "mounts", "read_only")


def workload_spec(request: SubmitRequest, workload_id: str, app: str = "") -> WorkloadSpec:
    """Return the requested workload, under the requested name or a generated one.

    Args:
        request: The request.
        workload_id: The id of the workload; its beginning keeps generated names apart.
        app: The application that it belongs to.

    Raises:
        SwarmletError: ``SWL-608``.
    """
    if faults := tuple(refusals(request)):
        raise invalid_request("; ".join(fault.detail for fault in faults), faults[0].hint)
    field = next((name for name in ("together", "names", "after") if getattr(request, name)), "")
    if field and not app:
        raise invalid_request(
            f"{field} requires an app name, but the file does not set one",
            "add app: NAME at the top of the file",
        )
    spec = request.spec(request.name or _generated_name(request, workload_id), app)
    if spec.node_type is not None:  # by the name that nodes use
        spec = msgspec.structs.replace(spec, node_type=parse_class(spec.node_type))
    for_size = msgspec.structs.replace(spec, domains=msgspec.UNSET, pod=msgspec.UNSET)  # no replica has them
    assignment = Assignment(_LONG_ID, _LONG_ID, spec.replicas, 1 << 63, for_size)
    if not fits(assignment):
        raise invalid_request(
            "the workload with its command and environment is larger than 58 KiB",
            "put scripts and data into an image, or into a directory that is listed in SWARM_READABLE_DIRS",
        )
    return spec


def refusals(request: SubmitRequest) -> Iterator[FieldFault]:
    """Yield each field that cannot be as it is, beyond what its type says."""
    if request.name and not is_node_name(request.name):
        suggestion = to_node_name(request.name)
        yield FieldFault(
            "name",
            f"name (--name) is {request.name!r}: it must be lowercase letters and digits, with hyphens "
            "between them",
            f"--name {suggestion}" if suggestion else "choose another --name",
        )
    if request.node_type is not None and parse_class(request.node_type) is None:
        classes = ", ".join(NODE_CLASSES).lower()
        yield FieldFault(
            "node_type",
            f"node_type (--node-type) is {request.node_type[:40]!r}: it must be one of {classes}",
            "--node-type edge",
        )
    yield from _program_refusals(request)
    yield from contradictions(request)
    yield from variable_faults(request.secret_env or {}, request.env, "secret_env", "secret_env")
    yield from step_faults(request)
    yield from output_faults(request)
    yield from domain_faults(request)
    for text in request.constraints:
        try:
            parse_constraint(text)
        except ValueError as fault:
            yield FieldFault(
                "constraints",
                f"the constraint {fault}",
                "--constraint zone==garden, --constraint arch!=armv7",
            )


def _kind_refusals(request: SubmitRequest) -> Iterator[FieldFault]:
    if request.kind is Kind.PROCESS and not request.command:
        yield FieldFault("command", "a process workload needs a command", "stratoswarm run -- COMMAND...")
    if request.kind is Kind.PYTHON and not request.command:
        yield FieldFault("command", "a python workload needs a script", "stratoswarm run --python SCRIPT")
    if request.kind is not Kind.CONTAINER and request.image:
        yield FieldFault(
            "image", f"a {request.kind} workload cannot have an image", "remove the image, or run a container"
        )
    if request.kind is not Kind.PYTHON and request.packages:
        yield FieldFault(
            "packages",
            f"packages apply only to python workloads, but this workload is a {request.kind}",
            "remove packages",
        )


def _program_refusals(request: SubmitRequest) -> Iterator[FieldFault]:
    yield from _kind_refusals(request)
    if request.kind is Kind.CONTAINER and not request.image:
        yield FieldFault("image", "a container workload needs an image", "stratoswarm run IMAGE")
    memory = request.resources.memory_mb
    if request.kind is Kind.CONTAINER and memory is not None and memory < LEAST_CONTAINER_MB:
        yield FieldFault(
            "resources.memory_mb",
            f"memory_mb (--memory) is {memory}: a container needs at least {LEAST_CONTAINER_MB} megabytes",
            f"--memory {LEAST_CONTAINER_MB}m",
        )
    if request.command and not request.command[0].strip():
        yield FieldFault(
            "command",
            "the first word of the command (after --) is empty: it must be a program",
            "-- COMMAND...",
        )
    if any("\0" in word for word in (*request.command, *request.env, *request.env.values())):
        yield FieldFault("", "a command or an environment variable contains a null byte", "remove it")
    for name in request.env:
        if not name or "=" in name:
            yield FieldFault(
                "env", f"{name[:40]!r} is not a valid environment variable name", "--env NAME=VALUE"
            )


def _generated_name(request: SubmitRequest, workload_id: str) -> str:
    if request.image:
        program = request.image.rpartition("/")[2].partition(":")[0]
    elif request.kind is Kind.PYTHON:
        program = request.command[0].partition(".py")[0] or "python"
    else:
        program = request.command[0].rpartition("/")[2]
    return f"{(to_node_name(program) or 'work')[: MAX_NAME - 7]}-{workload_id[:6]}"


# ---- outputs


def output_faults(request: SubmitRequest) -> Iterator[FieldFault]:
    """Yield a refusal for each fault of ``outputs`` and ``outputs_keep_s``."""
    if not request.outputs:
        if request.outputs_keep_s:
            detail = "outputs_keep (--outputs-keep) requires outputs"
            yield FieldFault("outputs_keep_s", detail, "list the files in  outputs  (--outputs PATH)")
        return
    if request.mode not in {None, Mode.BATCH} or request.restart is RestartPolicy.ALWAYS:
        detail = "outputs (--outputs) applies only to tasks, but this workload keeps running"
        yield FieldFault("outputs", detail, "set mode: batch, or keep the files in a volume")
    for number, path in enumerate(request.outputs):
        other = next((one for one in request.outputs[:number] if overlap(place_of(one), place_of(path))), "")
        repeated = (f"which overlaps {other[:80]!r}", "list each file or folder only once") if other else None
        if fault := _wrong_form(path, request) or _wrong_place(path, request) or repeated:
            yield FieldFault(
                f"outputs.{number}", f"outputs (--outputs) has {path[:80]!r}, {fault[0]}", fault[1]
            )


def _wrong_form(path: str, request: SubmitRequest) -> tuple[str, str] | None:
    """Return why a text is no path of an output, with advice."""
    if place_of(path) == "/" or ".." in path.split("/") or any(ord(letter) < 32 for letter in path):
        return (
            "which is not a file or folder inside the task's directory",
            "write model.pt, or out for a folder",
        )
    if "*" in path or "?" in path:
        return "but wildcards are not supported", "write the files into one folder, and list that folder"
    if path.startswith("~/") or (path.startswith("/") and not request.kind.needs_engine):
        return "which is not relative to the task's directory", "write model.pt, or out for a folder"
    return None


def _wrong_place(path: str, request: SubmitRequest) -> tuple[str, str] | None:
    """Return why an output would not be there at the end of its task, with advice."""
    place, volumes = place_of(path), [place_of(volume.path) for volume in request.volumes]
    if not request.kind.needs_engine:
        is_shared = any(overlap(place, volume) for volume in volumes)
        return ("which overlaps a volume", "write the output outside the volume") if is_shared else None
    on_disk = [*volumes, *map(place_of, disk_scratch(request))]
    is_read_only = request.isolation is Isolation.STRICT or (
        request.container and request.container.read_only
    )
    advice = (
        "write the output to a  scratch  directory that is also listed in  container: {scratch_on_disk: "
        "[...]}"
    )
    if not path.startswith("/"):  # the image has the working directory
        return (
            ("but the container can write only to in-memory folders", advice)
            if is_read_only and not on_disk
            else None
        )
    if any(overlap(place, place_of(folder.path)) for folder in request.folders or ()):
        return "which overlaps a host folder", "write the output outside the host folder"
    in_memory = is_read_only or any(is_in(place, place_of(one)) for one in (*_IN_MEMORY, *request.scratch))
    if in_memory and not any(is_in(place, folder) for folder in on_disk):
        return "which is in memory, and is lost when the container exits", advice
    return None


# ---- steps before a start


def variable_faults(
    names: Iterable[str], taken: Container[str], field: str, owner: str
) -> Iterator[FieldFault]:
    """Yield a fault for each name that no variable can have, or that ``env`` has ``taken``."""
    for name in names:
        if "=" in name or "\0" in name:
            detail = f"{owner} has {name[:40]!r}, which is not a valid environment variable name"
            yield FieldFault(field, detail, "a name such as DB_PASSWORD")
        elif name in taken:
            yield FieldFault(
                field, f"{owner} sets {name[:40]}, which is also set in env", "remove one of them"
            )


def step_faults(request: SubmitRequest) -> Iterator[FieldFault]:
    """Yield the faults of a workload's steps."""
    names: set[str] = set()
    for position, (written, step) in enumerate(zip(request.before or (), request.steps(), strict=True)):
        field, owner = f"before.{position}", f"step {step.name}"
        if step.name in names:
            yield FieldFault(
                field, f"before has two steps with the name {step.name}", "give each step a unique name"
            )
        names.add(step.name)
        yield from variable_faults(step.env, (), f"{field}.env", f"env of {owner}")
        yield from variable_faults(step.secret_env, step.env, f"{field}.secret_env", f"secret_env of {owner}")
        for name, detail, hint in _problems(written, request):
            yield FieldFault(f"{field}.{name}", f"{owner} {detail}", hint)


def _problems(step: Step, request: SubmitRequest) -> Iterator[tuple[str, str, str]]:
    """Yield each faulty field of a step, with its fault and a hint."""
    program = (*step.entrypoint, *step.command)
    if not (program[0].strip() if program else step.image):
        yield "command", "has nothing to run", "command: [./migrate]"
    if any("\0" in word for word in (*program, *step.env.values())):
        yield "command", "contains a null byte in its command or in a variable", "remove it"
    if request.kind is not Kind.CONTAINER:
        for name in _OF_CONTAINERS:
            if getattr(step, name):
                yield (
                    name,
                    f"has {name}, which applies only to containers, but this workload is a {request.kind}",
                    "remove it",
                )
        return
    if step.user and is_root(step.user) and (step.never_root or request.isolation is Isolation.STRICT):
        rule = "never_root" if step.never_root else "isolation: strict"
        yield "user", f"runs as root, but {rule} does not allow containers to start as root", "user: 1000"
    paths = (*(volume.path for volume in request.volumes), *(folder.path for folder in request.folders or ()))
    sources = set(map(from_root, (*paths, *request.scratch)))
    for path, source in (step.mounts or {}).items():
        if from_root(source) not in sources:
            detail = (
                f"mounts {source[:80]!r}, but the workload has no volume, host folder or scratch directory "
                "at that path"
            )
            yield "mounts", detail, f"scratch: [{source[:80]}]"
        if {"", ".", ".."} & {*from_root(path).split("/")[1:]}:
            yield (
                "mounts",
                f"mounts at the invalid path {path[:80]!r}: it must be a folder, without . or ..",
                "/work",
            )
