"""Data of each stored format since the first release opens whole (``tests/released``)."""

from __future__ import annotations

import asyncio
import contextlib
import shutil
import tarfile
from collections.abc import Callable
from pathlib import Path
from types import SimpleNamespace

import msgspec
import pytest

from swarmlet.agent.voting.log import VOTES, Log
from swarmlet.client.recovery_sheet import keys_in
from swarmlet.clock import SystemClock
from swarmlet.coordinator.apps.operations import OperationKind, Plan
from swarmlet.coordinator.authority import api_authority
from swarmlet.coordinator.authority.api_authority import ApiAuthority
from swarmlet.coordinator.authority.keys import Keys
from swarmlet.coordinator.authority.restores import read_restores
from swarmlet.coordinator.backups.restore import restore_backup
from swarmlet.coordinator.control.deployments import editing
from swarmlet.coordinator.control.deployments.file_marks import mark_of
from swarmlet.coordinator.control.operations import find_module
from swarmlet.coordinator.control.restores import exchange
from swarmlet.coordinator.group.group_store import open_group
from swarmlet.coordinator.host import api_address
from swarmlet.coordinator.host.exit_reason import read_end
from swarmlet.coordinator.host.own_address import OwnAddress
from swarmlet.coordinator.host.reach import describe_reach
from swarmlet.coordinator.host.record_file import RecordFile
from swarmlet.coordinator.image_supply.mirror import Mirror
from swarmlet.coordinator.kube.records import opened
from swarmlet.coordinator.mesh.event_recorder import EventRecording
from swarmlet.coordinator.mesh.node_events import Happenings
from swarmlet.coordinator.nodes.history_recorder import HistoryFiles, records
from swarmlet.coordinator.sealing.environment import whole_spec
from swarmlet.coordinator.state.service_history import Measured, Saved, ServiceHistory
from swarmlet.coordinator.store import node_updates, objects, queries, version_history
from swarmlet.coordinator.store.apply.dispatch import encode_for_log
from swarmlet.coordinator.store.dismissals import dismissals
from swarmlet.coordinator.store.pasted_files import pasted
from swarmlet.coordinator.store.receivers import notices, receivers
from swarmlet.coordinator.store.replicated_writer import Listener, Role
from swarmlet.coordinator.store.results import Snapshot
from swarmlet.coordinator.store.sqlite import Store
from swarmlet.coordinator.store.work_commands import AdoptApps, Deploy
from swarmlet.coordinator.transfers.moves import MovePlan
from swarmlet.identity.store import Vault
from swarmlet.link.network_messages import Backend, Member, NodePort, Route
from swarmlet.mesh.removals import FILE, Removals
from swarmlet.model.coordinators import CoordinatorRecord, VoterRecord
from swarmlet.model.membership import NodeState
from swarmlet.model.node_updates import Stage
from swarmlet.model.people import Granted, PrincipalKind, Proof
from swarmlet.model.profile import Profile
from swarmlet.model.rollout import Phase
from swarmlet.model.spec import Access, Port
from swarmlet.model.workload import WorkloadSpec
from swarmlet.system.restore_copy import displacement
from swarmlet.tokens.access import read_token
from swarmlet.transfer.backup_folder import prune
from swarmlet.workloads.containers.images.fetched_images import FetchedImages
from swarmlet.workloads.containers.images.local_layers import PlainLayers
from swarmlet.workloads.lifecycle.fallback import Begun
from swarmlet.workloads.network.table import Table
from swarmlet.workloads.persistence.journal import Journal
from swarmlet.workloads.persistence.sealed_secrets import Sealed
from swarmlet.workloads.persistence.verified_backups import VerifiedBackups
from swarmlet.workloads.persistence.volume_notes import About, Notes
from swarmlet.workloads.resources.single_files import Note, read_note
from tests import trees
from tests.fakes.history import Bench

RELEASED = Path(__file__).parents[1] / "released"
SAMPLE = RELEASED / "store-3.tar.gz"


@pytest.fixture
def sample(tmp_path: Path) -> Path:
    with tarfile.open(SAMPLE) as archive:
        trees.unpack(archive, tmp_path)
    return tmp_path


def test_a_backup_of_form_1_with_a_database_of_format_3_is_restored(sample: Path) -> None:
    async def look():
        async with await Store.open(sample / "cluster/cluster.db", SystemClock()) as store:
            return await store.read(queries.snapshot)

    done = restore_backup(str(sample / "backup.tar"), sample / "cluster", lambda: b"a made-up sample")
    assert done.manifest.cluster_name == "sample"
    found = asyncio.run(look())
    assert [(one.name, one.state, one.labels) for one in found.nodes] == [
        ("keeper", NodeState.READY, {"zone": "garden"})
    ]
    assert len(found.denied) == 1  # of the node that was removed
    assert [one.spec.name for one in found.workloads] == ["steady"]


def restored(sample: str, place: Path, query: Callable = queries.snapshot):
    """Return what is in the backup of a sample, restored to ``place / "cluster"``."""

    async def look():
        async with await Store.open(place / "cluster/cluster.db", SystemClock()) as store:
            return await store.read(query)

    with tarfile.open(RELEASED / f"{sample}.tar.gz") as archive:
        trees.unpack(archive, place)
    restore_backup(str(place / "backup.tar"), place / "cluster", lambda: b"a made-up sample")
    return asyncio.run(look())


def test_what_a_database_of_format_4_counts_is_known(tmp_path: Path) -> None:
    (refused,) = restored("store-4", tmp_path).tried
    assert (refused.times, refused.seen) == (3, "127.0.0.1")


def test_the_sealed_environment_in_a_database_of_format_5_opens(tmp_path: Path) -> None:
    (lamp,) = restored("store-5", tmp_path).workloads
    assert whole_spec(Keys.open(tmp_path / "cluster").data, lamp).env == {
        "COLOUR": "sample-green",
        "EMPTY": "",
    }


def test_a_database_of_format_6_knows_which_version_failed_and_which_runs(tmp_path: Path) -> None:
    snapshot = restored("store-6", tmp_path)
    (lamp,), failed = snapshot.workloads, snapshot.versions[-1]
    assert (lamp.version, lamp.wanted, lamp.rollout.phase, lamp.rollout.failed) == (1, 2, Phase.SETTLED, 2)
    assert "exit code 3" in lamp.rollout.reason
    assert (failed.version, failed.spec.command) == (2, ("sh", "-c", "exit 3"))
    assert {one.version for one in snapshot.assignments} == {1, 2}
    assert whole_spec(Keys.open(tmp_path / "cluster").data, failed).env == {"COLOUR": "sample-blue"}


def test_a_database_of_format_7_has_what_an_image_was_and_is(tmp_path: Path) -> None:
    now, before = restored("store-7", tmp_path, queries.images)
    assert (now.name, now.current, now.platforms, now.used_by) == ("lamp", True, ("linux/arm64",), ())
    assert (before.name, before.current, before.used_by) == ("lamp", False, ("lamp",))
    assert before.content[before.digest] == before.size


def test_a_database_of_format_9_has_what_a_secret_was_and_is(tmp_path: Path) -> None:
    now, before = restored("store-9", tmp_path, queries.secrets)
    assert ((now.name, now.used_by), (before.name, before.used_by)) == (("colour", ()), ("colour", ("lamp",)))
    keys = Keys.open(tmp_path / "cluster").data
    values = [keys.unseal(one.value, "secret", "colour") for one in (now, before)]
    assert values == [b"sample-blue\n", b"sample-green"]


def test_a_database_of_format_10_knows_who_may_use_the_cluster_from_other_machines(tmp_path: Path) -> None:
    snapshot = restored("store-10", tmp_path)
    ana, robot = snapshot.people
    assert (ana.name, ana.kind, ana.role, ana.exec) == ("ana", PrincipalKind.PERSON, Granted.OPERATOR, True)
    assert (robot.name, robot.kind, robot.role, robot.exec) == (
        "ci",
        PrincipalKind.ROBOT,
        Granted.VIEWER,
        False,
    )
    assert [one.proof for one in (*ana.credentials, *robot.credentials)] == [Proof.INVITATION, Proof.TOKEN]
    token = "swarm_api_630dcd2966c4_AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8"
    assert robot.credentials[0].digest == read_token(token)
    assert snapshot.api_authority is not None
    certificate, sealed = snapshot.api_authority
    key = Keys.open(tmp_path / "cluster").data.unseal(sealed, "api-authority")
    assert api_authority.leaf(ApiAuthority(certificate, key), ["192.0.2.1"], 1_800_000_000_000)


def from_the_log(sample: str, place: Path) -> tuple[Snapshot, CoordinatorRecord, tuple[VoterRecord, ...]]:
    """Open a coordinator that has a log with others, and return what is in its database then."""

    async def look():
        serves = asyncio.Event()
        loop = asyncio.get_running_loop()

        def role(now: Role) -> None:
            if now.serves:
                loop.call_soon_threadsafe(serves.set)

        listener = Listener(role, *[lambda *_: None] * 4)
        opened = await open_group(place, SystemClock(), Keys.open(place).data, listener)
        async with opened.store as store:
            async with asyncio.timeout(60):
                await serves.wait()
            return (
                await store.read(queries.snapshot),
                (await store.read(queries.coordinators))[0],
                await store.read(queries.voters),
            )

    with tarfile.open(RELEASED / f"{sample}.tar.gz") as archive:
        trees.unpack(archive, place)
    return asyncio.run(look())


def test_a_database_of_format_11_goes_on_from_the_log_that_coordinators_keep_together(tmp_path: Path) -> None:
    # The database beside the log is older than all that is asked for here.
    snapshot, coordinator, voters = from_the_log("store-11", tmp_path)
    assert voters == ()
    assert (coordinator.name, coordinator.api) == ("first", "127.0.0.1:23912")
    ana = snapshot.people[0]
    assert (ana.name, ana.role, ana.scope) == ("ana", Granted.OPERATOR, "room=lab")
    assert [(one.spec.name, one.spec.command) for one in snapshot.workloads] == [("lamp", ("sleep", "1000"))]


def test_a_database_of_format_12_knows_which_node_votes(tmp_path: Path) -> None:
    snapshot, _, (voter,) = from_the_log("store-12", tmp_path)
    assert (voter.number, voter.asked) == (4242, True)
    assert [one.name for one in snapshot.nodes if one.node_uid == voter.node_uid] == ["lamp"]


def test_a_database_of_format_13_knows_which_node_halted_an_update(tmp_path: Path) -> None:
    update, steps = restored(
        "store-13", tmp_path, lambda db: (node_updates.update(db), node_updates.steps(db))
    )
    assert (update.version, update.request.where, update.request.wave) == ("9.0.0", ("name==shop-*",), 5)
    assert [(step.stage, step.wave) for step in steps.values()] == [(Stage.FAILED, 1)]
    assert (tmp_path / "cluster/content" / update.releases[0].sha256).read_bytes() == b"the new agent"


def test_a_database_of_format_14_knows_what_a_token_gives(tmp_path: Path) -> None:
    (token, _), (node,) = restored("store-14", tmp_path, lambda db: (queries.tokens(db), queries.nodes(db)))
    assert (token.labels, token.replaces) == ({"zone": "south"}, node.node_uid)
    assert (node.name, node.labels) == ("station", {"role": "till"})


def test_a_database_of_format_15_has_what_kubectl_applied(tmp_path: Path) -> None:
    stored = restored("store-15", tmp_path, objects.objects)
    page, web = (opened(Keys.open(tmp_path / "cluster").data, item) for item in stored)
    assert [(item.kind, item.name) for item in stored] == [("ConfigMap", "page"), ("Deployment", "web")]
    assert page.manifest["data"] == {"colour": "sample-green"}
    assert (web.generation, web.waits) == (2, ("the Secret password is missing",))


def test_a_database_of_format_16_has_the_copy_of_a_variable_and_a_secret_to_read_back(tmp_path: Path) -> None:
    (lamp,), stored, (secret,) = restored(
        "store-16", tmp_path, lambda db: (queries.workloads(db), objects.objects(db), queries.secrets(db))
    )
    keys = Keys.open(tmp_path / "cluster").data
    assert "sample-green" not in lamp.spec.command[-1]
    assert whole_spec(keys, lamp).command[-1] == "--colour=sample-green"
    assert opened(keys, stored[-1]).readable == {"key": secret.version}


def test_a_database_of_format_19_has_a_receiver_versions_and_a_pasted_file(tmp_path: Path) -> None:
    def read(db):
        (row,) = queries.workloads(db)
        return (
            receivers(db),
            notices(db),
            version_history.of_workload(db, row.workload_id),
            pasted(db, "/shop"),
        )

    (receiver,), told, (first, second), text = restored("store-19", tmp_path, read)
    keys = Keys.open(tmp_path / "cluster").data
    assert keys.unseal(receiver.value, "receiver", "phone").endswith(b"/sample")
    assert [notice.summary for notice in told.values()] == ["The update of shop failed"]
    assert (whole_spec(keys, first.record).env, "exit code 3" in second.failure) == ({"WORD": "one"}, True)
    assert b"# a comment" in keys.unseal(text.value, "pasted-file", "/shop")
    assert str(api_address.remembered(tmp_path)) == "127.0.0.1:17947"
    (file,) = HistoryFiles(tmp_path / "history").paths()
    assert [*records(file.read_bytes())] == [
        (1_800_000_000, {bytes(15) + b"\1": (100, 200, 1400, 40000, 9000)})
    ]


def test_a_database_of_format_20_has_the_cause_and_the_exits_of_a_replica(tmp_path: Path) -> None:
    (replica,) = restored("store-20", tmp_path).assignments
    assert (replica.cause.kind, replica.exits.exit_code, replica.exits.cause.kind) == ("exited", 3, "exited")
    assert replica.exits.is_loop(replica.exits.at_ms)


def test_a_database_of_format_21_has_the_domain_of_the_dashboard(tmp_path: Path) -> None:
    assert restored("store-21", tmp_path).cluster.dashboard == "dash.lan"


def test_a_database_of_format_22_has_the_clients_of_a_port_and_the_mark_of_a_restore(tmp_path: Path) -> None:
    (web,) = restored("store-22", tmp_path).workloads
    assert (web.spec.ports[0].visitors, web.spec.guarded, web.spec.cloud_metadata) == (
        ("192.0.2.0/24",),
        True,
        True,
    )
    assert web.rollout.restored.version == 1
    again = restore_backup(str(tmp_path / "backup.tar"), tmp_path / "again", lambda: b"a made-up sample")
    assert again.manifest.names == ("cluster.example.com",)


def test_a_database_of_format_23_has_an_app_with_its_source_revisions_and_done_job(tmp_path: Path) -> None:
    found = restored("store-23", tmp_path)
    (app,), (instance,) = found.apps, found.instances
    assert (app.name, app.names) == ("shop", {"web": "web", "store": "db", "seed": "seed"})
    assert app.source.repository == "git.example.com/team/shop"
    assert instance.workloads == {
        row.spec.own_name: row.workload_id for row in found.workloads if not row.stopping
    }
    assert {row.instance for row in found.workloads} == {instance.instance_id}
    assert [bool(one.failure) for one in app.revisions] == [False, False, True]
    assert (instance.target.services, app.previous.revision) == ({"web": 1, "seed": 1, "store": 2}, 1)
    assert instance.done == {"seed": instance.workloads["seed"]}
    assert [(one.kind, one.read_view().restored, one.holds) for one in found.operations] == [
        ("restore", "shop", None)
    ]
    assert {one.key[1:]: one.has_succeeded for one in found.definitions} == {
        ("web", 1): False, ("db", 1): False, ("seed", 1): True, ("store", 2): False, ("web", 3): False,
    }  # fmt: skip


def test_a_database_of_format_24_has_a_fleet_with_its_devices_and_their_values(tmp_path: Path) -> None:
    found = restored("store-24", tmp_path)
    (app,), nodes = found.apps, {one.node_uid: one for one in found.nodes}
    devices = {nodes[one.device.node_uid].name: one.device for one in found.instances if one.device}
    assert (app.fleet.settings.variables, app.fleet.current.revision) == (("STORE",), 2)
    assert (devices["s1"].pin.revision, devices["s2"].failures[0].culprit) == (1, "web")
    assert (devices["s3"].attempt.is_open, len(devices["s3"].exchange.starts)) == (True, 1)
    assert [(*one.values.variables, *one.values.secrets) for one in found.nodes if one.name == "s1"] == [
        ("STORE", "key")
    ]
    assert sorted(row.fleet_role for row in found.workloads) == ["device"] * 6 + ["pattern"] * 2


def test_a_node_keeps_the_way_back_from_a_switch() -> None:
    (begun,) = msgspec.msgpack.decode(
        (RELEASED / "switches-1.bin").read_bytes(), type=dict[str, Begun]
    ).values()
    assert (begun.is_armed, [one.spec.own_name for one in begun.earlier]) == (True, ["web"])


@pytest.mark.parametrize("sample", [f"store-{number}" for number in (3, 4, 6, 7, 9, 10, *range(13, 23))])
def test_the_apps_of_each_earlier_format_are_adopted_and_no_workload_changes(sample, tmp_path: Path) -> None:
    before = restored(sample, tmp_path)
    with contextlib.closing(Bench(tmp_path / "cluster/cluster.db")) as store:
        assert store.do(AdoptApps(at_ms=1, actor="coordinator")).changed
        after = queries.snapshot(store.db)
    assert (after.workloads, after.assignments, after.generations) == (
        before.workloads,
        before.assignments,
        before.generations,
    )
    assert {app.name for app in after.apps} == {row.spec.app for row in before.workloads} - {""}
    latest = {key for instance in after.instances for key in instance.workloads.values()}
    assert latest >= {row.workload_id for row in before.workloads if row.spec.app and not row.stopping}
    defined = {one.key: one.record.spec for one in after.definitions}
    for row in (row for row in before.workloads if row.spec.app and not row.stopping):
        (instance,) = (one for one in after.instances if one.instance_id == row.instance)
        assert (
            defined[instance.app_id, row.spec.own_name, instance.versions[row.spec.own_name][row.version]]
            == row.spec
        )


def test_a_coordinator_remembers_its_names_for_its_backups(tmp_path: Path) -> None:
    shutil.copy(RELEASED / "reach-1.json", tmp_path / "reach.json")
    assert describe_reach(tmp_path).names == ("cluster.example.com",)


def test_a_coordinator_knows_its_last_address_after_a_restart(tmp_path: Path) -> None:
    (tmp_path / "address.json").write_bytes((RELEASED / "address-1.json").read_bytes())
    for endpoints in (["127.0.0.1:7946"], ["198.51.100.1:7946", "192.0.2.9:7946"]):
        assert OwnAddress(tmp_path).follow(endpoints, 5).previous == "192.0.2.7:7946"
    OwnAddress(tmp_path).follow(["192.0.2.11:7946"], 5)
    known = OwnAddress(tmp_path).follow(["192.0.2.11:7946"], 9)
    assert (known.previous, known.explains(60_000), known.explains(3_600_000)) == (
        "192.0.2.9:7946",
        True,
        False,
    )


def test_a_database_of_format_18_has_a_dismissed_problem(tmp_path: Path) -> None:
    ((symptom, dismissal),) = restored("store-18", tmp_path, dismissals).items()
    assert (symptom.split(":")[0], dismissal.actor) == ("work", "uid:0")


def test_a_database_of_format_17_has_an_ephemeral_node_whose_identity_keeps_its_token(tmp_path: Path) -> None:
    (token,), (node,) = restored("store-17", tmp_path, lambda db: (queries.tokens(db), queries.nodes(db)))
    assert (token.uses, token.max_uses, token.remove_after_s, len(token.nodes)) == (1, 3, 300, 2)
    assert node.ephemeral
    vault = Vault(str(tmp_path / "node"))
    credentials, kept = vault.load(), vault.kept_token()
    assert credentials is not None
    assert credentials.memory.is_ephemeral
    assert credentials.memory.birth is not None
    assert kept is not None
    assert credentials.memory.birth.jti.hex() == kept.claims[3].hex() == token.jti


def test_a_node_that_votes_goes_on_from_what_it_kept(tmp_path: Path) -> None:
    with tarfile.open(RELEASED / "votes-1.tar.gz") as archive:
        trees.unpack(archive, tmp_path / VOTES)
    log = Log(str(tmp_path), 4905918799147000)
    log.open()
    assert log.member is not None
    log.turn()
    status = log.member.status()
    assert (status["term"], status["committed"]) >= (2, 11)
    log.close()

    another = Log(str(tmp_path), 7)
    another.open()
    assert another.member is None
    assert not (tmp_path / VOTES).exists()


def test_a_nodes_identity_and_the_journal_in_its_reserve_are_read(sample: Path) -> None:
    credentials = Vault(str(sample / "node")).load()
    assert credentials is not None
    assert credentials.memory.name == "keeper"
    state, trouble = Journal(str(sample / "node/journal")).load()
    assert trouble is None
    assert state.generation == 2  # the slots hold 1: the disk was full when this was written
    assert [one.assignment.spec.name for one in state.replicas] == ["steady"]


def test_an_encrypted_journal_opens_with_the_key_beside_it(tmp_path: Path) -> None:
    with tarfile.open(RELEASED / "journal-2.tar.gz") as archive:
        trees.unpack(archive, tmp_path)
    state, trouble = Journal(str(tmp_path / "journal"), Sealed(tmp_path / "secrets", lambda: None).key).load()
    assert trouble is None
    assert [one.assignment.spec.env for one in state.replicas] == [{"COLOUR": "sample-green"}]


def test_a_journal_opens_with_the_edits_behind_its_state(tmp_path: Path) -> None:
    with tarfile.open(RELEASED / "journal-3.tar.gz") as archive:
        trees.unpack(archive, tmp_path)
    state, trouble = Journal(str(tmp_path / "journal")).load()
    assert (trouble, state.generation, len(state.replicas)) == (None, 4, 204)


def test_the_removals_that_a_node_keeps_are_read(tmp_path: Path) -> None:
    stored = (RELEASED / "removals-1.bin").read_bytes()
    (tmp_path / FILE).parent.mkdir()
    (tmp_path / FILE).write_bytes(stored)
    assert Removals(str(tmp_path)).newest(0) == stored


def test_a_node_knows_its_names_ports_and_service_addresses() -> None:
    table = Table((RELEASED / "network-1.bin").read_bytes())
    backend = Backend("a", ports=((80, 8080),), replica=0, unready=True)
    routes = (
        Route("shop", "shop-db", (Backend("d"),), ("db", "sql"), ("db",), 5432, (5432, 9187)),
        Route(
            "shop", "api.ops.svc", (backend,), ("api.ops",),
            is_declared_only=True, cluster_ip="240.0.0.1", variables={"API_SERVICE_HOST": ""},
        ),
        Route("shop", "mail.shop.svc", (), ("mail",), external="example.com"),
    )  # fmt: skip
    member = Member("w", "shop", serves=True, barred=("h",), unready=True, service_links=True)
    assert table.members == {"w": member}
    assert table.routes == {"shop": {route.service: route for route in routes}}
    assert table.node_ports == {"w": [NodePort("w", Port(port=80, publish=8080, proxy_protocol=True))]}
    assert table.addresses == {"shop": {"shop-db": "10.89.0.254"}}


def test_a_node_knows_a_volume_by_the_file_that_lies_apart(tmp_path: Path) -> None:
    (tmp_path / "volumes-known/cluster").mkdir(parents=True)
    (tmp_path / "volumes-known/cluster/db.0.data").write_bytes(
        (RELEASED / "volumes-known-1.json").read_bytes()
    )
    about = About(1798200000000, "swarmlet-db.0.data-0a1b2c3d", held=False, backed_up_ms=1798100000000)
    assert Notes(tmp_path / "volumes/cluster").read() == {("db", 0, "data"): about}


def test_a_node_knows_which_images_it_has_fetched(tmp_path: Path) -> None:
    shutil.copytree(RELEASED / "fetched-images-1", tmp_path / "fetched-images")
    fetched = FetchedImages(None, str(tmp_path))
    assert (fetched.id_of("docker.io/library/web:1.1"), fetched.id_of("web:1.2")) == (
        f"sha256:{'ab' * 32}",
        "",
    )


def test_a_node_knows_its_rebuilt_layers_and_a_coordinator_its_fetched_images(tmp_path: Path) -> None:
    shutil.copy(RELEASED / "plain-layers-1.json", tmp_path / "plain-layers.json")
    assert PlainLayers(tmp_path).read() == {"ab" * 32: 82452480}
    mirror = Mirror(None, RELEASED / "mirrored-images-1.json")
    assert mirror.find("docker.io/library/nginx:1.27", "linux/arm64") == "ab" * 32


def test_a_new_leader_reads_the_plan_of_each_kind_of_operation() -> None:
    stored = (RELEASED / "operation-plans-1.bin").read_bytes()
    plans = msgspec.msgpack.decode(stored, type=dict[OperationKind, Plan])
    tasks = {
        kind: msgspec.msgpack.decode(one.task, type=find_module(kind).Task) for kind, one in plans.items()
    }
    assert tasks.keys() == {*OperationKind}
    assert tasks["back-up"].request.folder == tasks["restore-backup"].place.folder == "backups"
    assert tasks["deploy"].app == tasks["use-shared"].app == tasks["restore"].deployment.app == "shop"
    assert (tasks["recover"].apps, tasks["remove"].app) == (("shop",), "shop")
    move = msgspec.msgpack.decode(plans["move"].change, type=MovePlan)
    assert (move.moves, len(move.epochs)) == (tasks["move"].moves, 2)
    restore = msgspec.msgpack.decode(plans["restore"].change, type=exchange._Plan)
    assert ([*restore.owners], sorted(one.own_name for one in restore.specs)) == (
        ["volumes/db/0/data"],
        ["db", "web"],
    )


def test_a_node_knows_what_was_deployed_to_a_single_file() -> None:
    note = read_note((RELEASED / "deployed-1.json").read_bytes())
    assert note == Note(("ab" * 32,), Access(0o600, 1000, 1000), ("1000:1000",))


def test_a_coordinator_that_was_outranked_still_knows_by_whom(tmp_path: Path) -> None:
    restored("store-14", tmp_path)
    (tmp_path / "cluster/restores.json").write_bytes((RELEASED / "restores-1.json").read_bytes())
    known = read_restores(tmp_path / "cluster")
    assert (known.own.machine, known.outranked_by.machine) == ("cellar", "attic")


def test_a_node_knows_that_a_restore_displaced_it_until_it_leaves(tmp_path: Path) -> None:
    (tmp_path / "identity").mkdir(0o700)
    (tmp_path / "identity/copied").write_bytes((RELEASED / "copied-1.json").read_bytes())
    assert "restored on attic" in displacement(str(tmp_path), "ab" * 16).what
    Vault(str(tmp_path)).wipe()
    assert displacement(str(tmp_path), "ab" * 16) is None


def test_a_coordinator_that_ended_for_good_knows_why_while_it_has_its_database(tmp_path: Path) -> None:
    (tmp_path / "ended.json").write_bytes((RELEASED / "ended-1.json").read_bytes())
    assert read_end(tmp_path) is None
    (tmp_path / "cluster.db").touch()
    assert "restored on attic" in read_end(tmp_path).what


def test_a_saved_file_still_matches_the_workload_that_it_deployed() -> None:
    sample = msgspec.json.decode((RELEASED / "saved-file-1.json").read_bytes())
    saved, spec = (
        msgspec.convert(sample["saved"], editing.Saved),
        msgspec.convert(sample["spec"], WorkloadSpec),
    )
    assert (saved.source, saved.marks) == ("command", {"web": (mark_of(spec),)})


def test_a_deployment_with_history_is_read_whole() -> None:
    stored = (RELEASED / "deploy-history-1.bin").read_bytes()
    command = msgspec.msgpack.decode(stored, type=Deploy)
    assert (command.submit[0].history.previous.version, command.adjust[0].lasting) == (1, True)
    assert encode_for_log(command) == stored


def test_a_node_knows_that_it_was_removed_until_it_leaves(tmp_path: Path) -> None:
    (tmp_path / "identity").mkdir(0o700)
    (tmp_path / "identity/removed").write_bytes((RELEASED / "removed-1").read_bytes())
    vault = Vault(str(tmp_path))
    assert vault.was_removed
    vault.wipe()
    assert not Vault(str(tmp_path)).was_removed


def test_a_node_keeps_its_cloud_and_a_workload_its_spread() -> None:
    stored = (RELEASED / "cloud-1.json").read_bytes()
    profile, spec = msgspec.json.decode(stored, type=tuple[Profile, WorkloadSpec])
    assert (profile.cloud.zone, profile.cloud.interruptible) == ("eu-west-1b", True)
    assert (profile.cloud.notice, spec.spread_by) == ("AWS terminates this spot machine", ("site", "rack"))


def test_a_workload_keeps_its_standalone_python_and_its_lease() -> None:
    spec = msgspec.json.decode((RELEASED / "python-workload-1.json").read_bytes(), type=WorkloadSpec)
    (bundle,) = spec.packages
    assert (bundle.build.path, bundle.interpreter.abi) == ("cpython-3.12-x86_64.tar.gz", "cp312")
    assert (spec.lease_s, spec.one_per_core) == (30, True)


def test_workloads_keep_their_services_their_domains_and_being_the_proxy() -> None:
    stored = (RELEASED / "network-workloads-1.json").read_bytes()
    web, proxy = msgspec.json.decode(stored, type=list[WorkloadSpec])
    (service,), (domain,) = web.pod.services, web.domains
    assert (service.name, service.ports[0].target, web.pod.external_names) == ("web", 8080, {"db": "db.lan"})
    assert (domain.name, domain.path, domain.exact, domain.port) == ("shop.example.com", "/admin", True, 9000)
    assert (domain.visitors, domain.certificate, domain.upstream) == (("192.168.0.0/16",), "tls", "h2c")
    assert (proxy.proxy.authority, proxy.proxy.email) == ("https://ca.lan/dir", "ana@example.com")


def test_the_files_of_off_site_copies_and_of_verified_backups_open(tmp_path: Path) -> None:
    with tarfile.open(RELEASED / "offsite-1.tar.gz") as archive:
        trees.unpack(archive, tmp_path)
    keys = keys_in((tmp_path / "recovery.txt").read_text())
    assert keys.variables["RESTIC_REPOSITORY"] == "s3:https://s3.example.com/home"
    (wrapped,) = tmp_path.glob("swarmlet-cluster-*.tar")
    (tmp_path / (later := "swarmlet-cluster-20990101T000000Z.tar")).touch()
    assert prune(str(tmp_path), later, 1, None).deleted == ()
    assert restore_backup(str(wrapped), tmp_path / "cluster", keys.passphrase.encode).manifest.cluster_id
    about = msgspec.json.decode((tmp_path / "about").read_bytes(), type=About)
    assert (about.backed_up_ms, about.verified.folder) == (1_798_000_000_000, "backups")


async def test_events_graphs_and_the_record_of_verified_backups_open() -> None:
    sample, events, services = RELEASED / "history-1", Happenings(0), ServiceHistory()
    await EventRecording(events, sample, "ab" * 16).restore()
    assert [(one.what, one.node, one.workload) for one in events.after(0, 9, with_work=True)] == [
        ("down", "pi", ""),
        ("deployed", "", "web"),
    ]
    saved, measured = await RecordFile(sample / "services.1", Measured | Saved, "ab" * 16, 0).read()
    assert measured.services == ((("shop", "web"), 5, (250, 2e6)),)
    services.add(saved)
    assert (services.saved(), saved.week[0]) == ([saved], 6_000_000)
    (file,) = HistoryFiles(sample / "hour").paths()
    assert [at_s for at_s, _ in records(file.read_bytes())] == [1_800_000_000]
    backup = {"shop-20270115T080000Z.tar": SimpleNamespace(st_size=10240, st_mtime_ns=7)}
    assert VerifiedBackups(sample).among("/srv/backups", backup) == {*backup}
