"""Checks a submitted workload beyond the types of ``model/workload.py``. Pure.

Every refusal is ``SWL-608`` with the fault and a value that would be accepted.
"""

from __future__ import annotations

from collections.abc import Iterator

import msgspec

from swarmlet.errors import invalid_request
from swarmlet.manifests.contradictions import FieldFault, contradictions
from swarmlet.manifests.domain_validation import domain_faults
from swarmlet.manifests.output_validation import output_faults
from swarmlet.manifests.step_validation import step_faults, variable_faults
from swarmlet.model.assignment_size import fits
from swarmlet.model.classification import NODE_CLASSES, parse_class
from swarmlet.model.constraints import parse_constraint
from swarmlet.model.names import MAX_NAME, is_node_name, to_node_name
from swarmlet.model.workload import LEAST_CONTAINER_MB, Assignment, Kind, WorkloadSpec
from swarmlet.model.workload_requests import SubmitRequest

#: The longest any assignment id gets: workload id, replica, epoch.
_LONG_ID = "x" * 64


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
    if (request.together or request.names) and not app:
        field = "together" if request.together else "names"
        raise invalid_request(f"{field} is for an app, and this has none", "app: NAME at the top")
    spec = request.spec(request.name or _generated_name(request, workload_id), app)
    if spec.node_type is not None:  # by the name that nodes use
        spec = msgspec.structs.replace(spec, node_type=parse_class(spec.node_type))
    for_size = msgspec.structs.replace(spec, domains=msgspec.UNSET, pod=msgspec.UNSET)  # no replica has them
    assignment = Assignment(_LONG_ID, _LONG_ID, spec.replicas, 1 << 63, for_size)
    if not fits(assignment):
        raise invalid_request(
            "the workload with its command and environment is larger than 58 KiB",
            "put scripts and data into an image, or into a directory that SWARM_READABLE_DIRS names",
        )
    return spec


def refusals(request: SubmitRequest) -> Iterator[FieldFault]:
    """Yield each field that cannot be as it is, beyond what its type says."""
    if request.name and not is_node_name(request.name):
        suggestion = to_node_name(request.name)
        yield FieldFault(
            "name",
            f"name (--name) is {request.name!r}: it may be letters a-z, digits and inner hyphens",
            f"--name {suggestion}" if suggestion else "choose another --name",
        )
    if request.node_type is not None and parse_class(request.node_type) is None:
        classes = ", ".join(NODE_CLASSES).lower()
        yield FieldFault(
            "node_type",
            f"node_type (--node-type) is {request.node_type[:40]!r}: it may be {classes}",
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
            "image", f"a {request.kind} workload has no image", "leave the image out, or run a container"
        )
    if request.kind is not Kind.PYTHON and request.packages:
        yield FieldFault(
            "packages", f"packages are for python, and this is a {request.kind}", "leave packages out"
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
            "command", "command, number 1 (after --) is empty: it may be a program", "-- COMMAND..."
        )
    if any("\0" in word for word in (*request.command, *request.env, *request.env.values())):
        yield FieldFault("", "a command or an environment variable holds a zero byte", "leave it out")
    for name in request.env:
        if not name or "=" in name:
            yield FieldFault("env", f"{name[:40]!r} cannot name an environment variable", "--env NAME=VALUE")


def _generated_name(request: SubmitRequest, workload_id: str) -> str:
    if request.image:
        program = request.image.rpartition("/")[2].partition(":")[0]
    elif request.kind is Kind.PYTHON:
        program = request.command[0].partition(".py")[0] or "python"
    else:
        program = request.command[0].rpartition("/")[2]
    return f"{(to_node_name(program) or 'work')[: MAX_NAME - 7]}-{workload_id[:6]}"
