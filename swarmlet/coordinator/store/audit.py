"""Defines the audit chain: its records, their hashes, and the check that finds a break (U1).

Pure. Every command that changed something becomes one record of the store's log, and every record's hash
covers its content and the hash before it. So editing, deleting or reordering a record breaks the chain at
that place. An attacker who can rewrite the whole file can also rewrite the whole chain. Only a :class:`Head`
that is stored elsewhere (signed, gossiped, printed) reveals that.

One chain has both the audited records and the frequent ones (leases, observations), with which the state can
be rebuilt and replicated. The hash covers the *digest* of a payload, so that the payload of a frequent record
can be deleted later without breaking the chain.
"""

from __future__ import annotations

import struct
from collections.abc import Callable, Iterable
from typing import Final

import msgspec

from swarmlet.model.digest import sha256

_DOMAIN: Final = b"swarmlet/audit/v1\0"
_NUMBERS: Final = struct.Struct(">QqBII")

#: The hash before the first record.
GENESIS: Final = bytes(32)

#: The newest so many records have no gap. Before them the log keeps only what it audits, without placements.
WHOLE_RECORDS: Final = 1_000_000

#: Frequent kinds, which are not audited, except for reduced updates. A plan that moves nothing is frequent
#: too.
FREQUENT: Final = frozenset(
    {"node-transition", "suspect-nodes", "report-observed", "update-node", "prune", "count-tries"}
    | {"expire-nodes", "forget-nodes", "expire-dismissals", "record-notices", "keep-pasted-file"}
    | {"put-operation", "step-device"}
)


class Head(msgspec.Struct, frozen=True):
    """The newest record of a chain; ``hash`` fixes everything before it. Sequence 0 is an empty chain."""

    seq: int
    hash: bytes


class AuditRecord(msgspec.Struct, frozen=True):
    """One record of the log.

    Attributes:
        seq: Number in the chain, from 1 without gaps.
        at_ms: Unix milliseconds by the coordinator's clock.
        actor: The source of the command: ``uid:0``, ``node:<uid>``, ``coordinator``.
        kind: The command's tag, such as ``admit-node``.
        audited: Whether the record belongs to the audit log; it never loses its payload then.
        payload: The command in msgpack, with secrets sealed; ``None`` once deleted.
        digest: SHA-256 of the payload.
        previous: Hash of the previous record, 32 zero bytes for the first.
        hash: :func:`record_hash` of all of the above.
    """

    seq: int
    at_ms: int
    actor: str
    kind: str
    audited: bool
    payload: bytes | None
    digest: bytes
    previous: bytes
    hash: bytes


class AuditVerdict(msgspec.Struct, frozen=True):
    """The result of a check: ``broken`` is the first bad record's number, ``None`` when intact."""

    records: int
    broken: int | None = None
    problem: str = ""

    @property
    def intact(self) -> bool:
        """Return whether the chain is intact."""
        return self.broken is None


def record_hash(record: AuditRecord) -> bytes:
    """Return the hash of a record: SHA-256 over a domain, numbers and lengths, then the fields.

    Args:
        record: The record, whose ``hash`` and ``payload`` are not used (``digest`` covers the payload).

    Returns:
        32 bytes.
    """
    actor, kind = record.actor.encode(), record.kind.encode()
    numbers = _NUMBERS.pack(record.seq, record.at_ms, record.audited, len(actor), len(kind))
    return sha256(b"".join((_DOMAIN, numbers, actor, kind, record.digest, record.previous))).digest()


def next_record(  # noqa: PLR0913 - one parameter for each field
    head: Head, *, at_ms: int, actor: str, kind: str, payload: bytes, audited: bool
) -> AuditRecord:
    """Return the record that follows ``head``."""
    digest = sha256(payload).digest()
    draft = AuditRecord(head.seq + 1, at_ms, actor, kind, audited, payload, digest, head.hash, b"")
    return msgspec.structs.replace(draft, hash=record_hash(draft))


def content(record: AuditRecord) -> dict[str, object]:
    """Return the fields of the command in ``record``; empty when its payload was deleted."""
    if record.payload is None:
        return {}
    fields: dict[str, object] = msgspec.msgpack.decode(record.payload, type=dict[str, object])
    return fields


def unchanged(payload: bytes) -> bytes:
    """Return the payload itself: the form of one that was never sealed."""
    return payload


def verify(
    records: Iterable[AuditRecord],
    head: Head,
    trusted: Iterable[Head] = (),
    as_written: Callable[[bytes], bytes] = unchanged,
) -> AuditVerdict:
    """Check a chain from its first record, and return the first one that was edited, deleted or reordered.

    Before the newest :data:`WHOLE_RECORDS`, a record that is missing is no fault.

    Args:
        records: All records by sequence number.
        head: The newest record according to the store.
        trusted: Heads stored elsewhere; the chain must include each.
        as_written: Returns the original form of a payload that was sealed after its record was written.

    Returns:
        The verdict; ``records`` counts the records before the first bad one.
    """
    attested = {trusted_head.seq: trusted_head.hash for trusted_head in trusted}
    last = Head(0, GENESIS)
    for record in records:
        if last.seq < record.seq - 1 <= head.seq - WHOLE_RECORDS:
            last = Head(record.seq - 1, record.previous)
        fault = _problem_of(record, last, attested, as_written)
        if fault is not None:
            return fault
        last = Head(record.seq, record.hash)
    newest = max([head.seq, *attested])
    if newest > last.seq:
        return _broken(last.seq + 1, f"is missing; the log previously went up to record {newest}")
    if head != last:
        return _broken(head.seq + 1, "was not written by the coordinator")
    return AuditVerdict(last.seq)


def _problem_of(
    record: AuditRecord, last: Head, attested: dict[int, bytes], as_written: Callable[[bytes], bytes]
) -> AuditVerdict | None:
    """Return the problem of ``record`` as the successor of ``last``, or ``None``."""
    seq = last.seq + 1
    if record.seq != seq:
        return _broken(seq, f"is missing; record {record.seq} is in its place")
    if record.payload is None and record.audited:
        return _broken(seq, "has lost its content")
    if record.payload is not None and not _is_digest(record.digest, record.payload, as_written):
        return _broken(seq, "was edited")
    if record_hash(record) != record.hash or attested.get(seq, record.hash) != record.hash:
        return _broken(seq, "was edited")
    if record.previous != last.hash:
        # The record itself is intact, so the one before it was rewritten.
        return _broken(max(last.seq, 1), f"does not match the hash stored in record {seq}")
    return None


def _is_digest(digest: bytes, payload: bytes, as_written: Callable[[bytes], bytes]) -> bool:
    return digest in (sha256(form(payload)).digest() for form in (unchanged, as_written))


def _broken(seq: int, problem: str) -> AuditVerdict:
    return AuditVerdict(seq - 1, seq, f"record {seq} {problem}")
