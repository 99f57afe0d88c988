"""Nothing is opened on a node whose agent does not know it."""

from __future__ import annotations

from typing import Any, cast

import pytest

from swarmlet.clock import SystemClock
from swarmlet.coordinator.nodes.connections import Peer
from swarmlet.coordinator.nodes.session import Phase
from swarmlet.coordinator.nodes.streams import Streams
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.errors import SwarmletError
from swarmlet.link.stream_targets import MetricsTarget, UsageTarget, VolumesTarget
from swarmlet.model import features
from tests.fakes.records import CLUSTER, node


class Connected:
    """A member's connection over which nothing may be sent."""

    welcomed = True
    relay = None
    most_connections = 0

    def follow(self, _now_ms: int) -> Phase:
        return Phase.MEMBER

    def send(self, message: object) -> bool:
        raise AssertionError(message)


@pytest.mark.parametrize(
    "end", [MetricsTarget(), UsageTarget(), VolumesTarget()], ids=lambda end: type(end).__name__
)
async def test_an_agent_is_not_asked_for_what_is_newer_than_it(end: Any) -> None:
    cluster = ClusterState(CLUSTER)
    cluster.put_node(node("pi-1"))
    cluster.put_features("uid-pi-1", (features.STREAMS,))
    voices = {"uid-pi-1": cast("Peer", Connected())}
    streams = Streams(voices, cluster, SystemClock(), cast("Any", None), cast("Any", None))
    with pytest.raises(SwarmletError, match="too old for this command: update swarmlet on pi-1"):
        async with streams.open_stream("uid-pi-1", end):
            pass
