"""Adds the options for the same cluster or device to commands that messages advise.

A user who names a directory or a configuration has to name it again in the next command. So the typed options
go behind each command of the same program in a text, before its own arguments. Commands of the other program
are for another place, and stay as they are.
"""

from __future__ import annotations

import argparse
import os
import re
import shlex
from typing import Final

#: Commands that hold others; the words of a command end with one that holds none.
_GROUPS: Final = frozenset(
    {"cluster", "nodes", "update", "token", "identity", "config", "image", "secret", "users", "volume"}
)
#: The commands of each program that accept a directory and a configuration.
_COMMANDS: Final = {
    "stratoswarm": frozenset(
        {
            "up", "down", "run", "ps", "logs", "stop", "inspect", "events", "audit", "rebalance", "cluster",
            "nodes", "scale", "restart", "update", "migrate", "why", "deploy", "trigger",
            "image", "secret", "ui", "users", "volume",
        }
    ),
    "swarmlet": frozenset(
        {
            "join", "discover-and-join", "run", "leave", "status", "health", "doctor", "profile-hardware",
            "identity", "config",
        }
    ),
}  # fmt: skip
#: Commands for the machine on which they are typed, which have no ``--context``.
_HERE: Final = frozenset(
    {"up", "down", "cluster init", "cluster start", "cluster backup", "cluster restore", "cluster recover"}
)
#: Words behind a command that is for another machine.
_ELSEWHERE: Final = ("  on its ", "  on another ", "  there")
_SAID = r"(?<![\w/-]){program}((?: [a-z][a-z-]*){{1,3}})"


def place_of(args: argparse.Namespace) -> str:
    """Return the typed options that choose the cluster, with a blank before each."""
    typed = {"--data-dir": getattr(args, "data_dir", None), "--config": getattr(args, "config_file", None)}
    if getattr(args, "context", None):
        return f" --context {shlex.quote(args.context)}"
    return "".join(f" {flag} {shlex.quote(os.path.abspath(path))}" for flag, path in typed.items() if path)  # noqa: PTH100


def placed(text: str, place: str, program: str = "stratoswarm") -> str:
    """Return ``text`` with ``place`` in every command of ``program`` in it, unless it has one already."""
    if not place or " --data-dir " in text or " --context " in text:
        return text
    return re.sub(_SAID.format(program=program), lambda found: _with_place(found, place, program), text)


def _with_place(found: re.Match[str], place: str, program: str) -> str:
    words = found[1].split()
    if words[0] not in _COMMANDS[program] or found.string.startswith(_ELSEWHERE, found.end()):
        return found[0]
    end = 1
    while end < len(words) and words[end - 1] in _GROUPS:
        end += 1
    if place.startswith(" --context ") and " ".join(words[:end]) in _HERE:
        return found[0]
    return " ".join([program, *words[:end]]) + place + "".join(f" {word}" for word in words[end:])
