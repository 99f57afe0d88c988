"""Each device of a daemon is a place of its own, with its own faults, start order and names."""

import json

import pytest

from tests.integration.harness import World, eventually
from tests.integration.hostile import seen_off
from tests.integration.two_engines import two_engines

pytestmark = pytest.mark.timeout(400)


def test_a_broken_device_and_a_late_one_neither_block_nor_undo_an_update(tmp_path):
    (flags := tmp_path / "flags").mkdir()

    def deploy(release: int, code: int = 0, start: str = "") -> str:
        script = f"{start}until [ -e {flags}/$SWARM_NODE_NAME ]; do sleep .2; done; exit 1"
        sensor = {"mode": "daemon", "command": ["sh", "-c", script], "env": {"RELEASE": str(release)}}
        workloads = {"sensor": sensor | {"update": {"healthy_for": "1s"}}}
        (file := tmp_path / "fleet.yaml").write_text(json.dumps({"app": "fleet", "workloads": workloads}))
        done = world.stratoswarm("deploy", str(file), timeout_s=120)
        assert done.returncode == code, done.stdout + done.stderr
        return done.stdout + done.stderr

    def replicas() -> dict[str, dict]:
        return {one["node"]: one for one in reversed(world.ask("/v1/workloads/sensor")["assignments"])}

    def is_listed(text: str) -> bool:
        return text in world.stratoswarm("problems").stdout

    with seen_off(World(tmp_path)) as world:
        world.start_coordinator()
        settings = {"SWARM_READABLE_DIRS": str(flags), "SWARM_RUN_AS": "none"}
        agents = {name: world.device(name, token=world.token(), **settings) for name in "abc"}
        for name in agents:
            world.wait_state(name, "ready")
        deploy(1)
        (flags / "a").touch()
        eventually(lambda: replicas()["a"]["restarts"] >= 2, "the restarts")
        assert "it does not work on a: exit code 1" in deploy(2)
        assert {one["version"] for one in replicas().values()} == {2}
        eventually(
            lambda: "it does not work on a" in world.stratoswarm_ok("update", "status", "sensor"),
            "its status",
        )
        deploy(3, code=1, start="exit 1; ")
        assert min(replicas()[name]["epoch"] for name in "bc") == 2, "a bad version stops at the first device"

        (flags / "a").unlink()
        agents["c"].stop()
        world.wait_state("c", "down")
        deploy(4)
        before = replicas()["b"]["assignment_id"]
        world.device("c", **settings)
        eventually(lambda: replicas()["c"]["version"] == 4, "the update of the late device")
        (flags / "c").touch()
        eventually(lambda: is_listed("failing on c") and replicas()["c"]["restarts"] >= 3, "its problem")
        assert (world.ask("/v1/workloads/sensor")["version"], replicas()["b"]["assignment_id"]) == (4, before)


def test_global_services_start_in_order_and_reach_only_their_own_node(tmp_path):
    with two_engines(tmp_path) as home:
        each = {"image": home.image, "restart": "always", "stop_grace_period": "0s"}
        each["deploy"] = {"mode": "global", "update_config": {"monitor": "1s"}}
        serve = "sleep 3; mkdir -p /tmp/w; echo $$SWARM_NODE_NAME >/tmp/w/index.html; exec httpd -f -h /tmp/w"
        check = {"test": ["CMD", "wget", "-qO-", "http://127.0.0.1"], "interval": "1s", "retries": 30}
        ask = "timeout $${wait:-20} wget -qO- http://broker 2>&1 | head -1"
        read = f'while :; do echo "$$RELEASE $$SWARM_NODE_NAME -> $$({ask})"; wait=1; sleep .3; done'
        flush = 'sleep 2; echo "last $$SWARM_NODE_NAME -> $$(timeout 5 wget -qO- http://broker)"; exit'
        read = f"trap '{flush}' TERM; {read}"

        def deploy(release: str) -> None:
            env = {"environment": {"RELEASE": release}}
            broker = each | env | {"command": ["sh", "-c", serve], "healthcheck": check}
            after = {"depends_on": {"broker": {"condition": "service_healthy"}}}
            reader = each | env | after | {"command": ["sh", "-c", read], "stop_grace_period": "20s"}
            home.deploy({"name": "shop", "services": {"reader": reader, "broker": broker}})

        def answers(release: str, node: str) -> list[str]:
            which = ["--previous"] if release == "1" else []
            lines = home.stratoswarm_ok("logs", "shop/reader", *which).splitlines()
            return [line.partition("-> ")[2] for line in lines if f"{release} {node} -> " in line]

        deploy("1")
        deploy("2")
        for node in ("left", "right"):
            assert answers("2", node)[0] == node, "the reader began before its broker answered"
        earlier = [(node, answers("1", node)) for node in ("left", "right")]
        assert any(lines for _, lines in earlier)
        for node, lines in (one for one in earlier if one[1]):
            assert lines[0] == node
            assert {line for line in lines if line in {"left", "right"}} == {node}
            assert any(line != node for line in lines), "its broker was away during the update"

        home.stratoswarm_ok("stop", "--app", "shop", timeout_s=120)
        home.stratoswarm_ok("start", "shop", timeout_s=120)
        eventually(lambda: answers("2", "left") and answers("2", "right"), "the first answers")
        home.stratoswarm_ok("stop", "--app", "shop", timeout_s=120)
        assert [answers("last", node) for node in ("left", "right")] == [["left"], ["right"]]
