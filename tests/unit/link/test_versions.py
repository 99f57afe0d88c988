"""The rule for versions between agents and coordinators (``model/compatibility.py``)."""

import pytest

from swarmlet import __version__
from swarmlet.agent.connection.events import End, Opened, Received, RequestRenewal, SayHello
from swarmlet.agent.connection.member import trouble_of
from swarmlet.agent.connection.session import Session
from swarmlet.link import messages as m
from swarmlet.model.compatibility import PROTOCOL, is_for_every_version
from swarmlet.model.updates import UpdateStatus
from tests.unit.coordinator.api.test_api import api
from tests.unit.coordinator.nodes.test_members import cluster, greeting

CLUSTER = "ab" * 16


def challenged(*, not_after_ms=1000, **given):
    session = Session(CLUSTER, not_after_ms)
    session.handle(Opened())
    return session, session.handle(Received(m.Challenge(1, CLUSTER, "home", 5, "192.0.2.1:1", **given)))


@pytest.mark.parametrize("newest", [PROTOCOL, PROTOCOL + 1])
def test_an_agent_greets_a_coordinator_of_its_own_or_a_later_protocol(newest) -> None:
    assert SayHello() in challenged(newest=newest)[1]


def test_an_agent_never_greets_an_earlier_coordinator_and_names_both_versions() -> None:
    _, actions = challenged()
    assert SayHello() not in actions
    trouble = trouble_of(next(one for one in actions if isinstance(one, End)), "home:7946")
    assert trouble.code == "SWL-208"
    assert "0.4.0 or earlier" in trouble.what
    assert __version__ in trouble.what
    assert "stratoswarm cluster update" in trouble.next


def test_an_agent_renews_its_certificate_at_an_earlier_coordinator() -> None:
    assert RequestRenewal() in challenged(not_after_ms=1)[1]


def test_an_agent_shows_the_versions_and_the_step_of_a_coordinator_that_refuses_it() -> None:
    session, _ = challenged(newest=PROTOCOL + 5)
    end = session.handle(Received(m.Refused("SWL-208", {"theirs": "9.0.0", "instead": "do this"})))[-1]
    trouble = trouble_of(end, "home:7946")
    assert ("9.0.0" in trouble.what, __version__ in trouble.what, trouble.next) == (True, True, "do this")


@pytest.mark.parametrize(
    ("given", "step"),
    [
        ({}, ""),
        ({"protocol": 1, "version": "0.4.0"}, "run  stratoswarm nodes update"),
        (
            {"protocol": 1, "version": "0.4.0", "updates": UpdateStatus(refusal="get VERSION")},
            (
                f"get {__version__};  stratoswarm cluster create-join-token  prints the join command, which"
                " installs the new agent; the node keeps its identity and workloads"
            ),
        ),
    ],
)
async def test_a_coordinator_welcomes_agents_since_the_oldest_release(tmp_path, given, step) -> None:
    async with cluster(tmp_path) as one:
        uid = await one.parts.join("pi")
        one.say(conn := one.open(uid), greeting(**given))
        await one.hears(conn, m.Welcome)
        assert one.parts.cluster.agent_of(uid).update_step == step


@pytest.mark.parametrize(
    ("protocol", "version", "step"),
    [
        (1, "0.3.0", "install the new agent"),
        (0, "0.0.1", "install the new"),
        (PROTOCOL + 1, "9.0.0", "cluster update"),
    ],
)
async def test_a_coordinator_refuses_any_other_agent_with_both_versions(
    tmp_path, protocol, version, step
) -> None:
    async with cluster(tmp_path) as one:
        one.say(conn := one.open(await one.parts.join("pi")), greeting(protocol=protocol, version=version))
        refused = await one.hears(conn, m.Refused)
        assert (refused.code, refused.detail["theirs"], refused.detail["ours"]) == (
            "SWL-208",
            __version__,
            version,
        )
        assert step in refused.detail["instead"]
        assert one.said(conn, m.Desired) == []


@pytest.mark.parametrize(
    ("method", "path", "is_open"),
    [
        ("GET", "/v1/cluster", True),
        ("POST", "/v1/coordinators/one/update", True),
        ("POST", "/v1/agents/update/retry", True),
        ("POST", "/v1/coordinators", False),
        ("DELETE", "/v1/nodes", False),
        ("GET", "/v1/nodes/pi", False),
        ("POST", "/v1/deployments", False),
    ],
)
def test_only_starting_and_updating_a_cluster_is_for_clients_of_every_version(method, path, is_open) -> None:
    assert is_for_every_version(method, path) is is_open


@pytest.mark.parametrize(
    ("query", "code", "step"),
    [
        ("client=1-0.4.0", "SWL-208", f"install stratoswarm {__version__}"),
        (f"client={PROTOCOL + 1}-9.0.0", "SWL-208", "stratoswarm cluster update"),
        ("client=two", "SWL-608", "leave that parameter out"),
    ],
)
async def test_a_coordinator_refuses_a_client_with_another_number(tmp_path, query, code, step) -> None:
    async with api(tmp_path) as client:
        refusal = (await client.ask("GET", f"/v1/workloads?{query}"))[1]["error"]
        assert (refusal["code"], step in refusal["next"]) == (code, True)
        for accepted in ("", f"?client={PROTOCOL}-0.5.9"):
            assert (await client.ask("GET", f"/v1/workloads{accepted}"))[0] == 200
