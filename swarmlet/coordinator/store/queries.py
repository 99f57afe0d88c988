"""Reads records of the model from a connection, and changes nothing.

Call these functions through :meth:`~.sqlite.Store.read`, or inside a transaction.
"""

from __future__ import annotations

import sqlite3
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from heapq import merge
from itertools import islice
from operator import attrgetter
from typing import Any, Final

from swarmlet.coordinator.store import apps, operations, rows, time_limits
from swarmlet.coordinator.store.audit import AuditRecord, AuditVerdict, Head, unchanged, verify
from swarmlet.coordinator.store.commands import RepeatCount
from swarmlet.coordinator.store.compaction import unpacked
from swarmlet.coordinator.store.results import Admission, AdmissionFacts, ChangedRecords, Result, Snapshot
from swarmlet.coordinator.store.schema import OF_USERS
from swarmlet.model.coordinators import CoordinatorRecord, VoterRecord
from swarmlet.model.low_data import LONG_LEASE
from swarmlet.model.membership import RETURNED
from swarmlet.model.people import CredentialRecord, Granted, PrincipalKind, PrincipalRecord, Proof
from swarmlet.model.records import (
    AssignmentRecord,
    ClusterRecord,
    ImageRecord,
    NodeRecord,
    SecretRecord,
    TokenRecord,
    VersionRecord,
    WorkloadRecord,
)
from swarmlet.model.spec import Mode

_NO_LIMIT: Final = -1  # in SQLite
#: Active workloads with the specifications of all running versions, and of those an update may return to.
_SPECS: Final = """
    SELECT workload_id, name, spec FROM workload WHERE stopping = 0
    UNION ALL
    SELECT workload_id, name, version.spec
    FROM version JOIN workload USING (workload_id)
    WHERE stopping = 0 AND (
        version.version IN (rollout ->> 'good', rollout ->> 'previous', rollout ->> 'next') OR EXISTS (
            SELECT 1 FROM assignment WHERE assignment.workload_id = version.workload_id
            AND assignment.version = version.version AND ended = 0
        )
    )
"""
#: Queries for :func:`users`: images by digest, and secrets by name and version.
IMAGES: Final = """
    SELECT workload_id, name, spec ->> '$.pushed.digest' AS digest FROM specs WHERE digest IS NOT NULL
    UNION ALL
    SELECT workload_id, name, step.value ->> '$.pushed.digest' AS digest
    FROM specs, json_each(spec, '$.before') AS step WHERE digest IS NOT NULL
"""
SECRETS: Final = """
    SELECT workload_id, name, one.value ->> 'name', one.value ->> 'version'
    FROM specs, json_each(spec, '$.secrets') AS one
"""


def cluster(db: sqlite3.Connection) -> ClusterRecord | None:
    """Return the cluster, or ``None`` before it was founded."""
    row = db.execute(
        "SELECT cluster_id, name, root, intermediate, created_ms, pairing, dashboard, keeps_apps FROM cluster"
    ).fetchone()
    if row is None:
        return None
    keys: dict[str, bytes] = dict(db.execute("SELECT kid, key FROM token_key ORDER BY kid"))
    cluster_id, name, root, intermediate, created_ms, pairing, dashboard, keeps_apps = row
    return ClusterRecord(
        cluster_id, name, root, intermediate, keys, created_ms, bool(pairing), dashboard, bool(keeps_apps)
    )


def snapshot(db: sqlite3.Connection) -> Snapshot:
    """Return the whole state at one time, for a starting coordinator."""
    return Snapshot(
        cluster=cluster(db),
        nodes=nodes(db),
        generations=dict(db.execute("SELECT node_uid, generation FROM node WHERE removed_ms IS NULL")),
        workloads=workloads(db),
        assignments=assignments(db),
        denied=denied_serials(db),
        head=head(db),
        recorded_ms=recorded_ms(db),
        tried=tuple(
            RepeatCount(*row) for row in db.execute("SELECT who, what, last_ms, seen, times, seq FROM tried")
        ),
        versions=versions(db),
        people=people(db),
        api_authority=api_authority(db),
        past_keepers=_nodes(
            db,
            "WHERE removed_ms IS NOT NULL"
            " AND (profile ->> 'volumes' IS NOT NULL OR labels ->> ? IS NOT NULL)",
            (f'$."{LONG_LEASE}"',),
        ),
        apps=apps.read_apps(db),
        instances=apps.read_instances(db),
        definitions=apps.read_definitions(db),
        operations=operations.read_all(db),
    )


def changed_records(db: sqlite3.Connection, result: Result) -> ChangedRecords:
    """Return the changed records that a result lists; the caller holds the transaction."""
    node_records = (node(db, node_uid) for node_uid in result.nodes)
    workload_records = [record for item in result.workloads if (record := workload(db, item)) is not None]
    reachable = [
        (record.workload_id, number)
        for record in workload_records
        for number in record.rollout.other_versions
    ]
    assignment_records = (assignment(db, assignment_id) for assignment_id in result.assignments)
    return ChangedRecords(
        nodes=tuple(record for record in node_records if record is not None),
        workloads=tuple(workload_records),
        assignments=tuple(record for record in assignment_records if record is not None),
        people=people(db) if result.people else None,
        versions=tuple(item for key in reachable if (item := version(db, *key)) is not None),
        apps=apps.read_apps(db, result.apps),
        instances=apps.read_instances(db, result.instances),
        definitions=apps.read_definitions(db, result.definitions),
    )


# ---- nodes


def nodes(db: sqlite3.Connection, *, removed: bool = False) -> tuple[NodeRecord, ...]:
    """Return all nodes by join time; with ``removed`` also removed ones."""
    condition = "" if removed else "WHERE removed_ms IS NULL"
    return _nodes(db, f"{condition} ORDER BY joined_ms, node_uid", ())


def node(db: sqlite3.Connection, node_uid: str) -> NodeRecord | None:
    """Return one node, removed or not."""
    matching = _nodes(db, "WHERE node_uid = ?", (node_uid,))
    return matching[0] if matching else None


def past_nodes(
    db: sqlite3.Connection, *, after: tuple[str, int, str] | None = None, limit: int | None = None
) -> tuple[NodeRecord, ...]:
    """Return the nodes that were revoked, replaced or left, by name, join time and uid.

    Args:
        db: The connection.
        after: Return only nodes after this name, join time and uid, for paging.
        limit: Most records to return.
    """
    return _nodes(
        db,
        "WHERE removed_ms IS NOT NULL AND (name, joined_ms, node_uid) > (?, ?, ?)"
        " ORDER BY name, joined_ms, node_uid LIMIT ?",
        (*(after or ("", 0, "")), _NO_LIMIT if limit is None else limit),
    )


def has_past_ephemeral_nodes(db: sqlite3.Connection) -> bool:
    """Return whether the record of any removed ephemeral node is left."""
    return bool(db.execute("SELECT 1 FROM node WHERE remove_after_s > 0 AND removed_ms > 0").fetchone())


def down_ephemeral_nodes(db: sqlite3.Connection) -> tuple[NodeRecord, ...]:
    """Return the ephemeral nodes that are down, also those of revoked tokens; other nodes are not read."""
    return _nodes(db, "WHERE jti IN (SELECT jti FROM token WHERE remove_after_s > 0) AND state = 'down'", ())


def _nodes(db: sqlite3.Connection, clause: str, values: tuple[object, ...]) -> tuple[NodeRecord, ...]:
    return tuple(map(rows.node, db.execute(f"SELECT {rows.NODE} FROM node {clause}", values)))  # noqa: S608 - own text


def denied_serials(db: sqlite3.Connection) -> tuple[str, ...]:
    """Return every serial (hex) that is refused in handshakes."""
    return tuple(serial for (serial,) in db.execute("SELECT serial FROM denied ORDER BY serial"))


# ---- tokens and admission


def tokens(
    db: sqlite3.Connection,
    *,
    after: tuple[int, str] | None = None,
    limit: int | None = None,
    with_nodes: bool = True,
) -> tuple[TokenRecord, ...]:
    """Return tokens, newest first.

    Args:
        db: The connection.
        after: Return only tokens after this one, for paging: its negative time of creation, and its id.
        limit: Most records to return.
        with_nodes: Whether to fill ``nodes`` with the nodes that joined with each token.
    """
    token_rows = db.execute(
        f"""
        SELECT {rows.TOKEN} FROM token WHERE jti <> ? AND (-created_ms, jti) > (?, ?)
        ORDER BY created_ms DESC, jti LIMIT ?
        """,  # noqa: S608 - own text
        (RETURNED, *(after or (-(1 << 62), "")), _NO_LIMIT if limit is None else limit),
    ).fetchall()
    nodes_by_token: dict[str, list[str]] = {}
    if with_nodes:
        ids = "SELECT value FROM json_each(?)"
        query = f"SELECT jti, node_uid FROM node WHERE jti IN ({ids}) ORDER BY joined_ms, node_uid"  # noqa: S608
        for jti, node_uid in db.execute(query, (rows.text([row[0] for row in token_rows]),)):
            nodes_by_token.setdefault(jti, []).append(node_uid)
    return tuple(rows.token(row, tuple(nodes_by_token.get(row[0], ()))) for row in token_rows)


def token(db: sqlite3.Connection, jti: str, *, with_nodes: bool = True) -> TokenRecord | None:
    """Return one token by its full id (hex); without ``with_nodes`` its ``nodes`` stay empty: faster."""
    row = db.execute(f"SELECT {rows.TOKEN} FROM token WHERE jti = ?", (jti,)).fetchone()  # noqa: S608 - own text
    if row is None:
        return None
    if not with_nodes:
        return rows.token(row, ())
    cursor = db.execute("SELECT node_uid FROM node WHERE jti = ? ORDER BY joined_ms, node_uid", (jti,))
    return rows.token(row, tuple(node_uid for (node_uid,) in cursor))


def ephemeral_tokens(db: sqlite3.Connection) -> tuple[TokenRecord, ...]:
    """Return the ephemeral tokens that are not revoked, by their expiry and without ``nodes``."""
    clause = "WHERE remove_after_s > 0 AND revoked_ms IS NULL ORDER BY expires_ms, jti"
    return tuple(rows.token(row, ()) for row in db.execute(f"SELECT {rows.TOKEN} FROM token {clause}"))  # noqa: S608 - own text


def spare_node(db: sqlite3.Connection, token: TokenRecord | None, now_ms: int) -> str | None:
    """Return the node that makes way for a new one if an ephemeral token is full: the one away longest."""
    if token is None or not token.remove_after_s or token.uses < token.max_uses:
        return None
    clause = "WHERE jti = ? AND state IN ('joined', 'down') ORDER BY state_since_ms, node_uid"
    cursor = db.execute(f"SELECT {rows.NODE} FROM node {clause}", (token.jti,))  # noqa: S608 - own text
    away = map(rows.node, cursor.fetchall())
    return next((node.node_uid for node in away if time_limits.is_dispensable(node, now_ms)), None)


def first_admission(db: sqlite3.Connection, jti: str, csr_key: str) -> Admission | None:
    """Return the stored admission of one device by one token, or ``None``."""
    row = db.execute("SELECT answer FROM admission WHERE jti = ? AND csr_key = ?", (jti, csr_key)).fetchone()
    return None if row is None else rows.admission(row[0])


def admission_facts(
    db: sqlite3.Connection, jti: str, csr_key: str, fingerprint: str | None, now_ms: int = 0
) -> AdmissionFacts:
    """Return all records that a join depends on."""
    twins: tuple[NodeRecord, ...] = ()
    blocked: tuple[NodeRecord, ...] = ()
    if fingerprint is not None:
        twins = _nodes(
            db,
            "WHERE fingerprint = ? AND removed_ms IS NULL ORDER BY joined_ms DESC, node_uid LIMIT 256",
            (fingerprint,),
        )
        blocked = blocked_nodes(db, fingerprint)
    record = token(db, jti, with_nodes=False)
    return AdmissionFacts(
        token=record,
        first=first_admission(db, jti, csr_key),
        twins=twins,
        blocked=blocked,
        spare=spare_node(db, record, now_ms),
    )


def blocked_nodes(db: sqlite3.Connection, fingerprint: str) -> tuple[NodeRecord, ...]:
    """Return the removed nodes of one hardware fingerprint whose hardware is blocked."""
    return _nodes(
        db,
        "WHERE fingerprint = ? AND node_uid IN (SELECT node_uid FROM blocked) ORDER BY name",
        (fingerprint,),
    )


# ---- workloads


def workloads(db: sqlite3.Connection, *, with_devices: bool = True) -> tuple[WorkloadRecord, ...]:
    """Return all workloads, newest first; by default also those on the devices of fleets."""
    clause = "WHERE ? OR fleet_role <> 'device' ORDER BY created_ms DESC, workload_id"
    cursor = db.execute(f"SELECT {rows.WORKLOAD} FROM workload {clause}", (with_devices,))  # noqa: S608
    return tuple(map(rows.workload, cursor))


def workload(db: sqlite3.Connection, workload_id: str) -> WorkloadRecord | None:
    """Return one workload."""
    row = db.execute(
        f"SELECT {rows.WORKLOAD} FROM workload WHERE workload_id = ?",  # noqa: S608 - own text
        (workload_id,),
    ).fetchone()
    return None if row is None else rows.workload(row)


def is_over(db: sqlite3.Connection, workload_id: str) -> bool:
    """Return whether every wanted replica of a workload ended by itself; stopped ones do not count."""
    record = workload(db, workload_id)
    if record is None or record.spec.mode is Mode.DAEMON:
        return record is None
    ended = db.execute(
        """
        SELECT replica FROM assignment JOIN replica USING (workload_id, replica, epoch)
        WHERE workload_id = ? AND state IN ('succeeded', 'failed')
        """,
        (workload_id,),
    )
    return record.rollout.inherited or {number for (number,) in ended}.issuperset(record.numbers)


def has_succeeded(db: sqlite3.Connection, record: WorkloadRecord) -> bool:
    """Return whether a workload has replicas, and all of them have succeeded in its version."""
    succeeded = db.execute(
        """
        SELECT replica FROM assignment JOIN replica USING (workload_id, replica, epoch)
        WHERE workload_id = ? AND version = ? AND state = 'succeeded'
        """,
        (record.workload_id, record.version),
    )
    is_through = bool(record.numbers) and {number for (number,) in succeeded}.issuperset(record.numbers)
    return record.rollout.inherited or is_through


def versions(db: sqlite3.Connection) -> tuple[VersionRecord, ...]:
    """Return the versions of workloads other than their current ones."""
    cursor = db.execute(f"SELECT {rows.VERSION} FROM version ORDER BY workload_id, version")  # noqa: S608
    return tuple(map(rows.version, cursor))


def version(db: sqlite3.Connection, workload_id: str, number: int) -> VersionRecord | None:
    """Return one version of a workload other than its current one, if it is kept."""
    row = db.execute(
        f"SELECT {rows.VERSION} FROM version WHERE workload_id = ? AND version = ?",  # noqa: S608 - own text
        (workload_id, number),
    ).fetchone()
    return None if row is None else rows.version(row)


def assignments(
    db: sqlite3.Connection, *, node_uid: str | None = None, workload_id: str | None = None, live: bool = False
) -> tuple[AssignmentRecord, ...]:
    """Return assignments by workload, replica and epoch; with ``live`` only those that have not ended."""
    filters = {"node_uid = ?": node_uid, "workload_id = ?": workload_id}
    clauses = [clause for clause, value in filters.items() if value is not None]
    if live:
        clauses.append("ended = 0")
    condition = f"WHERE {' AND '.join(clauses)}" if clauses else ""
    cursor = db.execute(
        f"SELECT {rows.ASSIGNMENT} FROM assignment {condition} ORDER BY workload_id, replica, epoch",  # noqa: S608 - own text
        [value for value in filters.values() if value is not None],
    )
    return tuple(map(rows.assignment, cursor))


def assignment(db: sqlite3.Connection, assignment_id: str) -> AssignmentRecord | None:
    """Return one assignment."""
    row = db.execute(
        f"SELECT {rows.ASSIGNMENT} FROM assignment WHERE assignment_id = ?",  # noqa: S608 - own text
        (assignment_id,),
    ).fetchone()
    return None if row is None else rows.assignment(row)


def epoch(db: sqlite3.Connection, workload_id: str, replica: int) -> int:
    """Return the highest epoch ever given to a replica, 0 before the first."""
    row = db.execute(
        "SELECT epoch FROM replica WHERE workload_id = ? AND replica = ?", (workload_id, replica)
    ).fetchone()
    return 0 if row is None else int(row[0])


# ---- images and secrets


def users(db: sqlite3.Connection, things: str) -> defaultdict[tuple[Any, ...], list[str]]:
    """Return the names of the workloads that need each of :data:`IMAGES` or :data:`SECRETS`."""
    names_by_thing = defaultdict[tuple[Any, ...], list[str]](list)
    query = f"WITH specs AS ({_SPECS}) SELECT DISTINCT * FROM ({things}) ORDER BY name"  # noqa: S608 - own text
    for workload_id, name, *thing in db.execute(query).fetchall():
        # All devices of a fleet have the same names.
        if name not in names_by_thing[tuple(thing)][-1:] and not is_over(db, workload_id):
            names_by_thing[tuple(thing)].append(name)
    return defaultdict(list, {thing: names for thing, names in names_by_thing.items() if names})


def defined_images(db: sqlite3.Connection) -> set[str]:
    """Return the digests of the pushed images in the revisions of all apps."""
    specs = "SELECT workload_id, service AS name, spec FROM definition"
    return {digest for _, _, digest in db.execute(f"WITH specs AS ({specs}) {IMAGES}")}


def image(db: sqlite3.Connection, name: str) -> ImageRecord | None:
    """Return the current image of a name; ``used_by`` stays empty."""
    row = db.execute(f"SELECT {rows.IMAGE} FROM image WHERE name = ? AND current = 1", (name,)).fetchone()  # noqa: S608 - own text
    return None if row is None else rows.image(row)


def images(db: sqlite3.Connection) -> tuple[ImageRecord, ...]:
    """Return all pushed images by name, the current one first, then earlier ones that are still needed."""
    used_by = users(db, IMAGES)
    cursor = db.execute(f"SELECT {rows.IMAGE} FROM image ORDER BY name, current DESC, pushed_ms DESC")  # noqa: S608 - own text
    return tuple(rows.image(row, tuple(used_by[row[1:2]])) for row in cursor)  # used by digest


def secret(db: sqlite3.Connection, name: str, version: int | None = None) -> SecretRecord | None:
    """Return a version of a secret, by default the cluster's newest; ``used_by`` stays empty."""
    condition = "?2 IS NULL AND NOT is_own" if version is None else "version = ?2"
    query = f"SELECT {rows.SECRET} FROM secret WHERE name = ?1 AND {condition} ORDER BY version DESC LIMIT 1"  # noqa: S608
    row = db.execute(query, (name, version)).fetchone()
    return None if row is None else SecretRecord(*row)


def last_secret_version(db: sqlite3.Connection, name: str) -> int:
    """Return the highest version that a secret has for the cluster or for any node; 0 if it has none."""
    return int(
        db.execute("SELECT coalesce(max(version), 0) FROM secret WHERE name = ?", (name,)).fetchone()[0]
    )


def secrets(db: sqlite3.Connection, only: str | None = None) -> tuple[SecretRecord, ...]:
    """Return every kept version of the cluster's secrets, or ``only`` of one, by name and newest first."""
    used_by = users(db, SECRETS)
    where, values = ("", ()) if only is None else ("AND name = ?", (only,))
    query = f"SELECT {rows.SECRET} FROM secret WHERE NOT is_own {where} ORDER BY name, version DESC"  # noqa: S608 - own text
    cursor = db.execute(query, values)
    return tuple(
        # A reference without a version means the newest version.
        SecretRecord(name, version, value, set_by, tuple(used_by[name, version] or used_by[name, 0]))
        for name, version, value, set_by in cursor
    )


# ---- people and coordinators


def api_authority(db: sqlite3.Connection) -> tuple[bytes, bytes] | None:
    """Return the certificate and the sealed key of the authority for the API port."""
    row = db.execute("SELECT api_ca, api_key FROM cluster WHERE api_ca IS NOT NULL").fetchone()
    return None if row is None else (row[0], row[1])


def people(db: sqlite3.Connection) -> tuple[PrincipalRecord, ...]:
    """Return every person and robot by name, their credentials oldest first."""
    credentials: dict[str, list[CredentialRecord]] = {}
    for credential_id, name, proof, *rest in db.execute(
        "SELECT credential_id, name, proof, digest, created_ms, expires_ms, lasts_s FROM credential"
        " ORDER BY created_ms, credential_id"
    ):
        credentials.setdefault(name, []).append(CredentialRecord(credential_id, name, Proof(proof), *rest))
    cursor = db.execute("SELECT name, kind, role, exec, scope, suspended FROM principal ORDER BY name")
    return tuple(
        PrincipalRecord(
            name,
            PrincipalKind(kind),
            Granted(role),
            bool(may_exec),
            tuple(credentials.get(name, ())),
            scope,
            bool(suspended),
        )
        for name, kind, role, may_exec, scope, suspended in cursor
    )


def voters(db: sqlite3.Connection) -> tuple[VoterRecord, ...]:
    """Return the nodes that vote, or will vote, without being coordinators, the oldest first."""
    cursor = db.execute("SELECT number, node_uid, asked, added_ms FROM voter ORDER BY added_ms, number")
    return tuple(VoterRecord(number, uid, bool(asked), added_ms) for number, uid, asked, added_ms in cursor)


def coordinators(db: sqlite3.Connection) -> tuple[CoordinatorRecord, ...]:
    """Return every coordinator, the oldest first; none if there was never more than one."""
    cursor = db.execute(
        "SELECT number, name, api, endpoints, added_ms FROM coordinator ORDER BY added_ms, number"
    )
    return tuple(
        CoordinatorRecord(number, name, api, rows.texts(endpoints), added_ms)
        for number, name, api, endpoints, added_ms in cursor
    )


# ---- the log


def recorded_ms(db: sqlite3.Connection) -> int:
    """Return the time of the newest record, in Unix milliseconds; 0 without one."""
    return next((at_ms for (at_ms,) in db.execute("SELECT at_ms FROM log ORDER BY seq DESC LIMIT 1")), 0)


def head(db: sqlite3.Connection) -> Head:
    """Return the newest record's number and hash."""
    return Head(*db.execute("SELECT seq, hash FROM head").fetchone())


def audit_of_users(db: sqlite3.Connection, before: int | None, limit: int, about: str) -> list[AuditRecord]:
    """Return the records that users have caused, newest first; with ``about`` those that have this id."""
    found = db.execute(
        f"SELECT {rows.LOG} FROM log WHERE {OF_USERS} AND seq < ? AND instr(payload, ?)"  # noqa: S608 - own text
        " ORDER BY seq DESC LIMIT ?",
        (1 << 62 if before is None else before, about.encode(errors="replace"), limit),
    )
    return [*map(rows.record, found)]


def audit(
    db: sqlite3.Connection, *, before: int | None = None, limit: int = 100, everything: bool = False
) -> tuple[AuditRecord, ...]:
    """Return audit records, newest first.

    Args:
        db: The connection.
        before: Return only records with a lower sequence number, for paging.
        limit: Most records to return.
        everything: Whether to include frequent records (transitions, observations).
    """
    condition = "" if everything else "AND audited = 1"
    limit_seq = before if before is not None else 1 << 62
    unpacked_records = map(
        rows.record,
        db.execute(
            f"SELECT {rows.LOG} FROM log WHERE seq < ? {condition} ORDER BY seq DESC LIMIT ?",  # noqa: S608 - own text
            (limit_seq, limit),
        ),
    )
    packed = (
        (record for record in unpacked(db, newest_first=True) if record.seq < limit_seq) if everything else ()
    )
    return tuple(islice(merge(unpacked_records, packed, key=attrgetter("seq"), reverse=True), limit))


def log(db: sqlite3.Connection) -> Iterator[AuditRecord]:
    """Yield every record in order."""
    cursor = db.execute(f"SELECT {rows.LOG} FROM log ORDER BY seq")  # noqa: S608 - own text
    return merge(map(rows.record, cursor), unpacked(db), key=attrgetter("seq"))


def verify_audit(
    db: sqlite3.Connection, trusted: Iterable[Head] = (), as_written: Callable[[bytes], bytes] = unchanged
) -> AuditVerdict:
    """Check the whole chain; for the arguments see :func:`~.audit.verify`."""
    return verify(log(db), head(db), trusted, as_written)
