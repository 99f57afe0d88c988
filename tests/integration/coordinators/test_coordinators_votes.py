"""Two coordinators and a node that votes: either of the two may fail."""

from __future__ import annotations

import datetime as dt
import ipaddress
import json
import shutil
import time
from collections.abc import Iterator, Sequence
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from swarmlet import __version__
from swarmlet.errors import Exit
from swarmlet.identity.store import look_at
from tests.integration.commands.test_contexts import logged_in
from tests.integration.harness import eventually
from tests.integration.namespaces import Network
from tests.integration.three import Three, three

pytestmark = pytest.mark.timeout(240)


@pytest.fixture(scope="module")
def two(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Three]:
    with three(tmp_path_factory.mktemp("two"), early=["pi", "spare"], names=("one", "two")) as made:

        def know_each_other() -> bool:
            found = (made.asked("two", "/v1/coordinators") or {}).get("items", ())
            return [one["answers"] for one in found] == [True, True]

        eventually(know_each_other, "both answering each other")
        yield made


def voting(two: Three) -> bool:
    """Say whether both coordinators and a node vote, and all of them answer."""
    two.leader()
    found = (two.asked(two.cluster_dir.name, "/v1/coordinators") or {}).get("items", ())
    parts = sorted((one["part"], one["answers"]) for one in found)
    return parts == [("leads", True), ("only-votes", True), ("votes", True)]


def seat(two: Three, name: str = "pi") -> None:
    """Let a node vote, whatever was before."""
    two.leader()
    two.wait_state(name, "ready")
    two.stratoswarm_ok("cluster", "members", "add", name, "--votes-only")
    eventually(lambda: voting(two), f"{name} voting")


def test_a_node_gives_two_coordinators_their_third_vote(two: Three) -> None:
    eventually(lambda: "--votes-only" in two.stratoswarm("cluster", "members").stderr, "the advice")
    assert two.stratoswarm("cluster", "members", "add", "pi").returncode == Exit.USAGE
    assert two.stratoswarm("cluster", "members", "add", "nobody", "--votes-only").returncode == Exit.NOT_FOUND
    seat(two)
    shown = two.view("cluster", "members")["items"]
    assert [one["version"] for one in shown if one["part"] != "only-votes"] == [__version__] * 2
    assert "stays available when any one fails" in two.stratoswarm("cluster", "members").stderr


def test_it_keeps_nothing_that_it_could_read(two: Three) -> None:
    seat(two)
    two.stratoswarm_ok("nodes", "label", "pi", "colour=vermilion")
    assert (
        b"vermilion"
        in (two.cluster_dir / "cluster.db-wal").read_bytes() + (two.cluster_dir / "cluster.db").read_bytes()
    )
    kept = two.directory / "pi" / "identity" / "votes"
    assert list(kept.glob("log/log-*"))
    assert not [file for file in kept.rglob("*") if file.is_file() and b"vermilion" in file.read_bytes()]


def test_either_coordinator_may_fail(two: Three) -> None:
    seat(two)
    ticking = "i=0; while sleep 0.5; do echo tick $((i+=1)); done"
    two.stratoswarm_ok("run", "--name", "steady", "-d", "--", "sh", "-c", ticking)
    eventually(lambda: two.workload("steady").get("running") == 1, "the work running")
    before = two.workload("steady")["assignments"]
    words = [*two.of_cluster.stratoswarm, "logs", "-f", "steady", "--data-dir", str(two.cluster_dir)]
    follower = two.start(words, "follower.log")
    eventually(lambda: "tick" in follower.output, "the output being followed")
    for _ in range(2):
        eventually(lambda: voting(two), "all of them voting")
        first = two.leader()
        two.members[first].kill()
        two.cluster_dir = two.places[next(name for name in two.names if name != first)]
        wanted = ("nodes", "label", "pi", f"last={first}")
        eventually(lambda wanted=wanted: two.stratoswarm(*wanted).returncode == 0, "a change")
        two.leader(first)
        for node in ("pi", "spare"):
            two.wait_state(node, "ready")
        two.run(first)
    eventually(lambda: voting(two), "all of them voting")
    after = two.workload("steady")["assignments"]
    assert [(one["assignment_id"], one["restarts"]) for one in after] == [(before[0]["assignment_id"], 0)]
    assert len(two.heads()) == 1
    told = two.stratoswarm_ok("logs", "steady").splitlines()
    eventually(lambda: told[-1] in follower.output, "whoever follows the output having it")
    assert [line for line in follower.output.splitlines() if line.startswith("tick")][: len(told)] == told


def test_who_logged_in_at_one_coordinator_finds_the_others(two: Three, tmp_path: Path) -> None:
    seat(two)
    ana = logged_in(two, tmp_path, "--role", "operator")
    ana.ok("nodes", "ls")
    first = two.leader()
    two.members[first].kill()
    ana.ok("nodes", "label", "pi", "seen=from-afar")
    two.leader(first)
    two.run(first)


def test_only_the_node_had_what_was_acknowledged_last(two: Three) -> None:
    """One coordinator is away while the other decides with the node, and comes back when that one is gone."""
    seat(two)
    first = two.leader()
    second = next(name for name in two.names if name != first)
    two.members[second].kill()
    two.stratoswarm_ok("nodes", "label", "pi", "told=to-one-alone")
    two.members[first].kill()

    two.run(second)
    two.leader(first)
    assert eventually(lambda: two.node("pi"), "the cluster answering")["labels"]["told"] == "to-one-alone"
    two.run(first)
    eventually(lambda: voting(two), "all of them voting")
    assert len(two.heads()) == 1


def test_a_node_with_an_older_copy_of_its_files_votes_anew_and_another_takes_its_place(two: Three) -> None:
    seat(two)
    pi = next(one for one in two.running if one.log.stem == "pi")
    place = two.directory / "pi" / "identity" / "votes" / "place"

    def is_vote_saved() -> bool:
        vote = look_at(str(two.directory / "pi")).memory.settings.vote
        return vote is not None and vote.number == json.loads(place.read_bytes())["number"]

    # An agent saves new settings once per heartbeat, and one that restarts earlier becomes a new voter.
    eventually(is_vote_saved, "the node saving its vote")
    assert pi.stop() == 0
    copy = two.directory / "copy"
    shutil.copytree(place.parent, copy)
    two.wait_state("pi", "suspect")
    pi = two.device("pi")
    two.wait_state("pi", "ready")
    first = two.leader()
    second = next(name for name in two.names if name != first)
    two.members[second].kill()
    two.stratoswarm_ok("nodes", "label", "pi", "told=also-to-the-node")
    two.run(second)
    two.cluster_dir = two.places[first]
    eventually(lambda: voting(two), "all of them voting")
    assert pi.stop() == 0
    number = place.read_bytes()
    shutil.rmtree(place.parent)
    copy.rename(place.parent)
    two.device("pi")
    eventually(
        lambda: place.exists() and place.read_bytes().split(b",")[0] != number.split(b",")[0], "another vote"
    )
    eventually(lambda: voting(two), "a node voting again")

    two.stratoswarm_ok("cluster", "members", "remove", "pi", "--yes")
    eventually(lambda: not place.parent.exists(), "its files being gone")
    seat(two, "spare")


def test_a_device_votes_in_place_of_the_node_that_it_replaces(two: Three) -> None:
    def voters() -> list[str]:
        found = (two.asked(two.leader(), "/v1/coordinators") or {}).get("items", ())
        return [one["name"] for one in found if one["part"] == "only-votes" and one["answers"]]

    name = "spare"
    seat(two, name)
    old = next(one for one in reversed(two.running) if one.log.stem == name)
    two.device("heir", token=two.token("--replace", name))
    assert old.process.wait(timeout=30) == Exit.REFUSED
    eventually(lambda: voting(two) and voters() == [name], "the new device voting")


def test_a_coordinator_that_comes_after_the_node_goes_on_with_it(tmp_path: Path) -> None:
    """The node was told of nothing new for a while, without need, and the newcomer has only what is new."""
    with three(tmp_path, early=["pi"], late=("two", "three")) as group:
        group.stratoswarm_ok("cluster", "members", "add", "-q")
        group.stratoswarm_ok("cluster", "members", "add", "pi", "--votes-only")
        for number in range(5):
            group.stratoswarm_ok("nodes", "label", "pi", f"count={number}")
        group.add("two")
        eventually(lambda: voting(group), "both and the node voting")
        group.members["one"].kill()
        group.leader("one")
        group.stratoswarm_ok("nodes", "label", "pi", "count=last")

        # Another one that comes meanwhile holds up nobody.
        group.add("three", by="two")
        group.cluster_dir = group.places["two"]
        for number in range(10):
            group.stratoswarm_ok("nodes", "label", "pi", f"count={number}")
            time.sleep(0.2)


def certificate(directory: Path, addresses: Sequence[str]) -> dict[str, str]:
    """Return settings with a certificate that an owner brings, and that this machine's programs trust."""
    key, now = ec.generate_private_key(ec.SECP256R1()), dt.datetime.now(dt.UTC)
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "the owner's")])
    made = (
        x509.CertificateBuilder()
        .subject_name(name)
        .issuer_name(name)
        .public_key(key.public_key())
        .serial_number(1)
        .not_valid_before(now - dt.timedelta(days=1))
        .not_valid_after(now + dt.timedelta(days=1))
        .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
        .add_extension(
            x509.SubjectAlternativeName([x509.IPAddress(ipaddress.ip_address(one)) for one in addresses]),
            critical=False,
        )
        .sign(key, SHA256())
    )
    files = directory / "owner.pem", directory / "owner.key"
    files[0].write_bytes(made.public_bytes(Encoding.PEM))
    files[1].write_bytes(key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()))
    paths = map(str, files)
    return {
        **dict(zip(("STRATOSWARM_API_CERT", "STRATOSWARM_API_KEY"), paths, strict=True)),
        "SSL_CERT_FILE": str(files[0]),
    }


@pytest.mark.netns
def test_a_node_on_a_machine_of_its_own_votes_by_itself(tmp_path: Path) -> None:
    """The coordinators show everybody a certificate of their owner, and know each other all the same."""
    with Network() as net:
        hosts = [net.host(name) for name in ("one", "two")]
        env = certificate(tmp_path, [host.address for host in hosts])
        with three(tmp_path, hosts, early=[], names=("one", "two"), **env) as two:
            nodes = {name: net.host(name) for name in ("pi", "spare")}
            for name, host in nodes.items():
                two.cluster_dir = two.places["one"]
                two.device(name, token=two.token(), host=host)
                two.wait_state(name, "ready")
            eventually(lambda: voting(two), "a node voting")
            for host in hosts:
                nodes["pi"].mute(host)
            eventually(lambda: not voting(two), "the node being missed that is not heard")
            for host in hosts:
                nodes["pi"].unmute(host)
            eventually(lambda: voting(two), "the node voting again")

            first = two.leader()
            hosts[two.names.index(first)].unplug()
            two.leader(first)
            two.wait_state("pi", "ready")
            hosts[two.names.index(first)].plug()
            eventually(lambda: voting(two), "all of them voting")

            # Its router gave it another address meanwhile.
            second = next(name for name in two.names if name != two.leader())
            two.members[second].kill()
            two.hosts[second].move("10.77.0.99")
            two.run(second)
            eventually(lambda: voting(two), "all of them voting")
