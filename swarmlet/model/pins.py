"""Finds the constraints that pin a workload to one node. Pure."""

from __future__ import annotations

from collections.abc import Iterable

from swarmlet.model.constraints import Constraint, explain, names_one_node, parse_constraint
from swarmlet.model.records import NodeRecord
from swarmlet.model.workload import WorkloadFields


def pin_of(workload: WorkloadFields) -> Constraint | None:
    """Return the constraint that names the node of a workload, if it has one."""
    return next(filter(names_one_node, map(parse_constraint, workload.constraints)), None)


def is_pinned_to(workload: WorkloadFields, node: NodeRecord) -> bool:
    """Return whether a constraint of a workload names a node."""
    return (pin := pin_of(workload)) is not None and explain(pin, node) is None


def without_pins(constraints: Iterable[str]) -> tuple[str, ...]:
    """Return the constraints that name no node."""
    return tuple(text for text in constraints if not names_one_node(parse_constraint(text)))
