"""Parses a file of variables, such as a ``.env`` file. Pure.

As Compose does, it removes comments and the marks around a value, which may have several lines;
``docker run`` would keep both. A name alone takes its value from the environment. ``$NAME`` is not replaced.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Final

from swarmlet.config.text_decoding import UnclearError, is_bent, marks_of, trimmed, unbent, uncommented

#: The prefixes of names in shells: those of Unix, PowerShell, and Windows' old one.
_EXPORT: Final = re.compile(r"\A(?:export\s+|\$env:|set\s+)", re.IGNORECASE)
#: A name that may stand without a value.
NAME: Final = r"[A-Za-z_][A-Za-z0-9_.-]*"
#: Escaped characters between straight double marks.
_WITH_COLON: Final = rf"\s*+{NAME}:(\s|[^=]*\Z)"
_ESCAPED: Final = re.compile(r"""\\([nrt"\\$])""")
_MEANT: Final = {"n": "\n", "r": "\r", "t": "\t"}
_MEANT_BY_COMPOSE: Final = _MEANT | {"$": "$$"}


def variables_of(text: str, environment: Mapping[str, str], *, of_compose: bool = False) -> dict[str, str]:
    """Return the variables in a file, one ``NAME=VALUE`` a line; the last of several with one name counts.

    A file ``of_compose`` may have ``NAME: VALUE`` too. Its escaped dollar signs become ``$$``, for the
    caller that fills in its variables.

    Raises:
        UnclearError: A line has another form, or is ambiguous.
    """
    variables: dict[str, str] = {}
    lines = enumerate(text.split("\n"), 1)
    for number, line in lines:
        if not trimmed(line) or trimmed(line).startswith("#"):
            continue
        name, equals, value = line.partition(":" if of_compose and re.match(_WITH_COLON, line) else "=")
        alone = _EXPORT.sub("", uncommented(line))
        name = unbent(_EXPORT.sub("", trimmed(name)))
        if re.fullmatch(NAME, alone):
            variables |= {alone: environment[alone]} if alone in environment else {}
        elif not equals or not name or any(map(str.isspace, name)) or is_bent(name):
            raise UnclearError(f"has no NAME=VALUE in line {number}")
        elif marks_of(trimmed(value)[:1]):
            variables[name] = _quoted(
                trimmed(value), number, lines, _MEANT_BY_COMPOSE if of_compose else _MEANT
            )
        else:
            variables[name] = uncommented(value)
    return variables


def _quoted(value: str, number: int, lines: Iterator[tuple[int, str]], meant: Mapping[str, str]) -> str:
    """Return the text between the first mark of ``value`` and the next of its kind, also from later lines."""
    end = _closing_index(value, 1)
    while end >= len(value):
        following = next(lines, None)
        if following is None:
            raise UnclearError(f"has no closing quotation mark for the value in line {number}")
        value += f"\n{following[1]}"
        end = _closing_index(value, end)
    rest = trimmed(value[end + 1 :])
    if rest and not rest.startswith("#"):
        raise UnclearError(f"has text after the closing quotation mark in line {number}")
    between = value[1:end]
    if value[0] != '"':
        return between
    return _ESCAPED.sub(lambda escaped: meant.get(escaped[1], escaped[1]), between)


def _closing_index(value: str, at: int) -> int:
    """Return the index of the closing mark, from ``at`` on; if it is missing, the index to continue from."""
    marks, escapes = marks_of(value[0]), value[0] == '"'
    while at < len(value) and value[at] not in marks:
        at += 2 if escapes and value[at] == "\\" else 1
    return at
