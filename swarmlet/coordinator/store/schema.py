"""Defines the tables and their migrations. Text only: this module opens no database.

``PRAGMA user_version`` counts the applied migrations of a file. A released migration is never edited; a
change of the tables is a further entry of :data:`MIGRATIONS`. Constraints repeat the laws of the application
functions on purpose: after a bug in such a function the command is refused instead of breaking the state.
"""

from __future__ import annotations

from typing import Final

#: ``PRAGMA application_id``, which marks a file as a cluster database ("SWLT").
APPLICATION_ID: Final = 0x53574C54

#: Tables with the state; ``log`` and ``head`` have its history.
STATE_TABLES: Final = (
    "cluster",
    "token_key",
    "token",
    "node",
    "suffix",
    "certificate",
    "denied",
    "blocked",
    "admission",
    "workload",
    "version",
    "assignment",
    "replica",
    "idempotency",
    "gone",
    "tried",
    "image",
    "secret",
    "principal",
    "credential",
    "coordinator",
    "voter",
    "node_update",
    "node_update_step",
    "object",
    "dismissal",
    "receiver",
    "notice",
    "revision",
    "pasted",
    "app",
    "app_name",
    "instance",
    "definition",
    "operation",
)

#: Selects the records of the audit log that people and robots have caused; an index has this very text.
OF_USERS: Final = "audited = 1 AND actor <> 'coordinator' AND actor NOT GLOB 'node:*'"

_FIRST: Final = (
    """
    CREATE TABLE cluster (
        id INTEGER PRIMARY KEY CHECK (id = 1),
        cluster_id TEXT NOT NULL CHECK (length(cluster_id) = 32),
        name TEXT NOT NULL,
        root BLOB NOT NULL,
        intermediate BLOB NOT NULL,
        created_ms INTEGER NOT NULL
    ) STRICT
    """,
    """
    CREATE TABLE token_key (
        kid TEXT PRIMARY KEY,
        key BLOB NOT NULL CHECK (length(key) = 32)
    ) STRICT, WITHOUT ROWID
    """,
    """
    CREATE TABLE token (
        jti TEXT PRIMARY KEY,
        claims BLOB NOT NULL,
        created_ms INTEGER NOT NULL,
        created_by TEXT NOT NULL,
        expires_ms INTEGER NOT NULL,
        max_uses INTEGER NOT NULL CHECK (max_uses >= 1),
        uses INTEGER NOT NULL DEFAULT 0 CHECK (uses BETWEEN 0 AND max_uses),
        revoked_ms INTEGER
    ) STRICT
    """,
    # name_key is the name while the node is a member; a removed node keeps its name, but frees the key.
    """
    CREATE TABLE node (
        node_uid TEXT PRIMARY KEY,
        name TEXT NOT NULL,
        name_key TEXT UNIQUE,
        state TEXT NOT NULL
            CHECK (state IN ('joined', 'ready', 'suspect', 'down', 'left', 'revoked')),
        state_since_ms INTEGER NOT NULL,
        state_reason TEXT NOT NULL,
        availability TEXT NOT NULL CHECK (availability IN ('active', 'cordoned', 'draining')),
        profile TEXT NOT NULL,
        fingerprint TEXT,
        capabilities TEXT NOT NULL,
        labels TEXT NOT NULL,
        limits TEXT NOT NULL,
        version TEXT NOT NULL,
        boot_id TEXT NOT NULL,
        seen TEXT NOT NULL,
        joined_ms INTEGER NOT NULL,
        jti TEXT NOT NULL REFERENCES token (jti),
        serial TEXT NOT NULL,
        next_serial TEXT,
        not_after_ms INTEGER NOT NULL,
        replaced_by TEXT REFERENCES node (node_uid),
        removed_ms INTEGER,
        generation INTEGER NOT NULL DEFAULT 0,
        CHECK ((removed_ms IS NULL) = (name_key IS NOT NULL)),
        CHECK (removed_ms IS NULL OR state IN ('left', 'revoked')),
        CHECK (state <> 'revoked' OR removed_ms IS NOT NULL)
    ) STRICT
    """,
    "CREATE INDEX node_by_fingerprint ON node (fingerprint) WHERE fingerprint IS NOT NULL",
    "CREATE INDEX node_by_token ON node (jti)",
    # The first number to try when a name is taken; all lower ones are taken.
    """
    CREATE TABLE suffix (
        base TEXT PRIMARY KEY,
        next INTEGER NOT NULL CHECK (next >= 2)
    ) STRICT, WITHOUT ROWID
    """,
    # chain is stored only until the first use of a renewed certificate.
    """
    CREATE TABLE certificate (
        serial TEXT PRIMARY KEY,
        node_uid TEXT NOT NULL REFERENCES node (node_uid),
        csr_key TEXT NOT NULL,
        not_after_ms INTEGER NOT NULL,
        chain BLOB
    ) STRICT, WITHOUT ROWID
    """,
    "CREATE INDEX certificate_by_node ON certificate (node_uid)",
    """
    CREATE TABLE denied (
        serial TEXT PRIMARY KEY,
        until_ms INTEGER NOT NULL
    ) STRICT, WITHOUT ROWID
    """,
    "CREATE INDEX denied_by_time ON denied (until_ms)",
    """
    CREATE TABLE blocked (
        fingerprint TEXT PRIMARY KEY,
        node_uid TEXT NOT NULL REFERENCES node (node_uid)
    ) STRICT, WITHOUT ROWID
    """,
    """
    CREATE TABLE admission (
        jti TEXT NOT NULL REFERENCES token (jti),
        csr_key TEXT NOT NULL,
        at_ms INTEGER NOT NULL,
        node_uid TEXT NOT NULL REFERENCES node (node_uid),
        answer BLOB NOT NULL,
        PRIMARY KEY (jti, csr_key)
    ) STRICT, WITHOUT ROWID
    """,
    "CREATE INDEX admission_by_time ON admission (at_ms)",
    """
    CREATE TABLE workload (
        workload_id TEXT PRIMARY KEY,
        name TEXT NOT NULL,
        spec TEXT NOT NULL,
        created_ms INTEGER NOT NULL,
        created_by TEXT NOT NULL,
        stopping INTEGER NOT NULL DEFAULT 0 CHECK (stopping IN (0, 1)),
        pending_reason TEXT NOT NULL DEFAULT ''
    ) STRICT
    """,
    "CREATE INDEX workload_by_name ON workload (name) WHERE stopping = 0",
    """
    CREATE TABLE assignment (
        assignment_id TEXT PRIMARY KEY, workload_id TEXT NOT NULL REFERENCES workload (workload_id), replica
        INTEGER NOT NULL CHECK (replica >= 0), epoch INTEGER NOT NULL CHECK (epoch >= 1), node_uid TEXT NOT
        NULL REFERENCES node (node_uid), stop INTEGER NOT NULL DEFAULT 0 CHECK (stop IN (0, 1)), state TEXT
        NOT NULL, ended INTEGER NOT NULL DEFAULT 0 CHECK (ended = (state IN ('succeeded', 'failed',
        'stopped', 'lost'))), sequence INTEGER NOT NULL DEFAULT 0, state_since_ms INTEGER NOT NULL, reason
        TEXT NOT NULL DEFAULT '', exit_code INTEGER, restarts INTEGER NOT NULL DEFAULT 0, created_ms INTEGER
        NOT NULL, UNIQUE (workload_id, replica, epoch)
    ) STRICT
    """,
    "CREATE INDEX assignment_live ON assignment (node_uid) WHERE ended = 0",
    "CREATE INDEX assignment_by_node ON assignment (node_uid)",
    """
    CREATE TABLE replica (
        workload_id TEXT NOT NULL REFERENCES workload (workload_id),
        replica INTEGER NOT NULL,
        epoch INTEGER NOT NULL,
        PRIMARY KEY (workload_id, replica)
    ) STRICT, WITHOUT ROWID
    """,
    """
    CREATE TABLE idempotency (
        key TEXT PRIMARY KEY,
        at_ms INTEGER NOT NULL,
        intent BLOB NOT NULL,
        answer BLOB NOT NULL
    ) STRICT, WITHOUT ROWID
    """,
    "CREATE INDEX idempotency_by_time ON idempotency (at_ms)",
    """
    CREATE TABLE log (
        seq INTEGER PRIMARY KEY,
        at_ms INTEGER NOT NULL,
        actor TEXT NOT NULL,
        kind TEXT NOT NULL,
        audited INTEGER NOT NULL CHECK (audited IN (0, 1)),
        payload BLOB,
        digest BLOB NOT NULL,
        previous BLOB NOT NULL,
        hash BLOB NOT NULL
    ) STRICT
    """,
    "CREATE INDEX log_audited ON log (seq) WHERE audited = 1",
    """
    CREATE TABLE head (
        id INTEGER PRIMARY KEY CHECK (id = 1),
        seq INTEGER NOT NULL,
        hash BLOB NOT NULL
    ) STRICT
    """,
    "INSERT INTO head (id, seq, hash) VALUES (1, 0, zeroblob(32))",
)

#: Each entry migrates a file to the next ``user_version``, in one transaction.
MIGRATIONS: Final[tuple[tuple[str, ...], ...]] = (
    _FIRST,
    ("ALTER TABLE cluster ADD COLUMN pairing INTEGER NOT NULL DEFAULT 0 CHECK (pairing IN (0, 1))",),
    # Nodes that are unknown to this restored database, because they joined and were removed after the backup.
    (
        "CREATE TABLE gone (node_uid TEXT PRIMARY KEY, until_ms INTEGER NOT NULL) STRICT, WITHOUT ROWID",
        "ALTER TABLE node ADD COLUMN readmitted_ms INTEGER",
    ),
    # Counts of repeated events that the audit log has once; seq is the number of that record.
    (
        """
        CREATE TABLE tried (
            who TEXT NOT NULL,
            what TEXT NOT NULL,
            last_ms INTEGER NOT NULL,
            seen TEXT NOT NULL,
            times INTEGER NOT NULL CHECK (times >= 1),
            seq INTEGER NOT NULL CHECK (seq >= 1),
            PRIMARY KEY (who, what)
        ) STRICT, WITHOUT ROWID
        """,
    ),
    # Environments are sealed; unsealed lists records that may still have one in plain text (unsealed.py).
    (
        "ALTER TABLE workload ADD COLUMN env BLOB",
        "CREATE TABLE unsealed (seq INTEGER PRIMARY KEY) STRICT",
        "INSERT INTO unsealed SELECT seq FROM log WHERE kind = 'submit-workload'",
        # Old frequent records of the log, without their payload (packing.py).
        "CREATE TABLE packed (first INTEGER PRIMARY KEY, records BLOB NOT NULL) STRICT",
    ),
    # Workloads have versions, and rollout has the wanted replicas (model/rollout.py); without a value the
    # defaults apply. Table version has the versions other than the current one in table workload.
    (
        "ALTER TABLE workload ADD COLUMN version INTEGER NOT NULL DEFAULT 1 CHECK (version >= 1)",
        "ALTER TABLE workload ADD COLUMN rollout TEXT",
        "ALTER TABLE assignment ADD COLUMN version INTEGER NOT NULL DEFAULT 1 CHECK (version >= 1)",
        "ALTER TABLE assignment ADD COLUMN healthy_ms INTEGER",
        """
        CREATE TABLE version (
            workload_id TEXT NOT NULL REFERENCES workload (workload_id),
            version INTEGER NOT NULL CHECK (version >= 1),
            spec TEXT NOT NULL,
            env BLOB,
            PRIMARY KEY (workload_id, version)
        ) STRICT, WITHOUT ROWID
        """,
    ),
    # Pushed images; earlier images of a name stay while a workload needs them.
    (
        """
        CREATE TABLE image (
            name TEXT NOT NULL,
            digest TEXT NOT NULL CHECK (length(digest) = 64),
            size INTEGER NOT NULL,
            platforms TEXT NOT NULL,
            content TEXT NOT NULL,
            pushed_ms INTEGER NOT NULL,
            pushed_by TEXT NOT NULL,
            current INTEGER NOT NULL CHECK (current IN (0, 1)),
            PRIMARY KEY (name, digest)
        ) STRICT, WITHOUT ROWID
        """,
        "CREATE UNIQUE INDEX image_by_name ON image (name) WHERE current = 1",
    ),
    # Results of the last runs of a schedule.
    ("ALTER TABLE assignment ADD COLUMN runs TEXT",),
    # Sealed values; the newest version of a name is current, others stay while a workload needs them.
    (
        """
        CREATE TABLE secret (
            name TEXT NOT NULL,
            version INTEGER NOT NULL,
            value BLOB NOT NULL,
            set_by TEXT NOT NULL,
            PRIMARY KEY (name, version)
        ) STRICT, WITHOUT ROWID
        """,
    ),
    # People and robots that may use the cluster from other machines, and the authority of the API port.
    (
        """
        CREATE TABLE principal (
            name TEXT PRIMARY KEY,
            kind TEXT NOT NULL CHECK (kind IN ('person', 'robot')),
            role TEXT NOT NULL CHECK (role IN ('scraper', 'viewer', 'operator', 'admin')),
            exec INTEGER NOT NULL CHECK (exec IN (0, 1))
        ) STRICT, WITHOUT ROWID
        """,
        """
        CREATE TABLE credential (
            credential_id TEXT PRIMARY KEY,
            name TEXT NOT NULL REFERENCES principal (name),
            proof TEXT NOT NULL CHECK (proof IN ('token', 'invitation')),
            digest BLOB NOT NULL CHECK (length(digest) = 32),
            created_ms INTEGER NOT NULL,
            expires_ms INTEGER NOT NULL,
            lasts_s INTEGER NOT NULL
        ) STRICT, WITHOUT ROWID
        """,
        "ALTER TABLE cluster ADD COLUMN api_ca BLOB",
        "ALTER TABLE cluster ADD COLUMN api_key BLOB",
    ),
    # The coordinators of a group; applied has the last applied entry of the group's log, with the members at
    # that entry (place.py). It has no row for a coordinator without a group.
    (
        # The label of the nodes that a person or robot may use, as KEY=VALUE; empty for all nodes.
        "ALTER TABLE principal ADD COLUMN scope TEXT NOT NULL DEFAULT ''",
        """
        CREATE TABLE coordinator (
            number INTEGER PRIMARY KEY,
            name TEXT NOT NULL UNIQUE,
            api TEXT NOT NULL,
            endpoints TEXT NOT NULL,
            added_ms INTEGER NOT NULL
        ) STRICT
        """,
        """
        CREATE TABLE applied (
            id INTEGER PRIMARY KEY CHECK (id = 1),
            idx INTEGER NOT NULL,
            term INTEGER NOT NULL,
            voters TEXT NOT NULL,
            standbys TEXT NOT NULL
        ) STRICT
        """,
    ),
    # Nodes that vote without being coordinators. The row of a removed node is deleted with its vote.
    (
        """
        CREATE TABLE voter (
            number INTEGER PRIMARY KEY,
            node_uid TEXT NOT NULL UNIQUE,
            asked INTEGER NOT NULL CHECK (asked IN (0, 1)),
            added_ms INTEGER NOT NULL
        ) STRICT
        """,
    ),
    # The newest update of nodes, and the last step of each node in it.
    (
        """
        CREATE TABLE node_update (
            id INTEGER PRIMARY KEY CHECK (id = 1),
            update_id TEXT NOT NULL,
            version TEXT NOT NULL,
            releases TEXT NOT NULL,
            request TEXT NOT NULL,
            created_ms INTEGER NOT NULL,
            resumed_ms INTEGER NOT NULL,
            stopped INTEGER NOT NULL CHECK (stopped IN (0, 1))
        ) STRICT
        """,
        """
        CREATE TABLE node_update_step (
            node_uid TEXT PRIMARY KEY,
            stage TEXT NOT NULL CHECK (stage IN ('switching', 'updated', 'again', 'failed', 'refused')),
            since_ms INTEGER NOT NULL,
            wave INTEGER NOT NULL,
            interruptions INTEGER NOT NULL,
            reason TEXT NOT NULL
        ) STRICT, WITHOUT ROWID
        """,
    ),
    # What a token gives to its nodes: labels, and the place of the node with the uid in replaces.
    (
        "ALTER TABLE token ADD COLUMN labels TEXT NOT NULL DEFAULT '{}'",
        "ALTER TABLE token ADD COLUMN replaces TEXT CHECK (replaces IS NULL OR max_uses = 1)",
    ),
    # Sealed objects that kubectl applied; revision is the record of the log that changed one last.
    (
        """
        CREATE TABLE object (
            kind TEXT NOT NULL,
            namespace TEXT NOT NULL,
            name TEXT NOT NULL,
            revision INTEGER NOT NULL CHECK (revision >= 1),
            value BLOB NOT NULL,
            PRIMARY KEY (kind, namespace, name)
        ) STRICT
        """,
    ),
    # No other tables: specifications may have marks (sealing/copied_values.py), and the log has read-secrets.
    # Until this format, published ports were closed to IPv6.
    (
        """
        UPDATE workload SET rollout = json_set(coalesce(rollout, '{}'), '$.ipv4_version', version)
        WHERE stopping = 0 AND instr(spec, '"publish":')
        """,
    ),
    # Ephemeral tokens and their nodes; the log has expire-nodes and forget-nodes.
    (
        "ALTER TABLE token ADD COLUMN remove_after_s INTEGER NOT NULL DEFAULT 0 CHECK (remove_after_s >= 0)",
        "ALTER TABLE node ADD COLUMN remove_after_s INTEGER NOT NULL DEFAULT 0 CHECK (remove_after_s >= 0)",
        "CREATE INDEX IF NOT EXISTS node_by_heir ON node (replaced_by) WHERE replaced_by IS NOT NULL",
    ),
    # The symptoms of problems that users have dismissed.
    (
        """
        CREATE TABLE dismissal (
            symptom TEXT PRIMARY KEY,
            actor TEXT NOT NULL,
            at_ms INTEGER NOT NULL
        ) STRICT, WITHOUT ROWID
        """,
    ),
    # Receivers of notifications with their sealed URLs, and the problems that they were told of.
    (
        """
        CREATE TABLE receiver (
            name TEXT PRIMARY KEY,
            service TEXT NOT NULL,
            value BLOB NOT NULL,
            set_ms INTEGER NOT NULL,
            set_by TEXT NOT NULL
        ) STRICT, WITHOUT ROWID
        """,
        "CREATE TABLE notice (notice_id TEXT PRIMARY KEY, content BLOB NOT NULL) STRICT",
        # The last versions of workloads that were updated, for people: no node needs them.
        """
        CREATE TABLE revision (
            workload_id TEXT NOT NULL REFERENCES workload (workload_id),
            version INTEGER NOT NULL,
            spec TEXT NOT NULL,
            env BLOB,
            at_ms INTEGER NOT NULL,
            actor TEXT NOT NULL,
            failure TEXT NOT NULL DEFAULT '',
            failed_ms INTEGER,
            PRIMARY KEY (workload_id, version)
        ) STRICT
        """,
        # The sealed text that was pasted last for an application, or for a workload without one.
        """
        CREATE TABLE pasted (
            name TEXT PRIMARY KEY,
            value BLOB NOT NULL,
            at_ms INTEGER NOT NULL,
            actor TEXT NOT NULL
        ) STRICT
        """,
        f"CREATE INDEX IF NOT EXISTS log_of_users ON log (seq) WHERE {OF_USERS}",
    ),
    # The cause of an assignment's reason, if its agent sent one, and its latest series of exits.
    ("ALTER TABLE assignment ADD COLUMN cause TEXT", "ALTER TABLE assignment ADD COLUMN exits TEXT"),
    # The domain at which the proxy serves the dashboard; empty for none.
    ("ALTER TABLE cluster ADD COLUMN dashboard TEXT NOT NULL DEFAULT ''",),
    # Whether a restore has suspended a user. Commands and specifications have the fields that formats.py
    # lists for this format.
    ("ALTER TABLE principal ADD COLUMN suspended INTEGER NOT NULL DEFAULT 0",),
    # The records of coordinator/apps/. An earlier store gets them with the command adopt-apps.
    (
        "ALTER TABLE cluster ADD COLUMN keeps_apps INTEGER NOT NULL DEFAULT 0 CHECK (keeps_apps IN (0, 1))",
        "ALTER TABLE workload ADD COLUMN instance_id TEXT NOT NULL DEFAULT ''",
        """
        CREATE TABLE app (
            app_id TEXT PRIMARY KEY,
            name TEXT NOT NULL UNIQUE,
            source TEXT,
            history TEXT NOT NULL
        ) STRICT, WITHOUT ROWID
        """,
        """
        CREATE TABLE app_name (
            name TEXT PRIMARY KEY,
            app_id TEXT NOT NULL REFERENCES app (app_id),
            service TEXT NOT NULL,
            UNIQUE (app_id, service)
        ) STRICT, WITHOUT ROWID
        """,
        """
        CREATE TABLE instance (
            instance_id TEXT PRIMARY KEY,
            app_id TEXT NOT NULL REFERENCES app (app_id),
            record TEXT NOT NULL
        ) STRICT
        """,
        "CREATE INDEX instance_by_app ON instance (app_id)",
        # The environment is sealed for workload_id, which need not exist any more.
        """
        CREATE TABLE definition (
            app_id TEXT NOT NULL REFERENCES app (app_id),
            service TEXT NOT NULL,
            revision INTEGER NOT NULL,
            has_succeeded INTEGER NOT NULL CHECK (has_succeeded IN (0, 1)),
            workload_id TEXT NOT NULL,
            version INTEGER NOT NULL,
            spec TEXT NOT NULL,
            env BLOB,
            PRIMARY KEY (app_id, service, revision)
        ) STRICT
        """,
        # Only an operation that has not ended has a plan.
        """
        CREATE TABLE operation (
            operation_id TEXT PRIMARY KEY,
            at_ms INTEGER NOT NULL,
            record TEXT NOT NULL,
            plan BLOB
        ) STRICT
        """,
    ),
    # Fleets. A secret that is_own belongs to the node whose own_values have its version.
    (
        "ALTER TABLE app ADD COLUMN fleet TEXT",
        "ALTER TABLE instance ADD COLUMN node_uid TEXT NOT NULL DEFAULT ''",
        "DROP INDEX instance_by_app",
        "CREATE INDEX instance_by_app ON instance (app_id, node_uid)",
        "CREATE INDEX instance_by_node ON instance (node_uid)",
        "ALTER TABLE workload ADD COLUMN fleet_role TEXT NOT NULL DEFAULT ''",
        "ALTER TABLE node ADD COLUMN own_values TEXT",
        "ALTER TABLE secret ADD COLUMN is_own INTEGER NOT NULL DEFAULT 0 CHECK (is_own IN (0, 1))",
    ),
)

VERSION: Final = len(MIGRATIONS)
