"""Reads text that people wrote, with its encodings, line ends and quotation marks. Pure.

Editors choose encodings, marks and line ends. Documents and chats change quotation marks and add invisible
characters. ``docker run --env-file`` keeps quotation marks and comments as parts of a value. Text with one
meaning is read with that meaning. For other text :class:`UnclearError` names the cause, and the line in a
file.

Join tokens are read by ``native/core/src/pasted.rs`` instead, since their text must not become a string here.
"""

from __future__ import annotations

import re
from typing import Final

#: The most bytes of a file that a person wrote; a longer one is some other file.
MOST_BYTES: Final = 65536
#: The first bytes of a file (Unicode, 23.8), and the encodings that they mean.
_MARKS: Final = (
    (b"\xef\xbb\xbf", "utf-8"),
    (b"\xff\xfe", "utf-16-le"),
    (b"\xfe\xff", "utf-16-be"),
)
#: What web pages and word processors put for a space.
SPACES: Final = "\xa0\u1680\u202f\u205f\u3000" + "".join(map(chr, range(0x2000, 0x200B)))
#: Characters without a width, from the web and right-to-left languages; not the joiners, which emoji need.
INVISIBLE: Final = "\xad\u200b\u200e\u200f\u202a\u202b\u202c\u202d\u202e\u2060\ufeff"
#: Both kinds, which only look like white space or like nothing.
PASTED_BLANKS: Final = SPACES + INVISIBLE
#: All that is trimmed.
_BLANKS: Final = f"{PASTED_BLANKS}\x85\u180e\u200c\u200d\u2028\u2029" + "".join(
    map(chr, (*range(0x09, 0x0E), *range(0x1C, 0x21), *range(0x2061, 0x206A)))
)
#: Marks that can form a pair, straight ones first: of several languages, and of full width.
DOUBLE_MARKS: Final = '"\u201c\u201d\u201e\u201f\u2033\u00ab\u00bb\uff02'
SINGLE_MARKS: Final = "'\u2018\u2019\u201a\u201b\u2032\uff07"
#: What word processors make of hyphens.
DASHES: Final = "\u2010\u2011\u2012\u2013\u2014\u2212"
#: The start of a comment in a file of variables, for programs that support comments there.
_COMMENT: Final = r"\s#"
_BESIDE: Final = f"[{_BLANKS.replace(chr(10), '')}]*"
#: ``name = value`` in a configuration file.
_SETTING: Final = rf"(?m)^{_BESIDE}([\w.-]+){_BESIDE}=(.*)$"
#: The start and end of code on a page of documentation.
FENCE: Final = "(```+|~~~+)"
_FENCE_LINE: Final = rf"(?m)^\s*{FENCE}\w*\s*$"


class UnclearError(ValueError):
    """The text is ambiguous or damaged; the message continues a sentence that begins with "it"."""


def text_of(data: bytes, most: int = MOST_BYTES) -> str:
    """Return the text in the bytes of a file, with the line ends of Unix.

    Args:
        data: UTF-8, or UTF-16 as Windows' programs save it; the caller reads one byte more than ``most`` to
            detect longer files.
        most: The most bytes that are allowed.

    Raises:
        UnclearError: The text is too long, or in an unknown encoding.
    """
    if len(data) > most:
        raise UnclearError(f"is larger than {most} bytes")
    mark, encoding = next(
        (entry for entry in _MARKS if data.startswith(entry[0])), (b"", _guessed_encoding(data))
    )
    body = data[len(mark) :]
    try:
        text = body.decode(encoding)
    except UnicodeDecodeError as fault:
        line = body[: fault.start].decode(encoding, "replace").count("\n") + 1
        cause = f"line {line} has a character in another encoding, such as Latin-1; save the file as UTF-8"
        raise UnclearError(f"is not UTF-8 text: {cause}") from None
    return text.replace("\r\n", "\n").replace("\r", "\n")


def _guessed_encoding(data: bytes) -> str:
    """Detect UTF-16 without its mark by the zero byte in each ASCII character; no text has such bytes."""
    first, second = (byte == 0 for byte in data[:2].ljust(2))
    if first == second:
        return "utf-8"
    return "utf-16-be" if first else "utf-16-le"


def trimmed(text: str) -> str:
    """Return text without the white space and the invisible characters around it."""
    return text.strip(_BLANKS)


def uncommented(text: str) -> str:
    """Return a trimmed text without its comment, which begins with ``#`` after white space."""
    return trimmed(re.split(_COMMENT, text, maxsplit=1)[0])


def value_of(text: str, *, may_comment: bool = False) -> str:
    """Return a written value without its quotation marks, spaces and comment.

    Args:
        text: The value, perhaps in a pair of quotation marks of any kind.
        may_comment: Whether a comment may follow, as in files of variables.

    Raises:
        UnclearError: A quotation mark has no partner, or text follows the pair.
    """
    text = trimmed(text)
    marks = marks_of(text[:1])
    if not marks:
        text = uncommented(f" {text}") if may_comment else text
        if marks_of(text[-1:]):
            raise UnclearError("has no opening quotation mark")
        return text
    end = next((index for index, character in enumerate(text) if index and character in marks), 0)
    if not end:
        raise UnclearError("has no closing quotation mark")
    rest = text[end + 1 :]
    if rest and not (may_comment and rest.lstrip().startswith("#")):
        raise UnclearError("has text after its closing quotation mark")
    return trimmed(text[1:end])


def unbent(text: str) -> str:
    """Return a text without the typographic quotation marks around it, which no shell removes."""
    return text[1:-1] if len(text) > 1 and is_bent(text[0]) and text[-1] in marks_of(text[0]) else text


def has_comment(text: str) -> bool:
    """Return whether an unquoted value may end in a comment, or contain ``#``."""
    return not marks_of(trimmed(text)[:1]) and re.search(_COMMENT, f" {text}") is not None


def straightened(table: str) -> str:
    """Return a configuration file with plain spaces and quotation marks around its names and values.

    The marks around code on a page of documentation are removed.
    """
    return re.sub(
        _SETTING, lambda match: f"{match[1]} = {_straight(trimmed(match[2]))}", re.sub(_FENCE_LINE, "", table)
    )


def is_bent(line: str) -> bool:
    """Return whether a line has typographic quotation marks."""
    return any(mark in line for mark in DOUBLE_MARKS[1:] + SINGLE_MARKS[1:])


def _straight(value: str) -> str:
    """Return a value with straight marks in place of the typographic ones around it."""
    end = next((index for index, character in enumerate(value) if index and character in DOUBLE_MARKS), 0)
    is_whole = value.startswith('"') and value.count('"') > 1
    if not end or value[0] not in DOUBLE_MARKS or is_whole or "\\" in value[:end]:
        return value
    return f'"{value[1:end]}"{value[end + 1 :]}'


def marks_of(character: str) -> str:
    """Return the quotation marks that can form a pair with this one; empty for any other character."""
    return next((marks for marks in (DOUBLE_MARKS, SINGLE_MARKS) if character and character in marks), "")
