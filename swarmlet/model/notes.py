"""Defines the notes of a cluster: what is wrong with no single node or workload."""

from __future__ import annotations

from typing import NamedTuple

from swarmlet.model.problems import ProblemKind


class Note(NamedTuple):
    """One note; as text it is the sentence of ``cluster status``.

    Attributes:
        key: Names its cause while that lasts, whatever numbers and reasons change. Dismissals and
            notifications are stored by it, so it never changes, not even one that reads like a sentence.
        summary: What is wrong.
        detail: The reason.
        step: What to do; two spaces stand before a command.
        kind: The kind of its problem.
        mark: Stands before the step in the sentence.
        nodes: For a full disk, the uids of the nodes on the same machine.
    """

    key: str
    summary: str
    detail: str = ""
    step: str = ""
    kind: ProblemKind = ProblemKind.NOTE
    mark: str = ";"
    nodes: tuple[str, ...] = ()

    def __str__(self) -> str:
        detail, step = self.detail and f": {self.detail}", self.step and f"{self.mark} {self.step}"
        return self.summary + detail + step
