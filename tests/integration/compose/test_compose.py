"""Compose files deployed to a node with a real engine: each service starts as Docker Compose starts it."""

from __future__ import annotations

from pathlib import Path

import docker
import pytest

from tests.fakes.images import built_image, shell_image
from tests.integration.harness import World, eventually
from tests.integration.home import Home

pytestmark = [pytest.mark.docker, pytest.mark.timeout(180)]

FILE = """
services:
  first:
    image: {image}
    command: [pid, host, folder]
    hostname: mail.example.com
    working_dir: /srv
    shm_size: 16m
    extra_hosts: ["nas:192.0.2.7"]
  helped:
    image: {image}
    command: [pid]
    init: true
  other:
    image: {image}
    entrypoint: /probe out entrypoint
"""


@pytest.mark.core
def test_services_start_as_compose_starts_them(home: Home, tmp_path: Path) -> None:
    home.up()
    with built_image(tmp_path, places={"/srv": 0}) as image:
        (tmp_path / "compose.yaml").write_text(FILE.format(image=image))
        done = home.stratoswarm("deploy", str(tmp_path / "compose.yaml"), "--detach")
        assert done.returncode == 0, done.stderr
        assert "is ignored" not in done.stderr

        def said(name: str, *words: str) -> None:
            logs = lambda: home.stratoswarm("logs", name).stdout  # noqa: E731
            eventually(lambda: all(word in logs() for word in words), f"{name} saying {words}")

        said("first", "pid 1\n", "host mail.example.com\n", "folder /srv\n")
        said("helped", "pid ")
        assert "pid 1\n" not in home.stratoswarm("logs", "helped").stdout
        said("other", "entrypoint\n")
        home.stratoswarm_ok("stop", "first", "helped", "other")


SHOP = """
services:
  shop:
    image: {image}
    command: sh -c "for host in cash_desk till-1; do wget -qO- http://$$host:7000/till; done; sleep 600"
    depends_on: {{cash_desk: {{condition: service_healthy}}}}
  cash_desk:
    image: {image}
    container_name: till-1
    command: sh -c "sleep 2; echo the till has 12 >/tmp/till; httpd -f -p 7000 -h /tmp"
    healthcheck: {{test: [CMD, wget, -qO-, "http://127.0.0.1:7000/till"], interval: 1s, timeout: 1s}}
"""
JOBS = """
services:
  job:
    image: {image}
    command: sh -c "echo worked {word}"
    restart: on-failure
  plain:
    image: {image}
    command: sh -c "echo once"
  server:
    image: {image}
    command: sh -c "echo began; sleep 1; exit 3"
    restart: on-failure
"""


def test_what_ended_well_stays_ended_and_what_failed_starts_again(home: Home, tmp_path: Path) -> None:
    home.up()
    logs = lambda name: home.stratoswarm("logs", name).stdout  # noqa: E731
    with shell_image() as image:
        file = tmp_path / "compose.yaml"

        def deploy(word: str) -> None:
            file.write_text(JOBS.format(image=image, word=word))
            done = home.stratoswarm("deploy", str(file), "--detach")
            assert (done.returncode, done.stderr) == (0, ""), done.stderr

        deploy("first")
        eventually(lambda: logs("server").count("began") >= 3, "the server starting again after failures")
        ended = {name: home.workload(name) for name in ("job", "plain")}
        assert {row["state"] for row in ended.values()} == {"succeeded"}
        assert [row["assignments"][0]["restarts"] for row in ended.values()] == [0, 0]
        deploy("second")
        eventually(lambda: "worked second" in logs("job"), "the new version of the job")
        eventually(lambda: home.workload("job")["state"] == "succeeded", "its good end")
        is_same = [home.workload(name)["workload_id"] == row["workload_id"] for name, row in ended.items()]
        assert is_same == [False, True]
        home.stratoswarm_ok("stop", "--app", home.workload("job")["spec"]["app"])


OTHER = """
services:
  cash_desk:
    image: {image}
    command: sh -c "wget -T 1 -qO- http://till-1:7000/till || echo alone; sleep 600"
"""


def test_services_of_an_application_find_each_other_and_no_others(world: World, tmp_path: Path) -> None:
    world.start_coordinator()
    for name in ("pi-1", "pi-2"):
        world.device(name, token=world.token("--allow", "docker"))
        world.wait_state(name, "ready")
    client = docker.APIClient(version="auto")
    nodes = [f"stratoswarm.node={row['node_uid']}" for row in world.ask("/v1/nodes")["items"]]
    networks = lambda: [found for node in nodes for found in client.networks(filters={"label": node})]  # noqa: E731
    with shell_image() as image:

        def deploy(app: str, text: str) -> None:
            (tmp_path / app).mkdir()
            (tmp_path / app / "compose.yaml").write_text(text.format(image=image))
            done = world.stratoswarm("deploy", str(tmp_path / app / "compose.yaml"), "--detach")
            assert (done.returncode, done.stderr) == (0, ""), done.stderr

        deploy("shop", SHOP)
        said = lambda name: world.stratoswarm("logs", name).stdout  # noqa: E731
        eventually(
            lambda: said("shop").count("the till has 12") == 2, "the shop reaching the till by both names"
        )
        places = {one["node"] for row in world.ask("/v1/workloads")["items"] for one in row["assignments"]}
        assert (len(places), len(networks())) == (1, 1)
        deploy("museum", OTHER)
        eventually(lambda: "alone" in said("museum/cash_desk"), "the other till being alone")
        assert {row["name"] for row in world.ask("/v1/workloads")["items"]} == {
            "shop",
            "shop/cash-desk",
            "museum/cash-desk",
        }
        unknown = world.stratoswarm("stop", "--app", "shops")
        assert (unknown.returncode, "the running apps are museum, shop" in unknown.stderr) == (2, True)
        world.stratoswarm_ok("stop", "--app", "shop", "--app", "Museum")
        eventually(lambda: not networks(), "no network left")
    client.close()


GATE = """
services:
  gate:
    image: {image}
    command: sh -c "hostname -i; ulimit -n; sleep 600"
    hostname: gate
    ulimits: {{nofile: {{soft: 1024, hard: 4321}}}}
    init: true
  behind:
    image: {image}
    init: true
    network_mode: service:gate
    command: >
      sh -c "trap 'exit 1' TERM; ip -4 -o addr show dev eth0 | cut -d ' ' -f 7 | cut -d / -f 1
      && sleep 600 & wait"
"""


def test_a_service_behind_another_one_has_its_network_and_begins_anew_with_it(
    home: Home, tmp_path: Path
) -> None:
    home.up()
    with shell_image() as image:
        (tmp_path / "compose.yaml").write_text(GATE.format(image=image))
        home.stratoswarm_ok("deploy", str(tmp_path / "compose.yaml"), "--detach")

        def addresses(name: str) -> list[str]:
            lines = home.stratoswarm("logs", name).stdout.splitlines()
            return [line for line in lines if line.startswith(("10.", "172.", "192."))]

        eventually(lambda: addresses("behind") and addresses("behind") == addresses("gate"), "one address")
        assert "1024" in home.stratoswarm("logs", "gate").stdout.splitlines()
        home.stratoswarm_ok("restart", "gate", "--detach")
        eventually(lambda: len(addresses("behind")) == 2, "the other one beginning anew")
        home.stratoswarm_ok("stop", "behind", "gate")


WEB = """
services:
  proxy: {{image: {image}, command: [sleep, "600"]}}
  web: {{image: {image}, command: [sleep, "600"], environment: {{LEVEL: "{level}"}}}}
  api: {{image: {image}, command: [sleep, "600"], environment: {{LEVEL: "{level}"}}}}
"""


def test_a_new_copy_of_a_service_has_the_address_that_others_looked_up(home: Home, tmp_path: Path) -> None:
    home.up()
    client = docker.APIClient(version="auto")

    def addresses() -> dict[str, tuple[str, str]]:
        """Return the container and the address of each service."""
        found = {}
        for row in home.ask("/v1/workloads")["items"]:
            label = f"stratoswarm.workload={row['workload_id']}"
            for container in client.containers(filters={"label": label}):
                (network,) = container["NetworkSettings"]["Networks"].values()
                found[row["name"]] = (container["Id"], network["IPAddress"])
        return found

    with shell_image() as image:
        file = tmp_path / "compose.yaml"
        seen = []
        for level in (1, 2):
            file.write_text(WEB.format(image=image, level=level))
            home.stratoswarm_ok("deploy", str(file))
            seen.append(addresses())
        before, after = seen
        assert before.keys() == after.keys() == {"proxy", "web", "api"}
        assert {name: ip for name, (_, ip) in before.items()} == {name: ip for name, (_, ip) in after.items()}
        assert {name for name in before if before[name][0] != after[name][0]} == {"web", "api"}
        home.stratoswarm_ok("stop", "proxy", "web", "api")
    client.close()
