"""Node names: one lower-case DNS label (RFC 1123, section 2.1). Pure text work."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

#: The longest DNS label, in characters (RFC 1035, section 2.3.4).
MAX_NAME = 63

_DIGEST = r"[0-9a-f]{64}\Z"
_NAME = r"[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?\Z"
_NOT_ALLOWED = r"[^a-z0-9]+"
#: Small letters with accents, by their plain spelling. Python's own table of letters is a megabyte, which the
#: agent's image does not have.
_WITH_MARKS: Final = {
    "a": "àáâãāăąǎạảấầẩẫậắằẳẵặ", "c": "çćĉċč", "d": "ďđð", "e": "èéêëēĕėęěẹẻẽếềểễệ", "g": "ĝğġģ",
    "h": "ĥħ", "i": "ìíîïĩīĭįıỉị", "j": "ĵ", "k": "ķ", "l": "ĺļľŀł", "n": "ñńņňŉ",
    "o": "òóôõōŏőơọỏốồổỗộớờởỡợ", "r": "ŕŗř", "s": "śŝşšș", "t": "ţťŧț", "u": "ùúûũūŭůűųưụủứừửữự", "w": "ŵ",
    "y": "ýÿŷỳỵỷỹ", "z": "źżž",
    # As in passports (ICAO 9303, part 3).
    "aa": "å", "ae": "äæ", "oe": "öøœ", "ss": "ß", "th": "þ", "ue": "ü",
}  # fmt: skip
_WRITTEN_OUT = str.maketrans({one: plain for plain, letters in _WITH_MARKS.items() for one in letters})
#: Letters with a separate accent, as macOS and some keyboards write them.
_COMPOSED = {"a\u0308": "ä", "o\u0308": "ö", "u\u0308": "ü", "a\u030a": "å"}
_MARKS = "[\u0300-\u036f]+"
_NUMBERED = r"(.+)-([1-9][0-9]{0,8})\Z"


def few(names: Sequence[str], most: int) -> str:
    """Return the first ``most`` of some names for a sentence, and the number of the others."""
    rest = f" and {len(names) - most} more" if len(names) > most else ""
    return ", ".join(names[:most]) + rest


def is_digest(text: str) -> bool:
    """Return whether ``text`` is a SHA-256 as the cluster writes it."""
    return re.match(_DIGEST, text) is not None


def is_node_name(text: str) -> bool:
    """Return whether ``text`` is a valid node name."""
    return re.match(_NAME, text) is not None


def to_node_name(text: str) -> str | None:
    """Return the nearest valid node name, or ``None`` when ``text`` has no usable character.

    Letters lose their accents, and runs of anything that is not a letter or a digit become one hyphen:
    ``Büro Pi`` is ``buero-pi``, ``Anna's MacBook.local`` is ``anna-s-macbook-local``.
    """
    plain = text.lower()
    name = re.sub(_NOT_ALLOWED, "-", plain if plain.isascii() else _without_accents(plain)).strip("-")
    return name[:MAX_NAME].rstrip("-") or None


def _without_accents(text: str) -> str:
    """Return small letters without accents, however the accents are encoded."""
    for parts, whole in _COMPOSED.items():
        text = text.replace(parts, whole)
    return re.sub(_MARKS, "", text.translate(_WRITTEN_OUT))


def with_number(name: str, number: int) -> str:
    """Return ``name`` with a number, cut so that the result is one DNS label."""
    return with_suffix(name, str(number))


def with_suffix(name: str, suffix: str) -> str:
    """Return ``name`` with a hyphen and a suffix, cut so that the result is one DNS label."""
    return f"{name[: MAX_NAME - len(suffix) - 1].rstrip('-')}-{suffix}"


def number_in(name: str) -> tuple[str, int] | None:
    """Return the name and the number of a name that ends with a number from 2 on; else ``None``."""
    match = re.match(_NUMBERED, name)
    return (match[1], int(match[2])) if match and int(match[2]) >= 2 else None


def numbered_from(name: str, requested: str) -> bool:
    """Return whether a node gets ``name`` when it asks for ``requested`` and that name is in use."""
    parts = number_in(name)
    return parts is not None and with_number(requested, parts[1]) == name


#: The forms of a label's key and value: a constraint needs no quotes for them.
LABEL_KEY = r"^[A-Za-z0-9]([A-Za-z0-9._/-]{0,61}[A-Za-z0-9])?\Z"
LABEL_VALUE = r"^[A-Za-z0-9._:/@+-]{0,253}\Z"
