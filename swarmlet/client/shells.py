"""Advice for users who expect a shell, because no shell reads a workload's command."""

from __future__ import annotations

import re
import shlex
from collections.abc import Container, Sequence
from typing import Final

_SHELLS: Final = frozenset({"ash", "bash", "busybox", "dash", "ksh", "sh", "zsh"})
_VARIABLE: Final = r"\$(?:(\w+)|\{(\w+)\})"


def in_a_shell(command: Sequence[str], image: str = "") -> str:
    """Return the command that runs a whole command line given as one word, as in ``-- "echo hello"``."""
    if len(command) != 1 or not re.search(r"\S\s", command[0]) or command[0].startswith(("/", ".")):
        return ""
    return shlex.join(["stratoswarm", "run", *filter(None, [image]), "--", "sh", "-c", command[0]])


def unreplaced(command: Sequence[str], env: Container[str]) -> str:
    """Return advice for a command with a variable that only a shell would replace; else nothing.

    Args:
        command: The command of a workload.
        env: Names of the variables that it has, besides those that its node sets.
    """
    if any(word.rpartition("/")[2] in _SHELLS for word in command[:3]):
        return ""
    matches = (match for word in command for match in re.finditer(_VARIABLE, word))
    variables = (
        match[0] for match in matches if (name := match[1] or match[2]).startswith("SWARM_") or name in env
    )
    variable = next(variables, None)
    if variable is None:
        return ""
    line = " ".join(_quoted(word) for word in command)
    return (
        f"the command does not run in a shell, so {variable} is not expanded; to expand it, write  sh -c "
        f"{shlex.quote(f'exec {line}')}"
    )


def _quoted(word: str) -> str:
    """Return a word for a shell that is to replace its variables."""
    if not re.search(_VARIABLE, word):
        return shlex.quote(word)
    return f'"{word}"' if re.search(r"\s", word) else word
