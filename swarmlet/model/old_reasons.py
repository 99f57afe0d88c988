"""Reads the causes in the sentences of agents, coordinators and stores up to ``75a9d9a9``. Pure.

This is the only code that decides by the wording of a reason. The patterns are frozen: they must match what
those versions wrote, whatever today's sentences say.
"""

from __future__ import annotations

import functools
import re
from typing import Final

from msgspec.structs import replace

from swarmlet.errors import Code, SwarmletError
from swarmlet.model.causes import Cause, CauseKind

_RETRY: Final = re.compile(r"; (?:(?:starts|is tried) again in (\d{1,9}) s|is being tried again)\Z")
_STEP: Final = re.compile(r"(?:\A|; in )step \S{1,253} \((\d{1,4}) of \d+\)(?: failed: |\Z|(?= runs\Z))")
_CODE: Final = re.compile(r"SWL-\d{3}\b")
#: The first pattern that matches the start of a sentence counts; its named groups are the fields.
_KINDS: Final = (
    (r" runs\Z", CauseKind.STEP_RUNS),
    (r"health check failed", CauseKind.CHECK_FAILED),
    (r"health check ", CauseKind.CHECK_PENDING),
    (r"killed: out of memory|.{0,200}; a process in it was killed for want", CauseKind.OUT_OF_MEMORY),
    (r"exit code |killed", CauseKind.EXITED),
    (r"took longer than ", CauseKind.OVER_LIMIT),
    (r"waits for (?P<name>[^\s,]+), which failed", CauseKind.BLOCKED),
    (r"waits (?:for|until) (?!the )(?P<name>[^\s,]+)", CauseKind.WAITING),
    (r"(?P<name>\S+) failed: ", CauseKind.BLOCKED),
)
#: The fields of errors that their advice needs.
_FIELDS: Final = {
    Code.IMAGE_NOT_FOUND: r"the image (?P<image>\S+) is not on the node",
    Code.OVER_LIMIT: r".*, and this node allows [^(]* \((?P<key>\w+)\)",
    Code.COMMAND_FORBIDDEN: r"the command cannot be run (?P<location>.+?): ",
    Code.OTHER_PROCESSOR: r".*? is for (?P<made_for>\S+) processors and .*? is (?P<processor>[^\s;]+)",
    Code.PLACE_UNSEEN: r".*? does not see (?P<place>.+?), where",
    Code.PORT_NOT_LENT: r".* open its port (?P<port>\d+)",
    Code.VOLUME_LOST: r"the volume (?P<volume>\S+) is not on",
}
_OUTPUT: Final = re.compile(r" ended with (?:exit code \d+|killed: out of memory|killed by )[^:]*: (.+)")
_WARNINGS: Final = ("its image keeps data in", "does not get the content that was deployed last")
#: Longer reasons are read only so far.
_LONGEST: Final = 4000


@functools.lru_cache(maxsize=256)
def read_cause(reason: str) -> Cause:
    """Return the cause in a reason that came without one."""
    retry = _RETRY.search(reason, max(0, len(reason) - 50))
    text = reason[: retry.start() if retry else None][:_LONGEST]
    step = _STEP.search(text)
    cause = _of_text(text[: step.start()] + text[step.end() :] if step else text)
    return replace(
        cause,
        kind=cause.kind or (CauseKind.INTERRUPTED if retry else ""),
        step=int(step[1]) if step else 0,
        retry_s=int(retry[1] or 0) if retry else None,
        is_warning=any(words in text for words in _WARNINGS),
    )


def _of_text(text: str) -> Cause:
    if code := _CODE.match(text):
        return Cause(CauseKind.ERROR, code[0], _fields_of(code[0], text))
    for pattern, kind in _KINDS:
        if found := re.match(pattern, text):
            output = _OUTPUT.search(text) if kind is CauseKind.CHECK_FAILED else None
            return Cause(kind, fields=found.groupdict(), output=output[1] if output else "")
    return Cause()


def _fields_of(code: str, text: str) -> dict[str, str]:
    """Return the fields of an error that its advice needs."""
    found = re.match(_FIELDS[code], text[len(f"{code}: ") :]) if code in _FIELDS else None
    return found.groupdict() if found else {}


def lacks_route(refusal: SwarmletError, route: str) -> bool:
    """Return whether an older coordinator has refused a request because it has no such route.

    ``route`` is the request's method, and the start of its path if more than one request may have failed.
    """
    return f"there is no {route}" in refusal.what


def lacks_field(what: str) -> bool:
    """Return whether an older coordinator has refused a request because of a field that it does not know."""
    return "there is no field" in what
