"""Reads the commands that the README shows, and compares output."""

from __future__ import annotations

import re
from pathlib import Path

ROOT = Path(__file__).parents[1]
README = (ROOT / "README.md").read_text()


def commands(page: str = README) -> list[str]:
    """Return each line of a page's blocks of shell, without its comment."""
    blocks = re.findall(r"```sh\n(.*?)```", page, re.DOTALL)
    lines = (line.split("#")[0].strip() for block in blocks for line in block.splitlines())
    return [line for line in lines if line]


def example(start: str) -> tuple[str, str]:
    """Return the command of the README that begins so, and its output, with ``...`` for node and address."""
    ((command, output),) = re.findall(rf"```console\n\$ ({re.escape(start)}.*)\n([^`]+)```", README)
    varying = re.compile(r"garden|192\.168\.1\.100:\d+")
    return varying.sub("...", command), varying.sub("...", output)


def shows(output: str, shown: str) -> bool:
    """Return whether the output has the shown lines in their order; ``...`` stands for any text."""
    lines, wanted = ((" ".join(line.split()) for line in text.splitlines()) for text in (output, shown))
    patterns = (".*".join(re.escape(part.strip()) for part in line.split("...")) for line in wanted)
    return all(any(re.fullmatch(pattern, line) for line in lines) for pattern in patterns)
