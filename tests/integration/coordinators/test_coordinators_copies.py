"""Several coordinators: each has everything, also one that was away."""

from __future__ import annotations

import os
import shutil
import signal
from collections.abc import Iterator
from pathlib import Path

import pytest

from swarmlet.client.transport import Transport
from swarmlet.errors import Exit
from swarmlet.model.requests import MOST_SECRET, SecretRequest
from swarmlet.model.uploads import SecretView
from tests.integration.harness import eventually
from tests.integration.three import Three
from tests.integration.three import three as started

pytestmark = pytest.mark.timeout(180)


@pytest.fixture(scope="module")
def three(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Three]:
    with started(tmp_path_factory.mktemp("three")) as made:
        yield made


def test_a_follower_that_is_to_accept_its_clock_takes_the_lead(three: Three) -> None:
    leader = three.leader()
    follower = next(name for name in three.names if name != leader)
    three.members[follower].kill()
    words = [*three.of_cluster.stratoswarm, "cluster", "start", "--accept-clock"]
    three.members[follower] = three.start(words, f"{follower}.log", **three.env(follower))
    assert three.leader(leader) == follower
    three.settle()
    three.hand_over("one")


def test_one_that_was_removed_ends_and_its_machine_can_come_back(three: Three) -> None:
    three.cluster_dir = three.places["one"]
    three.stratoswarm_ok("cluster", "members", "remove", three.named("two"), "--yes")
    assert three.members["two"].process.wait(30) == Exit.REFUSED
    assert "SWL-728" in three.members["two"].output
    assert three.seen("two") == {}

    shutil.rmtree(three.places["two"])
    three.enter("two", three.stratoswarm_ok("cluster", "members", "add", "-q").strip())
    three.run("two")
    three.settle()


def test_one_that_was_away_for_long_gets_a_copy_of_the_database_and_newer_keys(three: Three) -> None:
    three.members["three"].process.send_signal(signal.SIGKILL)
    three.cluster_dir = three.places["one"]
    admin = Transport(str(three.places["one"] / "admin.sock"))
    for _ in range(14 * 1024 * 1024 // MOST_SECRET):  # more than the log keeps
        wishes = SecretRequest(value=os.urandom(MOST_SECRET))
        admin.change(SecretView, "PUT", "/v1/secrets/large", wishes)
    three.stratoswarm_ok("cluster", "rotate-key")
    admin.change(SecretView, "PUT", "/v1/secrets/small", SecretRequest(value=b"closed by the new key"))
    keys = {name: place / "secrets" / "data.key" for name, place in three.places.items()}
    assert keys["two"].read_bytes() == keys["one"].read_bytes() != keys["three"].read_bytes()

    three.run("three")
    eventually(lambda: three.behind("three") == 0, "the one that was away having everything")
    eventually(lambda: keys["three"].read_bytes() == keys["one"].read_bytes(), "the new key being there")
    assert "is fetching a copy of the database" in three.members["three"].output
    three.hand_over("three")
    three.stratoswarm_ok("secret", "set", "small", "--file", str(keys["one"]))


def test_another_machine_takes_the_place_of_the_one_that_decides(three: Three) -> None:
    old = three.leader()
    new = next(name for name in three.places if name != old)
    names = three.named(old), three.named(new)
    three.stratoswarm_ok("cluster", "members", "replace", *names, "--yes")
    three.leader(old)
    assert three.members[old].process.wait(30) == Exit.REFUSED

    shutil.rmtree(three.places[old])
    three.enter(old, three.stratoswarm_ok("cluster", "members", "add", "-q").strip())
    three.run(old)
    three.settle()


def test_files_outlive_their_first_disk_and_the_last_coordinator_can_go_on_alone(
    three: Three, tmp_path: Path
) -> None:
    (tmp_path / "hello.py").write_text("import time\nprint('hello', flush=True)\ntime.sleep(1000)\n")
    three.cluster_dir = three.places["one"]
    # There is no node yet: whoever decides later has to have the file.
    three.stratoswarm("run", "--name", "brought", "--source", str(tmp_path), "--", "python3", "hello.py")
    three.members["one"].process.send_signal(signal.SIGKILL)
    shutil.rmtree(three.places["one"])

    three.cluster_dir = three.places["two"]
    eventually(lambda: "leads" in three.parts("two").values(), "another one deciding")
    three.device("pi", token=three.token())
    eventually(lambda: three.workload("brought").get("running") == 1, "the work running")

    three.members["two"].kill()
    three.cluster_dir = three.places["three"]
    eventually(lambda: "leads" not in three.parts("three").values(), "nobody deciding")
    told = three.stratoswarm("cluster", "members")
    assert "stratoswarm cluster recover" in told.stderr
    name = three.stratoswarm("cluster", "recover", "--confirm", "another")
    assert "is called stratoswarm" in name.stderr

    assert three.members["three"].stop() == 0
    done = three.stratoswarm("cluster", "recover", "--confirm", "stratoswarm")
    assert (done.returncode, "join token(s) were revoked" in done.stderr) == (0, True), done.stderr
    three.run("three")
    three.wait_state("pi", "ready")
    assert list(three.parts("three").values()) == ["leads"]
    eventually(lambda: three.workload("brought").get("running") == 1, "the work being known")
