"""Decides which problems receivers are told of, and which are over. Pure."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from swarmlet.coordinator.notifications import messages
from swarmlet.coordinator.notifications.messages import Message
from swarmlet.coordinator.store.commands import Notice
from swarmlet.coordinator.views.problems.causes import RANKS, Problem
from swarmlet.coordinator.views.problems.symptoms import Symptom
from swarmlet.model.problems import ProblemKind

#: Milliseconds that a problem has to last, by its kind and for all other kinds: most short ones pass.
HOLD_MS: Final[Mapping[str, int]] = {
    ProblemKind.UPDATE_FAILED: 2_000,
    ProblemKind.WORK_FAILED: 2_000,
    ProblemKind.BACKUP_MISSED: 2_000,
    ProblemKind.NODES_DOWN: 10_000,
    ProblemKind.WORK_DOWN: 30_000,
}
USUAL_HOLD_MS: Final = 120_000
#: Milliseconds for which a message waits beyond that while its problem still grows.
GATHER_MS: Final = 60_000
#: Milliseconds without a symptom after which a problem is over.
CALM_MS: Final = 60_000
#: Nothing is over so soon after a start: nodes and loops have yet to report.
START_MS: Final = 180_000
#: Symptoms join a problem that was told without a message, if it has so many times as many.
_STRAGGLERS: Final = 4


class Notices:
    """The problems that were told and are not over, beginning with the stored ones."""

    def __init__(self, told: Mapping[str, Notice], now_ms: int) -> None:
        self.told = dict(told)
        #: When each symptom was first and last seen, and each notice last had one.
        self._seen: dict[str, tuple[int, int]] = {}
        self._alive = dict.fromkeys(told, now_ms)
        self._kept_until = dict.fromkeys(told, now_ms + START_MS)

    def look(
        self,
        problems: Sequence[Problem],
        part: Callable[[Sequence[Symptom]], Problem],
        changing: Collection[str],
        now_ms: int,
    ) -> list[Message]:
        """Return the messages that are due.

        Args:
            problems: All problems, dismissed ones too.
            part: Returns the problem that some symptoms of one cause make.
            changing: The subjects of which it is too early to say that they are well.
            now_ms: The cluster's time.
        """
        symptoms = [one for problem in problems for one in problem.symptoms]
        self._seen = {key: seen for key, seen in self._seen.items() if now_ms - seen[1] < CALM_MS}
        self._seen |= {one.key: (self._seen.get(one.key, (now_ms,))[0], now_ms) for one in symptoms}
        due = list(self._ended(symptoms, changing, now_ms))
        notice_of = {key: notice for notice in self.told.values() for key in notice.symptoms}
        are_late = any(problem.view.kind == ProblemKind.NODES_LATE for problem in problems)
        for problem in problems:
            if problem.view.dismissed_by or problem.view.kind == ProblemKind.NODES_LATE:
                continue
            fresh = [one for one in problem.symptoms if one.key not in notice_of]
            known = next((notice_of[key] for key in problem.keys if key in notice_of), None)
            if known and fresh and _STRAGGLERS * len(fresh) <= len(known.symptoms):
                self.told[known.notice_id] = replace(known, symptoms=known.symptoms | _stored(fresh))
            elif fresh and self._is_due(problem.view.kind, fresh, now_ms, are_late=are_late):
                due.append(self._begin(part(fresh) if known else problem, now_ms))
        return due

    def _is_due(self, kind: str, fresh: Sequence[Symptom], now_ms: int, *, are_late: bool) -> bool:
        hold_ms, firsts = HOLD_MS.get(kind, USUAL_HOLD_MS), [self._seen[one.key][0] for one in fresh]
        may_grow = now_ms - max(firsts) < hold_ms or (are_late and kind == ProblemKind.NODES_DOWN)
        return now_ms - min(firsts) >= hold_ms + (GATHER_MS if may_grow else 0)

    def _begin(self, problem: Problem, now_ms: int) -> Message:
        key = problem.keys[0]
        since_ms = problem.view.since_ms or self._seen[key][0]
        self.told[key] = Notice(key, problem.view.summary, since_ms, _stored(problem.symptoms))
        self._alive[key] = now_ms
        return messages.begun(problem.view)

    def _ended(
        self, symptoms: Sequence[Symptom], changing: Collection[str], now_ms: int
    ) -> Iterator[Message]:
        """End the notices without symptoms; one that gave way to something as bad is not over."""
        keys, worst = {one.key for one in symptoms}, defaultdict[str, int](lambda: len(RANKS))
        for one in symptoms:
            rank = RANKS[ProblemKind.NODES_DOWN if one.kind is ProblemKind.NODES_LATE else one.kind]
            worst[one.subject] = min(worst[one.subject], rank)
        ranks: Mapping[str, int] = {str(kind): rank for kind, rank in RANKS.items()}
        for notice_id, notice in list(self.told.items()):
            if any(
                key in keys or subject in changing or worst[subject] <= ranks.get(kind, -1)
                for key, (subject, kind) in notice.symptoms.items()
            ):
                self._alive[notice_id] = now_ms
            elif now_ms >= max(self._alive[notice_id] + CALM_MS, self._kept_until.get(notice_id, 0)):
                self._kept_until.pop(notice_id, None)
                yield messages.over(self.told.pop(notice_id), self._alive.pop(notice_id))


def _stored(symptoms: Sequence[Symptom]) -> dict[str, tuple[str, str]]:
    return {one.key: (one.subject, one.kind) for one in symptoms}
