"""Reads the examples of the manual, and compares their output."""

from __future__ import annotations

import functools
import re
from typing import NamedTuple

from swarmlet.cli import cluster, node
from swarmlet.cli.parser import parse
from tests.readme import ROOT, shows

PARSERS = {"stratoswarm": functools.cache(cluster.build), "swarmlet": functools.cache(node.build)}
#: The pages that teach, such as ``guides/compose``.
GUIDES = [
    f"{folder}/{page.stem}"
    for folder in ("start", "guides", "concepts", "operate")
    for page in sorted((ROOT / "docs" / folder).glob("*.md"))
]
#: The guides without a session that ``tests/integration/manual`` types, and why.
NOT_TYPED = {
    "start/comparison": "it has no example",
    "concepts/deltas": "its example is of 40 devices; tests/integration/containers/test_deltas.py has one",
    "guides/clouds": "it needs an account with a cloud provider",
    "guides/dask": "its example is Python; tests/integration/python runs the files in examples/python",
    "guides/functions": "its examples are Python, which tests/integration/python runs",
    "guides/library": "its examples are Python, which tests/integration/python runs",
    "operate/clocks": "it sets the clock, which all namespaces share",
    "operate/upgrade": "it needs signed programs of two versions",
}
#: What differs from run to run: times, identifiers, sizes and durations.
_VARYING = re.compile(
    r"\d{4}-\d\d-\d\d \d\d:\d\d(:\d\d)?|\d{8}T\d{6}Z|\b[0-9a-f]{8,}\b"
    r"|\b\d[\d.]* ?([kMG]?B|m?s|[mhd])\b"
)


class Step(NamedTuple):
    """A command of a ``console`` block, and the output that the page shows."""

    machine: str
    command: str
    shown: str


def text_of(guide: str) -> str:
    return (ROOT / f"docs/{guide}.md").read_text()


def files(text: str) -> dict[str, str]:
    """Return the files that a page has the reader save: its blocks with a ``title``."""
    return dict(re.findall(r'(?s)```\w+ title="([^"]+)"\n(.*?)```', text))


def steps(text: str) -> list[Step]:
    """Return the ``console`` blocks of a page as one session. A bare ``$`` is the coordinator, ``desk``."""
    session = "".join(re.findall(r"(?s)```console\n(.*?)```", text))
    found = re.findall(r"(?m)^(\w*)\$ (.*)\n((?:(?!\w*\$ ).*\n)*)", session)
    return [Step(machine or "desk", command, shown) for machine, command, shown in found]


def check_command(program: str, words: list[str]) -> None:
    """Fail unless one of our programs accepts these arguments."""
    args, _ = parse(PARSERS[program](), cluster._with_default_command(words))
    assert callable(args.run)


def matches(output: str, shown: str) -> bool:
    """Return whether the output has the shown lines in their order, apart from values that vary."""
    return shows(output, _VARYING.sub("...", re.sub(r"(?m)^\.\.\.\n", "", shown)))
