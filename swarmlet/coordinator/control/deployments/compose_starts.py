"""Starts services as Compose does, unless they are deployed otherwise or their nodes cannot. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from swarmlet.coordinator.control.deployments.compose_placement import Fitted
from swarmlet.coordinator.control.deployments.differences import differences
from swarmlet.coordinator.control.deployments.file_volumes import nodes_have
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.names import oldest_first
from swarmlet.model.compose_scalars import respelled
from swarmlet.model.deployment_view import KEEPS_VERSION
from swarmlet.model.exact_starts import losses, with_restarts, without_options
from swarmlet.model.features import EXACT_STARTS
from swarmlet.model.names import few
from swarmlet.model.requests import DeployRequest
from swarmlet.model.workload import WorkloadSpec, stays_failed

_NAMED: Final = 5


def settled(
    cluster: ClusterState, request: DeployRequest, specs: Sequence[WorkloadSpec], *, has_old_coordinator: bool
) -> Fitted:
    """Return the workloads of a Compose file with the variables, options and restarts that they get."""
    spelled = _with_variables(cluster, request, specs)
    # Without an order, a service fails until what it needs is there.
    asked = [spec if spec.together else with_restarts(spec) for spec in spelled.specs]
    if has_old_coordinator:
        possible = [with_restarts(without_options(spec)) for spec in asked]
    else:
        possible = _for_agents(cluster.whole, request.app, asked)
    kept = _with_deployed_restarts(cluster, request.app, possible)
    return Fitted(kept.specs, (*spelled.warnings, *losses(zip(asked, possible, strict=True)), *kept.warnings))


def _with_variables(cluster: ClusterState, request: DeployRequest, specs: Sequence[WorkloadSpec]) -> Fitted:
    """Give variables Compose's spelling. One that is deployed as written stays: it may be a password."""
    rows = {row.spec.name: row for row in oldest_first(cluster, request.app)}
    spelled, kept, changed = list[WorkloadSpec](), set[str](), set[str]()
    for spec in specs:
        names = spec.env.keys() & (request.unquoted or {}).get(spec.own_name, ())
        row = rows.get(spec.name)
        before = cluster.whole_spec(row.workload_id, row.rollout.next).env if names and row else {}
        new = {name: respelled(spec.env[name]) for name in names if before.get(name) != spec.env[name]}
        kept |= names - new.keys()
        changed |= {name for name in new if before.get(name) != new[name]}
        spelled.append(replace(spec, env=spec.env | new))
    how = "True as true, 1.10 as 1.1 and 010 as 8. Put a value in quotes to keep it exactly as written"
    texts = (
        (kept, "the value is still passed as written, although Docker Compose reads"),
        (changed, "the value is now read as in Docker Compose, which reads"),
    )
    return Fitted(
        spelled, tuple(f"{few(sorted(names), _NAMED)}: {text} {how}" for names, text in texts if names)
    )


def _for_agents(cluster: ClusterState, app: str, specs: Sequence[WorkloadSpec]) -> list[WorkloadSpec]:
    """Return workloads that old agents can run; an application keeps its options if some node has them."""
    together = [spec for spec in specs if spec.together]
    able = nodes_have(cluster, app, together, EXACT_STARTS) if together else []

    def for_agents(spec: WorkloadSpec) -> WorkloadSpec:
        plain = without_options(spec)
        if not spec.together:
            return spec if plain == spec or all(nodes_have(cluster, app, [spec], EXACT_STARTS)) else plain
        return spec if all(able) else with_restarts(spec if any(able) else plain)

    return [*map(for_agents, specs)]


def _with_deployed_restarts(cluster: ClusterState, app: str, specs: Sequence[WorkloadSpec]) -> Fitted:
    """Let services go on whose only change would be that they stay failed."""
    restarting = [with_restarts(spec) for spec in specs if stays_failed(spec)]
    changes = zip(restarting, differences(cluster, app, restarting, prune=False), strict=False)
    kept = {spec.name: spec for spec, diff in changes if diff.change in KEEPS_VERSION}
    if not kept:
        return Fitted([*specs])
    warning = (
        f"{few([spec.own_name for spec in kept.values()], _NAMED)}: still restarted after a failure for now."
        " After its next change, a service without  restart  stays failed, as in Docker Compose. To keep"
        " restarting it, add  restart: on-failure"
    )
    return Fitted([kept.get(spec.name, spec) for spec in specs], (warning,))
