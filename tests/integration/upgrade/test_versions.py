"""Released versions beside today's: a cluster is never updated in one moment."""

from __future__ import annotations

import json
import shutil
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest

from tests.fakes.metadata_services import MetadataStandIn
from tests.integration.data.test_moves import DIARY, nodes
from tests.integration.harness import TODAY, Programs, eventually
from tests.integration.hostile import seen_off
from tests.integration.kubectl import VERSIONS, Kubectl, program
from tests.integration.released import FAKETIME, RELEASES, Dated, programs
from tests.integration.three import Three

pytestmark = pytest.mark.timeout(240)

#: Later than any certificate of a node is renewed.
HALF_A_DAY_S = 15 * 3600

_LISTS = [("nodes", "ls"), ("ps",), ("cluster", "token", "ls"), ("audit",)]
_TELLING = ("name", "action", "allow")


@pytest.fixture(scope="module", params=RELEASES)
def released(request: pytest.FixtureRequest) -> Programs:
    return programs(request.param)


def with_release(*commits: str) -> pytest.MarkDecorator:
    """Run a test with some releases only, where others would show nothing new."""
    return pytest.mark.parametrize("released", commits, indirect=True)


@pytest.fixture
def world(tmp_path: Path) -> Iterator[Dated]:
    with seen_off(Dated(tmp_path)) as made:
        yield made


def restart_coordinator(world: Dated) -> None:
    assert world.coordinator is not None
    assert world.coordinator.stop() == 0
    world.start_coordinator()


def assignments(world: Dated, workload: str) -> list[tuple[str, int]]:
    """Return what runs of a workload, and how often each was started again."""
    found = world.workload(workload)["assignments"]
    return [(one["assignment_id"], one["restarts"]) for one in found if one["state"] == "running"]


def works(world: Dated, workload: str) -> None:
    """Run a process on a node that is there, read what it says, and let it run on."""
    words = ("run", "--name", workload, "--restart", "always", "-d")
    world.stratoswarm_ok(*words, "--", "sh", "-c", "echo up; sleep 86400")
    eventually(lambda: assignments(world, workload), f"{workload} running")
    eventually(lambda: "up" in world.stratoswarm_ok("logs", workload), f"the output of {workload}")


def listed(world: Dated) -> list[object]:
    """Return the first column of each table, the fields of its JSON, and what names each item there."""
    tables = [world.stratoswarm_ok(*words).splitlines() for words in _LISTS]
    found = [world.view(*words) for words in _LISTS]
    items = [[next(one[key] for key in _TELLING if key in one) for one in view["items"]] for view in found]
    return [
        [[line.split()[0] for line in table] for table in tables],
        [sorted(view) for view in found],
        items,
    ]


@pytest.mark.parametrize("newer", ["coordinator", "agent"])
@pytest.mark.core
def test_a_released_version_and_todays_do_all_their_work_together(
    world: Dated, released: Programs, newer: str
) -> None:
    world.of_cluster, world.of_devices = (TODAY, released) if newer == "coordinator" else (released, TODAY)
    world.start_coordinator()
    agent = world.device("pi", token=world.token())
    before = world.wait_state("pi", "ready")["certificate_serial"]
    works(world, "steady")
    assert agent.stop() == 0
    world.wait_state("pi", "suspect")
    world.device("pi")
    world.wait_state("pi", "ready")
    running = eventually(lambda: assignments(world, "steady"), "the work being started again")
    with_its_own = listed(world)
    world.of_cluster, world.of_devices = world.of_devices, world.of_cluster
    assert listed(world) == with_its_own, "the other version's commands list something else"
    world.of_cluster, world.of_devices = world.of_devices, world.of_cluster
    if FAKETIME is not None:
        world.ahead_s = HALF_A_DAY_S
    restart_coordinator(world)
    world.wait_state("pi", "ready")
    if FAKETIME is not None:
        eventually(lambda: world.node("pi")["certificate_serial"] != before, "the certificate being renewed")  # type: ignore[index]
    assert assignments(world, "steady") == running
    world.stratoswarm_ok("stop", "steady")
    eventually(lambda: world.workload("steady").get("state") == "stopped", "the work being stopped")
    left = world.swarmlet("leave", "--data-dir", str(world.directory / "pi"))
    assert left.returncode == 0, left.stderr
    eventually(lambda: world.ask("/v1/nodes")["items"] == [], "the node being removed")


def test_a_released_agent_joins_with_an_ephemeral_token(world: Dated, released: Programs) -> None:
    world.start_coordinator()
    world.of_devices = released
    world.device("old", token=world.token("--ephemeral"))
    (node,) = eventually(lambda: world.ask("/v1/nodes")["items"], "the join")
    assert node["name"].startswith("old-")
    world.wait_state(node["name"], "ready")


@with_release("32b09f17")
def test_a_released_coordinator_makes_no_ordinary_token_in_place_of_an_ephemeral_one(
    world: Dated, released: Programs
) -> None:
    world.of_cluster = released
    world.start_coordinator()
    world.of_cluster = TODAY
    done = world.stratoswarm("cluster", "create-join-token", "--ephemeral")
    assert (done.returncode, done.stdout) == (2, ""), done.stderr


@with_release("c0fc4cf")  # the packets of later ones are the same
def test_released_and_todays_members_probe_each_other_by_gossip(world: Dated, released: Programs) -> None:
    world.start_coordinator()
    world.device("new", token=world.token())
    world.of_devices = released
    world.device("old", token=world.token())

    def probed(name: str, other: str) -> bool:
        asked = world.stratoswarm("nodes", "rtt", name, other, "-o", "json")
        return bool(asked.stdout) and json.loads(asked.stdout).get("rtt_ms") is not None

    for name, other in (("new", "old"), ("old", "new")):
        eventually(partial(probed, name, other), f"{name} being answered by {other}", 60)


@with_release("c0fc4cf")  # the way back, below, begins with the same steps
@pytest.mark.parametrize("order", ["coordinator first", "agent first"])
def test_a_cluster_is_updated_under_running_work_one_side_after_the_other(
    world: Dated, released: Programs, order: str
) -> None:
    world.of_cluster = world.of_devices = released
    world.start_coordinator()
    agent = world.device("pi", token=world.token())
    world.wait_state("pi", "ready")
    works(world, "before")

    def update_coordinator() -> None:
        ran = assignments(world, "before")
        world.of_cluster = TODAY
        # The new commands ask the old coordinator until that is started again.
        assert assignments(world, "before") == ran
        restart_coordinator(world)
        world.wait_state("pi", "ready")
        assert assignments(world, "before") == ran

    def update_agent() -> None:
        world.of_devices = TODAY
        assert agent.stop() == 0
        world.wait_state("pi", "suspect")
        world.device("pi")
        world.wait_state("pi", "ready")
        eventually(lambda: assignments(world, "before"), "the work being started again")

    steps = [update_coordinator, update_agent]
    for step in steps if order == "coordinator first" else reversed(steps):
        step()
        works(world, f"after-{step.__name__.replace('_', '-')}")


def test_an_update_is_taken_back_by_the_copy_that_was_made_before_it(
    world: Dated, released: Programs
) -> None:
    """``docs/operate/upgrade.md``: a database that a newer version opened is no longer for the older one."""
    world.of_cluster = world.of_devices = released
    world.start_coordinator()
    agent = world.device("pi", token=world.token())
    world.wait_state("pi", "ready")
    works(world, "before")
    ran = assignments(world, "before")
    assert world.coordinator is not None
    assert world.coordinator.stop() == 0
    copy = world.directory / "copy"
    shutil.copytree(world.cluster_dir, copy, ignore=shutil.ignore_patterns("*.sock"))
    world.of_cluster = world.of_devices = TODAY
    world.start_coordinator()
    world.wait_state("pi", "ready")
    assert assignments(world, "before") == ran
    assert agent.stop() == 0
    world.wait_state("pi", "suspect")
    agent = world.device("pi")
    world.wait_state("pi", "ready")
    works(world, "after")
    assert world.coordinator.stop() == 0
    assert agent.stop() == 0
    shutil.rmtree(world.cluster_dir)
    copy.rename(world.cluster_dir)
    world.of_cluster = world.of_devices = released
    world.start_coordinator()
    world.device("pi")
    world.wait_state("pi", "ready")
    eventually(lambda: assignments(world, "before"), "the work of before going on")
    assert [one["name"] for one in world.view("ps", "--all")["items"]] == ["before"]


@with_release("83b5fb21", "32b09f17", "75a9d9a9")  # c0fc4cf has a single coordinator
def test_several_coordinators_are_updated_one_after_the_other(tmp_path: Path, released: Programs) -> None:
    """``docs/operate/upgrade.md``: the one that leads comes last, and the cluster decides all the while."""
    with seen_off(Three(tmp_path)) as group:
        group.of_cluster = released
        group.begin((), ())
        group.settle()
        leads = group.leader()
        group.of_cluster = TODAY
        for name in sorted(group.names, key=leads.__eq__):
            assert group.members[name].stop() == 0
            group.leader(name)
            group.token()
            group.settle()
        assert len(group.heads()) == 1


@with_release("83b5fb21")
def test_kubectl_stores_objects_once_no_coordinator_is_older(tmp_path: Path, released: Programs) -> None:
    kubectl = Kubectl(program(VERSIONS[-1]), tmp_path / "kubeconfig")
    with seen_off(Three(tmp_path)) as group:
        group.of_cluster = released
        group.begin((), ())
        group.settle()
        group.of_cluster = TODAY
        for name in group.names:
            assert group.members[name].stop() == 0
            group.settle()
            if name == "one":
                if group.leader() != name:
                    group.stratoswarm_ok("cluster", "members", "handover", group.named(name))
                group.stratoswarm_ok(
                    "kubeconfig", "--file", str(kubectl.config), "--address", group.api(name)
                )
                assert "SWL-736" in kubectl.run("create", "configmap", "page").stderr
        kubectl("create", "configmap", "page")
        leader = group.leader()
        assert group.members[leader].stop() == 0
        group.leader(leader)
        group.settle()
        assert "page" in kubectl("get", "configmaps")
        assert len(group.heads()) == 1


@with_release("32b09f17")
def test_only_a_coordinator_that_is_older_keeps_values_from_being_sealed(
    tmp_path: Path, released: Programs
) -> None:
    def deploy(app: str) -> tuple[str, bool, bool]:
        """Return the warnings, and whether the database has the value and the workload a single file."""
        folder, value = tmp_path / app, f"made-up-value-of-{app}"
        folder.mkdir()
        (folder / "users.db").touch()
        web = {"image": "web", "command": ["serve", value], "environment": {"PASS": value}}
        services = {app: web | {"volumes": ["./users.db:/users.db"]}}
        (folder / "compose.yaml").write_text(json.dumps({"services": services}))
        done = group.stratoswarm("deploy", str(folder), "--detach")
        assert done.returncode == 0, done.stderr
        stored = b"".join(file.read_bytes() for file in group.cluster_dir.glob("cluster.db*"))
        return done.stderr, value.encode() in stored, bool(group.workload(app)["spec"].get("volumes"))

    def update(name: str) -> None:
        assert group.members[name].stop() == 0
        group.settle()

    with seen_off(Three(tmp_path)) as group:
        group.of_cluster = released
        group.begin((), ())
        group.settle()
        group.of_cluster = TODAY
        update("one")
        group.hand_over("one")
        said, *found = deploy("mixed")
        assert found == [True, False]
        assert "commands of mixed contain values of variables" in said
        assert "changes that mixed makes to /users.db are lost" in said

        # The older ones drop a cloud's facts, and must count the record: revisions of objects follow from it.
        with MetadataStandIn("hetzner") as service:
            agent = group.device("cloudy", token=group.token(), **service.env)
            eventually(lambda: "cloud.zone" in group.wait_state("cloudy", "ready")["labels"], "the facts")
        assert agent.stop() == 0
        eventually(lambda: len(group.lengths()) == 1, "logs of one length")

        update("two")
        update("three")
        # After a power cut that one does not survive, the others have never heard of its version.
        for name in group.names:
            group.members[name].kill()
        group.run("one")
        group.run("two")
        group.leader("three")
        said, *found = deploy("alike")
        assert found == [False, True]
        assert "too old" not in said


@with_release("83b5fb21")
def test_manifests_are_deployed_to_a_coordinator_that_stores_no_objects(
    world: Dated, released: Programs, tmp_path: Path
) -> None:
    world.of_cluster = released
    world.start_coordinator()
    world.of_cluster = TODAY
    pod = {"containers": [{"name": "main", "image": "web"}]}
    manifest = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "web"}, "spec": pod}
    deploy = ("deploy", str(tmp_path / "web.json"), "-n", "shop", "--detach")
    (tmp_path / "web.json").write_text(json.dumps(manifest))
    assert "update the coordinator first" in world.stratoswarm(*deploy).stderr  # for the pod's host name

    pod |= {"runtimeClassName": "swarmlet-process"}
    pod["containers"][0]["args"] = ["sleep", "600"]
    (tmp_path / "web.json").write_text(json.dumps(manifest))
    assert "create" in world.stratoswarm_ok(*deploy)
    assert world.stratoswarm_ok("stop", "--app", "shop") == "web\n"


@with_release("32b09f17")
def test_volumes_move_to_a_released_agent_and_back_and_their_originals_stay(
    world: Dated, released: Programs, tmp_path: Path
) -> None:
    def index(node: str) -> Path:
        return next(tmp_path.glob(f"{node}/volumes/*/db.0.data/data")) / "index"

    world.start_coordinator()
    nodes(world, "new")
    (tmp_path / "db.yaml").write_text(DIARY)
    world.stratoswarm_ok("deploy", str(tmp_path / "db.yaml"))
    with index("new").open("wb") as file:
        file.seek(3_000_000)
        file.write(b"between holes")
        file.truncate(5_000_000)
    content = index("new").read_bytes()
    world.of_devices = released
    nodes(world, "old")
    for source, target in (("new", "old"), ("old", "new")):
        moved = world.stratoswarm("migrate", "db", "--to", target)
        assert (moved.returncode, "old is too old to copy extended" in moved.stderr) == (0, True), (
            moved.stderr
        )
        assert index(source).read_bytes() == index(target).read_bytes() == content
        world.stratoswarm_ok(
            *moved.stderr.partition("until you run:  stratoswarm ")[2].splitlines()[0].split(), "--yes"
        )
        backup = world.stratoswarm("volume", "backup", "db", f"{tmp_path}/{target}.tar")
        assert (backup.returncode, "too old" in backup.stderr) == (0, target == "old")
