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
from collections.abc import Callable
from typing import Final

from swarmlet.cli.parser import Parser, _subparsers

#: Words behind a command that is for another machine.
_ELSEWHERE: Final = ("  on its ", "  on another ", "  there")
_SAID = r"(?<![\w/-]){program}((?: [a-z][a-z-]*){{1,3}})"


def place_of(args: argparse.Namespace) -> str:
    """Return the typed options that choose the cluster, with a blank before each."""
    typed = {"--data-dir": getattr(args, "data_dir", None), "--config": getattr(args, "config_file", None)}
    if getattr(args, "context", None):
        return f" --context {shlex.quote(args.context)}"
    return "".join(f" {flag} {shlex.quote(os.path.abspath(path))}" for flag, path in typed.items() if path)  # noqa: PTH100


def placed(text: str, place: str, program: str, build: Callable[[], Parser]) -> str:
    """Return ``text`` with ``place`` in every command of ``program`` that takes it, unless it has one.

    ``build`` makes the program's parser when a text needs it, so that an agent does not keep one in memory.
    """
    if not place or " --data-dir " in text or " --context " in text:
        return text
    return re.sub(_SAID.format(program=program), lambda found: _with_place(found, place, build()), text)


def _with_place(found: re.Match[str], place: str, command: Parser) -> str:
    words = found[1].split()
    while words and (inner := _subparsers(command).get(words[0])):
        command, words = inner, words[1:]
    is_taken = command.takes_context if place.startswith(" --context ") else command.takes_directory
    if not is_taken or found.string.startswith(_ELSEWHERE, found.end()):
        return found[0]
    return " ".join([command.prog + place, *words])
