"""Words the messages about problems. Pure."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import TYPE_CHECKING, Final, Literal, NamedTuple

from swarmlet.clock import spoken
from swarmlet.model.causes import without_output
from swarmlet.model.names import few

if TYPE_CHECKING:
    from swarmlet.coordinator.store.commands import Notice
    from swarmlet.model.problems import ProblemView

#: More messages than these at one time become one.
MOST_AT_ONCE: Final = 5
_NAMED: Final = 12
_LONGEST_TITLE, _LONGEST_LINE = 150, 500
#: The places in what chats read as a mention or a link: ``@ana``, ``<!channel>``, ``<http:a|b>``, ``[a](b)``.
_ACTIVE: Final = re.compile(r"(?<=@)(?=\S)|(?<=<)(?=[!@#]|\w+:)|(?<=\])(?=[(\[])")


class Message(NamedTuple):
    """One message; its tone is a type of Apprise. With ``has_reason`` its first line may quote users."""

    tone: Literal["failure", "warning", "success", "info"]
    title: str
    body: str
    has_reason: bool = False

    def for_chat(self) -> Message:
        """Return the message with its reason in a code span, where Markdown and links do nothing."""
        reason, end, rest = self.body.partition("\n")
        quoted = "`" + reason.replace("`", "'") + "`"
        return self._replace(body=quoted + end + rest) if self.has_reason else self


def begun(problem: ProblemView, calm_ms: int = 0) -> Message:
    """Return the message about a new problem; with ``calm_ms`` about one that keeps coming back."""
    work = [
        f"{one.name} ({min(one.running, one.wanted)} of {one.wanted} running)" for one in problem.workloads
    ]
    lines = (
        without_output(problem.detail, problem.cause),
        f"Nodes: {few([node.name for node in problem.nodes], _NAMED)}" if len(problem.nodes) > 1 else "",
        f"It affects {few(work, _NAMED)}" if work else "",
        "This keeps happening. You will be notified again once the problem has been gone for"
        f" {spoken(calm_ms / 1000)}."
        if calm_ms
        else "",
        f"Next: {problem.next_step or 'stratoswarm problems'}",
    )
    title = f"Again: {problem.summary}" if calm_ms else problem.summary
    message = _message("failure" if problem.is_critical else "warning", title, [*filter(None, lines)])
    return message._replace(has_reason=bool(problem.detail))


def over(notice: Notice, ended_ms: int) -> Message:
    """Return the message that a problem has ended."""
    length = spoken((ended_ms - notice.since_ms) / 1000)
    return _message("success", f"Resolved: {notice.summary}", [f"The problem lasted {length}."])


def closed(notice: Notice) -> Message:
    """Return the message that a problem has ended without a fix."""
    return _message(
        "info",
        f"Closed: {notice.summary}",
        ["The affected node or workload was stopped, removed or replaced."],
    )


def trial(user: str) -> Message:
    """Return the message that tries a receiver."""
    return _message(
        "info",
        "This is a test message",
        [f"{user} sent this test. Notifications about the cluster's problems will arrive here."],
    )


def combined(messages: Sequence[Message]) -> Sequence[Message]:
    """Return a few messages as they are, and many as one with their titles."""
    if len(messages) <= MOST_AT_ONCE:
        return messages
    tones = [message.tone for message in messages]
    ended, more = tones.count("success") + tones.count("info"), len(messages) - 2 * _NAMED
    title = " and ".join(
        f"{count} {word}"
        for count, word in ((len(tones) - ended, "new"), (ended, "over" if "info" in tones else "resolved"))
        if count
    )
    lines = [message.title for message in messages[: 2 * _NAMED]] + [f"and {more} more"] * (more > 0)
    worst = next((tone for tone in tones if tone == "failure"), max(tones))  # "warning" sorts last
    return [_message(worst, f"Problems: {title}", [*lines, "Next: stratoswarm problems"])]


def _message(tone: Literal["failure", "warning", "success", "info"], title: str, lines: list[str]) -> Message:
    return Message(tone, _line(title, _LONGEST_TITLE), "\n".join(_line(one, _LONGEST_LINE) for one in lines))


def _line(text: str, longest: int) -> str:
    """Return a text as one short line that calls nobody; programs wrote parts of it."""
    line = _ACTIVE.sub("\u200b", "".join(char if char.isprintable() else " " for char in text[: longest + 1]))
    return line if len(text) <= longest else line[: longest - 3] + "..."
