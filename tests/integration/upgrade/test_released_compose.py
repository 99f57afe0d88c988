"""Compose files that deployed with ``83b5fb21``, while its cluster is updated one part after the other."""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.fakes.images import shell_image
from tests.integration.harness import TODAY, Running, World, eventually
from tests.integration.hostile import seen_off
from tests.integration.released import programs

pytestmark = [pytest.mark.docker, pytest.mark.timeout(300)]

_SLEEPS = "image: IMAGE, command: [sleep, '600'], stop_grace_period: 0s"
SHOP = f"""
services:
  seed: {{image: IMAGE, command: [sh, -c, echo once >>/d/log], restart: "no", volumes: ["seeded:/d"]}}
  web:
    <<: {{{_SLEEPS}}}
    depends_on: {{seed: {{condition: service_completed_successfully}}, debug: {{}}}}
    healthcheck: {{test: [CMD, "true"], interval: 1s}}
    working_dir: /tmp
    sysctls: {{net.core.somaxconn: 1024}}
  debug: {{image: IMAGE, profiles: [debug]}}
"""
#: Files that two nodes with one core each can run only apart, with the nodes of their replicas.
APART = {
    "pinned": f"""
services:
  a: {{{_SLEEPS}, deploy: {{placement: {{constraints: [node.hostname==one]}}}}}}
  b: {{{_SLEEPS}, deploy: {{placement: {{constraints: [node.hostname==two]}}}}}}
""",
    "sum": f"services: {{a: {{{_SLEEPS}, cpus: 0.6, deploy: {{replicas: 2}}}}}}",
}
#: Keys that the release left out, with values that today's cannot keep, or its agents do not know.
LEFT_OUT = f"""
services:
  a:
    <<: {{{_SLEEPS}}}
    depends_on: [b, nobody]
    hostname: not a name
    sysctls: [kernel.shmmax=1]
    shm_size: 16m
    volumes: ["kept:/d:ro"]
    healthcheck: {{test: [CMD, "true"], interval: 1s}}
  b: {{{_SLEEPS}, depends_on: [a], working_dir: here}}
  c: {{{_SLEEPS}, healthcheck: {{test: [CMD, "true"], interval: 1s}}, deploy: {{mode: global}}}}
"""


#: A job with mounts of which each release makes more.
JOB = """
services:
  job: {image: IMAGE, command: [cat, /a.txt], restart: "no", volumes: ["./a.txt:/a.txt", "./b.txt:/b.txt:ro"]}
"""


class Shop:
    """A cluster of two nodes, and the files that are deployed to it."""

    def __init__(self, world: World, image: str) -> None:
        """Start it with the programs that the world has now."""
        self.world, self._image = world, image
        self._agents: dict[str, Running] = {}
        world.start_coordinator()
        self.start_agents(token=world.token("--allow", "docker", "--uses", "2"))
        self._wait_for_nodes()

    def _wait_for_nodes(self) -> None:
        for name in self._agents:
            self.world.wait_state(name, "ready")

    def update_coordinator(self) -> None:
        """Start today's coordinator in place of the one that runs."""
        assert self.world.coordinator is not None
        assert self.world.coordinator.stop() == 0
        self.world.of_cluster = TODAY
        self.world.start_coordinator()
        self._wait_for_nodes()

    def stop_agents(self) -> None:
        """Stop the agents that run."""
        while self._agents:
            assert self._agents.popitem()[1].stop() == 0

    def start_agents(self, token: str | None = None) -> None:
        """Start both agents, in place of those that run."""
        self.stop_agents()
        for name in ("one", "two"):
            self._agents[name] = self.world.device(name, token=token, SWARM_MAX_CPU_CORES="1")

    def deploy(self, app: str, text: str, *words: str) -> tuple[dict[str, Any], str]:
        """Deploy a file that has to deploy; return the change of each service, and the warnings."""
        file = self.world.directory / "files" / app / "compose.yaml"
        file.parent.mkdir(parents=True, exist_ok=True)
        for name in ("a.txt", "b.txt"):
            file.with_name(name).write_text(name)
        file.write_text(text.replace("IMAGE", self._image))
        done = self.world.stratoswarm("deploy", str(file), "-o", "json", *words, timeout_s=120)
        assert done.returncode == 0, done.stderr
        return {
            item["name"].rpartition("/")[2]: item for item in json.loads(done.stdout)["items"]
        }, done.stderr

    def deploy_to_first_agents(self, attempts: int = 5) -> None:
        """Deploy the shop to agents of 0.1.0. They pad their archives, and a busy Docker hangs up on that."""
        try:
            self.deploy("shop", SHOP)
        except AssertionError as failure:
            if "SWL-503" not in str(failure) or attempts == 1:
                raise
            # A job that failed runs again only after a change. Without its volume it needs no archive.
            self.deploy(
                "shop", SHOP.replace('>>/d/log], restart: "no", volumes: ["seeded:/d"]', '], restart: "no"')
            )
            self.deploy_to_first_agents(attempts - 1)

    def changes(self, app: str, text: str, *words: str) -> tuple[dict[str, str], str]:
        """As :meth:`deploy`, with the kind of each change."""
        items, said = self.deploy(app, text, *words)
        return {name: item["change"] for name, item in items.items()}, said

    def check_apart(self) -> None:
        """Check that the files which need two nodes get them."""
        for app, text in APART.items():
            items, said = self.deploy(app, text, "--dry-run")
            assert {node for item in items.values() for node in item["nodes"]} == {"one", "two"}
            assert f"{app} is spread over several nodes" in said


def filled(value: Any, path: str = "") -> Iterator[str]:
    """Yield the path of each field of an answer, and once more with ``!`` of each list that has entries."""
    yield path
    if isinstance(value, dict):
        for name, part in value.items():
            yield from filled(part, f"{path}.{name}")
    elif isinstance(value, list) and value:
        yield f"{path}!"
        for item in value:
            yield from filled(item, f"{path}[]")


def test_files_of_the_release_deploy_at_each_step_of_an_update(tmp_path: Path) -> None:
    with shell_image() as image, seen_off(World(tmp_path)) as world:
        world.of_cluster = world.of_devices = programs("83b5fb21")
        shop = Shop(world, image)
        shop.deploy_to_first_agents()
        shop.deploy("left", LEFT_OUT, "--dry-run")
        inspected = set(filled(world.view("inspect", "web")))
        volumes = lambda: {path for path in filled(world.view("nodes", "ls")) if ".volumes" in path}  # noqa: E731
        of_volumes = eventually(lambda: len(volumes()) > 2 and volumes(), "the volume being reported")

        shop.update_coordinator()
        assert of_volumes <= volumes()
        changes, said = shop.changes("shop", SHOP)
        assert changes == {"seed": "unchanged", "web": "unchanged"}
        assert "web: not restarted" in said
        assert "working_dir" in said
        changes, said = shop.changes("left", LEFT_OUT)
        assert "left is spread over several nodes" in said
        assert "a runs without shm_size, :ro of volumes" in said
        assert world.workload("c")["running"] == 2
        assert set(shop.changes("left", LEFT_OUT)[0].values()) == {"unchanged"}
        world.stratoswarm_ok("stop", "--app", "left")
        shop.check_apart()

        shop.stop_agents()
        shop.update_coordinator()  # which has heard of no agent's features then
        said = world.stratoswarm("deploy", str(tmp_path / "files/left/compose.yaml"), "--dry-run").stderr
        assert "left is spread over several nodes" in said
        assert "a runs without shm_size, :ro of volumes" in said
        (job := tmp_path / "files/left/job.yaml").write_text(f"name: once{JOB}".replace("IMAGE", image))
        assert (
            "too old to persist single-file mounts"
            in world.stratoswarm("deploy", str(job), "--dry-run").stderr
        )

        world.of_devices = TODAY
        shop.start_agents()
        is_new = lambda name: (node := world.wait_state(name, "ready")) and node["version"] != "0.1.0"  # noqa: E731
        eventually(lambda: is_new("one") and is_new("two"), "both agents being updated")
        shop.check_apart()
        assert shop.changes("shop", SHOP, "--dry-run")[0] == {"seed": "unchanged", "web": "unchanged"}
        changed = SHOP.replace("echo once", "echo twice")
        assert shop.changes("shop", changed, "--dry-run")[0] == {"seed": "create", "web": "unchanged"}
        together = f"x-together: true\n{SHOP}"
        assert shop.changes("shop", together)[0] == {"seed": "unchanged", "web": "update"}
        assert shop.changes("shop", SHOP, "--dry-run")[0] == {"seed": "unchanged", "web": "unchanged"}
        assert len(world.workload("seed")["assignments"]) == 1
        assert {path for path in inspected if ".placement" in path} <= set(
            filled(world.view("inspect", "web"))
        )
        _, said = shop.deploy("twice", APART["sum"].replace("0.6", "0.1"), "--dry-run")
        assert "all replicas of a run on the same node" in said
        world.stratoswarm_ok("stop", "--app", "shop")


def test_a_job_of_the_second_release_stays_done_with_either_coordinator(tmp_path: Path) -> None:
    with shell_image() as image, seen_off(World(tmp_path)) as world:
        world.of_cluster = programs("32b09f17")
        shop = Shop(world, image)
        assert shop.changes("shop", JOB)[0] == {"job": "create"}
        world.of_cluster = TODAY
        assert shop.changes("sum", APART["sum"].replace("0.6", "0.1"), "--dry-run")[0] == {"a": "create"}
        changes, said = shop.changes("shop", JOB)
        assert (changes, "job makes to /a.txt are lost" in said) == ({"job": "unchanged"}, True)
        shop.update_coordinator()
        changes, said = shop.changes("shop", JOB)
        assert (changes, "is not rerun" in said, "too old" in said) == ({"job": "unchanged"}, True, False)


def test_what_the_second_release_deployed_keeps_its_values_and_restarts(tmp_path: Path) -> None:
    text = f"services: {{db: {{{_SLEEPS}, environment: {{KEY: 010}}}}}}"
    strict = text.replace("environment", "cap_drop: [ALL], environment")
    with shell_image() as image, seen_off(World(tmp_path)) as world:
        world.of_cluster = world.of_devices = programs("32b09f17")
        shop = Shop(world, image)
        shop.deploy("shop", strict)
        world.of_cluster = TODAY
        for update in (shop.update_coordinator, shop.start_agents):
            changes, said = shop.changes("shop", strict, "--dry-run")
            assert changes["db"] in {"unchanged", "adjust"}
            assert "db runs without cap_drop" in said
            world.of_devices = TODAY
            update()
        eventually(
            lambda: all(world.wait_state(name, "ready")["version"] != "0.2.0" for name in ("one", "two"))
        )
        changes, said = shop.changes("shop", text)
        assert changes["db"] in {"unchanged", "adjust"}
        assert ("KEY: the value is still passed as written" in said, "db: still restarted" in said) == (
            True,
            True,
        )
        detail = shop.deploy("shop", strict, "--dry-run")[0]["db"]["detail"]
        assert detail == "restart on-failure to never, container cap_drop"
        assert "env KEY" in shop.deploy("shop", text.replace("010", "'8'"), "--dry-run")[0]["db"]["detail"]
        world.stratoswarm_ok("stop", "--app", "shop")
