"""Decides which nodes download the cluster's agent, which restart with it, and what became of them. Pure.

Laws, tested as properties:

* a wave begins only in the window, after the wave before has ended, and while no node has failed;
* the first wave is one node, and a wave has at most one node more than were updated before it, also of each
  processor, since each has a file of its own;
* only a node that is there and has the file is in a wave, so one that is away or slow holds up nobody;
* a node whose connection keeps breaking goes last, and never halts the update for that;
* a node that had the version and was rolled back by hand is left as it is;
* a node with unfinished process tasks is in no wave, since its restart would end them;
* a wave takes no more votes than the coordinators can spare;
* no more nodes download than the request allows.
"""

from __future__ import annotations

import enum
from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from swarmlet.model.names import few
from swarmlet.model.node_updates import NodeUpdateRecord, Progress, Stage, Step
from swarmlet.model.releases import Release, is_higher
from swarmlet.model.updates import SETTLE_S, UpdateStatus

#: Seconds on one connection after which a version on trial counts as kept; no message says so.
KEPT_AFTER_S: Final = SETTLE_S + 3
#: Seconds beyond its trial in which a node has to be back with one version or the other.
RETURN_S: Final = 120
#: Interrupted attempts after which a node has failed, if the last one broke off while the new version ran:
#: that version may be what takes the node down.
MOST_INTERRUPTIONS: Final = 3
#: Seconds on one connection before a node is asked again after ``MOST_INTERRUPTIONS`` broken requests.
STABLE_S: Final = 60
#: A wave has at most this part of the nodes, unless the request names a number.
_PARTS: Final = 4


class UpdateRequest(enum.Enum):
    """What a node was asked on its current connection."""

    NONE = enum.auto()
    DOWNLOADING = enum.auto()
    READY = enum.auto()
    SWITCHING = enum.auto()
    RESTING = enum.auto()  # a request broke off, and is repeated after a pause


class Node(NamedTuple):
    """A node of the update, as the coordinator sees it now.

    Attributes:
        uid: Its id.
        name: Its name.
        version: The version of its agent.
        connected_s: Seconds since its welcome; ``None`` while it is away.
        status: What its hello said of updates; empty while it is away.
        errand: What it was asked since then.
        votes: Whether it votes with the coordinators.
        tasks: The names of its unfinished tasks and scheduled runs that are processes.
    """

    uid: str
    name: str
    version: str
    connected_s: float | None = None
    status: UpdateStatus = UpdateStatus()
    errand: UpdateRequest = UpdateRequest.NONE
    votes: bool = False
    tasks: tuple[str, ...] = ()

    @property
    def processor(self) -> str:
        """The processor whose file it needs; empty while that is unknown."""
        return self.status.processor


class Situation(NamedTuple):
    """All that a decision depends on.

    Attributes:
        update: The update.
        steps: Its recorded steps, by node.
        nodes: Its nodes, by name.
        now_ms: Unix milliseconds.
        leads_since_ms: Since when nodes can reach this coordinator; silence before does not count.
        closed: Why the window is closed; empty while it is open.
        spare_votes: How many voters may restart together while a majority stays.
        were_current: The nodes that were seen with the update's version or a later one.
    """

    update: NodeUpdateRecord
    steps: Mapping[str, Step]
    nodes: Sequence[Node]
    now_ms: int
    leads_since_ms: int = 0
    closed: str = ""
    spare_votes: int = 0
    were_current: Collection[str] = ()


class Plan(NamedTuple):
    """Steps to record, of which ``SWITCHING`` asks its node to restart; nodes that begin to download."""

    steps: tuple[Step, ...] = ()
    downloads: tuple[Node, ...] = ()


def plan(now: Situation) -> Plan:
    """Return what to do next. Outcomes of trials come alone, so that all else follows from recorded steps."""
    if outcomes := tuple(_outcomes(now)):
        return Plan(outcomes)
    if not goes_on(now):
        return Plan()
    by_progress: dict[Progress, list[Node]] = {progress: [] for progress in Progress}
    for node in sorted(
        now.nodes, key=lambda node: (_is_flapping(now, node), node.uid not in now.steps, node.votes)
    ):
        by_progress[progress_of(now, node)[0]].append(node)
    free = now.update.request.downloads - len(by_progress[Progress.DOWNLOADING])
    queued = [node for node in by_progress[Progress.QUEUED] if node.errand is not UpdateRequest.RESTING]
    may_begin = not (now.closed or by_progress[Progress.RESTARTING])
    wave = _wave(now, by_progress[Progress.READY]) if may_begin else ()
    return Plan(tuple(wave), tuple(queued[: max(0, free)]))


def goes_on(now: Situation) -> bool:
    """Return whether further nodes are asked: nobody stopped the update, and no node failed."""
    return not now.update.stopped and all(step.stage is not Stage.FAILED for step in now.steps.values())


def attempt_of(update: NodeUpdateRecord, step: Step) -> str:
    """Return the id by which a node names the trial of its last wave."""
    return f"{update.update_id}-{step.wave}"


def release_for(update: NodeUpdateRecord, node: Node) -> Release | None:
    """Return the file for a node's processor, if the update has one."""
    return next((release for release in update.releases if release.processor == node.processor), None)


def progress_of(now: Situation, node: Node) -> tuple[Progress, str]:
    """Return how far a node is, and the reason where it does not get on."""
    step = now.steps.get(node.uid, _NO_STEP)
    if step.stage in {Stage.FAILED, Stage.SWITCHING}:
        return Progress.FAILED if step.stage is Stage.FAILED else Progress.RESTARTING, step.reason
    if not is_higher(now.update.version, node.version):
        return Progress.UPDATED if step.wave else Progress.CURRENT, ""
    if obstacle := _obstacle(now.update, node, step):
        return Progress.CANNOT, obstacle
    if node.connected_s is None or (step.interruptions >= MOST_INTERRUPTIONS and node.connected_s < STABLE_S):
        when = "it reconnects" if node.connected_s is None else "its connection is stable"
        return Progress.AWAY, f"the node is updated when {when}" if goes_on(now) else ""
    if node.errand is UpdateRequest.READY:
        return Progress.READY, _explain_wait(now, node) or step.reason
    return Progress.DOWNLOADING if node.errand is UpdateRequest.DOWNLOADING else Progress.QUEUED, step.reason


_NO_STEP: Final = Step("", Stage.AGAIN, 0)
_VOTE_NEEDED: Final = (
    "the node restarts once the coordinators have a majority without its vote; to check, run: stratoswarm"
    " cluster members"
)


def _explain_wait(now: Situation, node: Node) -> str:
    """Return why a node that has the file must not restart now; an empty text if it may."""
    if node.tasks:
        return (
            f"the node restarts once its tasks have finished: {few(node.tasks, 3)}; to stop one, run:"
            f" stratoswarm stop {node.tasks[0]}"
        )
    return _VOTE_NEEDED if node.votes and now.spare_votes < 1 else ""


def _is_flapping(now: Situation, node: Node) -> bool:
    """Return whether the last request to a node broke off before it tried the new version."""
    step, failure = now.steps.get(node.uid, _NO_STEP), node.status.failed
    return bool(step.interruptions) and not (failure and failure.attempt == attempt_of(now.update, step))


def _describe_rollback(node: Node) -> str:
    """Return why a node that its owner has returned to an earlier version is left there."""
    step = f"stratoswarm nodes update {node.name}"
    return f"the agent was rolled back on the node itself; to update it again: {step}"


def _obstacle(update: NodeUpdateRecord, node: Node, step: Step) -> str:
    """Return why a node that is behind cannot take the update, with the way out."""
    if step.stage is Stage.REFUSED:
        return step.reason or "the node refused the update"
    if step.stage is Stage.UPDATED:
        return _describe_rollback(node)
    if node.connected_s is None:
        return ""
    if node.status.refusal or release_for(update, node) is not None:
        return node.status.refusal
    file = f"swarmlet-{node.processor or 'PROCESSOR'}"
    return (
        f"the cluster has no {file} of this version; put that file and its .sig next to the other agent"
        " binaries, and update again"
    )


# ---- the next wave


def _wave(now: Situation, ready: Sequence[Node]) -> Iterator[Step]:
    update = now.update
    proven = Counter(
        node.processor
        for node in now.nodes
        if (step := now.steps.get(node.uid, _NO_STEP)).stage is Stage.UPDATED
        and step.since_ms >= update.resumed_ms
    )
    room = min(proven.total() + 1, update.request.wave or max(1, len(now.nodes) // _PARTS))
    number = 1 + max((step.wave for step in now.steps.values()), default=0)
    taken, votes = Counter[str](), now.spare_votes
    for node in (node for node in ready if not node.tasks):
        if taken.total() < room and taken[node.processor] <= proven[node.processor] and node.votes <= votes:
            taken[node.processor] += 1
            votes -= node.votes
            interruptions = now.steps.get(node.uid, _NO_STEP).interruptions
            yield Step(node.uid, Stage.SWITCHING, now.now_ms, number, interruptions)


# ---- what became of a trial


def _outcomes(now: Situation) -> Iterator[Step]:
    for node in now.nodes:
        step = now.steps.get(node.uid, _NO_STEP)
        if step.stage in {Stage.SWITCHING, Stage.UPDATED} and (outcome := _outcome(now, node, step)):
            yield replace(outcome, since_ms=now.now_ms)
        elif (
            step is _NO_STEP and node.uid in now.were_current and is_higher(now.update.version, node.version)
        ):
            yield Step(node.uid, Stage.REFUSED, now.now_ms, reason=_describe_rollback(node))


def _outcome(now: Situation, node: Node, step: Step) -> Step | None:
    """Return the step after a trial, once it is known. A node may go back after it was counted as updated."""
    status, is_new = node.status, not is_higher(now.update.version, node.version)
    failure = status.failed
    if not is_new and failure is not None and failure.attempt == attempt_of(now.update, step):
        if failure.interrupted:
            return _interrupted(step, failure.reason)
        return replace(
            step, stage=Stage.FAILED, reason=f"the node rolled back to {node.version}: {failure.reason}"
        )
    if step.stage is Stage.UPDATED:
        return None
    if node.connected_s is not None:
        if is_new:
            is_kept = not status.on_trial or node.connected_s >= KEPT_AFTER_S
            return replace(step, stage=Stage.UPDATED, reason="") if is_kept else None
        if node.errand is not UpdateRequest.SWITCHING:
            # The node reports no failure, so the request may never have reached it.
            why = f"the connection to the node broke, and the node still runs {node.version}"
            return replace(step, stage=Stage.AGAIN, interruptions=step.interruptions + 1, reason=why)
    return _overdue(now, node, step)


def _overdue(now: Situation, node: Node, step: Step) -> Step | None:
    patience_s = now.update.request.trial_s + RETURN_S
    if now.now_ms - max(step.since_ms, now.leads_since_ms) < patience_s * 1000:
        return None
    what = "did not respond" if node.connected_s is None else "did not restart"
    return replace(
        step,
        stage=Stage.FAILED,
        reason=f"the node {what} for {patience_s} s after it was told to switch to the new version",
    )


def _interrupted(step: Step, reason: str) -> Step:
    count = step.interruptions + 1
    if count >= MOST_INTERRUPTIONS:
        reason = f"{count} attempts were interrupted, the last one while the new version ran: {reason}"
        return replace(step, stage=Stage.FAILED, interruptions=count, reason=reason)
    return replace(
        step,
        stage=Stage.AGAIN,
        interruptions=count,
        reason=f"the test period of the new version was interrupted: {reason}",
    )
