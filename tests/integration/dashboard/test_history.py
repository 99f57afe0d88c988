"""Events and graphs outlive a coordinator that is killed."""

from __future__ import annotations

import pytest

from tests.integration.harness import World, eventually

pytestmark = pytest.mark.timeout(300)

SHOP = """
app: shop
workloads:
  web: {command: [sh, -c, "while :; do sleep 0.05; done"], constraints: [name==a], stop_grace: 1s}
  far: {command: [sleep, "999"], constraints: [name==metered], stop_grace: 1s}
"""


def test_events_and_graphs_are_there_after_a_kill_and_go_with_their_app(world: World) -> None:
    def events() -> list[dict]:
        return world.ask("/v1/events?work=true&limit=1000")["items"]

    def graph(path: str, field: str) -> dict[int, float]:
        view = world.ask(path)
        values = enumerate(view[field])
        return {view["from_ms"] + at * view["step_ms"]: value for at, value in values if value is not None}

    def stored() -> bytes:
        return b"".join(path.read_bytes() for path in world.cluster_dir.glob("history/*.1"))

    node, web = ("/v1/nodes/a/history", "memory_permille"), ("/v1/workloads/web/history", "memory_used")
    world.start_coordinator()
    for name, env in ("a", {}), ("metered", {"SWARM_LOW_DATA": "true"}), ("old", {}):
        world.device(name, token=world.token(), **env)
        world.wait_state(name, "ready")
    world.stratoswarm_ok("nodes", "rm", "old")
    (file := world.directory / "shop.yaml").write_text(SHOP)
    world.stratoswarm_ok("deploy", str(file), "--detach")
    world.stratoswarm_ok("events", "--send", "the password is sesame")
    eventually(lambda: len(graph(*web)) > 1, "two measurements", 100)
    assert 0 < max(graph(web[0], "cpu_permille").values()) < 1000
    assert graph("/v1/workloads/far/history", "memory_used") == {}
    before, of_node, of_web = events(), graph(*node), graph(*web)
    eventually(lambda: stored().count(b"shop") > 1, "the second measurement on the disk")

    world.coordinator.kill()
    world.start_coordinator()
    world.wait_state("a", "ready")
    after = events()
    assert [one for one in before if one not in after] == [one for one in before if "sesame" in one["detail"]]
    assert b"sesame" not in stored()
    assert [one["sequence"] for one in after] == sorted({one["sequence"] for one in after})
    assert [one["node"] for one in after if one["what"] == "revoked"] == ["old"]
    assert graph(*node).items() >= {*[*of_node.items()][:-2]} != set()
    assert graph(*web).items() >= of_web.items()

    eventually(lambda: len(graph(*web)) > len(of_web), "a measurement after the restart", 70)
    assert {one["source"] for one in events()[len(before) :]} == {"lease"}

    world.stratoswarm_ok("stop", "--app", "shop")
    world.stratoswarm_ok("start", "shop")
    assert graph(*web).items() >= of_web.items()
    assert graph(f"{web[0]}?span=week", web[1])
    world.stratoswarm_ok("rm", "shop")
    assert graph(*web) == {}
    eventually(lambda: b"shop" not in (world.cluster_dir / "history/services.1").read_bytes(), "deletion", 45)
