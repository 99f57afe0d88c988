"""Spells a truth value or a number of YAML as Docker Compose does in a variable. Pure."""

from __future__ import annotations

import math
import re
from typing import Final

_WHOLE: Final = r"[-+]?(?:(0[0-7]*)|0x[0-9a-f]+|0o[0-7]+|0b[01]+|[1-9][0-9]*)"
_FRACTION: Final = r"[-+]?(\.[0-9]+|[0-9]+(\.[0-9]*)?)(e[-+]?[0-9]+)?"
#: No number of 64 bits has more characters.
_LONGEST: Final = 400


def respelled(written: str) -> str:
    """Return the value of a text without quotation marks: ``True`` is ``true``, ``010`` is ``8``."""
    if written in {"True", "TRUE", "False", "FALSE"}:
        return written.lower()
    if written.startswith("_") or len(written) > _LONGEST:
        return written
    text = written.replace("_", "").lower()
    whole = re.fullmatch(_WHOLE, text)
    if whole and -(2**63) <= (number := int(text, 8 if whole[1] else 0)) < 2**64:
        return str(number)
    if re.fullmatch(_FRACTION, text) and math.isfinite(float(text)):
        return _as_in_go(float(text))
    return written


def _as_in_go(number: float) -> str:
    """Return the shortest text of a number, with an exponent from a million on."""
    if abs(number) < 1e6:
        return repr(number).removesuffix(".0")
    return next(text for digits in range(17) if float(text := f"{number:.{digits}e}") == number)
