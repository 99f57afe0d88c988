"""Scores the nodes that can take a replica; the highest score wins. Pure.

Each part is between 0 and its weight, so that a score table is readable. The parts are free processor and
memory after the placement, idleness and health at the last heartbeat, few replicas, and, with the largest
weight, few replicas of the same workload, which spreads them over nodes. A node that may run on a battery
scores lower, and so does one whose kernel does not enforce the requested limits. A node with graphics
processors scores lower for a workload without need for them, and stays free for others. Heat, too little
power and a metered connection reduce the total. The load of a new replica shows only at the next heartbeat,
so all replicas of a workload share the score for an idle node.
"""

from __future__ import annotations

import functools
from typing import NamedTuple

from swarmlet.coordinator.feasibility.facts import NodeFacts, Usage
from swarmlet.model.health import Health
from swarmlet.model.workload import Resources

SPREAD_WEIGHT = 2.0
STRAIN_WEIGHT = 2.0
METERED_WEIGHT = 1.5
#: More than all other parts together: a node on which work did not start is the last choice.
FALTER_WEIGHT = 12.0
#: Score of an unknown value: neither good nor bad.
_UNKNOWN = 0.5


class Row(NamedTuple):
    """A node with its score, ordered by best score, then by name."""

    rank: float
    name: str
    node_uid: str
    parts: tuple[float, ...]


class Score(NamedTuple):
    """The score of a node for one replica. ``parts`` add up to ``total``."""

    total: float
    parts: dict[str, float]


_NAMES = (
    "free cpu", "free memory", "idle", "few replicas", "spread", "healthy", "mains", "keeps limits",
    "spares GPUs", "cool and powered", "not metered",
)  # fmt: skip


def worth(facts: NodeFacts, usage: Usage, asked: Resources, same: int, load: int) -> tuple[float, ...]:
    """Return the parts of the score that nodes with equal facts and usage have for one replica.

    Args:
        facts: The nodes' facts.
        usage: The usage of each node before the placement.
        asked: The resources that the replica requests.
        same: Number of live replicas of the same workload on each node.
        load: Load of the nodes' processors at the last heartbeat, in thousandths.
    """
    capacity = facts.capacity
    return (
        _share(capacity.cpu, usage.cpu + (asked.cpu or 0)),
        _share(capacity.memory_mb, usage.memory_mb + (asked.memory_mb or 0)),
        (1 - load / 1000) / (1 + same),
        1 / (1 + usage.replicas),
        SPREAD_WEIGHT / (1 + same),
        -FALTER_WEIGHT if facts.falters else 0.0 if facts.health is Health.DEGRADED else 1.0,
        0.0 if facts.battery else 0.5,
        0.5 if facts.bounds or (asked.cpu is None and asked.memory_mb is None) else 0.0,
        0.0 if capacity.gpus and not asked.gpus else 1.0,
        -STRAIN_WEIGHT if facts.strain else 0.0,
        -METERED_WEIGHT if facts.metered else 0.0,
    )


@functools.lru_cache(maxsize=1024)  # replicas of one workload have equal parts on many nodes
def shown(parts: tuple[float, ...]) -> Score:
    """Return a score for display: parts by name and rounded, with the total of the rounded parts."""
    rounded = {name: round(value, 3) for name, value in zip(_NAMES, parts, strict=True)}
    return Score(round(sum(rounded.values()), 3), rounded)


def _share(capacity: float | None, in_use: float) -> float:
    if not capacity:
        return _UNKNOWN
    return 1 - in_use / capacity if in_use < capacity else 0.0
