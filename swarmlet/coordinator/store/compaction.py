"""Deletes the content of old frequent records and packs the rest. The hash chain still holds.

The digest of each payload is kept, and the hashes are recomputed on reading. So editing a packed record
breaks the chain after it, as with any other record. This is not a command, because it changes no state.
Only from a log of more than a million records are old ones deleted, so that machines cannot fill the disk.
"""

from __future__ import annotations

import sqlite3
import zlib
from collections.abc import Iterator
from itertools import groupby
from typing import Final

import msgspec

from swarmlet.coordinator.store import audit, rows
from swarmlet.coordinator.store.audit import AuditRecord, record_hash

#: Most records that are packed in one transaction.
AT_ONCE: Final = 5000


class _Bare(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A record without the fields that follow from the previous records."""

    at_ms: int
    actor: str
    kind: str
    digest: bytes


class _Run(msgspec.Struct, frozen=True, array_like=True):
    """Consecutive records, and the hash before them."""

    previous: bytes
    records: tuple[_Bare, ...]


_encoder: Final = msgspec.msgpack.Encoder()
_decoder: Final = msgspec.msgpack.Decoder(_Run)


def prune(db: sqlite3.Connection, before_ms: int) -> int:
    """Pack frequent records older than ``before_ms``, some thousands at a time.

    The newest record of all stays as it is. The caller holds a transaction.

    Returns:
        The number of packed or deleted records; 0 when none are left.
    """
    log_rows = db.execute(
        f"""
        SELECT {rows.LOG} FROM log
        WHERE audited = 0 AND at_ms < ? AND seq < (SELECT seq FROM head) ORDER BY seq LIMIT ?
        """,  # noqa: S608 - own text
        (before_ms, AT_ONCE),
    ).fetchall()
    # In a run of consecutive records the difference of number and index is constant.
    numbered = enumerate(map(rows.record, log_rows))
    for _, pairs in groupby(numbered, lambda pair: pair[1].seq - pair[0]):
        run = [record for _, record in pairs]
        packed_records = tuple(
            _Bare(record.at_ms, record.actor, record.kind, record.digest) for record in run
        )
        blob = zlib.compress(_encoder.encode(_Run(run[0].previous, packed_records)))
        db.execute("INSERT INTO packed (first, records) VALUES (?, ?)", (run[0].seq, blob))
        db.execute("DELETE FROM log WHERE seq BETWEEN ? AND ?", (run[0].seq, run[-1].seq))
    return len(log_rows) or _thin(db, before_ms)


def _thin(db: sqlite3.Connection, before_ms: int) -> int:
    """Delete some packed runs and placements before the records that stay whole; return their number."""
    (horizon,) = db.execute("SELECT seq - ? FROM head", (audit.WHOLE_RECORDS,)).fetchone() or (0,)
    runs = "SELECT first FROM packed WHERE first + ?1 - 1 <= ?2 LIMIT ?1"
    plans = "SELECT seq FROM log WHERE seq <= ?2 AND kind = 'plan-assignments' AND at_ms < ?3 LIMIT ?1"
    return (
        db.execute(f"DELETE FROM packed WHERE first IN ({runs})", (AT_ONCE, horizon)).rowcount  # noqa: S608
        + db.execute(f"DELETE FROM log WHERE seq IN ({plans})", (AT_ONCE, horizon, before_ms)).rowcount  # noqa: S608
    )


def unpacked(db: sqlite3.Connection, *, newest_first: bool = False) -> Iterator[AuditRecord]:
    """Yield every packed record in order, without its payload; a damaged run is left out."""
    order = "DESC" if newest_first else "ASC"
    for first, blob in db.execute(f"SELECT first, records FROM packed ORDER BY first {order}"):  # noqa: S608
        records = _unpack_run(first, blob)
        yield from reversed(records) if newest_first else records


def _unpack_run(first: int, blob: bytes) -> list[AuditRecord]:
    try:
        run = _decoder.decode(zlib.decompress(blob))
    except (zlib.error, msgspec.MsgspecError, UnicodeDecodeError):
        return []
    records, previous = [], run.previous
    for seq, packed_record in enumerate(run.records, first):
        draft = AuditRecord(
            seq,
            packed_record.at_ms,
            packed_record.actor,
            packed_record.kind,
            audited=False,
            payload=None,
            digest=packed_record.digest,
            previous=previous,
            hash=b"",
        )
        previous = record_hash(draft)
        records.append(msgspec.structs.replace(draft, hash=previous))
    return records
