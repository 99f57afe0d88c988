"""Finds what cannot be in the steps before a start, and in variables with the values of secrets. Pure."""

from __future__ import annotations

from collections.abc import Container, Iterable, Iterator
from typing import Final

from swarmlet.manifests.contradictions import FieldFault
from swarmlet.model.paths import from_root
from swarmlet.model.spec import Isolation, Step, is_root
from swarmlet.model.workload import Kind
from swarmlet.model.workload_requests import SubmitRequest

_OF_CONTAINERS: Final = ("image", "entrypoint", "user", "never_root", "directory", "mounts")


def variable_faults(
    names: Iterable[str], taken: Container[str], field: str, owner: str
) -> Iterator[FieldFault]:
    """Yield a fault for each name that no variable can have, or that ``env`` has ``taken``."""
    for name in names:
        if "=" in name or "\0" in name:
            detail = f"{owner} has {name[:40]!r}, which cannot name an environment variable"
            yield FieldFault(field, detail, "a name such as DB_PASSWORD")
        elif name in taken:
            yield FieldFault(field, f"{owner} has {name[:40]}, which env has too", "leave one of them out")


def step_faults(request: SubmitRequest) -> Iterator[FieldFault]:
    """Yield the faults of a workload's steps."""
    names: set[str] = set()
    for position, (written, step) in enumerate(zip(request.before or (), request.steps(), strict=True)):
        field, owner = f"before.{position}", f"step {step.name}"
        if step.name in names:
            yield FieldFault(field, f"before has two steps with the name {step.name}", "name each once")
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
        yield "command", "holds a zero byte in its command or a variable", "leave it out"
    if request.kind is not Kind.CONTAINER:
        for name in _OF_CONTAINERS:
            if getattr(step, name):
                yield (
                    name,
                    f"has {name}, which is for containers, and this is a {request.kind}",
                    "leave it out",
                )
        return
    if step.user and is_root(step.user) and (step.never_root or request.isolation is Isolation.STRICT):
        rule = "never_root" if step.never_root else "isolation: strict"
        yield "user", f"runs as root, and with {rule} no container starts as root", "user: 1000"
    paths = (*(volume.path for volume in request.volumes), *(folder.path for folder in request.folders or ()))
    sources = set(map(from_root, (*paths, *request.scratch)))
    for path, source in (step.mounts or {}).items():
        if from_root(source) not in sources:
            detail = f"mounts {source[:80]!r}, where the workload has no volume, folder or scratch directory"
            yield "mounts", detail, f"scratch: [{source[:80]}]"
        if {"", ".", ".."} & {*from_root(path).split("/")[1:]}:
            yield "mounts", f"mounts at {path[:80]!r}: it may be a folder", "/work"
