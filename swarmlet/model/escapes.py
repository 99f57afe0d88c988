"""Takes all escape codes but colours out of a program's output, for a terminal. Pure."""

from __future__ import annotations

import codecs
import re
from typing import Final

#: A colour; else a whole code of another kind; else a control character that moves no text.
_CODE: Final = re.compile(
    r"(?P<colour>\x1b\[[0-9;:]{0,64}m)"
    r"|\x1b(?:\[[0-?]*[ -/]*[@-~]|[\]PX^_][^\x07\x1b\n]{0,2048}(?:\x07|\x1b\\)|[ -/]*[0-~])"
    r"|[\x00-\x07\x0b\x0c\x0e-\x1f\x7f-\x9f]"
)
#: The beginning of a colour, whose rest may come with the next part.
_BEGUN: Final = re.compile(r"\x1b(?:\[[0-9;:]{0,64})?\Z")
#: One parameter of a colour: a colour by its numbers, the one that hides text, or another.
_PARAMETER: Final = re.compile(
    r"0*[345]8;0*(?:5;[0-9]*|2(?:;[0-9]*){3})|(?P<conceal>0*8(?![0-9])[0-9:]*)|[0-9:]+"
)


class ColoursOnly:
    """Filters one stream, whose parts may end inside a character or a code."""

    def __init__(self) -> None:
        """Begin at the start of the stream."""
        self._decoder = codecs.getincrementaldecoder("utf-8")("replace")
        self._held = ""
        #: Whether the terminal may still have a colour of this stream.
        self.is_coloured = False

    def feed(self, data: bytes) -> bytes:
        """Return the next part as a terminal may get it."""
        text = self._held + self._decoder.decode(data)
        begun = _BEGUN.search(text)
        text, self._held = (text[: begun.start()], begun[0]) if begun else (text, "")
        return _CODE.sub(self._kept, text).encode()

    def _kept(self, code: re.Match[str]) -> str:
        if not (colour := code["colour"]):
            return ""
        self.is_coloured = bool(colour[2:-1].strip("0"))
        return _PARAMETER.sub(lambda parameter: "28" if parameter["conceal"] else parameter[0], colour)
