"""Decides which problems receivers are told of, and which are over. Pure."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from swarmlet.coordinator.notifications import messages
from swarmlet.coordinator.notifications.messages import Message
from swarmlet.coordinator.store.commands import Notice
from swarmlet.coordinator.views.problems.causes import RANKS, Problem
from swarmlet.coordinator.views.problems.of_workloads import ON_NODE
from swarmlet.coordinator.views.problems.symptoms import Symptom
from swarmlet.model.problems import ProblemKind

#: Milliseconds that a problem has to last, by its kind and for all other kinds: most short ones pass.
HOLD_MS: Final[Mapping[str, int]] = {
    ProblemKind.UPDATE_FAILED: 2_000,
    ProblemKind.WORK_FAILED: 2_000,
    ProblemKind.BACKUP_MISSED: 2_000,
    ProblemKind.NODES_DOWN: 10_000,
    ProblemKind.WORK_DOWN: 30_000,
    ProblemKind.WORK_UNREACHABLE: 30_000,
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
#: A problem that returns within so many milliseconds of its end keeps coming back.
RETURNS_MS: Final = 3_600_000
#: Such a problem is over after so many milliseconds without it, or twice as many as it stayed away.
RETURNED_CALM_MS: Final = 600_000
#: One fault of a workload may show as each of these in turn.
_NOT_WORKING: Final[frozenset[str]] = frozenset(
    {ProblemKind.WORK_DOWN, ProblemKind.WORK_UNREACHABLE, ProblemKind.WORK_WAITS, ProblemKind.WORK_AILING}
)
#: The kinds whose subjects are nodes, or workloads that are meant to go on.
_OF_SUBJECTS: Final[frozenset[str]] = _NOT_WORKING | {
    ProblemKind.NODES_DOWN,
    ProblemKind.NODES_AILING,
    ProblemKind.WORK_FAILED,
    ProblemKind.UPDATE_FAILED,
}
_RANKS: Final[Mapping[str, int]] = {str(kind): rank for kind, rank in RANKS.items()}


class Subjects(NamedTuple):
    """The nodes, by uid, and the workloads, by name.

    Attributes:
        unproven: Those of which it is too early to say that they work: they start, or their nodes are away.
        present: Those that were not removed or stopped; ``None`` if that is unknown.
    """

    unproven: Collection[str] = ()
    present: Collection[str] | None = None


class Notices:
    """The problems that were told and are not over, beginning with the stored ones."""

    def __init__(self, told: Mapping[str, Notice], now_ms: int) -> None:
        self.told = dict(told)
        #: When each symptom was first and last seen, and each notice last had one.
        self._seen: dict[str, tuple[int, int]] = {}
        self._alive = dict.fromkeys(told, now_ms)
        self._kept_until = dict.fromkeys(told, now_ms + START_MS)
        #: When the problems ended that were resolved lately.
        self._resolved: dict[tuple[str, str], int] = {}

    def look(
        self,
        problems: Sequence[Problem],
        part: Callable[[Sequence[Symptom]], Problem],
        subjects: Subjects,
        now_ms: int,
    ) -> list[Message]:
        """Return the messages that are due.

        Args:
            problems: All problems, dismissed ones too.
            part: Returns the problem that some symptoms of one cause make.
            subjects: What is known of the nodes and workloads.
            now_ms: The cluster's time.
        """
        symptoms = [one for problem in problems for one in problem.symptoms]
        self._seen = {key: seen for key, seen in self._seen.items() if now_ms - seen[1] < CALM_MS}
        self._seen |= {one.key: (self._seen.get(one.key, (now_ms,))[0], now_ms) for one in symptoms}
        self._resolved = {key: at_ms for key, at_ms in self._resolved.items() if now_ms - at_ms < RETURNS_MS}
        self._follow_keys(symptoms)
        # Several failed updates of one workload end together.
        due = [*{one.title: one for one in self._ended(symptoms, subjects, now_ms)}.values()]
        notice_of = {key: notice for notice in self.told.values() for key in notice.symptoms}
        are_late = any(problem.view.kind == ProblemKind.NODES_LATE for problem in problems)
        for problem in problems:
            if problem.view.dismissed_by or problem.view.kind == ProblemKind.NODES_LATE:
                continue
            fresh = [one for one in problem.symptoms if one.key not in notice_of]
            known = next((notice_of[key] for key in problem.keys if key in notice_of), None)
            if known and fresh and _are_stragglers(fresh, known):
                known = self.told[known.notice_id]
                self.told[known.notice_id] = replace(known, symptoms=known.symptoms | _stored(fresh))
            elif fresh and self._is_due(problem.view.kind, fresh, now_ms, are_late=are_late):
                due.append(self._begin(part(fresh) if known else problem, now_ms))
        return due

    def _follow_keys(self, symptoms: Sequence[Symptom]) -> None:
        """Let a symptom take the place of one of its subject that is gone and was as bad: it is no news."""
        keys = {one.key for one in symptoms}
        vacant = {
            _family(subject, kind): (notice.notice_id, key, kind)
            for notice in self.told.values()
            for key, (subject, kind) in notice.symptoms.items()
            if key not in keys
            and kind in _OF_SUBJECTS - {ProblemKind.NODES_AILING, ProblemKind.UPDATE_FAILED}
        }
        told = {key for notice in self.told.values() for key in notice.symptoms}
        for one in (one for one in symptoms if one.key not in told):
            notice_id, key, kind = vacant.get(_family(one.subject, one.kind), ("", "", ""))
            if notice_id and (_RANKS[kind] <= RANKS[one.kind] or kind == ProblemKind.WORK_UNREACHABLE):
                notice = self.told[notice_id]
                rest = {other: value for other, value in notice.symptoms.items() if other != key}
                self.told[notice_id] = replace(notice, symptoms=rest | {one.key: (one.subject, kind)})

    def _is_due(self, kind: str, fresh: Sequence[Symptom], now_ms: int, *, are_late: bool) -> bool:
        hold_ms, firsts = HOLD_MS.get(kind, USUAL_HOLD_MS), [self._seen[one.key][0] for one in fresh]
        may_grow = now_ms - max(firsts) < hold_ms or (are_late and kind == ProblemKind.NODES_DOWN)
        return now_ms - min(firsts) >= hold_ms + (GATHER_MS if may_grow else 0)

    def _begin(self, problem: Problem, now_ms: int) -> Message:
        key, stored = problem.keys[0], _stored(problem.symptoms)
        since_ms = problem.view.since_ms or self._seen[key][0]
        ends = [self._resolved.get(_family(*one), 0) for one in stored.values()]
        calm_ms = max(RETURNED_CALM_MS, 2 * (now_ms - max(ends))) if all(ends) else 0
        while key in self.told:  # the symptom after which that notice is named has given way to another
            key += "+"
        self.told[key] = Notice(key, problem.view.summary, since_ms, stored, calm_ms)
        self._alive[key] = now_ms
        return messages.begun(problem.view, calm_ms)

    def _ended(self, symptoms: Sequence[Symptom], subjects: Subjects, now_ms: int) -> Iterator[Message]:
        """End the notices without symptoms; one that gave way to something as bad is not over."""
        keys, worst = {one.key for one in symptoms}, defaultdict[str, int](lambda: len(RANKS))
        for one in symptoms:
            rank = RANKS[ProblemKind.NODES_DOWN if one.kind is ProblemKind.NODES_LATE else one.kind]
            worst[one.subject] = min(worst[one.subject], rank)
        for notice_id, notice in list(self.told.items()):
            if any(
                key in keys or subject in subjects.unproven or _is_hidden_by(kind, worst[subject])
                for key, (subject, kind) in notice.symptoms.items()
            ):
                self._alive[notice_id] = now_ms
                continue
            is_gone = subjects.present is not None and all(
                kind in _OF_SUBJECTS and subject not in subjects.present
                for subject, kind in notice.symptoms.values()
            )
            calm_ms = CALM_MS if is_gone else notice.calm_ms or CALM_MS
            if now_ms < max(self._alive[notice_id] + calm_ms, self._kept_until.get(notice_id, 0)):
                continue
            del self.told[notice_id]
            self._kept_until.pop(notice_id, None)
            ended_ms = self._alive.pop(notice_id)
            if not is_gone:
                of_subjects = (one for one in notice.symptoms.values() if one[1] != ProblemKind.UPDATE_FAILED)
                self._resolved |= {_family(*one): ended_ms for one in of_subjects}
            yield messages.closed(notice) if is_gone else messages.over(notice, ended_ms)


def _is_hidden_by(kind: str, rank: int) -> bool:
    """Return whether a problem may go on behind another one of its subject, of this rank."""
    is_history = rank == RANKS[ProblemKind.UPDATE_FAILED] and kind != ProblemKind.UPDATE_FAILED
    return rank <= _RANKS.get(kind, -1) and not is_history


def _family(subject: str, kind: str) -> tuple[str, str]:
    return subject, ProblemKind.WORK_DOWN if kind in _NOT_WORKING else kind


def _are_stragglers(fresh: Sequence[Symptom], known: Notice) -> bool:
    """Return whether symptoms join a problem without a message: they are few, or of the same node."""
    return _STRAGGLERS * len(fresh) <= len(known.symptoms) or fresh[0].group.startswith(ON_NODE)


def _stored(symptoms: Sequence[Symptom]) -> dict[str, tuple[str, str]]:
    return {one.key: (one.subject, one.kind) for one in symptoms}
