"""Defines scopes: the part of a cluster with one label, written ``KEY=VALUE``, that a user may use. Pure.

A scope has the nodes with the label, and the workloads that require it: these can run on no other node.
"""

from __future__ import annotations

import functools

from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.model.constraints import Constraint, admits, explain, label_of, parse_constraint
from swarmlet.model.records import NodeRecord
from swarmlet.model.workload import WorkloadSpec


@functools.lru_cache(maxsize=64)
def condition(scope: str) -> Constraint:
    """Return the constraint that keeps a workload on the nodes of a scope."""
    key, _, value = scope.partition("=")
    return parse_constraint(f"label.{key}=={value}")


def key_of(scope: str) -> str:
    """Return the key of a scope's label."""
    return scope.partition("=")[0]


def has_node(scope: str, node: NodeRecord) -> bool:
    """Return whether a node belongs to a scope."""
    return explain(condition(scope), node) is None


def has_workload(scope: str, spec: WorkloadSpec) -> bool:
    """Return whether a workload belongs to a scope: it requires exactly the scope's label."""
    wanted = condition(scope)
    return any(parse_constraint(text)[1:] == wanted[1:] for text in spec.constraints)


def kept_within(scope: str, spec: WorkloadSpec) -> WorkloadSpec:
    """Return a workload with a constraint that keeps it on the nodes of a scope."""
    if has_workload(scope, spec):
        return spec
    return replace(spec, constraints=(*spec.constraints, condition(scope).text))


def restrict_workload(scope: str, spec: WorkloadSpec) -> WorkloadSpec:
    """Return a workload as a restricted user runs it: in her scope, isolated and with few privileges."""
    spec = kept_within(scope, spec)
    return replace(spec, privileges=UNSET) if spec.kind.needs_engine else replace(spec, restricted=True)


def contradiction(scope: str, spec: WorkloadSpec) -> str:
    """Return the constraint of a workload that no node of a scope can meet, or an empty text."""
    key, _, value = scope.partition("=")
    constraints = map(parse_constraint, spec.constraints)
    return next(
        (
            constraint.text
            for constraint in constraints
            if label_of(constraint) == key and not admits(constraint, value)
        ),
        "",
    )
