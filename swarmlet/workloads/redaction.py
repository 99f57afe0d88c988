"""Takes the values of secrets and variables out of what a program has printed. Pure.

A program may print a value whole, cut off, encoded, escaped, in capitals, or only the password of a URL. So a
text loses each longer piece that it has in common with a value, and each whole short value or password.
"""

from __future__ import annotations

import base64
import json
import re
from collections.abc import Collection, Iterable, Iterator
from itertools import groupby
from typing import Final
from urllib.parse import quote, quote_plus, unquote

from swarmlet.model.text import HIDDEN

#: A piece of so many characters is hidden wherever a value has it.
_PIECE: Final = 8
#: Shorter variables are not looked for: nearly every line has a 1 or an "on".
_SHORTEST_VARIABLE: Final = 4
#: Longer values are files, which no program encodes into one line.
_LONGEST_ENCODED: Final = 4096
#: The passwords in URLs and in connection strings.
_PASSWORDS: Final = re.compile(
    r"""://[^\s:/@]{0,200}:([^\s@]{1,200})@|(?:pass\w{0,4}|pwd|secret|token|key)["']? ?[=:] ?["']?([^\s"'&;,]{1,200})""",  # noqa: E501
    re.IGNORECASE,
)
#: The values of options such as ``--requirepass``.
_OPTIONS: Final = re.compile(
    r"""(?<!\S)-[\w-]{0,40}(?:pass|pwd|secret|token|key)[\w-]{0,20}[ =]["']?([^\s"']{1,200})""", re.IGNORECASE
)
#: One character, or an escape for one byte or character as shells, programs, URLs and pages write it.
_SIGN: Final = re.compile(
    r"(?:\\+x|%)(?P<hex>[0-9a-f]{2})|\\+(?P<octal>[0-3][0-7]{2})|\\+(?P<control>[nrt])"
    r"|(?:\\+u(?:0000)?|&#x)(?P<point>[0-9a-f]{4}|[0-9a-f]{2}(?=;));?|&#(?P<decimal>[0-9]{2,5});"
    r"|&(?P<entity>amp|lt|gt|quot|apos);|.",
    re.IGNORECASE | re.DOTALL | re.ASCII,
)
_NAMED: Final = {"n": "\n", "r": "\r", "t": "\t", "amp": "&", "lt": "<", "gt": ">"}
#: Quoting adds these, so they count neither in a text nor in a value.
_QUOTING: Final = b"\\'\""


def passwords_in_command(words: Iterable[str]) -> list[str]:
    """Return the passwords that a command has in its options, URLs and settings."""
    line = " ".join(words)
    return [*_OPTIONS.findall(line), *_passwords_in(line)]


def redacted(text: str, secrets: Collection[str], variables: Collection[str]) -> str:
    """Return a short text with ``(sealed)`` in place of what it has of these values."""
    values = {value.strip() for value in secrets} | {
        one for one in variables if len(one) >= _SHORTEST_VARIABLE
    }
    passwords = {password for value in values for password in _passwords_in(value)}
    forms = {_lower(form) for value in values | passwords if value for form in _forms_of(value)}
    everything, lower, is_hidden = "\0".join(forms), _lower(text), [False] * len(text)
    spans = [
        (at, at + _PIECE) for at in range(len(text) - _PIECE + 1) if lower[at : at + _PIECE] in everything
    ]
    for form in (form for form in forms if len(form) < _PIECE and form in lower):
        spans += (found.span() for found in re.finditer(rf"(?<![^\W_]){re.escape(form)}(?![^\W_])", lower))
    spans += _escaped_spans(text, [one for one in values | passwords if len(one) <= _LONGEST_ENCODED])
    spans += (found.span(1 if found[1] else 2) for found in _PASSWORDS.finditer(text))  # as from a file
    if len(text) >= _SHORTEST_VARIABLE and lower in everything:
        spans.append((0, len(text)))
    for start, end in spans:
        is_hidden[start:end] = [True] * (end - start)
    runs = groupby(zip(is_hidden, text, strict=True), key=lambda pair: pair[0])
    return "".join(HIDDEN if hidden else "".join(letter for _, letter in run) for hidden, run in runs)


def _escaped_spans(text: str, values: Iterable[str]) -> Iterator[tuple[int, int]]:
    """Yield the places where a text has a value with special characters, once its escapes are undone."""
    plain, places = _unescaped(text)
    special = (value for value in values if not (value.isascii() and value.isalnum()))
    # Python also writes a letter of Latin-1 as one byte.
    wanted = {_unescaped(form)[0] for value in special for form in (value, ascii(value))}
    everything = b"\0".join(wanted)
    found = [(at, _PIECE) for at in range(len(plain) - _PIECE + 1) if plain[at : at + _PIECE] in everything]
    for value in (one for one in wanted if _SHORTEST_VARIABLE <= len(one) < _PIECE and not one.isalnum()):
        found += ((one.start(), len(value)) for one in re.finditer(re.escape(value), plain))
    return ((places[at][0], places[at + size - 1][1]) for at, size in found)


def _unescaped(text: str) -> tuple[bytes, list[tuple[int, int]]]:
    """Return the bytes that a text stands for, without quoting, and the place of each in the text."""
    plain, places = bytearray(), list[tuple[int, int]]()
    for sign in _SIGN.finditer(text):
        meant = _meaning(sign).translate(None, _QUOTING)
        plain += meant
        places += [sign.span()] * len(meant)
    return bytes(plain), places


def _meaning(sign: re.Match[str]) -> bytes:
    if sign["hex"] or sign["octal"]:
        return bytes([int(sign["hex"], 16) if sign["hex"] else int(sign["octal"], 8)])
    if sign["point"] or sign["decimal"]:
        return chr(int(sign["point"], 16) if sign["point"] else int(sign["decimal"])).encode(errors="replace")
    name = sign["control"] or sign["entity"]
    return (_NAMED.get(name.lower(), "") if name else sign[0]).encode(errors="replace")


def _lower(text: str) -> str:
    """Return a text of the same length in lower case; only this letter would become two."""
    return text.replace("\N{LATIN CAPITAL LETTER I WITH DOT ABOVE}", "i").lower()


def _passwords_in(value: str) -> Iterator[str]:
    for found in _PASSWORDS.finditer(value):
        yield from (found[1], unquote(found[1])) if found[1] else (found[2],)


def _forms_of(value: str) -> Iterator[str]:
    """Yield a value as it is, and as URLs, JSON, base64 and hex have it."""
    yield value
    if len(value) > _LONGEST_ENCODED:
        return
    raw = value.encode(errors="replace")
    yield from (quote(raw, safe=""), quote_plus(raw), json.dumps(value)[1:-1], raw.hex())
    yield base64.b64encode(raw).decode()
    for shift in (1, 2):  # behind other bytes, as in ``user:password``
        if len(shifted := base64.b64encode(bytes(shift) + raw)[shift + 1 :].decode()) >= _PIECE:
            yield shifted
