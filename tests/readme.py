"""Reads the commands that the README shows."""

from __future__ import annotations

import re
from pathlib import Path


def commands() -> list[str]:
    """Return each line of the README's blocks of shell, without its comment."""
    text = (Path(__file__).parents[1] / "README.md").read_text()
    blocks = re.findall(r"```sh\n(.*?)```", text, re.DOTALL)
    lines = (line.split("#")[0].strip() for block in blocks for line in block.splitlines())
    return [line for line in lines if line]
