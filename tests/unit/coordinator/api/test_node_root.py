"""Root shells and reboots, with nodes that only take notes."""

from __future__ import annotations

import contextlib
import os

import pytest

from swarmlet.coordinator.api.routes import ROUTES
from swarmlet.coordinator.control.node_root import find_reboot_failure
from swarmlet.coordinator.store.commands import EnterNode
from swarmlet.coordinator.views import sentences
from swarmlet.errors import Code, error
from swarmlet.link.stream_targets import RebootTarget
from swarmlet.model.agent_facts import PRIVILEGED, Agent
from swarmlet.model.compatibility import UPDATE_NODES
from swarmlet.model.exec_frames import Part, packed, packed_exit
from swarmlet.model.membership import NodeState
from tests.unit.coordinator.api.test_api import api

CONSENTING = Agent(frozenset({PRIVILEGED}))


class Host:
    """Answers each stream with the same bytes; without any, its connection is lost."""

    def __init__(self, answer: bytes = b"") -> None:
        self.answer, self.targets = answer, []

    @contextlib.asynccontextmanager
    async def open_stream(self, _node_uid, target):
        self.targets.append(target)
        yield self

    async def carry(self, _source, sink):
        if not self.answer:
            raise error(Code.NODE_UNREACHABLE, node="pi", detail="the connection was closed")
        os.write(sink, self.answer)


@contextlib.asynccontextmanager
async def with_node(tmp_path, host: Host, agent: Agent = CONSENTING, state: NodeState = NodeState.READY):
    async with api(tmp_path) as client:
        client.parts.cluster.put_agent(await client.parts.join("pi", state=state), agent)
        client.nodes.open_stream = host.open_stream
        yield client


async def list_entries(client) -> list[dict]:
    _, log = await client.ask("GET", "/v1/audit")
    return [one for one in log["items"] if one["action"] == "enter-node"]


def test_restricted_users_have_neither_route() -> None:
    paths = {"/v1/nodes/{ref}/shell", "/v1/nodes/{ref}/reboot"}
    assert [route.part for route in ROUTES if route.path in paths] == [False, False]


@pytest.mark.parametrize("verb", ["shell", "reboot"])
@pytest.mark.parametrize(
    ("agent", "state", "words"),
    [
        (Agent(frozenset()), NodeState.READY, "sudo swarmlet privileged on"),
        (CONSENTING._replace(update_step=UPDATE_NODES), NodeState.READY, "stratoswarm nodes update"),
        (CONSENTING, NodeState.DOWN, "SWL-518"),
    ],
    ids=["no consent", "older agent", "offline"],
)
async def test_a_refusal_reaches_no_node(tmp_path, verb, agent, state, words) -> None:
    async with with_node(tmp_path, host := Host(), agent, state) as client:
        _, body = await client.ask("POST", f"/v1/nodes/pi/{verb}", {})
        assert words in str(body)
        assert (host.targets, await list_entries(client)) == ([], [])


@pytest.mark.parametrize("answer", [packed_exit(0), packed_exit(-15), b""])
async def test_a_reboot_is_recorded_and_may_cut_its_own_answer(tmp_path, answer: bytes) -> None:
    async with with_node(tmp_path, host := Host(answer)) as client:
        _, node = await client.ask("GET", "/v1/nodes/pi")
        status, _ = await client.ask("POST", "/v1/nodes/pi/reboot", {"boot_id": node["boot_id"]})
        assert (status, host.targets, len(await list_entries(client))) == (200, [RebootTarget()], 1)


async def test_a_node_that_has_booted_since_the_request_is_left_alone(tmp_path) -> None:
    async with with_node(tmp_path, host := Host()) as client:
        status, _ = await client.ask("POST", "/v1/nodes/pi/reboot", {"boot_id": "earlier"})
        assert (status, host.targets) == (200, [])


async def test_a_reboot_that_the_system_refuses_is_an_error(tmp_path) -> None:
    async with with_node(tmp_path, Host(packed(Part.ERRORS, b"inhibited") + packed_exit(1))) as client:
        _, body = await client.ask("POST", "/v1/nodes/pi/reboot", {})
        assert (body["error"]["code"], "inhibited" in str(body)) == (Code.REBOOT_FAILED, True)


@pytest.mark.parametrize("answer", [b"\xff" * 9, packed(Part.EXIT, b"1")])
def test_a_node_may_answer_anything(answer: bytes) -> None:
    assert find_reboot_failure(answer) == "the node sent an invalid response"


@pytest.mark.parametrize(
    ("fields", "sentence"),
    [
        ({}, "opened a root shell on pi"),
        ({"program": "df", "words": 2}, "ran df as root on pi"),
        ({"reboot": True}, "requested a reboot of pi"),
    ],
)
def test_the_audit_log_has_a_sentence(fields: dict, sentence: str) -> None:
    command = EnterNode(at_ms=0, actor="user:ana", node_uid="1", name="pi", **fields)
    assert sentences._OWN["enter-node"](command, str) == sentence
