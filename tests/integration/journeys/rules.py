"""The rules that every journey is judged by. Pure.

They are named ``errors``, ``status``, ``data``, ``advice``, ``secrets``, ``users`` and ``removal``.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from itertools import pairwise
from typing import NamedTuple

from tests.integration.journeys import app
from tests.integration.journeys.observer import Timeline, Visit

#: Seconds of failed requests after which the status has to say so, and after which a receiver has heard.
STATUS_S, MESSAGE_S = 35, 120
#: Seconds of good answers from one start after which nothing but the past may be reported.
CALM_S = 45
#: Problems that rightly outlast the failure of requests.
_LASTING = ("update-failed", "nodes-down")
_INTERNAL = re.compile(r"^.*(?:Traceback|SWL-799).*$", re.MULTILINE)
_NAMES_SOMEBODY = re.compile(
    r"\badmin(?:istrator)?s?\b|\bowner\b|\bon (?:left|right)\b.*\bSWARM_"
    r"|\b(?:change its|remove that constraint)\b"
    r"|\bswarmlet (?:share|privileged)\b.*\b(?:there|on that node)\b"
)


class Finding(NamedTuple):
    rule: str
    text: str


def errors(texts: Mapping[str, str]) -> Iterator[Finding]:
    """No internal error and no traceback, in any log or answer."""
    for name, text in texts.items():
        if found := _INTERNAL.search(text):
            yield Finding("errors", f"{name}: {found[0]}")


def secrets(texts: Mapping[str, str]) -> Iterator[Finding]:
    """Planted values are in no answer, message, log or database."""
    for name, text in texts.items():
        yield from (
            Finding("secrets", f"{name} has {one}") for one in (app.SECRET, app.VARIABLE) if one in text
        )


def status(timeline: Timeline) -> Iterator[Finding]:
    """What fails is reported without a gap, and what works is not."""
    began = timeline.visits[0].at
    for claim in timeline.claims:
        when = f"after {claim.at - began:.0f} s"
        if _is_broken(timeline, claim.at, STATUS_S) and not (claim.problems and claim.marked):
            yield Finding(
                "status", f"{when} the app fails, with problems {claim.problems} and ps {claim.marked}"
            )
            break
        stale = [one for one in claim.problems if not one.startswith(_LASTING)]
        is_past = any(one.startswith(_LASTING) for one in claim.problems)
        # A bad version fails while the old one serves the visitor.
        is_past |= any(since <= claim.at <= to for since, to in timeline.bad_updates)
        if stale and not is_past and _is_calm(timeline, claim.at):
            yield Finding("status", f"{when} the app works, with problems {stale}")
            break


def messages(timeline: Timeline) -> Iterator[Finding]:
    """A lasting failure is told, a cause once, and nothing is resolved while the app fails."""
    for visit in timeline.visits:
        if _is_broken(timeline, visit.at, MESSAGE_S) and not any(
            one.at <= visit.at for one in timeline.messages
        ):
            yield Finding("status", f"the app has failed for {MESSAGE_S} s, and no message has come")
            break
    for title, count in Counter(one.title for one in timeline.messages).items():
        if count > 1:
            yield Finding("status", f"{title!r} came {count} times")
    for message in timeline.messages:
        if "Resolved" in message.title and _is_broken(timeline, message.at, STATUS_S):
            yield Finding("status", f"{message.title!r} came while the app failed")


def data(visits: Sequence[Visit], lost: tuple[float, float] = (0, 0)) -> Iterator[Finding]:
    """Every answer has the same pages, and all acknowledged records but those written within ``lost``."""
    answered = [visit for visit in visits if visit.answer]
    for visit in answered:
        kept = {one.record for one in answered if one.at < visit.at and not lost[0] <= one.at <= lost[1]}
        if missing := kept - visit.answer.records:
            yield Finding("data", f"{len(missing)} acknowledged records are gone, such as {min(missing)}")
            return
        if visit.answer.pages != answered[0].answer.pages:
            yield Finding("data", f"the pages were {answered[0].answer.pages}, and are {visit.answer.pages}")
            return


def next_command(output: str) -> list[str]:
    """Return the words of the first command after the last ``next:``, without ``stratoswarm``."""
    advice = output.rpartition("next:")[2] if "next:" in output else ""
    found = re.search(r"\bstratoswarm ((?:[^\s;,]+ ?)+)", advice.partition("\n")[0].replace("  ", ";"))
    return found[1].split() if found else []


def says_who(output: str) -> bool:
    """Return whether a refusal says that somebody else has to act, or what to change in the file."""
    return _NAMES_SOMEBODY.search(output) is not None


def _within(timeline: Timeline, end: float, seconds: float) -> list[Visit]:
    """Return the visits of the seconds before ``end``; none unless the app should have worked throughout."""
    start = end - seconds
    if start < timeline.visits[0].at or any(start < to and since < end for since, to in timeline.pauses):
        return []
    return [visit for visit in timeline.visits if start <= visit.at <= end + 3]


def _is_broken(timeline: Timeline, end: float, seconds: float) -> bool:
    """Return whether all requests failed for so long, or one version has started for the third time."""
    visits = _within(timeline, end, seconds)
    if visits and not any(visit.works for visit in visits):
        return True
    answers = [visit.answer for visit in _within(timeline, end, seconds + 35) if visit.answer]
    starts = [*dict.fromkeys(one.start for one in answers if one.version == answers[-1].version)]
    times = sorted(int(start.partition(".")[0]) for start in starts)
    return sum(later - earlier > 20 for earlier, later in pairwise(times)) >= 2 and answers[-1].version > 1


def _is_calm(timeline: Timeline, end: float) -> bool:
    visits = _within(timeline, end, CALM_S)
    is_steady = all(visit.works and visit.answer.version for visit in visits)
    return (
        bool(visits)
        and is_steady
        and len({(one.answer.start, one.answer.version) for one in visits}) == 1
        and not _waits(visits)
    )


def _waits(visits: Sequence[Visit]) -> bool:
    """Return whether a schedule has not written during some visits."""
    first, last = (
        {one for one in visit.answer.records if "tick" in one} for visit in (visits[0], visits[-1])
    )
    return bool(last) and first == last
