"""Reports lost volumes, and lets a device that was set up anew find those that its engine still has."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from typing import Final

from swarmlet.coordinator.nodes.members import Members
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.lost_volumes import losses, predecessors, why_lost
from swarmlet.coordinator.state.volume_owners import name_volume
from swarmlet.coordinator.store.commands import AnyCommand
from swarmlet.coordinator.store.results import Result
from swarmlet.errors import SwarmletError
from swarmlet.link.node_stream import read_answer
from swarmlet.link.stream_targets import VolumesTarget
from swarmlet.model.membership import NodeState
from swarmlet.model.records import NodeRecord
from swarmlet.model.volumes import Key

#: Seconds in which further changes of nodes are judged together.
_PAUSE_S: Final = 0.5
#: Seconds for a node to end the containers of its predecessor, and until one that could not is asked again.
_ANSWER_S, _RETRY_S = 600.0, 60.0

logger = logging.getLogger("swarmlet.coordinator.volumes")


class LostVolumes:
    """Follows the lost volumes of the cluster; ``tell`` gets the kind, the node and the text of events."""

    def __init__(
        self, cluster: ClusterState, members: Members, tell: Callable[[str, str, str], None]
    ) -> None:
        self._cluster = cluster
        self._members = members
        self._tell = tell
        self._due = asyncio.Event()
        self._told: set[tuple[str, Key]] = set()
        #: Nodes that look for the volumes of their predecessors, or have done so.
        self._asked: set[str] = set()

    def changed(self, _command: AnyCommand, result: Result) -> None:
        """Look again after a command that changed nodes."""
        if result.nodes and (self._told or self._cluster.homes.lost()):
            self._due.set()

    async def run(self) -> None:
        """Follow the changes until cancelled."""
        async with asyncio.TaskGroup() as tasks:
            while True:
                self._due.clear()
                found = {(loss.node_uid, loss.volume.key): loss for loss in losses(self._cluster)}
                for place in sorted(found.keys() - self._told):
                    why = why_lost(self._cluster, found[place])
                    logger.error("a volume is lost", extra={"why": why})
                    self._tell("volume-lost", place[0], why)
                for node_uid, key in sorted(self._told - found.keys()):
                    name = name_volume(self._cluster, key)
                    self._tell(
                        "volume-settled",
                        node_uid,
                        f"the lost volume {name} was found again, or was abandoned",
                    )
                self._told = set(found)
                for node, target in self._inheritances({node_uid for node_uid, _ in found}):
                    self._asked.add(node.node_uid)
                    tasks.create_task(self._ask(node, target))
                await self._due.wait()
                await asyncio.sleep(_PAUSE_S)

    def _inheritances(self, losing_uids: set[str]) -> list[tuple[NodeRecord, VolumesTarget]]:
        """Return the nodes with an engine whose predecessors have lost volumes, each with its request."""
        cluster, requests = self._cluster, []
        losing = [cluster.nodes[node_uid] for node_uid in losing_uids]
        names, heir_uids = {node.name for node in losing}, {node.replaced_by for node in losing}
        for node in cluster.nodes.values():
            is_able = node.state is NodeState.READY and node.profile.container_engine is not None
            if (
                is_able
                and node.node_uid not in self._asked
                and (node.name in names or node.node_uid in heir_uids)
            ):
                earlier = tuple(other.node_uid for other in predecessors(cluster, node))
                volumes = tuple(loss.volume for loss in losses(cluster) if loss.node_uid in earlier)
                requests += [(node, VolumesTarget(inherit=volumes, earlier=earlier))] if volumes else []
        return requests

    async def _ask(self, node: NodeRecord, target: VolumesTarget) -> None:
        """Let a node look into its engine; it reports what it finds as it does any volume."""
        try:
            async with asyncio.timeout(_ANSWER_S), self._members.open_stream(node.node_uid, target) as stream:
                await read_answer(stream)
        except (SwarmletError, TimeoutError) as failure:
            logger.warning(
                "failed to check a node for earlier volumes", extra={"node": node.name, "why": str(failure)}
            )
            await asyncio.sleep(_RETRY_S)
            self._asked.discard(node.node_uid)
            self._due.set()
