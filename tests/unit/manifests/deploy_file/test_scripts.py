"""What runs of a Python program in a deploy file, and what it requires."""

from __future__ import annotations

import pytest

from swarmlet.manifests.deploy_file.scripts import prepared
from swarmlet.manifests.document import Value, read

HERE = frozenset({
    "app/.", "app/__main__.py", "empty/.", "sensor.py", "requirements.txt",
})  # fmt: skip


def looked(fields: str) -> tuple[Value, dict[str, tuple[str, ...]], list[str]]:
    root, _ = read(f"workloads:\n  web: {{{fields}}}\n".encode())
    root, needed, faults = prepared(root, HERE.__contains__)
    return root, {name: one.asked for name, one in needed.items()}, [one.text for one in faults]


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
        ("kind: python, source: empty", "it has no __main__.py to run"),
        (
            "kind: python, source: sensor.py, command: [--fast]",
            "it begins with the script: [sensor.py, --fast",
        ),
        ("command: x, requirements: [a]", "write  kind: python  beside it"),
        ("kind: python, source: app, requirements: [{a: b}]", "it has to be a package such as"),
        ("kind: python, source: app, requirements: dev.txt", "there is no file dev.txt"),
    ],
)
def test_what_cannot_run_is_told(fields: str, said: str) -> None:
    (fault,) = looked(fields)[2]
    assert said in fault
