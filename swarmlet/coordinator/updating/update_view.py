"""Turns the update of nodes into its view, and its steps into events. Pure."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping
from typing import Final

from swarmlet.coordinator.updating.waves import Node, Situation, progress_of
from swarmlet.model.node_updates import NodeProgressView, NodeUpdateView, Progress, Stage, Step, UpdateState

#: The word of the event for each step.
EVENTS: Final = {
    Stage.SWITCHING: "update-begun",
    Stage.UPDATED: "updated",
    Stage.AGAIN: "update-interrupted",
    Stage.FAILED: "update-failed",
    Stage.REFUSED: "update-refused",
}
_UNFINISHED: Final = (Progress.QUEUED, Progress.DOWNLOADING, Progress.READY)


def view_of(now: Situation, called: Callable[[str], str]) -> NodeUpdateView:
    """Return the view of an update; ``called`` returns the name of a node, also of a removed one."""
    nodes = tuple(_node_view(now, node) for node in now.nodes)
    counts = Counter(node.progress.value for node in nodes)
    is_unfinished = any(counts[progress] for progress in _UNFINISHED)
    state, reason = UpdateState.DONE, ""
    if now.update.stopped:
        state = UpdateState.STOPPED
    elif reason := halt_of(now.steps, called):
        state = UpdateState.HALTED
    elif counts[Progress.RESTARTING] or (is_unfinished and not now.closed):
        state = UpdateState.RUNNING
    elif is_unfinished:
        state, reason = UpdateState.WAITING, now.closed
    return NodeUpdateView(
        state=state,
        update_id=now.update.update_id,
        version=now.update.version,
        reason=reason,
        created_ms=now.update.created_ms,
        request=now.update.request,
        counts={progress.value: counts[progress] for progress in Progress},
        nodes=nodes,
    )


def halt_of(steps: Mapping[str, Step], called: Callable[[str], str]) -> str:
    """Return the node that failed first with its reason; an empty text while none has failed."""
    failed = [step for step in steps.values() if step.stage is Stage.FAILED]
    if not failed:
        return ""
    first = min(failed, key=lambda step: step.since_ms)
    more = f" (and {len(failed) - 1} more)" if len(failed) > 1 else ""
    return f"{called(first.node_uid) or first.node_uid}{more}: {first.reason}"


def _node_view(now: Situation, node: Node) -> NodeProgressView:
    progress, reason = progress_of(now, node)
    step = now.steps.get(node.uid)
    return NodeProgressView(
        node_uid=node.uid,
        name=node.name,
        version=node.version,
        progress=progress,
        wave=None if step is None else step.wave or None,
        reason=reason,
    )
