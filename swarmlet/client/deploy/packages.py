"""Chooses the Python packages of a workload, for each interpreter of the nodes that may run it."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Final, NamedTuple

from msgspec.structs import replace

from swarmlet.client.api import Api
from swarmlet.client.deploy import pip
from swarmlet.client.folder_archive import refuse_special
from swarmlet.client.uploads import Uploads, look
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.interpreter import Interpreter, is_requirements_file
from swarmlet.model.interpreter import words as in_words
from swarmlet.model.spec import File
from swarmlet.model.uploads import InterpreterView
from swarmlet.model.workload_requests import PackagesRequest, SubmitRequest

#: Interpreters for which packages are chosen at a time; most of that is waiting for an index.
_AT_ONCE: Final = 4
#: Nodes that an error names.
_NAMED: Final = 3


class Chosen(NamedTuple):
    """The packages for an interpreter, or the reason why there are none."""

    interpreter: InterpreterView
    files: tuple[File, ...]
    why: str = ""


def packages(
    api: Api, request: SubmitRequest, asked: Sequence[str], uploads: Uploads, say: Callable[[str], None]
) -> SubmitRequest:
    """Return a request with the packages that it needs.

    Args:
        api: The cluster.
        request: The workload.
        asked: Requirements such as ``smbus2==0.5.0``, and names of requirements files.
        uploads: Gets the packages; its folder contains those files.
        say: Takes the current step.

    Raises:
        SwarmletError: ``SWL-406`` with the packages that some nodes cannot get, or the coordinator's refusal.
    """
    if not asked:
        return request
    folder = uploads.folder
    for path in (folder / name for name in asked if is_requirements_file(name)):
        if path.exists():  # pip says which are missing
            refuse_special(path)
    program = pip.find()
    nodes = api.deployments.interpreters(request).items
    if not nodes:
        detail = (
            "packages are chosen for the Python of nodes, and there is no node yet that this could run on"
        )
        hint = (
            "join one first, or change the constraints;  stratoswarm nodes ls  shows the nodes, and"
            "  swarmlet doctor  on one of them whether workloads may use its Python"
        )
        raise error(Code.NO_PACKAGES, detail=detail, hint=hint)
    names = ", ".join(in_words(Interpreter(interpreter.abi, interpreter.platform)) for interpreter in nodes)
    say(f"choosing packages for {names}")

    def choose(interpreter: InterpreterView) -> Chosen:
        target = uploads.temporary_folder()
        fault = pip.download(
            program, Interpreter(interpreter.abi, interpreter.platform), asked, folder, target
        )
        files = (
            () if fault else tuple(uploads.add(look(file, file.name)) for file in sorted(target.iterdir()))
        )
        return Chosen(interpreter, files, fault)

    with ThreadPoolExecutor(_AT_ONCE) as threads:
        choices = list(threads.map(choose, nodes))
    refusal = refused(choices)
    if refusal is not None:
        raise refusal
    return replace(request, packages=combined(choices))


def refused(choices: Iterable[Chosen]) -> SwarmletError | None:
    """Return the error for missing packages, each once with all nodes that lack it. Pure."""
    lacking: defaultdict[str, list[InterpreterView]] = defaultdict(list)
    for choice in choices:
        if choice.why:
            lacking[choice.why].append(choice.interpreter)
    if not lacking:
        return None
    others = [why for why in lacking if not why.startswith(pip.NO_WHEEL)]
    if others:
        hint = "correct the requirements;  pip config list  shows where pip looks for packages"
        return error(Code.NO_PACKAGES, detail="; ".join(others), hint=hint)
    problems = [f"{why} for {'; nor for '.join(map(_whose, nodes))}" for why, nodes in lacking.items()]
    hint = "ask for another version, or leave those nodes out with constraints such as  arch!=armv7"
    return error(Code.NO_PACKAGES, detail="; ".join(problems), hint=hint)


def _whose(interpreter: InterpreterView) -> str:
    more = len(interpreter.nodes) - _NAMED
    names = ", ".join(interpreter.nodes[:_NAMED]) + (f" and {more} more" if more > 0 else "")
    return f"{in_words(Interpreter(interpreter.abi, interpreter.platform))} ({names})"


def combined(choices: Iterable[Chosen]) -> tuple[PackagesRequest, ...]:
    """Return packages for interpreters, those of one version together where they suit every machine. Pure."""
    by_version: defaultdict[str, list[Chosen]] = defaultdict(list)
    for choice in choices:
        by_version[choice.interpreter.abi].append(choice)
    requests = []
    for abi, same_version in sorted(by_version.items()):
        alike = len({choice.files for choice in same_version}) == 1
        if alike and all(file.path.endswith("-none-any.whl") for file in same_version[0].files):
            requests.append(PackagesRequest(abi=abi, files=same_version[0].files))
        else:
            requests.extend(
                PackagesRequest(abi=abi, platform=choice.interpreter.platform, files=choice.files)
                for choice in same_version
            )
    return tuple(requests)
