"""Explains why a node that has a container engine may not use it, and how to fix that. Pure.

Two people have a say. An administrator allows containers, by the join token or later. The node's owner gives
the agent access to the engine, which makes it root on that machine.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Final, NamedTuple

from swarmlet.model.agent_facts import CLOSED_TO_SERVICE, CLOSED_TO_USER
from swarmlet.model.engines import OPEN_TO_SERVICE

#: Allows a node what ``--allow docker`` of a join token does.
GRANT: Final = "stratoswarm nodes grant {name} --allow docker,root"
_ON_NODE: Final = {
    CLOSED_TO_SERVICE: f"run this on {{name}}:  {OPEN_TO_SERVICE}",
    CLOSED_TO_USER: "run this on {name}, which prints the fix for the agent's user:  swarmlet doctor",
}


class UnusedEngine(NamedTuple):
    """Why a node does not use its engine, and the fix; ``{name}`` in that stands for the node."""

    why: str
    fix: str


def unused_engine(*, answers: bool, is_allowed: bool, facts: Collection[str]) -> UnusedEngine | None:
    """Return what keeps a node from its container engine; ``None`` if it uses one, or has none.

    Args:
        answers: Whether the engine answers the agent.
        is_allowed: Whether the cluster may run containers on the node.
        facts: The facts that the agent reported.
    """
    on_node = next((fix for fact, fix in _ON_NODE.items() if fact in facts), "")
    if is_allowed:
        return (
            UnusedEngine("the node's agent has no permission to use the container engine", on_node)
            if on_node
            else None
        )
    if not answers and not on_node:
        return None
    return UnusedEngine(
        "the node's join token did not allow docker", f"{GRANT}  and then {on_node}" if on_node else GRANT
    )
