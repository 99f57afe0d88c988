from __future__ import annotations

import asyncio
import logging

from swarmlet.coordinator.nodes.grouped_log import NAMED, GroupedLog


async def test_of_one_node_all_is_told_and_of_many_at_once_their_number(caplog) -> None:
    caplog.set_level(logging.INFO)
    grouped_log = GroupedLog(logging.getLogger("test"), "a node came", "nodes came")
    grouped_log.add("pi", peer="192.0.2.1")
    await asyncio.sleep(0)
    for number in range(NAMED + 1):
        grouped_log.add(f"n{number}", peer="192.0.2.1")
    await asyncio.sleep(0)
    one, many = caplog.records
    assert (one.getMessage(), one.node, one.peer) == ("a node came", "pi", "192.0.2.1")
    assert many.getMessage() == f"{NAMED + 1} nodes came"
    assert many.nodes.startswith("n0, n1, ")
    assert many.nodes.endswith(f"n{NAMED - 1}, ...")
