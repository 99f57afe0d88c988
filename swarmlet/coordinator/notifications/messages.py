"""Words the messages about problems. Pure."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import TYPE_CHECKING, Final, Literal, NamedTuple

from swarmlet.clock import spoken
from swarmlet.model.names import few

if TYPE_CHECKING:
    from swarmlet.coordinator.store.commands import Notice
    from swarmlet.model.problems import ProblemView

#: More messages than these at one time become one.
MOST_AT_ONCE: Final = 5
_NAMED: Final = 12
_LONGEST_TITLE, _LONGEST_LINE = 150, 500
#: The places in what chats read as a call to people: ``@everyone``, ``<!channel>``, ``<@U123>``.
_MENTION: Final = re.compile(r"(?<=@)(?=everyone|here|channel|all|room)|(?<=<)(?=[!@#])")


class Message(NamedTuple):
    """One message; its tone is a type of Apprise."""

    tone: Literal["failure", "warning", "success", "info"]
    title: str
    body: str


def begun(problem: ProblemView) -> Message:
    """Return the message about a new problem."""
    work = [f"{one.name} ({one.running} of {one.wanted} run)" for one in problem.workloads]
    lines = (
        problem.detail,
        f"Devices: {few([node.name for node in problem.nodes], _NAMED)}" if len(problem.nodes) > 1 else "",
        f"It affects {few(work, _NAMED)}" if work else "",
        f"Next: {problem.next_step or 'stratoswarm problems'}",
    )
    return _message("failure" if problem.is_critical else "warning", problem.summary, [*filter(None, lines)])


def over(notice: Notice, ended_ms: int) -> Message:
    """Return the message that a problem has ended."""
    length = spoken((ended_ms - notice.since_ms) / 1000)
    return _message("success", f"Resolved: {notice.summary}", [f"It is over, after {length}."])


def trial(user: str) -> Message:
    """Return the message that tries a receiver."""
    return _message("info", "This is a trial", [f"{user} sent it. The cluster's problems arrive here."])


def combined(messages: Sequence[Message]) -> Sequence[Message]:
    """Return a few messages as they are, and many as one with their titles."""
    if len(messages) <= MOST_AT_ONCE:
        return messages
    tones = [message.tone for message in messages]
    ended, more = tones.count("success"), len(messages) - 2 * _NAMED
    title = " and ".join(
        f"{count} {word}" for count, word in ((len(tones) - ended, "new"), (ended, "resolved")) if count
    )
    lines = [message.title for message in messages[: 2 * _NAMED]] + [f"and {more} more"] * (more > 0)
    worst = next((tone for tone in tones if tone == "failure"), max(tones))  # "warning" sorts last
    return [_message(worst, f"Problems: {title}", [*lines, "Next: stratoswarm problems"])]


def _message(tone: Literal["failure", "warning", "success", "info"], title: str, lines: list[str]) -> Message:
    return Message(tone, _line(title, _LONGEST_TITLE), "\n".join(_line(one, _LONGEST_LINE) for one in lines))


def _line(text: str, longest: int) -> str:
    """Return a text as one short line that calls nobody; programs wrote parts of it."""
    line = _MENTION.sub(
        "\u200b", "".join(char if char.isprintable() else " " for char in text[: longest + 1])
    )
    return line if len(text) <= longest else line[: longest - 3] + "..."
