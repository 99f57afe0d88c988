"""Parses a configuration file, or names the invalid line. Pure."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Final

from swarmlet.config.parse import redacted
from swarmlet.config.text_decoding import UnclearError, is_bent, straightened, text_of

if TYPE_CHECKING:
    from tomllib import TOMLDecodeError

_LINE: Final = r"at line ([0-9]+)"
#: A setting whose value is text without quotation marks.
_BARE: Final = r"""\s*([\w.-]+)\s*=\s*([^\s"'\[{#][^"'#]*?)\s*(?:#.*)?\Z"""
#: Lines in the forms of other files, and the advice for each.
_FOREIGN: Final = (
    (r"\s*export\s", "remove export: this file is not a shell script"),
    (r"\s*[{}]", 'this looks like JSON: write one name = "value" per line, without braces'),
    (r"\s*(//|;|--)", "a comment begins with #"),
    (r"\s*[\w.-]+\s*:(\s|\Z)", 'write name = "value", with an equals sign'),
    (r"""\s*[\w.-]+\s*=\s*("[^"]*"|'[^']*'|[\w.]+)\s*//""", "a comment begins with #"),
    (r"""\s*[\w.-]+\s*=.*[;,]\s*\Z""", "remove the text after the value"),
    (
        r"""\s*[\w.-]+\s*=\s*"[^"]*\\""",
        "a backslash is an escape character in double quotes: put '...' around the value",
    ),
)


def read_table(data: bytes) -> dict[str, object]:
    """Return the table in the bytes of a configuration file.

    Raises:
        UnclearError: The bytes are no table; the message continues "this file".
    """
    import tomllib  # noqa: PLC0415 - most nodes have no file

    text = text_of(data)
    try:
        return _parse(text)
    except tomllib.TOMLDecodeError as fault:
        try:
            return _parse(straightened(text))
        except tomllib.TOMLDecodeError:
            raise UnclearError(f"is not valid TOML: {fault}{_cause(text, fault)}") from None


def _parse(text: str) -> dict[str, object]:
    import tomllib  # noqa: PLC0415 - as above

    try:
        return tomllib.loads(text)
    except RecursionError:
        raise UnclearError("is nested too deeply") from None


def _cause(text: str, fault: TOMLDecodeError) -> str:
    """Return the most likely mistake in the line at which a parser stopped, as the end of a sentence."""
    match = re.search(_LINE, str(fault))
    lines = text.split("\n")
    line = lines[int(match[1]) - 1] if match and int(match[1]) <= len(lines) else ""
    if "Illegal character '\\n'" in str(fault):
        return "; that line is missing a closing quotation mark"
    if is_bent(line):
        return '; that line has typographic quotation marks: use " instead'
    if "overwrite" in str(fault):
        return "; that name is set twice"
    if hint := next((advice for form, advice in _FOREIGN if re.match(form, line)), ""):
        return f"; {hint}"
    bare = re.match(_BARE, line)
    return f'; a string needs quotation marks: {bare[1]} = "{redacted(bare[2])}"' if bare else ""
