"""Undoes what web pages, chats and word processors do to a file or a command. Pure.

They put no-break spaces for spaces, typographic quotation marks for straight ones and dashes for hyphens, and
add invisible characters. Where such a character stands in the place of syntax, it is read as that syntax.
Inside a text it stays, but for invisible ones in names, and every line keeps its number.
"""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Callable, Iterable
from functools import cache
from typing import Final, NamedTuple

from swarmlet.config.text_decoding import (
    DASHES,
    DOUBLE_MARKS,
    FENCE,
    INVISIBLE,
    PASTED_BLANKS,
    SINGLE_MARKS,
    SPACES,
    marks_of,
)

_BULLETS: Final = f"{DASHES}\u2022"
_TYPOGRAPHIC: Final = DOUBLE_MARKS[1:] + SINGLE_MARKS[1:]
_PLAIN_BLANKS: Final = str.maketrans(dict.fromkeys(SPACES, " ") | dict.fromkeys(INVISIBLE, ""))

#: What YAML counts as the end of a line.
_BREAK: Final = "[\n\x85\u2028\u2029]"
#: The indentation of a line, with the hyphens of lists, a name, and the blanks before its value.
_SYNTAX: Final = rf"(?:[ {PASTED_BLANKS}]|[-{_BULLETS}](?=[ {SPACES}]))*+(?:[\w.-]++:[ {PASTED_BLANKS}]*+)?"
_BULLET: Final = rf"(?m)^( *)[{_BULLETS}] "
#: The parts of a command that a shell takes as they are.
_QUOTED: Final = r""""(?:[^"\\]|\\.)*+"|'[^']*+'|\\."""
_FENCED: Final = rf"(?s)\A(\s*){FENCE}[\w ]*+(\n.*\n)\2\s*\Z"
#: How files begin that people save in place of the one that they saw, and what they are.
_OTHER_FILES: Final = (
    (
        rb'(?i)\s*(<!doctype html|<html|\{"payload":)',
        "a saved web page: download the raw file that the page shows",
    ),
    (
        rb'40[0-9]:? [A-Z][a-zA-Z ]+\s*\Z|\{\s*"message": ?"|(<\?xml[^>]*>\s*)?<Error>',
        "a web server's error message: check the URL, and download the file again",
    ),
    (rb"<\?xml", "XML, but a deploy file must be YAML, JSON or TOML"),
    (
        rb"(?:\s|#.*+|ARG .*+)*+FROM [^\s=]",
        "a Dockerfile: set its folder as  build:  in a Compose file, and deploy the Compose file",
    ),
    (
        rb"(?:\s|#.*+)*+(\$ )?(sudo )?(docker|podman) run ",
        "a docker run command: paste it into the dashboard, or use  stratoswarm run  instead",
    ),
    (rb"diff --git |--- a/", "a patch: deploy the file that it changes"),
    (
        rb"\s*1[ \t|:].*\n\s*2\s*?[ \t|:\n]",
        "copied with line numbers: download the raw file, or remove the numbers",
    ),
    (rb"version https://git-lfs", "a Git LFS pointer: run  git lfs pull"),
    (rb"\{\\rtf", "a document in Rich Text Format: save it as plain text"),
    (rb"PK\x03\x04", "a ZIP archive or a word processor document: unpack it, or save it as plain text"),
    (rb"\x1f\x8b", "compressed with gzip: decompress it"),
    (rb"%PDF-", "a PDF document: copy its text into a file"),
)
#: What chats, mails, terminals and Git leave in a file, each with its mend.
_LEFTOVERS: Final = (
    (
        r"^<{7} ",
        "a Git merge conflict: keep one side, and remove the lines with <<<<<<<, ======= and >>>>>>>",
    ),
    (f"^{FENCE}", "a Markdown code fence: keep only the lines between the fences"),
    (r"\A\s*(\S+@\S+ ?[$#%]|\$) \w", "a shell command: remove the line"),
    (r"\A\s*>(?= |$)", "quoted text from an email: remove the > before each line"),
    (r"(: |- )&(quot|#39|#x27);", "an HTML escape, such as &quot;: download the raw file"),
)


class Scalar(NamedTuple):
    """A value in YAML: its first character and the one behind it, and the lines that continue it."""

    is_plain: bool
    start: int
    end: int
    further_lines: range


Scanner = Callable[[str], Iterable[Scalar]]


def other_file(data: bytes) -> str:
    """Return what a file is and what to do, if it is known to be no configuration; else nothing."""
    start = data[:1024].removeprefix(b"\xef\xbb\xbf")
    return next((what for pattern, what in _OTHER_FILES if re.match(pattern, start)), "")


def leftover_in(text: str) -> tuple[int, str] | None:
    """Return the line and the description of what copying has left in a text that cannot be read."""
    for pattern, what in _LEFTOVERS:
        if found := re.search(pattern, text, re.MULTILINE):
            return text.count("\n", 0, found.end()) + 1, what
    return None


def unfenced(text: str) -> str:
    """Return a text without the lines that Markdown puts around code."""
    fenced = re.match(_FENCED, text)
    return text if fenced is None else fenced[1] + fenced[3]


def restored_yaml(text: str, scan: Scanner) -> str:
    """Return YAML with plain characters where it has look-alikes of its syntax."""
    if text.isascii():
        return text
    plain = re.sub(_BULLET, r"\1- ", text.translate(_PLAIN_BLANKS))
    scalars = cache(lambda version: tuple(scan(version)))
    odd = _odd_lines(text) if plain != text else set()
    if odd and _is_outside_texts(odd, (*scalars(text), *scalars(plain))):
        text = plain  # what changed the indentation changed the spaces in values too
    if not re.search(f"[{PASTED_BLANKS}{_TYPOGRAPHIC}]", text):
        return text
    parts, at = list[str](), 0
    for scalar in scalars(text):
        if scalar.is_plain and scalar.start >= at:
            value, end = _restored_scalar(text, scalar.start, scalar.end)
            parts += (text[at : scalar.start], value)
            at = end
    return "".join((*parts, text[at:]))


def _odd_lines(text: str) -> set[int]:
    """Return the lines that have a look-alike before their value."""
    lines = ((number, line) for number, line in enumerate(re.split(_BREAK, text)) if not line.isascii())
    beginnings = ((number, re.match(_SYNTAX, line)) for number, line in lines)
    odd = f"[{PASTED_BLANKS}{_BULLETS}]"
    return {number for number, beginning in beginnings if beginning and re.search(odd, beginning[0])}


def _is_outside_texts(lines: set[int], scalars: Iterable[Scalar]) -> bool:
    """Return whether one of some lines continues no text."""
    return bool(lines - {line for scalar in scalars if not scalar.is_plain for line in scalar.further_lines})


def _restored_scalar(text: str, start: int, end: int) -> tuple[str, int]:
    """Return a plain scalar without blanks around it, and in straight marks if it has others; and its end.

    A pair of typographic marks may end behind the scalar, which ends at a comma or a comment.
    """
    value, marks = text[start:end].strip(PASTED_BLANKS), marks_of(text[start])
    if text.startswith(":", end):  # a name, into which a web page has put a place to break the line
        value = re.sub(f"[{INVISIBLE}]", "", value)
    closed = rf"([^{marks}\n]*+)[{marks}](?=[ {PASTED_BLANKS}]*+(?:[:,\]}}#\n]|\Z))"
    pair = re.compile(closed).match(text, start + 1) if marks else None
    if pair is None or pair.end() < start + len(value):
        return value, end
    # Single marks, since a backslash would begin an escape between double ones.
    return "'{}'".format(pair[1].replace("'", "''")), max(end, pair.end())


def restored_command(command: str) -> str:
    """Return a command with plain spaces between its words, and straight marks around quoted words."""
    if command.isascii():
        return command
    quoted = "|".join(
        rf"(?:\A|(?<=[\s=]))[{marks[1:]}][^{marks}]*+[{marks}](?=\s|\Z)"
        for marks in (DOUBLE_MARKS, SINGLE_MARKS)
    )

    def restored(part: re.Match[str]) -> str:
        if part[1]:
            mark = marks_of(part[1][0])[0]
            return f"{mark}{part[1][1:-1]}{mark}"
        return part[0].translate(_PLAIN_BLANKS) if len(part[0]) == 1 else part[0]

    return re.sub(f"({quoted})|{_QUOTED}|[{PASTED_BLANKS}]", restored, command)


def dashed_option(command: str) -> str:
    """Return the first unquoted word that looks like an option with a dash for its hyphens; else nothing."""
    words = re.findall(rf"{_QUOTED}|(?<!\S)([{DASHES}]-?[A-Za-z][\w-]{{0,40}})", command)
    return next(filter(None, words), "")


def web_escape(command: str) -> str:
    """Return the first unquoted escape of a web page for a quotation mark or ``&&``; else nothing."""
    return next(filter(None, re.findall(rf"{_QUOTED}|(&quot;|&#39;|&#x27;|&amp;&amp;)", command)), "")


def look_alike_in(line: str) -> str:
    """Return the name of the first character in a line that only looks like one of ASCII; else nothing."""
    found = re.search(f"[{PASTED_BLANKS}{_TYPOGRAPHIC}{DASHES}\uff1a\uff0c]", line)
    return "" if found is None else f"U+{ord(found[0]):04X} ({unicodedata.name(found[0]).lower()})"


def quotation_mark_in(text: str) -> str:
    """Return the name of the first typographic quotation mark in a text; else nothing."""
    found = re.search(f"[{_TYPOGRAPHIC}]", text)
    return "" if found is None else look_alike_in(found[0])
