"""Chooses the interpreter and the packages of a Python workload, for all nodes that may run it."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Final, NamedTuple, Protocol

from msgspec.structs import replace

from swarmlet.client.api import Api
from swarmlet.client.deploy import pip, python_builds, uv_locks, wheel_files
from swarmlet.client.deploy.interpreter_choice import Candidate, candidates
from swarmlet.client.deploy.wheel_files import normal_name
from swarmlet.client.folder_archive import refuse_special
from swarmlet.client.reporter import Reporter
from swarmlet.client.uploads import Uploads, look
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.manifests.deploy_file.requirements import Requirements
from swarmlet.model.interpreter import Interpreter, explained, is_requirements_file, machine, version
from swarmlet.model.interpreter import words as in_words
from swarmlet.model.spec import File
from swarmlet.model.uploads import InterpreterView
from swarmlet.model.warning_classes import Harmless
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


class Installed(Protocol):
    """The packages with which the user's program runs."""

    def wheel_of(self, requirement: str) -> Path | None:
        """Return a wheel of the installed package that satisfies a requirement, if one can be made."""

    def differs_from(self, wheel: Path, nodes: Sequence[Interpreter], *, is_locked: bool) -> bool:
        """Return whether the installed package of that name and version has to take a wheel's place."""


class _Choice(NamedTuple):
    """What was chosen for a group of nodes; ``wheels`` has those that the user has not named as files."""

    candidate: Candidate
    chosen: Chosen
    wheels: Sequence[Path] = ()
    of_lock: Collection[Path] = ()


def packages(
    api: Api, request: SubmitRequest, asked: Requirements, uploads: Uploads, reporter: Reporter
) -> SubmitRequest:
    """Return a request with the packages that it needs, and with standalone builds where nodes need them.

    Args:
        api: The cluster.
        request: The workload.
        asked: Its requirements.
        uploads: Gets the packages and builds; its folder contains the requirements files.
        reporter: Takes the current step, and warnings.

    Raises:
        SwarmletError: ``SWL-406`` with what some nodes cannot get, or the coordinator's refusal.
    """
    if asked.warning:
        reporter.warn(Harmless.ADVICE.note(asked.warning))
    if not (asked.packages or asked.python_version or asked.requires_python):
        return request
    if asked.script and (locked := uv_locks.of_script(asked.script, uploads.folder)) is not None:
        asked = asked._replace(packages=tuple(one.line for one in locked), locked=locked)
    nodes = api.deployments.interpreters(request).items
    if not nodes and (asked.packages or asked.python_version):
        raise without_nodes(
            api, "packages are resolved for the Python version of the nodes, but there is no node yet"
        )
    try:
        chosen = for_nodes(nodes, asked, uploads, reporter.say)
    except SwarmletError as failure:
        if failure.code != Code.NO_PACKAGES or not asked.of_block:
            raise
        hint = f"{failure.next}; or remove {asked.of_block} from the script's  # /// script  block"
        raise error(failure.code, detail=failure.what, hint=hint) from failure
    return replace(request, packages=chosen) if chosen else request


def without_nodes(api: Api, beginning: str) -> SwarmletError:
    """Return the error for a Python workload that no node can take; ``beginning`` ends in "no node"."""
    detail = f"{beginning} that can run this workload"
    for node in api.nodes.list().items:
        if node.profile.python_closed:
            detail += f"; on {node.name}, {explained(node.profile.python_closed)}"
            return error(Code.NO_PACKAGES, detail=detail, hint=f"stratoswarm nodes inspect {node.name}")
    hint = "join a suitable node, or change the constraints;  stratoswarm nodes ls -o wide  shows the nodes"
    return error(Code.NO_PACKAGES, detail=detail, hint=hint)


def modules_of(bundles: Iterable[PackagesRequest], uploads: Uploads) -> set[str]:
    """Return the top-level modules in the wheels that were chosen."""
    wheels = {file.digest for bundle in bundles for file in bundle.files if not file.unpack}
    return {name for digest in wheels for name in wheel_files.modules_in(uploads.source_of(digest))}


def for_nodes(
    nodes: Sequence[InterpreterView],
    asked: Requirements,
    uploads: Uploads,
    say: Callable[[str], None],
    installed: Installed | None = None,
) -> tuple[PackagesRequest, ...]:
    """Return the packages and builds for groups of nodes; else as :func:`packages`.

    An ``installed`` package takes the place of a wheel that the indexes lack, or that has other files.
    """
    for path in (uploads.folder / name for name in asked.packages if is_requirements_file(name)):
        if path.exists():  # pip says which are missing
            refuse_special(path)
    options = {group: candidates(group, asked, _build_versions(group)) for group in nodes}
    if unfit := [group for group, found in options.items() if not found]:
        raise _without_interpreter(unfit, asked)
    if not (asked.packages or asked.python_version or any(found[0].is_build for found in options.values())):
        return ()
    if asked.packages:
        names = dict.fromkeys(in_words(found[0].interpreter) for found in options.values())
        say(f"resolving packages for {', '.join(names)}")
    own, named = dict[str, Path](), {normal_name(line): line for line in asked.packages}
    while True:
        lines = [line for line in asked.packages if normal_name(line) not in own]
        lines += (wheel_files.requirement_of(wheel, named.get(name, "")) for name, wheel in own.items())
        choices = _choose_all(options, asked._replace(packages=tuple(lines)), uploads)
        if not (further := _own_wheels(choices, asked, own.keys(), uploads, installed)):
            break
        own |= further
    if refusal := refused([choice.chosen for choice in choices]):
        raise refusal
    return combined(_with_build(choice.candidate, choice.chosen, uploads, say) for choice in choices)


def _own_wheels(
    choices: Sequence[_Choice],
    asked: Requirements,
    replaced: Collection[str],
    uploads: Uploads,
    installed: Installed | None,
) -> dict[str, Path]:
    """Return wheels of this machine for packages that the indexes lack, or have with other files.

    Raises:
        SwarmletError: ``SWL-406``: a package differs, and cannot run on some nodes as it is here.
    """
    found: dict[str, Path] = {}
    sources = {one.name: one for one in asked.locked if one.source}
    for lacking in {fault.lacking for one in choices if (fault := one.chosen.fault) and fault.lacking}:
        if (name := normal_name(lacking)) not in replaced:
            wheel = installed.wheel_of(lacking) if installed else None
            if wheel is None and name in sources:
                wheel = uv_locks.build(sources[name], uploads.temporary_folder())
            found |= {name: wheel} if wheel and not _unfit(wheel, choices) else {}
    nodes = [choice.candidate.interpreter for choice in choices]
    for other, is_locked in ((wheel, wheel in one.of_lock) for one in choices for wheel in one.wheels):
        name, number, _ = wheel_files.name_of(other.name)
        if installed is None or name in {*replaced, *found}:
            continue
        if not installed.differs_from(other, nodes, is_locked=is_locked):
            continue
        wheel = installed.wheel_of(name)
        if wheel is None or (unfit := _unfit(wheel, choices)):
            why = (
                "the installed copy cannot be packed into a wheel"
                if wheel is None
                else f"the installed copy is not compiled for {_whose(unfit[0])}"
            )
            source = "the lock file" if is_locked else "pip's index"
            detail = (
                f"the local installation of {name} {number} differs from the release in {source}, and {why}"
            )
            hint = (
                "pass a wheel that suits the nodes in  requirements=[FILE],  or set the package's index in  "
                "PIP_INDEX_URL"
            )
            raise error(Code.NO_PACKAGES, detail=detail, hint=hint)
        found[name] = wheel
    return found


def _unfit(wheel: Path, choices: Iterable[_Choice]) -> list[InterpreterView]:
    return [
        one.chosen.interpreter
        for one in choices
        if not wheel_files.fits(wheel.name, one.candidate.interpreter)
    ]


def _choose_all(
    options: dict[InterpreterView, list[Candidate]], asked: Requirements, uploads: Uploads
) -> list[_Choice]:
    with ThreadPoolExecutor(_AT_ONCE) as threads:
        return list(threads.map(lambda group: _choose(group, options[group], asked, uploads), options))


def _choose(
    nodes: InterpreterView, options: Iterable[Candidate], asked: Requirements, uploads: Uploads
) -> _Choice:
    """Return the first interpreter that has wheels of all packages, else the last one with what it lacks."""
    for candidate in options:
        python, of_lock, of_index = (
            candidate.interpreter,
            uploads.temporary_folder(),
            uploads.temporary_folder(),
        )
        is_resolved = candidate.is_build and asked.packages
        patch = python_builds.patch(version(python), machine(python)) if is_resolved else nodes.patch
        fault = _download(pip.Target(python, patch), asked, uploads.folder, of_lock, of_index)
        if not (fault and fault.lacking):
            break
    wheels = [] if fault else sorted([*of_lock.iterdir(), *of_index.iterdir()], key=lambda file: file.name)
    files = tuple(uploads.add(look(file, file.name)) for file in wheels)
    named = "\n".join(asked.packages).replace("%2B", "+")
    chosen = Chosen(replace(nodes, abi=python.abi, platform=python.platform), files, fault)
    return _Choice(candidate, chosen, [one for one in wheels if one.name not in named], {*of_lock.iterdir()})


def _download(
    target: pip.Target, asked: Requirements, folder: Path, of_lock: Path, of_index: Path
) -> pip.Fault | None:
    """Download the locked packages, and the others. Indexes may have further wheels of those from PyPI."""
    locked = [one for one in asked.locked if one.line in asked.packages]
    while locked and (fault := pip.download_locked(target, locked, of_lock)):
        public = [one for one in locked if one.is_public and one.name == normal_name(fault.lacking)]
        if not public:
            return fault._replace(text=fault.text.replace("there is no wheel", "the lock file has no wheel"))
        locked = [one for one in locked if one not in public]
    downloaded = {one.line for one in locked}
    lines = [line for line in asked.packages if line not in downloaded]
    return (
        pip.download(target, lines, folder, of_index, *["--no-deps"] * bool(asked.locked)) if lines else None
    )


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
        detail = (
            f"{wanted} cannot be installed on nodes that do not report a glibc version; those nodes have "
            f"{nodes}"
        )
        hint = (
            "exclude those nodes with constraints, or run a container;  agents report their machine's glibc "
            "unless they run in a container"
        )
    else:
        known = ", ".join(sorted(_build_versions(groups[0])))
        detail = f"there is no build of {wanted} for {', '.join(groups[0].nodes[:_NAMED])}, only of {known}"
        hint = "choose one of those versions, or add a build:  stratoswarm python add FILE"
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
    hint = "choose another version, or exclude those nodes with a constraint such as  arch!=armv7"
    if all(len(nodes) == len(choices) for nodes in lacking.values()):  # no node would be left
        hint = (
            "check the package name and version;  or build a wheel with  pip wheel NAME  and list its file "
            "as a requirement"
        )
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
