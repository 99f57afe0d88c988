"""Shows the nodes that have a container engine and may not use it. Pure."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from swarmlet.coordinator.feasibility.filters import unused_engine_of
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.model.engine_access import UnusedEngine, unused_engine
from swarmlet.model.membership import NodeState
from swarmlet.model.names import few
from swarmlet.model.views import NodeView

#: The most nodes that a note names.
_NAMED: Final = 5


def unused_engine_notes(cluster: ClusterState) -> Iterator[str]:
    """Yield one sentence for each cause, with the ready nodes that have it and the fix."""
    nodes = defaultdict[UnusedEngine, list[str]](list)
    for facts, groups in cluster.groups.kinds():
        if facts.state is NodeState.READY and (unused := unused_engine_of(facts)):
            nodes[unused] += (node.name for group in groups for node in group.node_refs)
    for unused, names in sorted(nodes.items()):
        name, *others = sorted(names)
        also = f" (nor can {few(others, _NAMED)})" if others else ""
        yield f"{name} cannot run containers{also}: {unused.why}; next: {unused.fix.format(name=name)}"


def with_engine_fix(node: NodeView, cluster: ClusterState) -> NodeView:
    """Return a node's view with the step that lets it use its container engine, if it needs one."""
    unused = unused_engine(
        answers=node.profile.container_engine is not None,
        is_allowed="docker" in node.capabilities,
        facts=cluster.agent_of(node.node_uid).facts,
    )
    return node if unused is None else replace(node, engine_fix=unused.fix.format(name=node.name))
