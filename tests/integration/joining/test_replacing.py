"""A replaced device is the old one, tokens give labels, and nodes get other names."""

from __future__ import annotations

from tests.fakes.waiting import eventually
from tests.integration.harness import World

SAYS_NAME = ("--", "sh", "-c", "echo on $SWARM_NODE_NAME; exec sleep 600")


def runs_on(world: World, name: str) -> list[str]:
    assignments = world.workload(name).get("assignments", ())
    return [one["node_uid"] for one in assignments if one["state"] == "running"]


def refusal(world: World, *words: str) -> str:
    done = world.stratoswarm(*words)
    assert done.returncode != 0
    return done.stderr


def test_a_new_device_takes_the_place_of_one_that_still_runs(world: World) -> None:
    world.start_coordinator()
    old_agent = world.device("shop", token=world.token("--label", "role=till", "--allow", "device"))
    old = world.wait_state("shop", "ready")
    run = ("run", "--mode", "daemon", "--name")  # other work waits for the end of the old node's lease
    world.stratoswarm_ok(*run, "pinned", "--constraint", "name==shop", *SAYS_NAME)
    world.stratoswarm_ok(*run, "books", "--volume", "data:/data", *SAYS_NAME)
    world.stratoswarm_ok("run", "--name", "by-id", "--constraint", f"id=={old['node_uid']}", *SAYS_NAME)
    eventually(lambda: world.ask("/v1/nodes/shop")["profile"].get("volumes"), "the volume being known")

    create = ("cluster", "create-join-token")
    assert "only one device" in refusal(world, *create, "--replace", "shop", "--uses", "2")
    assert "SWL-606" in refusal(world, *create, "--replace", "sho")
    assert "SWL-605" in refusal(world, *create, "--replace", "nobody")
    assert "--label" in refusal(world, *create, "--label", "a b=c")
    made = world.stratoswarm(*create, "--replace", "shop", "--label", "zone=south", "-q")
    for told in ("shop is still connected", "books/data", "will change: by-id"):
        assert told in made.stderr
    jti = world.ask("/v1/tokens")["items"][0]["jti"]
    assert world.stratoswarm_ok("cluster", "token", "inspect", jti).split()[-2:] == ["zone=south", "shop"]

    new_agent = world.device("raspberrypi", token=made.stdout)
    assert old_agent.process.wait(timeout=30) == 4
    assert "replace it" in old_agent.output
    eventually(lambda: runs_on(world, "pinned") not in ([], [old["node_uid"]]), "pinned work following")
    new = world.ask("/v1/nodes/shop")
    assert (new["labels"], new["capabilities"]) == ({"role": "till", "zone": "south"}, ["device"])
    assert "this device replaces shop" in new_agent.output
    eventually(lambda: "SWL-589" in world.workload("books")["reason"], "the lost volume being told")
    assert runs_on(world, "books") == []


def test_a_node_learns_its_new_name_at_once_and_keeps_it(world: World) -> None:
    world.start_coordinator()
    agent = world.device("pi", token=world.token())
    world.device("nas", token=world.token())
    uid = world.wait_state("pi", "ready")["node_uid"]
    world.wait_state("nas", "ready")
    world.stratoswarm_ok("run", "--name", "before", "--constraint", "name==pi", *SAYS_NAME)

    assert "SWL-738" in refusal(world, "nodes", "rename", "pi", "nas")
    assert " pi buero-pi" in refusal(world, "nodes", "rename", "pi", "Büro Pi")
    assert "pi or garden: before;" in world.stratoswarm("nodes", "rename", "pi", "garden").stderr
    world.stratoswarm_ok("run", "--name", "after", "--constraint", "name==garden", *SAYS_NAME)
    eventually(lambda: "on garden" in world.stratoswarm_ok("logs", "after"), "new work seeing the name")
    assert "garden" in world.swarmlet("status", "--data-dir", str(world.directory / "pi")).stdout
    assert "was=pi to=garden" in world.stratoswarm_ok("audit", "-o", "json")

    agent.stop()
    again = world.device("pi")
    eventually(lambda: again.output.count('"connected"') == 2, "the node connecting again")
    assert world.wait_state("garden", "ready")["node_uid"] == uid
    assert world.node("pi") is None
