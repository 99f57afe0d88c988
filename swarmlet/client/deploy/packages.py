"""Chooses the interpreter and the packages of a Python workload, for all nodes that may run it."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Final, NamedTuple

from msgspec.structs import replace

from swarmlet.client.api import Api
from swarmlet.client.deploy import pip, python_builds
from swarmlet.client.deploy.interpreter_choice import Candidate, candidates
from swarmlet.client.folder_archive import refuse_special
from swarmlet.client.uploads import Uploads, look
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.manifests.deploy_file.requirements import Requirements
from swarmlet.model.interpreter import Interpreter, is_requirements_file, machine, version
from swarmlet.model.interpreter import words as in_words
from swarmlet.model.spec import File
from swarmlet.model.uploads import InterpreterView
from swarmlet.model.workload_requests import PackagesRequest, SubmitRequest

#: Interpreters for which packages are chosen at a time; most of that is waiting for an index.
_AT_ONCE: Final = 4
#: Nodes that an error names.
_NAMED: Final = 3


class Chosen(NamedTuple):
    """The packages for an interpreter, with its build if that has to be brought; or why there are none."""

    interpreter: InterpreterView
    files: tuple[File, ...]
    fault: pip.Fault | None = None


def packages(
    api: Api, request: SubmitRequest, asked: Requirements, uploads: Uploads, say: Callable[[str], None]
) -> SubmitRequest:
    """Return a request with the packages that it needs, and with standalone builds where nodes need them.

    Args:
        api: The cluster.
        request: The workload.
        asked: Its requirements.
        uploads: Gets the packages and builds; its folder contains the requirements files.
        say: Takes the current step.

    Raises:
        SwarmletError: ``SWL-406`` with what some nodes cannot get, or the coordinator's refusal.
    """
    if not any(asked):
        return request
    try:
        chosen = for_nodes(api.deployments.interpreters(request).items, asked, uploads, say)
    except SwarmletError as failure:
        if failure.code != Code.NO_PACKAGES or not asked.of_block:
            raise
        hint = f"{failure.next}; or remove {asked.of_block} from the script's  # /// script  block"
        raise error(failure.code, detail=failure.what, hint=hint) from failure
    return replace(request, packages=chosen) if chosen else request


def for_nodes(
    nodes: Sequence[InterpreterView],
    asked: Requirements,
    uploads: Uploads,
    say: Callable[[str], None],
    substitute: Callable[[str], str] = lambda _: "",
) -> tuple[PackagesRequest, ...]:
    """Return the packages and builds for groups of nodes; else as :func:`packages`.

    ``substitute`` may return the path of a wheel for a requirement of which the indexes have none.
    """
    for path in (uploads.folder / name for name in asked.packages if is_requirements_file(name)):
        if path.exists():  # pip says which are missing
            refuse_special(path)
    options = {group: candidates(group, asked, _build_versions(group)) for group in nodes}
    if unfit := [group for group, found in options.items() if not found]:
        raise _without_interpreter(unfit, asked)
    if not (asked.packages or asked.python_version or any(found[0].is_build for found in options.values())):
        return ()
    if not nodes:
        detail = (
            "packages are chosen for the Python of nodes, and there is no node yet that this could run on"
        )
        hint = (
            "join one first, or change the constraints;  stratoswarm nodes ls  shows the nodes, and"
            "  swarmlet doctor  on one of them whether workloads may use its Python"
        )
        raise error(Code.NO_PACKAGES, detail=detail, hint=hint)
    if asked.packages:
        names = dict.fromkeys(in_words(found[0].interpreter) for found in options.values())
        say(f"choosing packages for {', '.join(names)}")
    with ThreadPoolExecutor(_AT_ONCE) as threads:
        choices = list(threads.map(lambda group: _choose(group, options[group], asked, uploads), nodes))
    without_wheel = {one.fault.lacking for _, one in choices if one.fault}
    lacking = (line for line in asked.packages if line.partition(" ;")[0] in without_wheel)
    if wheels := {line: wheel for line in lacking if (wheel := substitute(line))}:
        lines = tuple(wheels.get(line, line) for line in asked.packages)
        return for_nodes(nodes, asked._replace(packages=lines), uploads, say, substitute)
    if refusal := refused([choice for _, choice in choices]):
        raise refusal
    return combined(_with_build(*pair, uploads, say) for pair in choices)


def _choose(
    nodes: InterpreterView, options: Iterable[Candidate], asked: Requirements, uploads: Uploads
) -> tuple[Candidate, Chosen]:
    """Return the first interpreter that has wheels of all packages, else the last one with what it lacks."""
    for candidate in options:
        target, python = uploads.temporary_folder(), candidate.interpreter
        fault = (
            pip.download(pip.find(), python, asked.packages, uploads.folder, target)
            if asked.packages
            else None
        )
        if not (fault and fault.lacking):
            break
    files = () if fault else tuple(uploads.add(look(file, file.name)) for file in sorted(target.iterdir()))
    return candidate, Chosen(replace(nodes, abi=python.abi, platform=python.platform), files, fault)


def _build_versions(nodes: InterpreterView) -> set[str]:
    return python_builds.versions(machine(Interpreter(nodes.abi, nodes.glibc)))


def _with_build(candidate: Candidate, choice: Chosen, uploads: Uploads, say: Callable[[str], None]) -> Chosen:
    if not candidate.is_build:
        return choice
    build = python_builds.get(version(candidate.interpreter), machine(candidate.interpreter), say)
    say(f"using a standalone {_whose(choice.interpreter)}")
    return choice._replace(files=(uploads.add(build), *choice.files))


def _without_interpreter(groups: list[InterpreterView], asked: Requirements) -> SwarmletError:
    """Return the error for nodes that have no allowed version of Python, and can be brought none."""
    wanted = f"Python {asked.python_version or asked.requires_python}"
    if without_glibc := [group for group in groups if not group.glibc]:
        nodes = "; ".join(map(_whose, without_glibc))
        detail = f"{wanted} cannot be brought to nodes that report no glibc; they have {nodes}"
        hint = (
            "leave those nodes out with constraints, or run a container;  an agent reports the glibc of its"
            " machine from 0.3.0 on, unless it runs in its image"
        )
    else:
        known = ", ".join(sorted(_build_versions(groups[0])))
        detail = f"there is no build of {wanted} for {', '.join(groups[0].nodes[:_NAMED])}, only of {known}"
        hint = "ask for one of those, or add a build:  stratoswarm python add FILE"
    return error(Code.NO_PACKAGES, detail=detail, hint=hint)


def refused(choices: Sequence[Chosen]) -> SwarmletError | None:
    """Return the error for missing packages, each once with all nodes that lack it. Pure."""
    lacking: defaultdict[pip.Fault, list[InterpreterView]] = defaultdict(list)
    for choice in choices:
        if choice.fault:
            lacking[choice.fault].append(choice.interpreter)
    if not lacking:
        return None
    others = [fault.text for fault in lacking if not fault.lacking]
    if others:
        hint = "correct the requirements;  pip config list  shows where pip looks for packages"
        return error(Code.NO_PACKAGES, detail="; ".join(others), hint=hint)
    problems = [f"{why.text} for {'; nor for '.join(map(_whose, nodes))}" for why, nodes in lacking.items()]
    hint = "ask for another version, or leave those nodes out with constraints such as  arch!=armv7"
    if all(len(nodes) == len(choices) for nodes in lacking.values()):  # no node would be left
        hint = "check the name and the version;  pip wheel NAME  builds a wheel, whose file is a requirement"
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
    return tuple(dict.fromkeys(requests))
