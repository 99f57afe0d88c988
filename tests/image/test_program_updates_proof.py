"""Updates of agents under all that may happen to them. It takes some minutes: ``make proof ONLY=updates``."""

from __future__ import annotations

import contextlib
import itertools
import signal
import subprocess
import time
from collections import Counter
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest

from swarmlet import __version__
from tests.fakes.releases import Signer
from tests.fakes.waiting import eventually
from tests.image import programs
from tests.image.updating import BACK_S, Updating, updating
from tests.integration.harness import Running
from tests.integration.hostile import small_disk
from tests.integration.namespaces import Network

pytestmark = [
    pytest.mark.docker,
    pytest.mark.timeout(3600),
    pytest.mark.proof("updates"),
]

#: Kills the agent with all that it started before the Nth thing that it does to its updates; N is in a file.
KILLED_AT_A_STEP = """exec('''
import os, signal
def count(event, details):
    is_write = event == "open" and isinstance(details[2], int) and details[2] & (os.O_WRONLY | os.O_RDWR)
    is_start = event in {"os.exec", "os.posix_spawn", "subprocess.Popen"}
    is_change = is_write or event in {"os.rename", "os.mkdir", "os.chmod", "shutil.rmtree"}
    if is_start or is_change and ("/programs" in str(details[0]) or ".part" in str(details[0])):
        with open(os.environ["STEPS_LEFT"], "r+") as file:
            left = int(file.read())
            file.seek(0)
            file.write(f"{left - 1:9}")
        if left == 1:
            os.write(2, f"killed before {event} {details[0]}\\\\n".encode())
            os.killpg(0, signal.SIGKILL)
sys.addaudithook(count)
''')"""


@pytest.fixture
def world() -> Iterator[Updating]:
    with updating() as made:
        yield made


@pytest.mark.parametrize(
    ("fault", "why"),
    [
        ("hangs", "the new version did not connect within 20 s"),
        ("cannot connect", "connect"),
        ("crashes later", "the new version was killed by signal 6 right after it connected"),
    ],
)
def test_a_device_goes_back_to_the_update_before(world: Updating, fault: str, why: str) -> None:
    world.start_coordinator()
    agent = world.member("one")
    world.offer("0.9.0")
    assert world.update()[0] == 0
    world.offer("0.9.1", fault)
    code, said = world.update("--trial", "20s")
    assert code != 0
    assert why in said
    world.runs("one", "0.9.0")
    assert (agent.process.poll(), world.stored("one")) == (None, ["0.9.0"])


def test_the_last_two_versions_stay_and_an_altered_one_is_not_started(world: Updating) -> None:
    world.start_coordinator()
    agent = world.member("one")
    for version in ("0.9.0", "0.9.1", "0.9.2"):
        world.offer(version)
        assert world.update()[0] == 0
    assert world.stored("one") == ["0.9.1", "0.9.2"]
    children = Path(f"/proc/{agent.process.pid}/task/{agent.process.pid}/children").read_text().split()
    assert [Path(f"/proc/{child}/exe").readlink().name for child in children] == ["python3"]

    agent.kill()  # only the parent: the agent ends with it
    eventually(lambda: (world.node("one") or {})["state"] != "ready", "its end")
    with (world.directory / "one/programs/0.9.2/swarmlet").open("r+b") as file:
        file.seek(1_000_000)
        file.write(b"altered")
    time.sleep(2)
    again = world.device("one")
    world.runs("one", "0.9.1")
    assert "the file was altered after it was signed" in again.output


def test_what_a_device_refuses_leaves_nothing_there(world: Updating) -> None:
    world.start_coordinator()
    with small_disk(world.directory / "full", "32m") as full, small_disk(world.directory / "noexec", "200m"):
        subprocess.run(["mount", "-o", "remount,noexec", world.directory / "noexec"], check=True)
        for name in ("full", "noexec"):
            world.member(name)
        world.member("other-key", SWARM_UPDATE_KEYS=Signer().key)
        world.offer("0.9.0")
        _, said = world.update()
        print(said)
        for why in (f"{full}/content is full", "is mounted noexec", "a key that this machine does not trust"):
            assert why in said
        for name in ("full", "noexec", "other-key"):
            world.runs(name, __version__)
            assert world.stored(name) == []


def test_the_file_goes_over_a_slow_line_once_though_the_coordinator_is_killed(world: Updating) -> None:
    with Network() as net:
        home, shop = net.host("home"), net.host("shop")
        slow = [
            "tc",
            "qdisc",
            "add",
            "dev",
            "eth0",
            "root",
            "tbf",
            "rate",
            "2mbit",
            "burst",
            "16k",
            "limit",
            "1m",
        ]
        subprocess.run(home.command(slow), check=True)

        def received() -> int:
            return int(
                subprocess.check_output(shop.command(["cat", "/sys/class/net/eth0/statistics/rx_bytes"]))
            )

        world.start_coordinator(host=home, bind=home.address)
        world.member("shop", host=shop)
        world.offer("0.9.0")
        size = len(programs.content("0.9.0"))
        assert world.update("--detach")[0] == 0
        eventually(lambda: received() > size / 2, "half of the file", BACK_S)
        assert world.coordinator is not None
        world.coordinator.kill()
        world.start_coordinator(host=home, bind=home.address)
        world.runs("shop", "0.9.0")
        print(f"{received()} bytes came for a file of {size}")
        assert received() < size * 1.2


def test_an_agent_that_is_killed_at_any_step_comes_back_and_takes_the_update(world: Updating) -> None:
    world.start_coordinator()
    world.install(KILLED_AT_A_STEP)
    world.offer("0.9.0")

    def has_ended(agent: Running) -> bool:
        return agent.process.poll() is not None or world.ask("/v1/agents/update")["counts"]["updated"] == 1

    for step in itertools.count(1):
        name, left = f"step-{step}", world.directory / f"left-{step}"
        left.write_text("0")
        agent = world.member(name, STEPS_LEFT=str(left))
        left.write_text(f"{step:9}")
        assert world.update(name, "--detach")[0] == 0
        eventually(partial(has_ended, agent), "the kill or the update", BACK_S)
        if agent.process.poll() is None:
            break
        assert agent.process.returncode == -signal.SIGKILL
        print(step, agent.output.splitlines()[-1], world.state(name))
        agent = world.device(name, STEPS_LEFT=str(left))
        eventually(partial(has_ended, agent), "the update", BACK_S)
        world.runs(name, "0.9.0")
        assert (world.state(name), world.stored(name)) == ({"kept": ["0.9.0"]}, ["0.9.0"])
        assert agent.stop() == 0
    assert step > 10


WORK = ("sleep", "100000")


def at_work(world: Updating) -> dict[str, list[int]]:
    """Return the processes of the workload by their nodes, as the kernel lists them."""
    found: dict[str, list[int]] = {}
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError, KeyError):
            if (process / "cmdline").read_bytes() == b"sleep\x00100000\x00":
                variables = dict(
                    line.partition("=")[::2] for line in (process / "environ").read_text().split("\0")
                )
                if variables["PROOF"] == world.directory.name:
                    found.setdefault(variables["SWARM_NODE_NAME"], []).append(int(process.name))
    return found


def test_forty_agents_are_updated_by_waves_while_an_observer_counts_their_work(world: Updating) -> None:
    world.start_coordinator()
    names = [f"shop-{number:02}" for number in range(40)]
    for name in names:
        world.member(name)
    variable = f"PROOF={world.directory.name}"
    world.stratoswarm_ok(
        "run", "--name", "till", "--global", "--restart", "always", "-e", variable, "--", *WORK
    )
    eventually(lambda: len(at_work(world)) == 40, "all work", BACK_S)

    def observed(*words: str) -> tuple[int, int, Counter[str]]:
        """Return the exit code of an update, the fewest nodes at work, and how often work started again."""
        seen = {(name, pid) for name, pids in at_work(world).items() for pid in pids}
        before, fewest, began = set(seen), 40, time.monotonic()
        place = ("--data-dir", str(world.cluster_dir))
        command = world.start(
            [*world.of_cluster.stratoswarm, "nodes", "update", *place, *words], "update.log"
        )
        while (now := at_work(world)) is not None and (command.process.poll() is None or len(now) < 40):
            assert all(len(pids) == 1 for pids in now.values()), "work ran twice"
            seen |= {(name, pids[0]) for name, pids in now.items()}
            fewest = min(fewest, len(now))
            time.sleep(0.05)
        seen |= {(name, pids[0]) for name, pids in now.items()}
        starts = Counter(name for name, _ in seen - before)
        print(
            f"{words}: {time.monotonic() - began:.0f} s, at least {fewest} at work, {starts.total()} starts"
        )
        return command.process.returncode, fewest, starts

    # It passes its canary, the first node to finish the download, and fails on some nodes of a later wave.
    canary = str(world.directory / "canary")
    world.offer(
        "0.9.0",
        f"import os; name, canary = os.environ['SWARM_NODE_NAME'], {canary!r};"
        " os.path.islink(canary) or os.symlink(name, canary);"
        f" name in {names[10:14]} and name != os.readlink(canary) and os._exit(3)",
    )
    code, fewest, starts = observed("--downloads", "40")
    eventually(lambda: not world.ask("/v1/agents/update")["counts"]["restarting"], "the wave's end", BACK_S)
    versions = Counter((world.node(name) or {})["version"] for name in names)
    print(versions)
    assert code != 0
    assert fewest >= 30
    assert 0 < versions["0.9.0"] < 36

    world.offer("0.9.1")
    code, fewest, starts = observed()
    assert (code, starts) == (0, Counter(names))
    assert fewest >= 30
    for name in names:
        world.runs(name, "0.9.1")
    print((world.directory / "update.log").read_text())
