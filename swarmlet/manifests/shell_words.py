"""Splits a command into words as a shell does, without expanding anything. Pure.

The library's ``shlex`` gives the same words, and takes a minute for a word of a megabyte.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

#: The most words, gaps, quoted texts and escapes of one command.
MOST_PIECES: Final = 10_000
_PIECE: Final = re.compile(
    r"""(?P<gap>[ \t\r\n]+)|(?P<plain>[^ \t\r\n'"\\]+)|'(?P<single>[^']*)'"""
    r"""|"(?P<double>(?:[^"\\]++|\\.)*+)"|\\(?P<escaped>.)|(?P<open>.)""",
    re.DOTALL,
)


def pieces(pattern: re.Pattern[str], command: str) -> Iterator[tuple[str, re.Match[str]]]:
    """Yield the pieces of a command, each after the name of its group in ``pattern``.

    Raises:
        ValueError: One is of the group ``open``, or there are too many.
    """
    for number, piece in enumerate(pattern.finditer(command)):
        kind = piece.lastgroup or ""
        if kind == "open":
            raise ValueError("a quotation mark is not closed")
        if number == MOST_PIECES:
            raise ValueError(
                f"the command is too long: it has more than {MOST_PIECES:,} words, spaces and quoted strings"
            )
        yield kind, piece


def split(command: str) -> list[str]:
    """Return the words of a command.

    Raises:
        ValueError: It says what is wrong with the command.
    """
    words: list[list[str]] = []
    is_in_word = False
    for kind, piece in pieces(_PIECE, command):
        if kind != "gap":
            words += [] if is_in_word else [[]]
            words[-1].append(_unescaped(piece[kind]) if kind == "double" else piece[kind])
        is_in_word = kind != "gap"
    return ["".join(word) for word in words]


def _unescaped(text: str) -> str:
    return "\\".join(part.replace('\\"', '"') for part in text.split("\\\\"))
