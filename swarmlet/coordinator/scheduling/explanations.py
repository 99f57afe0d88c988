"""Explains placements and waiting workloads, limited to the section that a caller may see."""

from __future__ import annotations

from msgspec.structs import replace

from swarmlet.coordinator.scheduling.planner import explain
from swarmlet.coordinator.scheduling.replica_steps import PlanContext
from swarmlet.coordinator.scheduling.scheduler_loop import SchedulerLoop
from swarmlet.coordinator.state.scoped_state import Section
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.views import PlacementView

#: Replaces the reason that counts the absent nodes of the whole cluster.
_SUSPENDED = "reassignment is suspended: too many nodes of the cluster went offline together"


class SectionPlanning:
    """Explains the decisions about the nodes of a section, as :class:`SchedulerLoop` does for all."""

    def __init__(self, planning: SchedulerLoop, section: Section) -> None:
        self._planning = planning
        self._section = section

    def placement(self, workload_id: str) -> tuple[PlacementView, ...]:
        """Return why each replica of a workload is on its node, where that is kept, or why it waits."""
        section, workload = self._section, self._section.workloads.get(workload_id)
        if workload is None:
            return ()
        views = {
            view.replica: replace(
                view,
                scores=tuple(score for score in view.scores if section.has_member(score.node)),
                refused=tuple(refusal for refusal in view.refused if section.has_member(refusal.node)),
            )
            for view in self._planning.placement(workload_id)
            if view.node is not None and section.has_member(view.node)
        }
        if workload_id in section.waiting:
            _, waiting = explain(section, workload, self.context())
            views.update((view.replica, view) for view in waiting)
        return tuple(views[replica] for replica in sorted(views))

    def explained(self, workload: WorkloadRecord) -> WorkloadRecord:
        """Return a workload's record with the current reason for waiting, if it waits."""
        if workload.workload_id not in self._section.waiting:
            return workload
        reason, _ = explain(self._section, workload, self.context())
        return replace(workload, pending_reason=reason) if reason else workload

    def context(self) -> PlanContext:
        """Return the current circumstances; a suspension is given without the number of absent nodes."""
        context = self._planning.context()
        return context if context.suspended is None else context._replace(suspended=_SUSPENDED)
