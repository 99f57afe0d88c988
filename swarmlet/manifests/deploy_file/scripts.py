"""``kind: python`` of a deploy file: the program in its ``source``, and the packages that it requires. Pure.

The command has the arguments of the interpreter. Without a command the source runs: a script, a zipapp, or a
folder with a ``__main__.py``.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from typing import Final, NamedTuple

from swarmlet.manifests.document import Fault, Value
from swarmlet.model.interpreter import is_requirements_file

#: The program in a folder.
MAIN: Final = "__main__.py"


class Needed(NamedTuple):
    """The packages that a workload requires, and where the file says so."""

    where: Value
    asked: tuple[str, ...]


def prepared(root: Value, has: Callable[[str], bool]) -> tuple[Value, dict[str, Needed], list[Fault]]:
    """Return a file without requirements, the requirements by workload, and their faults.

    Args:
        root: The file.
        has: Returns whether a path, relative to the file, exists.
    """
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
        is_python = kind is not None and str(kind.content).lower() == "python"
        requirements = fields.pop("requirements", None)
        if requirements is not None and not is_python:
            faults.append(
                requirements.fault("packages are for Python programs: write  kind: python  beside it")
            )
        elif requirements is not None:
            needed[name] = Needed(requirements, tuple(_required(requirements, has, faults)))
        if is_python:
            faults.extend(_run(fields, has))
        without_requirements[name] = workload._replace(content=fields)
    return (
        root._replace(content={**top, "workloads": workloads._replace(content=without_requirements)}),
        needed,
        faults,
    )


def _required(requirements: Value, has: Callable[[str], bool], faults: list[Fault]) -> Iterator[str]:
    """Yield requirements, and names of requirements files."""
    for requirement in requirements.content if isinstance(requirements.content, list) else [requirements]:
        if not isinstance(requirement.content, str) or not requirement.content.strip():
            faults.append(
                requirement.fault("it has to be a package such as smbus2==0.5.0, or a requirements.txt")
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
            yield source.fault(f"it has no {MAIN} to run; add one, or say what runs:  command: [SCRIPT.py]")
        fields["command"] = source._replace(content=[source._replace(content=program)])
    elif _first(command).startswith("--"):
        yield command.fault(f"it begins with the script: [{program}, {_first(command)[:40]}, ...]")


def _first(command: Value) -> str:
    words: Mapping[int, Value] = dict(enumerate(command.content)) if isinstance(command.content, list) else {}
    return str(words[0].content) if words else str(command.content)
