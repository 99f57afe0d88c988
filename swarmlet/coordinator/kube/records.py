"""Keeps the applied objects in memory, from the first request on, and says which still count.

A record is what a user wrote; the cluster's workloads are what runs. Fingerprints link the two: a workload
that was stopped or deployed anew by other means outranks its record.
"""

from __future__ import annotations

import asyncio
import enum
import weakref
from collections.abc import Iterable, Mapping
from typing import Any, Final

import msgspec
from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.coordinator.control.context import Context, Services
from swarmlet.coordinator.sealing.values import DataKeys
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.state_writer import StateWriter
from swarmlet.coordinator.store import objects
from swarmlet.coordinator.store.commands import AnyCommand
from swarmlet.coordinator.store.results import Result
from swarmlet.coordinator.store.work_commands import ChangeObjects, StoredObject
from swarmlet.manifests.kubernetes.names import Key
from swarmlet.model.digest import sha256_hex
from swarmlet.model.spec import REGISTRY
from swarmlet.model.workload import WorkloadSpec


class Record(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """An applied object. Nobody changes its dictionaries.

    Attributes:
        manifest: The object without ``status`` and without what the server adds to ``metadata``. The values
            of a Secret are empty.
        created_ms: When it was created.
        generation: Counts the changes of its ``spec``.
        revision: The record of the log that changed it last; not part of the sealed value.
        fingerprints: The :func:`fingerprint_of` each of its workloads, by their ids; empty for one that was
            deployed by other means.
        waits: Why the manifest is not deployed yet, as sentences.
        templates: Its pod templates, by the versions of its first workload; the last few.
        undone: The last versions of that workload that ``rollout undo`` took back before they were through.
        deployed: A digest of the requests that the manifest stood for when it was deployed last.
        is_from_deploy: Whether ``stratoswarm deploy`` stored it, whose ``--prune`` then removes it.
        together: What ``--together`` or ``--spread`` of that command chose.
        without: The fields and kinds that its ``--without`` left out.
        authors: Those who have written all values of its variables, and cannot read them here.
        readable: For each key of a Secret, the version of the cluster's secret that this API has set.
        values: The values of a release of Helm, in base64: they are too large for secrets of the cluster.
    """

    manifest: dict[str, Any]
    created_ms: int
    generation: int = 1
    revision: int = 0
    fingerprints: dict[str, str] = msgspec.field(default_factory=dict, name="marks")
    waits: tuple[str, ...] = ()
    templates: dict[int, dict[str, Any]] = {}
    undone: tuple[int, ...] = ()
    deployed: str = ""
    is_from_deploy: bool = False
    together: bool | None = None
    without: tuple[str, ...] = ()
    authors: tuple[str, ...] = ()
    readable: dict[str, int] = {}
    values: dict[str, str] = {}

    def with_manifest(self, manifest: dict[str, Any]) -> Record:
        """Return the record of the object's next form."""
        is_changed = not self.manifest or self.manifest.get("spec") != manifest.get("spec")
        return replace(self, manifest=manifest, generation=self.generation + is_changed)


class RecordState(enum.Enum):
    """How a record relates to the cluster's workloads."""

    #: The manifest describes the object, except for the number of replicas, which is the workload's.
    CURRENT = enum.auto()
    #: A workload was deployed anew by other means: only ``metadata`` still counts.
    OUTDATED = enum.auto()
    #: Its workloads were stopped by other means: the object is deleted.
    GONE = enum.auto()


def fingerprint_of(spec: WorkloadSpec) -> str:
    """Return a digest of a specification that scaling, restarts, pulls and new secrets do not change."""
    secrets = (replace(secret, version=0) for secret in spec.secrets if not secret.name.startswith(REGISTRY))
    steps = tuple(replace(step, pushed=None) for step in spec.before or ())
    lasting = replace(spec, replicas=1, secrets=tuple(secrets), pulled=UNSET, pushed=None, before=steps)
    return sha256_hex(msgspec.json.encode(lasting, order="sorted"))[:32]


def state_of(record: Record, cluster: ClusterState) -> RecordState:
    """Return whether a record still describes its workloads; one without workloads always does."""
    rows = (cluster.workloads.get(workload_id) for workload_id in record.fingerprints)
    fingerprints = {
        row.workload_id: fingerprint_of(cluster.whole_spec(row.workload_id, row.rollout.next))
        for row in rows
        if row is not None and not row.stopping
    }
    if fingerprints == record.fingerprints:
        return RecordState.CURRENT
    return RecordState.OUTDATED if fingerprints else RecordState.GONE


def namespace_key(name: str) -> Key:
    """Return the identity of a namespace, which names a change of several of its objects."""
    return Key("Namespace", name, name)


def sealed(keys: DataKeys, key: Key, record: Record | None, replaces: int) -> StoredObject:
    """Return the part of a command that stores or deletes a record, whose revision is ``replaces`` now."""
    if record is None:
        return StoredObject(*key, replaces, None)
    value = msgspec.json.encode(replace(record, revision=0))
    return StoredObject(*key, replaces, keys.seal(value, "object", *key))


_decoder: Final = msgspec.json.Decoder(Record)


def opened(keys: DataKeys, stored: StoredObject) -> Record:
    """Return the record that :func:`sealed` encrypted.

    Raises:
        SealError: Another key encrypted it, or it was changed.
    """
    value = keys.unseal(stored.value or b"", "object", stored.kind, stored.namespace, stored.name)
    return replace(_decoder.decode(value), revision=stored.revision)


class _Records:
    """The records of one coordinator, which follow its log."""

    def __init__(self, services: Services) -> None:
        self.by_key: dict[Key, Record] = {}
        self.is_loaded = False
        self.lock = asyncio.Lock()
        self._keys = services.keys
        self._changes = 0
        services.on_changed(self._follow)

    async def load(self, services: Services) -> None:
        """Read all records; read again if one changed meanwhile."""
        while not self.is_loaded:
            changes = self._changes
            stored = await services.store.read(objects.objects)
            if changes == self._changes and not self.is_loaded:
                self._put(stored)
                self.is_loaded = True

    def _follow(self, command: AnyCommand, result: Result) -> None:
        if isinstance(command, ChangeObjects):
            self._changes += 1
            self._put(replace(stored, revision=result.seq) for stored in command.objects)

    def _put(self, changed: Iterable[StoredObject]) -> None:
        for stored in changed:
            key = Key(stored.kind, stored.namespace, stored.name)
            if stored.value is None:
                self.by_key.pop(key, None)
            else:
                self.by_key[key] = opened(self._keys, stored)


_loaded: Final[weakref.WeakKeyDictionary[StateWriter, _Records]] = weakref.WeakKeyDictionary()


async def records_of(context: Context) -> Mapping[Key, Record]:
    """Return all records, which stay up to date; a user of a part of the cluster has none."""
    if context.access.scope:
        return {}
    records = _records(context.services)
    await records.load(context.services)
    return records.by_key


def lock_of(context: Context) -> asyncio.Lock:
    """Return the lock that a change holds from reading the records to its command."""
    return asyncio.Lock() if context.access.scope else _records(context.services).lock


def _records(services: Services) -> _Records:
    if services.state_writer not in _loaded:
        _loaded[services.state_writer] = _Records(services)
    return _loaded[services.state_writer]
