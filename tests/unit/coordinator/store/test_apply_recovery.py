"""What a database that came from a backup takes as proof, and what it does not."""

from __future__ import annotations

import sqlite3
from pathlib import Path

import pytest

from swarmlet.clock import SystemClock
from swarmlet.coordinator.store import queries, schema, time_limits
from swarmlet.coordinator.store.commands import Prune, ReadmitNode
from swarmlet.coordinator.store.sqlite import Store
from swarmlet.model.membership import RETURNED, NodeState
from tests.fakes.history import (
    HOUR,
    T0,
    Bench,
    admit,
    confirm,
    in_memory,
    mint,
    recall,
    recover,
    remove,
    renew,
    serial,
    uid,
)


@pytest.fixture
def member(bench: Bench) -> Bench:
    """A cluster with node 1."""
    bench.do(mint())
    bench.do(admit(1))
    return bench


def test_a_newer_certificate_becomes_the_next_one_and_then_the_only_one(member: Bench) -> None:
    member.do(recover(1, 7))
    node = queries.node(member.db, uid(1))
    assert node is not None
    assert (node.serial, node.next_serial) == (serial(1), serial(7))
    assert serial(1) in member.do(confirm(1, 7)).denied


def test_a_certificate_that_is_not_newer_than_all_of_the_node_is_a_copys(member: Bench) -> None:
    assert member.refusal(recover(1, 7, not_after_ms=T0 + 24 * HOUR)) == "SWL-203"
    member.do(renew(1, 2, not_after_ms=T0 + 36 * HOUR))
    assert member.refusal(recover(1, 7, not_after_ms=T0 + 30 * HOUR)) == "SWL-203"


def test_a_certificate_that_was_replaced_before_its_first_use_does_not_come_back(member: Bench) -> None:
    # Two copies renew with one certificate: the first answer is void, also for a coordinator that takes news.
    member.do(renew(1, 2, not_after_ms=T0 + 48 * HOUR))
    member.do(renew(1, 3, not_after_ms=T0 + 36 * HOUR))
    assert member.refusal(recover(1, 2, not_after_ms=T0 + 48 * HOUR)) == "SWL-203"


def test_an_unknown_node_is_entered_with_nothing_that_its_certificate_does_not_prove(member: Bench) -> None:
    member.do(recover(2, 7))
    node = queries.node(member.db, uid(2))
    assert node is not None
    assert (node.name, node.state, node.jti) == ("pi-2", NodeState.JOINED, RETURNED)
    assert (node.capabilities, node.profile.classification.node_class) == ((), "IoT")
    assert [token.jti for token in queries.tokens(member.db)] == ["aa" * 16]


def test_an_administrator_says_what_else_a_node_may_be_given(member: Bench) -> None:
    member.do(recover(2, 7))
    for allow in (("docker",), ("gpu",), ()):
        member.do(readmit(2, *allow))
    node = queries.node(member.db, uid(2))
    assert node is not None
    assert (node.capabilities, node.readmitted_ms) == (("docker", "gpu"), T0)
    member.do(readmit(1, "exec"))
    known = queries.node(member.db, uid(1))
    assert known is not None
    assert "exec" in known.capabilities
    member.do(remove(1))
    assert member.refusal(readmit(1)) == "SWL-207"


def readmit(number: int, *allow: str) -> ReadmitNode:
    return ReadmitNode(at_ms=T0, actor="uid:0", node_uid=uid(number), allow=allow)


def test_a_removed_node_does_not_come_back(member: Bench) -> None:
    member.do(remove(1))
    assert member.refusal(recover(1, 7)) == "SWL-207"


def test_removals_that_members_remember_are_made_good_once(member: Bench) -> None:
    result = member.do(recall(1, 2))
    assert (result.nodes, result.denied) == ((uid(1),), (serial(1),))
    assert member.refusal(recover(1, 7)) == member.refusal(recover(2, 7)) == "SWL-207"
    assert not member.do(recall(1, 2)).changed


def test_a_node_that_was_never_known_is_forgotten_when_no_certificate_of_it_is_of_use(member: Bench) -> None:
    member.do(recall(2))
    over_ms = T0 + 30 * HOUR + time_limits.REMOVED_GRACE_MS + time_limits.SUPERSEDED_GRACE_MS
    member.do(Prune(at_ms=over_ms, actor="coordinator"))
    assert member.refusal(recover(2, 7)) == "SWL-207"
    member.do(Prune(at_ms=over_ms + 1, actor="coordinator"))
    assert member.do(recover(2, 7)).changed


async def test_a_database_of_version_2_opens_with_its_nodes(tmp_path: Path) -> None:
    path = tmp_path / "cluster.db"
    bench = Bench(path)
    bench.do(mint())
    bench.do(admit(1))
    bench.close()
    db = sqlite3.connect(path)
    _take_back(db, _shape(_made_of(schema.MIGRATIONS[:2])))
    db.execute("PRAGMA user_version = 2")
    db.execute(f"PRAGMA application_id = {schema.APPLICATION_ID}")
    db.commit()
    assert _shape(db) == _shape(_made_of(schema.MIGRATIONS[:2]))
    db.close()
    async with await Store.open(path, SystemClock()) as store:
        (node,) = await store.read(queries.nodes)
        assert (node.name, node.readmitted_ms) == ("pi", None)
        assert (await store.apply(recover(2, 7))).changed


def _take_back(db: sqlite3.Connection, before: dict[str, list]) -> None:
    """Remove what later versions have added, those first that refer to others."""
    now = _shape(db)
    for table in reversed(now):
        if table not in before:
            db.execute(f"DROP TABLE {table}")
    for table, columns in before.items():
        known = {column[1] for column in columns}
        for column in now[table]:
            if column[1] not in known:
                db.execute(f"ALTER TABLE {table} DROP COLUMN {column[1]}")


def _made_of(migrations: tuple[tuple[str, ...], ...]) -> sqlite3.Connection:
    db = in_memory()
    for statement in (one for migration in migrations for one in migration):
        db.execute(statement)
    return db


def _shape(db: sqlite3.Connection) -> dict[str, list[tuple[object, ...]]]:
    tables = [
        name for (name,) in db.execute("SELECT name FROM sqlite_master WHERE type = 'table' ORDER BY name")
    ]
    return {name: db.execute(f"PRAGMA table_info({name})").fetchall() for name in tables}
