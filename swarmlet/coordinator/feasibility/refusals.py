"""Summarises why nodes refuse a workload: as one sentence, or for the first few nodes by name. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from heapq import nsmallest
from typing import NamedTuple

from swarmlet.coordinator.feasibility.filters import NodeRefusal
from swarmlet.coordinator.feasibility.groups import NodeRef

#: Most reasons in a sentence, and most nodes that it names for one reason.
_REASONS = 4
_NAMES = 3
#: The filters whose reasons end a sentence, in this order.
_LATE = {"state": 1, "constraints": 2}


class _Refusing(NamedTuple):
    """Nodes that refuse for one reason: their number, the first of them, and the filter."""

    many: int = 0
    first: tuple[NodeRef, ...] = ()
    filter: str = ""

    @property
    def absent(self) -> bool:
        return self.filter == "state"

    def plus(self, many: int, first: Iterable[NodeRef], filter_name: str) -> _Refusing:
        return _Refusing(self.many + many, tuple(nsmallest(_NAMES, (*self.first, *first))), filter_name)


class Refusals:
    """Collects the nodes that cannot run a replica. Of many equal nodes only the first few are read.

    Args:
        known: Further refusals that do not change any more. Several objects may share them, so that their
            summary is computed once.
        cause: A cause that no single node shows, with which the summary begins.
    """

    def __init__(self, known: Refusals | None = None, cause: str = "") -> None:
        self._cause = cause
        self._inherited = known
        #: Groups of nodes with the same refusal, in the order of their names.
        self._groups: list[tuple[NodeRefusal, Sequence[NodeRef]]] = []
        #: Cached results, each with the number of groups that it covers.
        self._first: tuple[int, int, list[tuple[NodeRef, NodeRefusal]]] = (0, 0, [])
        self._summary = (-1, "")
        self._reasons: tuple[int, dict[str, _Refusing], list[str]] = (-1, {}, [])

    def add(self, refusal: NodeRefusal, node_refs: Sequence[NodeRef]) -> None:
        """Add nodes with the same refusal, in the order of their names."""
        if node_refs:
            self._groups.append((refusal, node_refs))

    def first(self, count: int) -> list[tuple[str, NodeRefusal]]:
        """Return the first nodes by name, each with its reason."""
        return [(node_ref.name, refusal.about(node_ref.name)) for node_ref, refusal in self.node_refs(count)]

    def node_refs(self, count: int) -> list[tuple[NodeRef, NodeRefusal]]:
        """Return the first nodes by name, with their uids and reasons."""
        known = [] if self._inherited is None else self._inherited.node_refs(count)
        if not self._groups:
            return known
        if self._first[:2] != (len(self._groups), count):
            # The first ``count`` nodes are among those of the ``count`` groups with the lowest names.
            first_groups = nsmallest(
                count, ((node_refs[0], index) for index, (_, node_refs) in enumerate(self._groups))
            )
            groups = (self._groups[index] for _, index in first_groups)
            matches = ((node_ref, refusal) for refusal, node_refs in groups for node_ref in node_refs[:count])
            self._first = len(self._groups), count, nsmallest(count, (*known, *matches))
        return self._first[2]

    def summary(self) -> str:
        """Return in one sentence why no node fits, grouped by reason, the commonest first.

        Reasons of absent nodes come last, because a smaller demand does not help there. Only nodes that the
        constraints exclude follow them.
        """
        if self._summary[0] != len(self._groups):
            self._summary = len(self._groups), self._summarise()
        return self._summary[1]

    def _summarise(self) -> str:
        own_reasons, _ = self.by_reason()
        inherited, order = ({}, []) if self._inherited is None else self._inherited.by_reason()
        # Only the commonest inherited reasons can appear, and those that also occur here.
        merged = {
            reason: inherited[reason]
            for reason in (*order[: _REASONS + len(own_reasons)], *own_reasons)
            if reason in inherited
        }
        for reason, (count, first, filter_name) in own_reasons.items():
            merged[reason] = merged.get(reason, _Refusing()).plus(count, first, filter_name)
        if not merged:
            return "the cluster has no nodes"
        parts = [_part(merged[reason], reason) for reason in _commonest(merged, _REASONS)]
        more = len(inherited) + sum(reason not in inherited for reason in own_reasons) - _REASONS
        rest = f"and {more} more reason{'s' * (more > 1)}" if more > 0 else ""
        return "; ".join(filter(None, (self._cause, *parts, rest)))

    def by_reason(self) -> tuple[dict[str, _Refusing], list[str]]:
        """Return the refusing nodes by reason, and the reasons in the order of the summary."""
        if self._reasons[0] != len(self._groups):
            by_reason: dict[str, _Refusing] = {}
            for refusal, node_refs in self._groups:
                nodes = by_reason.get(refusal.reason, _Refusing())
                by_reason[refusal.reason] = nodes.plus(len(node_refs), node_refs[:_NAMES], refusal.filter)
            self._reasons = len(self._groups), by_reason, _commonest(by_reason, len(by_reason))
        return self._reasons[1:]


def _commonest(reasons: dict[str, _Refusing], count: int) -> list[str]:
    return nsmallest(
        count,
        reasons,
        key=lambda reason: (_LATE.get(reasons[reason].filter, 0), -reasons[reason].many, reason),
    )


def _part(refusing: _Refusing, reason: str) -> str:
    if refusing.many == 1:
        reason = NodeRefusal(refusing.filter, reason).about(refusing.first[0].name).reason
    return f"{_names(refusing)}: {reason}"


def _names(refusing: _Refusing) -> str:
    names = [node_ref.name for node_ref in refusing.first]
    return (
        ", ".join(names)
        if refusing.many <= _NAMES
        else f"{', '.join(names[:2])} and {refusing.many - 2} others"
    )
