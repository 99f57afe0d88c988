"""Splits a ``command`` or ``entrypoint`` in one string as Docker Compose does, unlike a shell. Pure.

Between double quotation marks a backslash escapes any character. Backticks and ``$(...)`` stay as they are,
with their spaces. The command ends at the first ``;``, ``&``, ``|``, ``<`` or ``>`` outside of all these.
"""

from __future__ import annotations

import re
from typing import Final, NamedTuple

from swarmlet.manifests.shell_words import pieces

_PIECE: Final = re.compile(
    r"""(?P<gap>[ \t\r\n]+)|'(?P<single>[^']*)'|"(?P<double>(?:[^"\\]++|\\.)*+)"|(?P<end>[;&|<>]{1,2})"""
    r"""|(?P<plain>(?:[^ \t\r\n'"\\;&|<>`$]++|\\.|\$\((?:[^)\\]++|\\.)*+\)|\$)++)|(?P<tick>`)|(?P<open>.)""",
    re.DOTALL,
)
_ESCAPE: Final = re.compile(r"\\(.)", re.DOTALL)


class Words(NamedTuple):
    """The words of a command, and the sign of a shell at which it ends, if there is one."""

    words: list[str]
    end: str = ""


def split(command: str) -> Words:
    """Return the words of a command.

    Raises:
        ValueError: It says what is wrong with the command.
    """
    words: list[list[str]] = []
    is_in_word, is_in_ticks, end = False, False, ""
    for kind, piece in pieces(_PIECE, command):
        is_in_ticks ^= kind == "tick"
        if kind == "end" and not is_in_ticks:
            end = piece[0]
            if end[0] == ">" and is_in_word and "0" <= "".join(words[-1])[:1] <= "9":  # as in 2>&1
                words.pop()
            break
        if kind == "gap" and not is_in_ticks:
            is_in_word = False
            continue
        words += [] if is_in_word else [[]]
        words[-1].append(piece[kind] if kind == "single" else _ESCAPE.sub(r"\1", piece[kind]))
        is_in_word = True
    return Words(["".join(word) for word in words], end)
