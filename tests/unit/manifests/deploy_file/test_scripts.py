"""What runs of a Python program in a deploy file, and what it requires."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from swarmlet.manifests.deploy_file.requirements import Requirements, Script
from swarmlet.manifests.deploy_file.scripts import prepared
from swarmlet.manifests.document import Value, read

HERE = frozenset({
    "app/.", "app/__main__.py", "empty/.", "sensor.py", "requirements.txt",
})  # fmt: skip


BOTH = "requires-python and dependencies"
BLOCK = b'# /// script\n# requires-python = ">=3.12"\n# dependencies = ["rich"]\n# ///\n'


def prepare(fields: str, script: bytes = b""):
    root, _ = read(f"workloads:\n  web: {{{fields}}}\n".encode())
    folder = SimpleNamespace(has=HERE.__contains__, is_file=HERE.__contains__, read=lambda *_: script)
    root, needed, faults = prepared(root, folder)
    return root, {name: one.asked for name, one in needed.items()}, [one.text for one in faults]


def looked(fields: str) -> tuple[Value, dict[str, tuple[str, ...]], list[str]]:
    root, needed, faults = prepare(fields)
    return root, {name: one.packages for name, one in needed.items()}, faults


@pytest.mark.parametrize(
    ("fields", "asked"),
    [
        ("source: sensor.py", Requirements(("rich",), "", ">=3.12", BOTH, Script("sensor.py", ()))),
        ("source: app", Requirements(("rich",), "", ">=3.12", BOTH, Script("app/__main__.py", ()))),
        (
            "source: app, requirements: [], python_version: 3.20",
            Requirements((), "3.20", ">=3.12", "requires-python"),
        ),
        ("source: app, command: [-m, http.server], python_version: 3.11", Requirements((), "3.11")),
    ],
)
def test_the_block_of_the_script_that_runs_says_what_the_file_does_not(fields, asked) -> None:
    assert prepare(f"kind: python, {fields}", BLOCK)[1:] == ({"web": asked}, [])


@pytest.mark.parametrize(
    ("fields", "fault"),
    [
        ("kind: python, source: app, python_version: 3.11", "the script requires Python >=3.12, not 3.11"),
        ("kind: python, source: app, python_version: 3.12.4", "a minor version such as 3.12"),
        ("kind: python, source: app, python_version: [3.12]", "a minor version such as 3.12"),
        ("command: [ls], python_version: 3.12", "add  kind: python  to the workload"),
    ],
)
def test_a_version_that_cannot_hold_is_a_fault(fields, fault) -> None:
    _, needed, (found,) = prepare(fields, BLOCK)
    assert (needed, fault in found) == ({}, True)


def command(root: Value) -> object:
    held = root.content["workloads"].content["web"].content["command"].content  # type: ignore[index, union-attr, call-overload]
    return [one.content for one in held] if isinstance(held, list) else held


@pytest.mark.parametrize(
    ("fields", "runs"),
    [
        ("kind: python, source: app", ["."]),
        ("kind: Python, source: sensor.py", ["sensor.py"]),
        ("kind: python, source: sensor.py, command: [sensor.py, --fast]", ["sensor.py", "--fast"]),
        ("kind: python, command: -m http.server", "-m http.server"),
    ],
)
def test_the_source_runs_unless_a_command_says_otherwise(fields: str, runs: object) -> None:
    root, _, faults = looked(fields)
    assert (command(root), faults) == (runs, [])


@pytest.mark.parametrize(
    ("asked", "needed"),
    [
        ("[smbus2==0.5.0, numpy]", ("smbus2==0.5.0", "numpy")),
        ("requirements.txt", ("requirements.txt",)),
        ("smbus2", ("smbus2",)),
    ],
)
def test_requirements_are_a_list_or_the_name_of_a_file(asked: str, needed: tuple[str, ...]) -> None:
    root, found, faults = looked(f"kind: python, source: app, requirements: {asked}")
    assert (found, faults) == ({"web": needed}, [])
    assert "requirements" not in root.content["workloads"].content["web"].content  # type: ignore[index, union-attr, operator, call-overload]


@pytest.mark.parametrize(
    ("fields", "said"),
    [
        ("kind: python, source: empty", "the folder has no __main__.py to run"),
        (
            "kind: python, source: sensor.py, command: [--fast]",
            "the command must begin with the script: [sensor.py, --fast",
        ),
        ("command: x, requirements: [a]", "add  kind: python  to the workload"),
        ("kind: python, source: app, requirements: [{a: b}]", "the value must be a package such as"),
        ("kind: python, source: app, requirements: dev.txt", "there is no file dev.txt"),
    ],
)
def test_what_cannot_run_is_told(fields: str, said: str) -> None:
    (fault,) = looked(fields)[2]
    assert said in fault
