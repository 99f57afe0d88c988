"""Stores the node's assignments on disk: in two checksummed slots, and in a reserve that is written in place.

The journal is written only after changes that must survive (SD cards wear out), never by a timer. The state
machine decides which change must be on disk before which effect. A journal that cannot be read never keeps
the agent from starting: the files are set aside, and the cluster sends the assignments again.

A large state is written once, and then only its edits, until the reserve has no room for more. An agent that
stops writes it whole, in the form that every release reads.

While a workload has environment variables, which may hold passwords, the whole state is encrypted with this
node's key.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable
from functools import cached_property
from pathlib import Path

import msgspec

from swarmlet import _native
from swarmlet.errors import Code, SwarmletError, error, from_native
from swarmlet.model.steps import all_env
from swarmlet.system import copy_on_write
from swarmlet.workloads.lifecycle.replica import Key, Replica
from swarmlet.workloads.persistence.reserve import LEAST, Reserve

MAGIC = b"swljrnl1"
#: Grows when an older reader would misread the content.
VERSION = 1
#: Prefix of an encrypted state; no other state begins with it.
SEALED = b"swlseal1"
#: Prefix of a state that edits may follow. An agent that cannot read those rejects it, as it may be outdated.
EDITED = b"swledit1"
_ABOUT = b"journal"


class JournalState(msgspec.Struct, frozen=True, dict=True):
    """The state that survives this agent.

    Attributes:
        version: Format of this content.
        generation: The newest desired state that was applied.
        replicas: Every accepted assignment that was not removed, ended ones included.
        fences: The newest accepted epoch of each replica of a workload.
        network: The names and ports of the node (``network/table.py``), if it has any.
        versions: The last version of each workload (``newer_versions.py``).
        switches: Those that the cluster has not confirmed, with their ways back (``switches.py``).
    """

    version: int = VERSION
    generation: int = 0
    replicas: tuple[Replica, ...] = ()
    fences: dict[str, int] = msgspec.field(default_factory=dict)
    network: bytes | msgspec.UnsetType = msgspec.UNSET
    versions: bytes | msgspec.UnsetType = msgspec.UNSET
    switches: bytes | msgspec.UnsetType = msgspec.UNSET

    @cached_property
    def keys(self) -> frozenset[Key]:
        """Return the keys of all replicas; they are needed only while the journal cannot be written."""
        return frozenset(replica.key for replica in self.replicas)


_encoder = msgspec.msgpack.Encoder()
_decoder: msgspec.msgpack.Decoder[JournalState] = msgspec.msgpack.Decoder(JournalState)


def _is_private(state: JournalState) -> bool:
    specs = (replica.assignment.spec for replica in state.replicas)
    return bool(state.switches) or any(
        all_env(spec) for spec in specs if spec.env or spec.before or spec.container
    )


def _join_parts(plain: bytes, *additions: bytes) -> bytes:
    """Return an encoded state after the encoded edits that follow it."""
    for addition in additions:
        from swarmlet.workloads.persistence.edits import Edit, apply_edits  # noqa: PLC0415 - only for large states

        plain = apply_edits(plain, msgspec.msgpack.decode(addition, type=list[Edit]))
    return plain


class Journal:
    """The two slots under one directory."""

    def __init__(self, directory: str, key: Callable[[], _native.SealingKey] | None = None) -> None:
        """Use ``directory``, created on the first save; without a ``key`` nothing is encrypted."""
        self._directory = directory
        self._key = key
        self._slots = _native.SlotFile(directory, MAGIC)
        self._reserve = Reserve(directory)
        #: Generation of the slot that this agent wrote last. The first write uses a slot: that repairs a
        #: damaged one.
        self._newest: int | None = None
        self._saved: bytes | None = None
        #: Whether the state on disk has the prefix :data:`EDITED`.
        self._is_edited = False
        self._may_edit = True
        #: The encoded replicas of the last state by their ``id``, which holding each one keeps unique.
        self._encoded: dict[int, tuple[Replica, msgspec.Raw]] = {}

    def load(self) -> tuple[JournalState, SwarmletError | None]:
        """Return the state on disk, and the error when it could not be read.

        Never raises: damaged slots are kept as ``a.damaged`` and ``b.damaged``, and an empty
        state is returned with the ``SWL-309`` (or the reason it cannot be read) to show.
        """
        try:
            slot = self._slots.load()
        except _native.NativeError as failure:
            kind, detail = failure.args
            trouble = from_native(kind, detail, path=self._directory)
            if trouble.code == Code.JOURNAL_DAMAGED:
                self._set_aside()
            return JournalState(), trouble
        generation, payload = slot if slot is not None else (0, b"")
        newer = self._reserve.newest(generation)
        if not newer and self._reserve.is_lost(generation):
            self._set_aside()
            return JournalState(), error(Code.JOURNAL_DAMAGED, detail="the last entry is incomplete")
        if slot is None and not newer:
            return JournalState(), None
        if not newer:
            self._reserve.keep(len(payload))  # a journal of an earlier release has none
        first, *additions = newer or (payload,)
        parts = first.removeprefix(EDITED), *additions
        try:
            plain = _join_parts(*map(self._decrypted, parts))
            state = _decoder.decode(plain)
            if state.version != VERSION:
                raise msgspec.ValidationError(f"format version {state.version} is not supported")
        except (msgspec.MsgspecError, UnicodeDecodeError, _native.NativeError) as failure:
            self._set_aside()
            return JournalState(), error(Code.JOURNAL_DAMAGED, detail=str(failure.args[-1]))
        except SwarmletError as failure:
            return JournalState(), failure
        self._saved, self._is_edited = plain, first.startswith(EDITED)
        is_sealed = all(part.startswith(SEALED) for part in parts)
        if not is_sealed and self._key is not None and _is_private(state):
            self._encrypt_old(state)
        return state, None

    def damaged(self) -> list[str]:
        """Return the paths of damaged slots; a single damaged slot loses nothing."""
        try:
            return self._slots.damaged()
        except _native.NativeError:
            return []

    def save(self, state: JournalState) -> bool:
        """Write ``state`` to disk, synced. Blocks: call it outside the event loop.

        Returns:
            False when the state was on disk already and nothing was written.

        Raises:
            SwarmletError: ``SWL-302`` disk full, ``SWL-301`` not writable. The state on disk is unharmed.
        """
        plain = self._encode(state)
        may_edit = self._may_edit and len(plain) > LEAST
        if plain == self._saved and (may_edit or not self._is_edited):
            return False
        close = self._closed if _is_private(state) else bytes
        if not (may_edit and self._save_edits(plain, close)):
            self._save_whole(close(plain), may_edit=may_edit)
        self._saved = plain
        return True

    def _encode(self, state: JournalState) -> bytes:
        """Return a state as MessagePack; only the replicas that have changed are encoded again."""
        known = self._encoded
        self._encoded = {
            id(one): known.get(id(one)) or (one, msgspec.Raw(_encoder.encode(one))) for one in state.replicas
        }
        replicas = [self._encoded[id(one)][1] for one in state.replicas]
        return _encoder.encode(msgspec.structs.replace(state, replicas=replicas))

    def stop_editing(self) -> None:
        """Write the whole state from the next :meth:`save` on, so that an earlier release can read it."""
        self._may_edit = False

    def _save_edits(self, plain: bytes, close: Callable[[bytes], bytes]) -> bool:
        """Add the differences from the last state to the reserve; return whether that worked."""
        from swarmlet.workloads.persistence.edits import find_edits  # noqa: PLC0415 - only for large states

        edits = find_edits(self._saved, plain, len(plain) // 8) if self._saved and self._is_edited else None
        try:
            return edits is not None and self._reserve.append(close(_encoder.encode(edits)))
        except OSError:
            return False

    def _save_whole(self, payload: bytes, *, may_edit: bool) -> None:
        # With room for edits in proportion to its size, a state is written less often the larger it is.
        room = len(payload) * 2 if may_edit else len(payload)
        self._saved = None  # a write that fails may have taken effect
        # A write in place needs one sync of a few blocks; a slot needs a new file, a rename and two syncs.
        fits = self._newest is not None and self._reserve.fits(room)
        if fits and self._save_in_reserve(EDITED + payload if may_edit else payload):
            self._is_edited = may_edit
        else:
            self._save_in_slot(payload, room)

    def _save_in_slot(self, payload: bytes, room: int) -> None:
        self._is_edited = False
        copy_on_write.prepare(self._directory)
        try:
            self._newest = self._slots.save(payload)
        except _native.NativeError as failure:
            trouble = from_native(*failure.args, path=self._directory)
            if trouble.code != Code.DISK_FULL or not self._save_in_reserve(payload):
                raise trouble from failure
        else:
            self._reserve.keep(len(payload))  # a disk that is nearly full may have only this
            self._reserve.keep(room)

    # ---- encryption

    def _closed(self, plain: bytes) -> bytes:
        if self._key is None:
            return plain
        try:
            return SEALED + self._key().seal(_ABOUT, plain)
        except SwarmletError as failure:
            if failure.code != Code.DISK_FULL:
                raise
            return plain  # the disk was full before this node had a key: the next start encrypts it

    def _decrypted(self, payload: bytes) -> bytes:
        """Return the encoded state, decrypted if necessary.

        Raises:
            SwarmletError: This node's key cannot be read.
            NativeError: Another key encrypted it.
        """
        if self._key is None or not payload.startswith(SEALED):
            return payload
        return self._key().unseal(_ABOUT, payload.removeprefix(SEALED))

    def _encrypt_old(self, state: JournalState) -> None:
        """Encrypt a state of an earlier version in both slots; leave it while the disk is full."""
        with contextlib.suppress(SwarmletError):
            payload = self._closed(_encoder.encode(state))
            for _ in ("a", "b"):
                self._save_in_slot(payload, len(payload))
            self._reserve.renew(len(payload))

    def _save_in_reserve(self, payload: bytes) -> bool:
        """Write to the reserve, which needs no new block; return whether that worked."""
        try:
            newest = self._newest
            if newest is None:
                slot = self._slots.load()
                newest = 0 if slot is None else slot[0]
            self._reserve.write(newest, payload)
        except (OSError, _native.NativeError):
            return False
        return True

    def _set_aside(self) -> None:
        """Keep unreadable slots under other names; they replace older ones that were kept before."""
        self._reserve.drop()
        self._newest = None
        for name in ("a", "b"):
            slot = Path(self._directory, name)
            with contextlib.suppress(OSError):
                slot.replace(slot.with_suffix(".damaged"))
