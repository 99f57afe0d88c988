"""Explains the words of tables and reasons that do not explain themselves, below them and on stderr."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from swarmlet.cli.render import Renderer

#: The explanation for each word.
_MEANINGS: Final = {
    "suspect": "suspect: the node's heartbeats are late; its workloads move only once the node is down",
    "lease": "lease: how long a node may go without sending a heartbeat before it counts as down",
    "low-data": "low-data: the node sends fewer heartbeats, so it counts as down only after 5 minutes",
    "FROM": "FROM lease: the coordinator detected the event from the node's heartbeats; FROM gossip: other"
    " nodes reported it",
    "EPOCH": "EPOCH counts how many times the replica has been assigned to a node",
    "VERSION": "VERSION is the workload's revision number (1, 2, 3, ...), not the tag of its image",
    "LIMIT": "LIMIT is the memory limit of the replica (--memory)",
    "points": "the numbers are scores: a replica is placed on the eligible node with the highest score",
}
#: Plain words for parts of a node's score, whose names programs read.
_PARTS: Final = {
    "spares GPUs": "leaves GPU nodes free",
    "mains": "not on battery",
    "keeps limits": "can enforce its limits",
}


def explain(render: Renderer, words: Iterable[str]) -> None:
    """Print the meaning of each known word among ``words``, once."""
    shown = set(words)
    for word, meaning in _MEANINGS.items():
        if word in shown:
            render.say(meaning)


def score_part(name: str) -> str:
    """Return a part of a node's score in plain words."""
    return _PARTS.get(name, name)
