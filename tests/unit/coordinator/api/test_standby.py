"""What a coordinator answers that follows another one."""

from __future__ import annotations

import pytest
from aiohttp.test_utils import TestClient, TestServer

from swarmlet.coordinator.peers.standby import standby
from swarmlet.model.coordinators import CoordinatorRecord

LEADER = CoordinatorRecord(number=2, name="vm-2", api="192.0.2.2:7947", endpoints=(), added_ms=1)


async def _unasked(_request):
    raise AssertionError("only kubectl is relayed")


@pytest.mark.parametrize(("leader", "code"), [(LEADER, "SWL-721"), (None, "SWL-722")])
async def test_each_question_comes_on_a_new_connection(leader, code) -> None:
    """The answer to the next one may be another: this coordinator may lead by then."""
    async with TestClient(TestServer(standby(lambda _: None, lambda: leader, _unasked))) as client:
        answer = await client.get("/v1/nodes")
        assert (await answer.json())["error"]["code"] == code
        assert answer.headers["Connection"] == "close"
