"""The choice of a node that votes, soon after a coordinator began to lead."""

from __future__ import annotations

import asyncio
import itertools
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from swarmlet.clock import SystemClock
from swarmlet.coordinator.peers.voting_nodes import chosen
from swarmlet.errors import SwarmletError
from swarmlet.model.membership import NodeState
from tests.fakes.coordinator import inside
from tests.fakes.records import AGENT


async def test_a_node_that_is_expected_back_is_waited_for_but_not_for_ever(tmp_path) -> None:
    async with inside(tmp_path) as parts:
        uid, cluster = await parts.join("pi"), parts.cluster
        cluster.agents.pop(uid, None)
        with pytest.raises(SwarmletError, match="has not connected"):
            await chosen(cluster, "pi", SimpleNamespace(boot=itertools.count(step=15).__next__))

        choosing = asyncio.create_task(chosen(cluster, "pi", SystemClock()))
        await asyncio.sleep(0)
        assert not choosing.done()
        cluster.put_agent(uid, AGENT)
        assert await choosing == uid

        del cluster.agents[uid]
        cluster.put_node(replace(cluster.nodes[uid], state=NodeState.DOWN))
        with pytest.raises(SwarmletError, match="has not connected"):
            await chosen(cluster, "pi", SimpleNamespace(boot=lambda: 0.0))
