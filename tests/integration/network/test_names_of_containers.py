"""Containers find each other by name on two nodes behind routers: one with Docker, one with rootless Podman.

The tests go on with one cluster, in their order.
"""

from __future__ import annotations

import contextlib
import re
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import docker
import pytest

from swarmlet.workloads.containers.identity import LABEL_HELPER, LABEL_NODE
from tests.integration.harness import eventually
from tests.integration.home import Home
from tests.integration.two_engines import inside, two_engines, until_answer

pytestmark = [pytest.mark.docker, pytest.mark.netns, pytest.mark.timeout(300)]

#: Answers ``/`` with its name and node, and ``/cgi-bin/who`` with the address of the client.
SERVER = """
mkdir -p /tmp/w/cgi-bin; cd /tmp/w; echo -n {name} $$SWARM_NODE_NAME >index.html
printf '#!/bin/sh\\necho; echo $$REMOTE_ADDR' >cgi-bin/who; chmod +x cgi-bin/who
httpd -p 0.0.0.0:{port}; httpd -p 127.0.0.1:99; trap exit TERM; sleep 999 & wait
"""


@pytest.fixture(scope="module")
def cluster(tmp_path_factory) -> Iterator[Home]:
    with two_engines(tmp_path_factory.mktemp("names")) as home:
        home.said = home.deploy(shop(home))
        yield home


def service(home: Home, name: str, node: str, port: int = 80, **keys: object) -> dict[str, object]:
    placed = {"placement": {"constraints": [f"node.hostname=={node}"]}, "update_config": {"monitor": "1s"}}
    command = ["sh", "-c", SERVER.format(name=name, port=port)]
    return {name: {"image": home.image, "command": command, "deploy": placed, **keys}}


def shop(home: Home, db_on: str = "right", **more: object) -> dict[str, object]:
    services = {
        **service(home, "web", "left", ports=["8081:80", "8080:80"]),
        **service(home, "api", "right", ports=["8082:80"], networks=["default", "proxy"]),
        **service(home, "db", db_on, 5432, container_name="Shop_DB", ports=["8099:99"]),
    }
    networks = {"proxy": {"external": True}}
    return {"name": "shop", "x-together": False, "services": services | more, "networks": networks}


def address_of(home: Home, name: str, other: str) -> str:
    return re.search(rf"^(\S+)\s+{other}$", inside(home, name, "cat /etc/hosts"), re.MULTILINE)[1]


def test_names_lead_both_ways_and_two_services_may_have_one_port(cluster: Home) -> None:
    for caller, address, answer in (
        ("web", "db:5432", "db right"),
        ("web", "shop_db:5432", "db right"),
        ("web", "api", "api right"),
        ("api", "web", "web left"),
        ("api", "db:5432", "db right"),
        ("api", "api", "api right"),
    ):
        until_answer(cluster, caller, address, answer)
    assert "this workload reaches db as db, shop_db at port 5432\n" in cluster.until_why(
        "web", "reaches api at port 80"
    )
    assert inside(cluster, "web", "wget db:5433; wget db:99").count("Connection refused") == 2
    assert "127.0.0.1" not in inside(cluster, "web", "wget -qO- db:5432/cgi-bin/who")  # which databases trust


def test_further_connections_to_another_node_reuse_streams_and_take_turns(cluster: Home) -> None:
    def wakeups() -> int:
        status = Path(f"/proc/{cluster.coordinator.process.pid}/status").read_text()
        return int(re.search(r"^voluntary_ctxt_switches:\s*(\d+)", status, re.MULTILINE)[1])

    keys = service(cluster, "pair", "right")
    keys["pair"]["command"][-1] = SERVER.format(name="$$SWARM_INDEX", port=80)
    keys["pair"]["deploy"]["replicas"] = 2
    cluster.deploy(shop(cluster, **keys))
    for replica in range(2):
        until_answer(cluster, "web", "pair", f"{replica} right")
    before = wakeups()
    answers = Counter(
        inside(cluster, "web", "for i in $(seq 600); do wget -qO- pair; echo; done").splitlines()
    )
    assert wakeups() - before < 600, "Python's thread wakes several times for each stream that it opens"
    assert answers.keys() == {"0 right", "1 right"}
    assert min(answers.values()) > 250
    cluster.deploy(shop(cluster), "--prune")


def test_a_name_has_the_capitals_of_the_file_too_since_musl_needs_them(cluster: Home) -> None:
    assert address_of(cluster, "web", "Shop_DB") == address_of(cluster, "web", "shop_db")


def test_a_port_at_which_a_container_listens_on_loopback_alone_is_explained(cluster: Home) -> None:
    cluster.until_why("db", "on right: the container listens on port 99 only at 127.0.0.1")


def test_a_program_of_the_device_is_not_passed_on(cluster: Home) -> None:
    assert cluster.get(None, address_of(cluster, "web", "db"), 5432) == ""


def test_a_container_sees_its_visitors_at_its_node_and_at_the_coordinator(cluster: Home) -> None:
    for node, port in (("left", 8081), ("right", 8082)):
        router, visitor = cluster.host(f"r{node}"), cluster.host("visitor")
        assert cluster.get(router, cluster.host(node).address, port, "/cgi-bin/who") == "192.168.7.1\n"
        assert cluster.get(visitor, cluster.desk.address, port, "/cgi-bin/who") == f"{visitor.address}\n"
    assert "web is also published on its nodes: left:8081" in cluster.said
    assert "on left: port 8080 is in use by Swarmlet's agent" in cluster.said


def test_an_address_stays_through_a_move_and_a_new_name_reaches_running_containers(cluster: Home) -> None:
    before = [address_of(cluster, name, "db") for name in ("web", "api")]
    check = {"test": ["CMD", "test", "!", "-e", "/tmp/ill"], "interval": "1s", "retries": 1}
    cluster.deploy(shop(cluster, "left", **service(cluster, "cache", "left", healthcheck=check)))
    for name, address in zip(("web", "api"), before, strict=True):
        until_answer(cluster, name, f"{address}:5432", "db left")
        until_answer(cluster, name, "cache", "cache left")
    inside(cluster, "cache", "touch /tmp/ill")
    cluster.until_why("api", "this workload cannot reach cache: no replica is ready")
    for name in ("web", "api"):
        until_answer(cluster, name, "cache", "Connection refused")


def test_a_declared_port_is_reached_the_moment_it_opens(cluster: Home) -> None:
    cluster.deploy(shop(cluster, "left", **service(cluster, "ftp", "right", ports=["8090:80", "8091:91"])))
    until_answer(cluster, "web", "ftp", "ftp right")
    opening = "printf '#!/bin/sh\\nhttpd -p 0.0.0.0:91 -h /tmp/w >/dev/null; echo'"
    inside(cluster, "ftp", f"cd /tmp/w/cgi-bin; {opening} >open; chmod +x open")
    assert "ftp right" in inside(cluster, "web", "wget -qO- ftp/cgi-bin/open; wget -qO- ftp:91")


def test_no_request_fails_while_a_service_on_another_node_is_updated_and_moved(cluster: Home) -> None:
    def deploy(node: str, version: int) -> None:
        keys = service(cluster, "store", node, environment={"VERSION": version})
        keys["store"]["deploy"]["update_config"]["order"] = "start-first"
        cluster.deploy(shop(cluster, "left", **keys), "--prune")

    deploy("right", 1)
    until_answer(cluster, "web", "store", "store right")
    asking = "while [ ! -e /tmp/over ]; do wget -qO- store 2>&1; echo; sleep .02; done; rm /tmp/over"
    with ThreadPoolExecutor(1) as thread:
        answers = thread.submit(cluster.stratoswarm, "exec", "web", "--", "sh", "-c", asking, timeout_s=200)
        try:
            deploy("right", 2)
            deploy("left", 2)
            deploy("left", 3)  # the native thread chooses among the replicas of the caller's node
            until_answer(cluster, "web", "store", "store left")
        finally:
            inside(cluster, "web", "sleep 1; touch /tmp/over")
    assert set(answers.result().stdout.splitlines()) == {"store right", "store left"}


def test_another_application_finds_what_is_in_their_external_network_and_nothing_else(cluster: Home) -> None:
    networks = {"default": {"name": "proxy"}}
    cluster.deploy({"name": "edge", "services": service(cluster, "gate", "left"), "networks": networks})
    until_answer(cluster, "gate", "api", "api right")
    until_answer(cluster, "api", "edge-gate-1", "gate left")
    assert not re.search(r"\b(db|web)\b", inside(cluster, "gate", "cat /etc/hosts"))
    cluster.until_why("api", "the workloads of edge can reach this workload as api, shop-api-1")


def test_a_node_serves_without_its_coordinator_also_after_its_agent_and_helper_were_killed(
    cluster: Home, engine: docker.APIClient
) -> None:
    uid = cluster.node("left")["node_uid"]
    (web,) = engine.containers(filters={"label": f"{LABEL_NODE}={uid}", "name": "swarmlet-web"})

    def asked(address: str) -> str:
        return engine.exec_start(engine.exec_create(web, ["timeout", "3", "wget", "-qO-", address])).decode()

    cluster.coordinator.kill()
    assert asked("db:5432") == "db left"
    cluster.left.kill()
    assert "Connection refused" in asked("db:5432")
    cluster.device("left")
    eventually(lambda: asked("db:5432") == "db left", "the name")
    assert cluster.get(cluster.host("rleft"), cluster.host("left").address, 8081) == "web left"
    assert "Connection refused" in asked("api")
    for helper in engine.containers(filters={"label": f"{LABEL_HELPER}={uid}"}):
        with contextlib.suppress(docker.errors.APIError):
            engine.kill(helper)
    eventually(lambda: asked("db:5432") == "db left", "a new helper")
    cluster.start_cluster()
    eventually(lambda: asked("api") == "api right", "the other node")


def test_nothing_stays_of_applications_that_were_stopped(cluster: Home, engine: docker.APIClient) -> None:
    uid = cluster.node("left")["node_uid"]
    cluster.stratoswarm_ok("stop", "web", "api", "db", "store", "gate")
    eventually(lambda: not engine.networks(filters={"label": f"{LABEL_NODE}={uid}"}), "no networks")
    eventually(
        lambda: not engine.containers(all=True, filters={"label": f"{LABEL_HELPER}={uid}"}), "no helpers"
    )
    eventually(lambda: not any((cluster.directory / "left/sockets").iterdir()), "no folders")
