"""A database that came from a backup learns from certificates what it does not know."""

from __future__ import annotations

import contextlib

import msgspec
import pytest

from swarmlet import _native
from swarmlet.coordinator.joining.admission_rules import Ceiling, judge_update
from swarmlet.coordinator.nodes import readmission
from swarmlet.coordinator.nodes.connections import node_bytes
from swarmlet.coordinator.nodes.readmission import name_in
from swarmlet.coordinator.store import queries
from swarmlet.coordinator.store.commands import RecallRemovals, RemoveNode
from swarmlet.errors import Code, error
from swarmlet.link import messages as m
from swarmlet.model.membership import NodeState
from swarmlet.model.profile import Capabilities
from tests.fakes.coordinator import inside
from tests.fakes.records import profile
from tests.unit.coordinator.nodes.test_members import Cluster, greeting

NEWER = "4f" * 16
STRANGER = "00000000-0000-4000-8000-00000000beef"


@contextlib.asynccontextmanager
async def restored(tmp_path, monkeypatch):
    """A cluster in which an unknown node does not have to wait."""
    monkeypatch.setattr(readmission, "WAIT_S", 0.0)
    async with inside(tmp_path) as parts:
        yield Cluster(parts)


def open_as(one: Cluster, uid: str, serial: str, not_after_ms: int = 2**50) -> int:
    one.next += 1
    shown = ("node", node_bytes(uid), bytes.fromhex(serial), not_after_ms, False)
    one.connections.opened(one.next, "192.0.2.9:1", bytes(32), shown)
    return one.next


async def test_a_node_that_renewed_since_the_backup_is_a_member_again(tmp_path, monkeypatch) -> None:
    async with restored(tmp_path, monkeypatch) as one:
        uid = await one.parts.join("pi")
        conn = open_as(one, uid, NEWER)
        one.say(conn, greeting())
        await one.hears(conn, m.Welcome)
        row = one.parts.cluster.nodes[uid]
        assert (row.serial, row.next_serial, row.not_after_ms) == (NEWER, None, 2**50)


async def test_a_copy_of_an_older_state_stays_out_when_the_newer_one_was_there(tmp_path, monkeypatch) -> None:
    async with restored(tmp_path, monkeypatch) as one:
        uid = await one.parts.join("pi")
        conn = open_as(one, uid, NEWER)
        one.say(conn, greeting())
        await one.hears(conn, m.Welcome)
        copy = open_as(one, uid, "4e" * 16, 2**50 - 1)
        assert one.wire.closed[copy] == "certificate-refused"
        assert one.said(copy, m.Refused)[0].detail == {"detail": "superseded-certificate"}


async def test_a_node_that_joined_since_the_backup_comes_in_under_its_uid_and_name(
    tmp_path, monkeypatch
) -> None:
    async with restored(tmp_path, monkeypatch) as one:
        await one.parts.join("pi")
        conn = open_as(one, STRANGER, NEWER)
        one.say(conn, greeting())
        assert (await one.hears(conn, m.Welcome)).name == "pi-2"
        row = one.parts.cluster.nodes[STRANGER]
        assert (row.serial, row.capabilities, row.state) == (NEWER, (), NodeState.JOINED)
        assert (
            len(await one.parts.store.read(queries.tokens)) == 1
        )  # what stands for its token is nobody's to see


async def test_a_node_whose_token_is_forgotten_is_what_its_hardware_is_and_is_given_nothing(
    tmp_path, monkeypatch
) -> None:
    async with restored(tmp_path, monkeypatch) as one:
        conn = open_as(one, STRANGER, NEWER)
        one.say(conn, greeting())
        await one.hears(conn, m.Welcome)
        row = one.parts.cluster.nodes[STRANGER]
        said = msgspec.structs.replace(
            profile("pi"), capabilities=Capabilities(gpu_count=2), fingerprint="ff" * 32
        )
        taken, cut = judge_update(row, greeting(profile=said), Ceiling.kept(row))
        assert (taken.classification.node_class, taken.fingerprint, cut) == (
            "Edge", "ff" * 32, ("gpu_count 2 to 0",)
        )  # fmt: skip
        # From then on its hardware is what it was.
        row = msgspec.structs.replace(row, state=NodeState.READY, profile=taken)
        other = msgspec.structs.replace(said, fingerprint="ee" * 32)
        assert judge_update(row, greeting(profile=other), Ceiling.kept(row))[0].fingerprint == "ff" * 32


async def test_a_node_that_is_not_known_is_never_told_that_it_was_removed(tmp_path, monkeypatch) -> None:
    async def refuse(_command) -> None:
        raise error(Code.NO_LEADER)

    monkeypatch.setattr(readmission, "WAIT_S", 0.0)
    async with inside(tmp_path) as parts:
        monkeypatch.setattr(parts.state_writer, "apply", refuse)
        one = Cluster(parts)
        conn = open_as(one, STRANGER, NEWER)
        one.say(conn, m.Leave())
        await parts.until(lambda: conn in one.wire.closed)
        assert one.said(conn, m.Goodbye) == []
        (refused,) = one.said(conn, m.Refused)
        assert (refused.code, refused.detail["means"]) == ("SWL-203", "SWL-214")


async def test_nodes_that_were_removed_since_the_backup_stay_out(tmp_path, monkeypatch) -> None:
    async with restored(tmp_path, monkeypatch) as one:
        uid = await one.parts.join("pi")
        await one.parts.apply(RecallRemovals, gone=(uid, STRANGER))
        for gone in (uid, STRANGER):
            conn = open_as(one, gone, NEWER)
            one.say(conn, greeting())
            await one.parts.until(lambda conn=conn: conn in one.wire.closed)
            assert one.said(conn, m.Goodbye) == [m.Goodbye("revoked")]


async def test_a_removed_node_stays_out_after_a_restart_that_forgot_its_row(tmp_path, monkeypatch) -> None:
    async with restored(tmp_path, monkeypatch) as one:
        uid = await one.parts.join("pi")
        await one.parts.apply(RemoveNode, node_uid=uid)
    async with restored(tmp_path, monkeypatch) as one:
        assert uid not in one.parts.cluster.nodes
        conn = open_as(one, uid, NEWER)
        one.say(conn, greeting())
        await one.parts.until(lambda: conn in one.wire.closed)
        assert one.said(conn, m.Goodbye) == [m.Goodbye("revoked")]


async def test_an_expired_certificate_that_is_newer_may_renew_and_asks_again_when_the_answer_is_lost(
    tmp_path, monkeypatch
) -> None:
    async with restored(tmp_path, monkeypatch) as one:
        uid = await one.parts.join("pi")
        late_ms = one.parts.clock.wall_ms() + 90_000_000
        monkeypatch.setattr(one.parts.clock, "wall_ms", lambda: late_ms)
        for _ in range(2):
            conn = open_as(one, uid, NEWER, late_ms - 1)
            one.say(conn, m.RenewRequest(b"csr"))
            await one.hears(conn, m.Renewed)
        assert one.parts.cluster.nodes[uid].serial == NEWER


@pytest.mark.parametrize(
    ("message", "name"),
    [
        (greeting(name="Pi 4"), "pi-4"),
        (m.RenewRequest(_native.KeyPair.generate().csr("pi-2")), "pi-2"),
        (m.RenewRequest(b""), None),
        (m.RenewRequest(b"..\x06\x03\x55\x04\x03\x0c\x03abcdef"), "abc"),
        (m.RenewRequest(b"\x06\x03\x55\x04\x03\x0c"), None),
        (m.RenewRequest(b"\x06\x03\x55\x04\x03\x02\x01a"), None),
        (m.Leave(), None),
    ],
)
def test_the_first_message_names_the_node(message, name) -> None:
    assert name_in(message) == name
