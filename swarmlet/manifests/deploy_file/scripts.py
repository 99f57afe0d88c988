"""``kind: python`` of a deploy file: the program in its ``source``, and what that requires. Pure.

The command has the arguments of the interpreter. Without a command the source runs: a script, a zipapp, or a
folder with a ``__main__.py``.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterator, Mapping
from typing import NamedTuple

from swarmlet.manifests.deploy_file.requirements import MAIN, Requirements, requirements_of, version_fault
from swarmlet.manifests.deploy_file.script_metadata import MOST_SCRIPT_BYTES
from swarmlet.manifests.document import Fault, Value
from swarmlet.manifests.files import Folder
from swarmlet.model.interpreter import is_requirements_file


class Needed(NamedTuple):
    """The requirements of a workload, and where the file says so."""

    where: Value
    asked: Requirements


def prepared(root: Value, folder: Folder) -> tuple[Value, dict[str, Needed], list[Fault]]:
    """Return a file without requirements, the requirements by workload, and their faults."""
    faults: list[Fault] = []
    needed: dict[str, Needed] = {}
    top = root.content if isinstance(root.content, dict) else {}
    workloads = top.get("workloads")
    if workloads is None or not isinstance(workloads.content, dict):
        return root, needed, faults
    without_requirements = dict(workloads.content)
    for name, workload in workloads.content.items():
        if not isinstance(workload.content, dict):
            continue
        fields = dict(workload.content)
        kind = fields.get("kind")
        packages, version = fields.pop("requirements", None), fields.pop("python_version", None)
        if kind is not None and str(kind.content).lower() == "python":
            faults.extend(_run(fields, folder.has))
            if found := _needed(fields, packages, version, folder, faults):
                needed[name] = found
        else:
            for value, what in ((packages, "packages are"), (version, "this field is")):
                if value is not None:
                    faults.append(
                        value.fault(f"{what} only for Python programs: add  kind: python  to the workload")
                    )
        without_requirements[name] = workload._replace(content=fields)
    return (
        root._replace(content={**top, "workloads": workloads._replace(content=without_requirements)}),
        needed,
        faults,
    )


def _needed(
    fields: Mapping[str, Value],
    packages: Value | None,
    version: Value | None,
    folder: Folder,
    faults: list[Fault],
) -> Needed | None:
    """Return the requirements of a Python workload, if it has any and they have no faults."""
    named = None if packages is None else tuple(_required(packages, folder.has, faults))
    if version is not None and (problem := version_fault(version.content)):
        faults.append(version.fault(problem))
        return None
    where = packages or version or fields.get("source")
    if where is None:
        return None
    try:
        asked = requirements_of(named, str(version.content) if version else "", *_script(fields, folder))
    except ValueError as fault:
        faults.append(fields["source"].fault(str(fault)))
        return None
    return Needed(where, asked) if any(asked) else None


def _script(fields: Mapping[str, Value], folder: Folder) -> tuple[bytes, str]:
    """Return the beginning and the path of the script in ``source`` that runs, unless something else does."""
    source, command = fields.get("source"), fields.get("command")
    if source is None or command is None or not isinstance(source.content, str):
        return b"", ""
    path, program = source.content, _first(command).partition(" ")[0]
    if folder.has(f"{path}/."):
        path = f"{path}/{MAIN if program == '.' else program}"
    with contextlib.suppress(OSError, ValueError):  # sources.py says what cannot be read
        return folder.read(path, MOST_SCRIPT_BYTES) if folder.is_file(path) else b"", path
    return b"", ""


def _required(requirements: Value, has: Callable[[str], bool], faults: list[Fault]) -> Iterator[str]:
    """Yield requirements, and names of requirements files."""
    for requirement in requirements.content if isinstance(requirements.content, list) else [requirements]:
        if not isinstance(requirement.content, str) or not requirement.content.strip():
            faults.append(
                requirement.fault("the value must be a package such as smbus2==0.5.0, or a requirements.txt")
            )
        elif is_requirements_file(requirement.content) and not has(requirement.content):
            faults.append(requirement.fault(f"there is no file {requirement.content}"))
        else:
            yield requirement.content


def _run(fields: dict[str, Value], has: Callable[[str], bool]) -> Iterator[Fault]:
    """Make the source the command where there is none; yield the faults."""
    source, command = fields.get("source"), fields.get("command")
    if source is None or not isinstance(source.content, str):
        return
    is_folder = has(f"{source.content}/.")
    program = "." if is_folder else source.content.rstrip("/").rpartition("/")[2]
    if command is None:
        if is_folder and not has(f"{source.content}/{MAIN}"):
            yield source.fault(
                f"the folder has no {MAIN} to run; add one, or specify the script:  command: [SCRIPT.py]"
            )
        fields["command"] = source._replace(content=[source._replace(content=program)])
    elif _first(command).startswith("--"):
        yield command.fault(
            f"the command must begin with the script: [{program}, {_first(command)[:40]}, ...]"
        )


def _first(command: Value) -> str:
    words: Mapping[int, Value] = dict(enumerate(command.content)) if isinstance(command.content, list) else {}
    return str(words[0].content) if words else str(command.content)
