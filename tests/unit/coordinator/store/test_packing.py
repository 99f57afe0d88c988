"""Old frequent records take little room, and the chain holds as before."""

from __future__ import annotations

import pytest

from swarmlet.coordinator.store import audit, compaction, queries
from swarmlet.coordinator.store.commands import NodeTransition
from swarmlet.model.membership import NodeState
from tests.fakes.history import T0, Bench, admit, init, mint, move, place, plan, submit, uid

#: How often the node comes and goes between two records that an auditor asks for.
TIMES = 500


@pytest.fixture
def flapping() -> Bench:
    bench = Bench()
    for command in (init(), mint(), admit(1)):
        bench.do(command)
    for part in range(3):
        for number in range(TIMES):
            state = (NodeState.READY, NodeState.DOWN)[number % 2]
            bench.do(
                NodeTransition(
                    at_ms=T0 + 5000 * number, actor="coordinator", node_uid=uid(1), state=state, reason="..."
                )
            )
        bench.do(submit(f"w{part}"))
    return bench


def size(bench: Bench) -> int:
    bench.db.execute("VACUUM")
    return int(bench.db.execute("PRAGMA page_count").fetchone()[0]) * 4096


def test_a_node_that_comes_and_goes_costs_little_and_the_log_reads_as_before(flapping: Bench) -> None:
    db = flapping.db
    # As earlier versions left them.
    db.execute("UPDATE log SET payload = NULL WHERE audited = 0")
    log, large = list(queries.log(db)), size(flapping)
    everything = queries.audit(db, before=None, limit=10_000, everything=True)
    page = queries.audit(db, before=900, limit=50, everything=True)
    while compaction.prune(db, 1 << 60):
        pass
    assert list(queries.log(db)) == log
    assert queries.audit(db, before=None, limit=10_000, everything=True) == everything
    assert queries.audit(db, before=900, limit=50, everything=True) == page
    assert queries.verify_audit(db, ()).intact
    (left,) = db.execute("SELECT count(*) FROM log").fetchone()
    assert left == len(log) - 3 * TIMES
    spared = (large - size(flapping)) / (3 * TIMES)
    assert spared > 100  # bytes a record, of about 150
    flapping.close()


def test_a_packed_record_that_was_edited_or_lost_breaks_the_chain(flapping: Bench) -> None:
    db = flapping.db
    while compaction.prune(db, 1 << 60):
        pass
    first, blob = db.execute("SELECT first, records FROM packed ORDER BY first LIMIT 1").fetchone()
    run = compaction._decoder.decode(compaction.zlib.decompress(blob))
    edited = compaction._Run(run.previous, (*run.records[:-1], compaction._Bare(1, "uid:0", "x", bytes(32))))
    for damaged in (compaction.zlib.compress(compaction._encoder.encode(edited)), blob[:-9]):
        db.execute("UPDATE packed SET records = ? WHERE first = ?", (damaged, first))
        assert not queries.verify_audit(db, ()).intact
    db.execute("DELETE FROM packed WHERE first = ?", (first,))
    assert queries.verify_audit(db, ()).broken == first
    flapping.close()


def test_a_long_log_keeps_its_newest_records_whole_and_of_older_ones_what_users_did(
    flapping: Bench, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(audit, "WHOLE_RECORDS", 300)
    monkeypatch.setattr(compaction, "AT_ONCE", 100)
    db, plans = flapping.db, []
    flapping.do(move(1, NodeState.READY))
    for number in range(1000):
        flapping.do(move(1, (NodeState.DOWN, NodeState.READY)[number % 2]))
        if number in {1, 999}:
            flapping.do(plan(place(1, f"w{len(plans)}")))
            plans.append(queries.head(db).seq)
    before = list(queries.log(db))
    while compaction.prune(db, 1 << 60):
        pass
    left = {record.seq: record for record in queries.log(db)}
    assert {record.seq for record in before if record.audited} - left.keys() == {plans[0]}
    assert left.keys() >= {record.seq for record in before[-300:]}
    assert len(left) < 300 + 100 + 10
    assert queries.verify_audit(db, ()).intact
    db.execute("UPDATE log SET actor = 'uid:1' WHERE seq = 2")
    assert queries.verify_audit(db, ()).broken == 2
    db.execute("DELETE FROM log WHERE seq = 2")
    db.execute("DELETE FROM packed WHERE first = (SELECT max(first) FROM packed)")
    assert not queries.verify_audit(db, ()).intact
    flapping.close()
