"""The machines of a launch template, with real agents and a real coordinator."""

from __future__ import annotations

import os
import re
import shutil
import signal
from pathlib import Path

import msgspec

from swarmlet.identity.store import Credentials, Vault
from tests.integration.harness import Running, World, eventually


def machine(world: World, directory: str, token: str | None = None, **env: str) -> Running:
    return world.device(directory, token=token, SWARM_NODE_NAME="worker", **env)


def ready(world: World, count: int, but: str = "") -> list[str]:
    """Wait until so many nodes are ready, without the one that is named; return their names."""

    def names() -> list[str]:
        found = [node["name"] for node in world.ask("/v1/nodes")["items"] if node["state"] == "ready"]
        return found if len(found) == count and but not in found else []

    return eventually(names, f"{count} ready nodes")


def name_in(directory: Path) -> str:
    credentials = Vault(str(directory)).load()
    assert credentials is not None
    return credentials.memory.name


def system_is(world: World, state: str) -> str:
    """Let a stand-in for systemctl report a state of the machine; return the path that finds it."""
    systemctl = world.directory / "bin/systemctl"
    systemctl.parent.mkdir(exist_ok=True)
    systemctl.write_text(f"#!/bin/sh\necho {state}\n")
    systemctl.chmod(0o755)
    return f"{systemctl.parent}:{os.environ['PATH']}"


def age(directory: Path, **changes: str) -> None:
    """Make an identity one of an earlier boot."""
    vault = Vault(str(directory))
    old = vault.load()
    assert old is not None
    assert old.memory.birth is not None
    birth = msgspec.structs.replace(old.memory.birth, boot_id="earlier", **changes)
    memory = msgspec.structs.replace(old.memory, birth=birth)
    vault.save(Credentials(old.identity.with_meta(msgspec.msgpack.encode(memory)), memory))


def test_a_node_stays_at_a_restart_leaves_at_a_shutdown_and_joins_anew_at_the_boot(world: World) -> None:
    path = system_is(world, "running")
    world.start_coordinator()
    agent = machine(world, "a", world.token("--ephemeral", "--uses", "1", "--low-data"), PATH=path)
    (name,) = ready(world, 1)
    assert re.fullmatch(r"worker-[0-9a-f]{6}", name)
    assert world.wait_state(name, "ready")["labels"]["swarmlet/low-data"] == "true"
    assert (world.directory / "a/identity/token").stat().st_mode & 0o777 == 0o600
    assert "1/1 at a time" in world.stratoswarm_ok("cluster", "token", "ls")

    assert agent.stop() == 0
    world.wait_state(name, "suspect")
    agent = machine(world, "a", PATH=path)
    assert ready(world, 1) == [name]

    system_is(world, "stopping")
    assert agent.stop() == 0
    world.wait_state(name, "left")
    agent = machine(world, "a")
    ready(world, 1, but=name)

    assert world.swarmlet("leave", "--data-dir", str(world.directory / "a")).returncode == 0
    assert agent.process.wait(timeout=20) == 0
    assert not (world.directory / "a/identity/token").exists()


def test_work_moves_at_a_shutdown_and_a_node_with_a_volume_stays_with_its_data(world: World) -> None:
    path = system_is(world, "stopping")
    world.start_coordinator()
    token = world.token("--ephemeral")
    first = machine(world, "a", token, PATH=path)
    (leaving,) = ready(world, 1)
    world.stratoswarm_ok("run", "-d", "--name", "web", "--restart", "always", "--", "sleep", "600")
    eventually(lambda: world.workload("web").get("state") == "running", "web running")
    second = machine(world, "b", token, PATH=path)
    ready(world, 2)
    assert first.stop() == 0
    (keeper,) = ready(world, 1, but=leaving)
    eventually(lambda: keeper in world.stratoswarm_ok("ps", "-o", "wide"), "web on the other node")

    world.stratoswarm_ok("run", "-d", "--name", "db", "--volume", "data:data", "--", "sleep", "600")
    eventually(lambda: "may reclaim the node" in world.stratoswarm_ok("why", "db"), "the reason")
    world.stratoswarm_ok("nodes", "label", keeper, "cloud.interruptible=false")
    eventually(lambda: "data" in world.stratoswarm_ok("volume", "ls"), "the volume")
    assert second.stop() == 0
    world.wait_state(keeper, "suspect")
    age(world.directory / "b")
    machine(world, "b")
    assert ready(world, 1) == [keeper]


def test_a_node_that_was_removed_while_it_slept_joins_anew(world: World) -> None:
    world.forks = False  # the agent starts itself again
    world.start_coordinator()
    token = world.token("--ephemeral", "--remove-after", "1s")
    sleeper, _ = machine(world, "a", token), machine(world, "b", token)
    ready(world, 2)
    name = name_in(world.directory / "a")
    sleeper.process.send_signal(signal.SIGSTOP)
    try:
        assert "stayed away" in world.wait_state(name, "revoked", 60)["reason"]
    finally:
        sleeper.process.send_signal(signal.SIGCONT)
    ready(world, 2, but=name)


def test_the_image_of_a_joined_machine_joins_beside_its_original(world: World) -> None:
    world.start_coordinator()
    token = world.token("--ephemeral", "--uses", "3")
    machine(world, "member", token)
    machine(world, "ordinary", world.token())
    originals = ready(world, 2)
    for original, copy in (("member", "one"), ("ordinary", "two"), ("member", "late")):
        source, target = (world.directory / name / "identity" for name in (original, copy))
        shutil.copytree(source, target, ignore=shutil.ignore_patterns("*.new"))
        (world.directory / copy).chmod(0o700)
    age(world.directory / "one")
    age(world.directory / "two", fingerprint="another board")
    machine(world, "one")
    machine(world, "two", token)
    assert set(originals) < set(ready(world, 4))

    age(world.directory / "late")
    late = machine(world, "late")
    assert late.process.wait(timeout=60) == 1  # a service tries again
    assert "SWL-129" in late.output
    assert world.swarmlet("leave", "--data-dir", str(world.directory / "one")).returncode == 0
    machine(world, "late")
    ready(world, 4)


def test_options_that_contradict_an_ephemeral_token_are_refused(world: World) -> None:
    world.start_coordinator()
    for words in (
        ("--remove-after", "1m"),
        ("--ephemeral", "--name", "web"),
        ("--ephemeral", "--remove-after", "0s"),
    ):
        done = world.stratoswarm("cluster", "create-join-token", *words)
        assert done.returncode == 2, done.stderr
        assert words[-2] in done.stderr
    world.token("--ephemeral", "--expires", "1s")
    eventually(lambda: "the ephemeral token" in world.stratoswarm("cluster", "status").stderr, "the warning")
