"""What replicas write on several nodes, as a user reads it."""

from __future__ import annotations

import signal
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from swarmlet.coordinator.log_collector import place_of
from swarmlet.coordinator.log_store import LogStore
from tests.integration.harness import TODAY, World, eventually

SAY = 'for n in 1 2 3; do echo "line $n of $SWARM_INDEX"; sleep 0.05; done; printf rest; exec sleep 600'
#: One replica writes its whole lines after the unfinished lines of the others.
LATE = "[ $SWARM_INDEX != 2 ] || sleep 1; "


@pytest.fixture
def world(tmp_path: Path) -> Iterator[World]:
    one = World(tmp_path)
    try:
        one.start_coordinator()
        token = one.token("--uses", "2")
        for name in ("pi-1", "pi-2"):
            one.device(name, token=token)
            one.wait_state(name, "ready")
        yield one
    finally:
        one.end()


def test_all_replicas_are_shown_together_by_whole_lines(world: World) -> None:
    world.stratoswarm_ok("run", "--name", "talk", "--replicas", "3", "--", "sh", "-c", LATE + SAY)

    def written() -> list[str]:
        lines = world.stratoswarm_ok("logs", "talk").splitlines()
        return lines if len(lines) == 12 else []

    lines = eventually(written, "twelve lines")
    expected = [f"line {n} of {index}" for n in (1, 2, 3) for index in range(3)] + ["rest"] * 3
    assert sorted(line.partition(" | ")[2] for line in lines) == sorted(expected)
    for index in range(3):
        assert f"talk.{index} | line 1 of {index}" in lines
    assert world.stratoswarm_ok("logs", "talk", "--replica", "1") == "".join(
        f"line {n} of 1\n" for n in (1, 2, 3)
    ) + "rest"  # fmt: skip
    assert world.stratoswarm_ok("logs", "talk", "--replica", "1", "--since", "1h").endswith("\nrest")
    timed = world.stratoswarm_ok("logs", "talk", "-t").splitlines()
    times = [line.split()[2] for line in timed]
    assert times == sorted(times)
    since = world.stratoswarm_ok("logs", "talk", "--since", times[-1]).splitlines()
    assert since
    assert len(since) < 12
    assert len(world.stratoswarm_ok("logs", "talk", "--tail", "1").splitlines()) == 3
    wrong = world.stratoswarm("logs", "talk", "--since", "yesterday")
    assert wrong.returncode == 2
    assert "'yesterday' is not a time" in wrong.stderr


def test_followers_hear_of_replicas_that_come_later_and_of_a_coordinator_that_comes_back(
    world: World,
) -> None:
    say = 'n=0; while true; do n=$((n+1)); echo "$SWARM_INDEX says $n"; sleep 0.1; done'
    world.stratoswarm_ok(
        "run", "--name", "count", "--mode", "service", "--replicas", "2", "--", "sh", "-c", say
    )
    with (world.directory / "followed").open("wb") as out:
        follower = subprocess.Popen(
            [*TODAY.stratoswarm, "logs", "-f", "count", "--data-dir", str(world.cluster_dir)],
            stdout=out,
        )
    try:

        def text() -> str:
            return (world.directory / "followed").read_text()

        eventually(lambda: "0 says 3\n" in text() and "1 says 3\n" in text(), "both replicas")
        world.stratoswarm_ok("scale", "count", "3")
        eventually(lambda: "count.2 | 2 says 3\n" in text(), "the third replica")
        assert world.coordinator is not None
        world.coordinator.stop()
        world.start_coordinator()
        seen = text().count("\n")
        eventually(lambda: text().count("\n") > seen + 30, "more after the restart")
        world.stratoswarm_ok("stop", "count")
        assert follower.wait(timeout=30) == 0
    finally:
        follower.kill()
        follower.wait()
    for index in range(3):
        mine = [line for line in text().splitlines() if line.startswith(f"count.{index} ")]
        assert mine == [f"count.{index} | {index} says {n}" for n in range(1, len(mine) + 1)]


def test_what_an_agent_logged_is_read_from_the_coordinator(world: World) -> None:
    told = world.stratoswarm_ok("nodes", "logs", "pi-1")
    assert "connected" in told or "joined" in told
    assert len(world.stratoswarm_ok("nodes", "logs", "pi-1", "--tail", "1").splitlines()) == 1
    assert world.stratoswarm_ok("nodes", "logs", "pi-1", "--since", "2100-01-01") == ""
    assert world.stratoswarm("nodes", "logs", "pi-3").returncode == 5


def test_exported_log_lines_of_an_agent_outlive_it_and_come_once(world: World) -> None:
    agent = world.device("pi-3", token=world.token(), SWARM_LOG_EXPORT="cluster")
    world.wait_state("pi-3", "ready")
    assert world.coordinator is not None
    world.coordinator.kill()
    world.start_coordinator()
    world.wait_state("pi-3", "ready")

    def is_kept() -> bool:
        node, logbook = world.node("pi-3"), LogStore(world.cluster_dir / "logs", 0)
        return node is not None and logbook.find(place_of(node["node_uid"])) is not None

    # Until then the node itself is asked, and that can tell nothing once it is gone.
    eventually(is_kept, "log lines at the coordinator")

    def told() -> list[str]:
        lines = world.stratoswarm_ok("nodes", "logs", "-t", "pi-3").splitlines()
        return lines if sum(" connected " in line for line in lines) >= 2 else []

    before = eventually(told, "both connections")
    agent.kill()
    assert told()[: len(before)] == before
    assert len(set(before)) == len(before)


def test_output_from_before_an_agent_was_killed_is_there_and_marked(world: World) -> None:
    agent = world.device("pi-4", token=world.token())
    world.wait_state("pi-4", "ready")
    run = ("run", "-d", "--name", "talker", "--mode", "service", "--constraint", "name==pi-4")
    world.stratoswarm_ok(*run, "--", "sh", "-c", "echo life $$; sleep 0.5; echo last words; exec sleep 600")
    eventually(lambda: "last words" in world.stratoswarm_ok("logs", "talker"), "its output")
    before = world.stratoswarm_ok("logs", "talker").splitlines()
    agent.kill()
    world.device("pi-4")

    def told() -> list[str]:
        done = world.stratoswarm("logs", "talker")
        lines = (done.stdout + done.stderr).splitlines()
        return lines if sum("last words" in line for line in lines) == 2 else []

    after = eventually(told, "the output of both lives")
    assert after[: len(before)] == before
    assert any("the agent was killed" in line for line in after), after


def test_kept_output_outlives_replica_node_and_coordinator_and_is_whole(world: World) -> None:
    say = 'n=0; while [ $n -lt 60 ]; do n=$((n+1)); echo "$SWARM_INDEX says $n"; sleep 0.1; done'
    run = ("run", "-d", "--name", "diary", "--replicas", "2", "--logs-keep", "7d")
    world.stratoswarm_ok(*run, "--", "sh", "-c", say)
    eventually(lambda: "0 says 5\n" in world.stratoswarm_ok("logs", "diary"), "its first lines")
    assert world.coordinator is not None
    world.coordinator.kill()
    world.start_coordinator()
    eventually(lambda: world.workload("diary").get("state") == "succeeded", "its end")

    def said() -> list[str]:
        lines = world.stratoswarm_ok("logs", "diary").splitlines()
        return lines if len(lines) >= 120 else []

    eventually(said, "all lines")
    for one in world.running:
        if one.log.name.startswith("pi-"):
            one.kill()
    lines = said()
    for index in range(2):
        mine = [line.partition(" | ")[2] for line in lines if line.startswith(f"diary.{index} ")]
        assert mine == [f"{index} says {n}" for n in range(1, 61)]
    assert len(world.stratoswarm_ok("logs", "diary", "--tail", "3").splitlines()) == 6
    assert world.stratoswarm_ok("logs", "diary", "--replica", "1").splitlines() == mine


def test_kept_output_is_there_right_after_an_end(world: World) -> None:
    for name in ("a", "b", "c", "d"):
        fail = "echo cannot open database >&2; printf bye; exit 3"
        words = ("run", "--name", name, "--logs-keep", "1h", "--wait", "--", "sh", "-c", fail)
        assert world.stratoswarm(*words).returncode == 3
        done = world.stratoswarm("logs", name)
        assert (done.stdout, done.stderr) == ("cannot open database\nbye", "")
    assert world.stratoswarm_ok("logs", "d", "--tail", "1") == "bye"


def test_a_node_that_does_not_answer_is_named_by_whatever_asks_it(world: World) -> None:
    world.stratoswarm_ok("run", "--name", "quiet", "--", "sh", "-c", "echo hello; exec sleep 600")
    kept = ("run", "--name", "kept", "--logs-keep", "1h", "--", "sh", "-c", "echo hello; exec sleep 600")
    world.stratoswarm_ok(*kept)
    eventually(lambda: world.stratoswarm_ok("logs", "kept") == "hello\n", "its output")
    agents = [one.process for one in world.running if one.log.name.startswith("pi-")]
    for agent in agents:
        agent.send_signal(signal.SIGSTOP)
    try:
        asking = (
            ("logs", "quiet", "--tail", "1"), ("logs", "-f", "quiet"), ("nodes", "logs", "pi-1"),
            ("exec", "quiet", "--", "ls"), ("port-forward", "quiet", "8080"),
        )  # fmt: skip
        with ThreadPoolExecutor() as pool:
            answers = list(pool.map(lambda words: world.stratoswarm(*words), asking))
            known = world.stratoswarm("logs", "kept")
    finally:
        for agent in agents:
            agent.send_signal(signal.SIGCONT)
    for words, done in zip(asking, answers, strict=True):
        assert done.returncode == 3, (words, done.stderr)
        assert "the node is not responding" in done.stderr, words
        assert "next: stratoswarm nodes inspect " in done.stderr, words
    assert "away" in known.stderr or "does not respond: showing the logs stored" in known.stderr


def test_who_follows_one_replica_hears_the_one_that_takes_its_place(world: World) -> None:
    run = ("run", "--name", "lone", "--mode", "service", "--stop-grace", "1s")
    world.stratoswarm_ok(*run, "--", "sh", "-c", "echo mine is $SWARM_ASSIGNMENT_ID; exec sleep 600")
    with (world.directory / "followed").open("wb") as out:
        follower = subprocess.Popen(
            [*TODAY.stratoswarm, "logs", "-f", "lone", "--data-dir", str(world.cluster_dir)],
            stdout=out,
        )
    try:

        def lines() -> list[str]:
            return (world.directory / "followed").read_text().splitlines()

        eventually(lambda: len(lines()) == 1, "the first")
        world.stratoswarm_ok("restart", "lone", "-d")
        eventually(lambda: len(lines()) == 2, "the one after it")
        world.stratoswarm_ok("stop", "lone")
        assert follower.wait(timeout=30) == 0
        assert len(set(lines())) == 2
    finally:
        follower.kill()
        follower.wait()
