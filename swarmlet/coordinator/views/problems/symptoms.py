"""Defines symptoms, and finds those of nodes and notes; ``of_workloads.py`` finds the others. Pure."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final, NamedTuple

from swarmlet import __version__
from swarmlet.model.agent_facts import Agent
from swarmlet.model.brief_views import NodeRow
from swarmlet.model.causes import NO_CAUSE, Cause
from swarmlet.model.compatibility import describe_outdated
from swarmlet.model.digest import sha256_hex
from swarmlet.model.membership import Availability, NodeState
from swarmlet.model.node_conditions import advice, explain, is_ill
from swarmlet.model.notes import Note
from swarmlet.model.problems import AffectedWorkload, ProblemKind
from swarmlet.model.rollout import Running

#: The problems of nodes that are out of contact.
AWAY: Final = {NodeState.DOWN: ProblemKind.NODES_DOWN, NodeState.SUSPECT: ProblemKind.NODES_LATE}


class Symptom(NamedTuple):
    """One thing that is wrong.

    Attributes:
        key: Names it while it lasts; it is stored when a user dismisses it.
        kind: The kind of its cause.
        group: Symptoms of one kind and one group make one problem.
        detail: Its reason for users.
        next_step: What to do about it.
        since_ms: Its beginning, if that is known.
        node: The node that has it.
        workload: The workload that has it.
        summary: Its own sentence, if its kind has none.
        cause: ``detail`` as data.
        has_data: Whether its node is down with data of applications, which ``detail`` names.
        note: The first part of the key of its note.
        running: What its workload runs after a failed update, if that was rolled back.
        hindered: The workloads that cannot start because of it.
        is_job: Whether it is the failure of a job that made an update fail.
        fleet: The fleet that has it.
    """

    key: str
    kind: ProblemKind
    group: str = ""
    detail: str = ""
    next_step: str = ""
    since_ms: int | None = None
    node: NodeRow | None = None
    workload: AffectedWorkload | None = None
    summary: str = ""
    cause: Cause = NO_CAUSE
    has_data: bool = False
    note: str = ""
    running: Running | None = None
    hindered: tuple[AffectedWorkload, ...] = ()
    is_job: bool = False
    fleet: str = ""

    @property
    def subject(self) -> str:
        """The node or the workload that has it; a workload by its name, which a replacement keeps."""
        return self.node.node_uid if self.node else self.workload.name if self.workload else self.key


class Stranded(NamedTuple):
    """A workload that lacks replicas because these nodes are away."""

    workload: AffectedWorkload
    node_uids: frozenset[str]


def of_node(node: NodeRow) -> Iterator[Symptom]:
    """Yield the symptoms of a node."""
    uid = node.node_uid
    if kind := AWAY.get(node.state):
        key = f"{kind}:{uid}:{node.since_ms}"
        yield Symptom(key, kind, next_step=node.next_step, since_ms=node.since_ms, node=node)
        return
    kind = ProblemKind.NODES_AILING
    ailments = [name for name in node.ailments if is_ill([name])]
    for name in ailments:
        yield Symptom(name_ailment(name, uid), kind, name, explain([name]), advice([name]), node=node)
    if not ailments and node.next_step and node.availability is Availability.ACTIVE:
        yield Symptom(f"node:{uid}", kind, node.reason, node.reason, node.next_step, node=node)


def name_ailment(ailment: str, node_uid: str) -> str:
    """Return the key of the symptom of a node's ailment."""
    return f"{ailment}:{node_uid}"


def of_agent(node: NodeRow, agent: Agent) -> Iterator[Symptom]:
    """Yield the symptom of a connected node whose agent gets no new workloads until it is updated."""
    if agent.update_step and node.state is NodeState.READY:
        key, detail = f"outdated:{node.node_uid}:{__version__}", describe_outdated(node.version)
        group = f"{detail}: {agent.update_step}"
        yield Symptom(key, ProblemKind.NODES_AILING, group, detail, agent.update_step, node=node)


def of_note(note: Note) -> Symptom:
    """Return a note of the cluster as a symptom."""
    key = f"note:{sha256_hex(note.key.encode())[:16]}"
    word = note.key.partition(":")[0] if note.kind is ProblemKind.NOTE else ""
    return Symptom(key, note.kind, key, note.detail, note.step.strip(), summary=note.summary, note=word)
