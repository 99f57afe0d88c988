"""Stores the node's identity, with the node's data about its cluster.

The key stays in native code; this module stores the data beside it. It writes only after a change and never
by a timer (SD cards wear out), and stores only times from the coordinator (C10).
"""

from __future__ import annotations

import contextlib
import threading
from pathlib import Path

import msgspec

from swarmlet._native import Identity, IdentityStore, KeyPair, NativeError, Token
from swarmlet.clock import Clock, ClusterTime
from swarmlet.errors import Code, SwarmletError, error, from_native
from swarmlet.link.messages import Admitted, Renewed, Settings
from swarmlet.model.ephemeral import is_ephemeral_uid
from swarmlet.system import restore_copy
from swarmlet.system.permissions import unfit

#: Grows when an older version would misread the data.
VERSION = 1
#: The most earlier addresses: for a cluster that moves every year, those of the last eight.
MOST_EARLIER = 8


class Birth(msgspec.Struct, frozen=True):
    """The token, the boot and the hardware with which a node joined; they tell a clone from its original."""

    jti: bytes
    boot_id: str
    fingerprint: str | None
    marks: tuple[str, ...]


class Memory(msgspec.Struct, frozen=True, kw_only=True):
    """The data that is stored with the key.

    ``told_ms`` is the cluster time that arrived at ``told_boot_s`` of the boot ``boot_id``: within one boot
    it can be extrapolated, after a reboot it is only a time in the past. ``earlier`` are addresses of the
    cluster that it no longer lists, newest first: the cluster may return there. ``update_keys`` are those
    of the admission, and ``allow_exec`` is the word of its token; neither ever changes. ``birth`` is
    missing in identities up to ``32b09f17``.
    """

    version: int = VERSION
    node_uid: str
    name: str
    node_class: str
    suitability: tuple[str, ...]
    settings: Settings
    told_ms: int
    told_boot_s: float
    boot_id: str
    earlier: tuple[str, ...] = ()
    update_keys: tuple[str, ...] = ()
    allow_exec: bool = False
    birth: Birth | None = None

    @property
    def is_ephemeral(self) -> bool:
        """Whether the node joined with an ephemeral token."""
        return is_ephemeral_uid(self.node_uid)


_encoder = msgspec.msgpack.Encoder()
_decoder: msgspec.msgpack.Decoder[Memory] = msgspec.msgpack.Decoder(Memory)


class Credentials(msgspec.Struct, frozen=True):
    """A key with its certificate, and the data beside it."""

    identity: Identity
    memory: Memory


def admission(  # noqa: PLR0913 - what is stored
    key: KeyPair,
    admitted: Admitted,
    clock: Clock,
    boot_id: str,
    tried: tuple[str, ...] = (),
    *,
    allow_exec: bool = False,
    birth: Birth | None = None,
) -> Credentials:
    """Return the credentials of a node that was just admitted.

    Args:
        key: The key of the node.
        admitted: The response of the cluster.
        clock: The clock of this machine.
        boot_id: The boot id of this machine.
        tried: The addresses that the user or the token gave.
        allow_exec: Whether the token allows commands inside workloads.
        birth: The token, the boot and the hardware of the join.

    Raises:
        SwarmletError: The certificate is not for this key, or not for the named node.
    """
    memory = Memory(
        node_uid=admitted.node_uid,
        name=admitted.name,
        node_class=admitted.node_class,
        suitability=admitted.suitability,
        settings=admitted.settings,
        told_ms=admitted.time_ms,
        told_boot_s=clock.boot(),
        boot_id=boot_id,
        earlier=_unlisted(tried, admitted.settings),
        update_keys=admitted.update_keys,
        allow_exec=allow_exec,
        birth=birth,
    )
    return _bind(key, admitted.chain, memory)


def renewal(before: Credentials, key: KeyPair, renewed: Renewed, clock: Clock, boot_id: str) -> Credentials:
    """Return the credentials after a renewal; errors as :func:`admission`."""
    memory = msgspec.structs.replace(
        before.memory,
        settings=renewed.settings,
        told_ms=renewed.time_ms,
        told_boot_s=clock.boot(),
        boot_id=boot_id,
        earlier=_next_earlier(before.memory, renewed.settings),
    )
    return _bind(key, renewed.chain, memory)


def updated(before: Credentials, name: str, settings: Settings, reached: str = "") -> Credentials:
    """Return the credentials with the data of a welcome; the same object when nothing changed.

    Args:
        before: The current credentials.
        name: This node's name.
        settings: The settings from the cluster.
        reached: The address that led there, listed by the cluster or not.
    """
    earlier = _next_earlier(before.memory, settings, reached)
    memory = msgspec.structs.replace(before.memory, name=name, settings=settings, earlier=earlier)
    if memory == before.memory:
        return before
    return Credentials(before.identity.with_meta(_encoder.encode(memory)), memory)


def _next_earlier(before: Memory, settings: Settings, reached: str = "") -> tuple[str, ...]:
    """Return the earlier addresses after new ``settings``; the order stays as long as no address is new."""
    added = [
        address
        for address in (reached, *before.settings.endpoints)
        if address and address not in before.earlier
    ]
    return _unlisted((*added, *before.earlier), settings)


def _unlisted(addresses: tuple[str, ...], settings: Settings) -> tuple[str, ...]:
    """Return those of ``addresses`` that the cluster does not list itself."""
    return tuple(address for address in dict.fromkeys(addresses) if address not in settings.endpoints)[
        :MOST_EARLIER
    ]


def _bind(key: KeyPair, chain: tuple[bytes, ...], memory: Memory) -> Credentials:
    try:
        identity = Identity.create(key, chain, _encoder.encode(memory))
    except NativeError as fault:
        raise from_native(*fault.args) from None
    expected = f"swarmlet://{memory.settings.cluster_id}/node/{memory.node_uid}"
    if expected not in identity.uris:
        raise error(Code.INTERNAL, detail=f"the certificate is not for {expected}")
    return Credentials(identity, memory)


def look_at(data_dir: str) -> Credentials | None:
    """Return the credentials for a command that only shows them; raises as :meth:`Vault.load`."""
    from swarmlet.system.dynamic_user import as_owner  # noqa: PLC0415 - an agent does not need it

    with as_owner(data_dir) as directory:
        return Vault(directory).load()


def copied_uid(data_dir: str) -> str:
    """Return the uid of the node in ``data_dir`` if a restore has copied its identity; else an empty text."""
    note = restore_copy.read_copied(data_dir)
    with contextlib.suppress(SwarmletError):
        if note and (credentials := look_at(data_dir)) and credentials.memory.node_uid == note.node_uid:
            return note.node_uid
    return ""


def absence(data_dir: str) -> SwarmletError:
    """Return why no agent answers: ``SWL-307`` it never joined, else ``SWL-308``; raises as ``look_at``."""
    credentials = look_at(data_dir)
    if credentials is None:
        return error(Code.NOT_JOINED, path=data_dir)
    end = restore_copy.displacement(data_dir, credentials.memory.node_uid)
    if end is None and not Vault(data_dir).was_removed:
        return error(Code.AGENT_NOT_RUNNING, path=data_dir)
    because = f": the agent exited because {(end or error('SWL-207')).what}"
    return error(
        Code.AGENT_NOT_RUNNING,
        path=data_dir,
        because=because,
        first="run  swarmlet leave,  then with a new join token run  ",
    )


class Vault:
    """Stores credentials. Its methods access the disk: do not call them on the event loop."""

    def __init__(self, data_dir: str) -> None:
        self._path = f"{data_dir}/identity"
        self._store = IdentityStore(self._path)
        self._lock = threading.Lock()
        self._wiped = False

    def load(self) -> Credentials | None:
        """Return the newest complete credentials, or ``None`` when this device never joined.

        Raises:
            StateError: ``SWL-300`` damaged, ``SWL-303`` others can read them, ``SWL-301`` unreadable.
        """
        try:
            identity = self._store.load()
        except NativeError as fault:
            raise self._failure(fault) from None
        if identity is None:
            return None
        try:
            memory = _decoder.decode(identity.meta)
        except (msgspec.MsgspecError, UnicodeDecodeError) as fault:
            raise error(Code.IDENTITY_DAMAGED, detail=f"{self._path}: {fault}") from None
        if memory.version != VERSION:
            raise error(
                Code.IDENTITY_DAMAGED, detail=f"{self._path} was written by another version of swarmlet"
            )
        return Credentials(identity, memory)

    def save(self, credentials: Credentials) -> None:
        """Save credentials to disk, synced; the old ones stay intact until then. Save nothing after a wipe.

        Raises:
            StateError: ``SWL-301`` or ``SWL-302``.
        """
        from swarmlet.system import copy_on_write  # noqa: PLC0415 - commands that only read start sooner

        try:
            with self._lock:
                if not self._wiped:
                    copy_on_write.prepare(self._path)
                    self._store.save(credentials.identity)
                    for slot in ("a", "b"):
                        copy_on_write.give_blocks(f"{self._path}/{slot}")
        except NativeError as fault:
            raise self._failure(fault) from None

    @property
    def is_twice_on_disk(self) -> bool:
        """Whether both slots exist: only then a renewal has space on a full disk."""
        return all(Path(self._path, slot).exists() for slot in ("a", "b"))

    def joining(self, token: bytes) -> KeyPair:
        """Return the key for a join with the token of this id (16 bytes); it is on disk before the return.

        The key stays the same until a join is saved, or until :meth:`forget_joining`.

        Raises:
            StateError: ``SWL-301`` or ``SWL-302``.
        """
        try:
            return self._store.joining(token)
        except NativeError as fault:
            raise self._failure(fault) from None

    def forget_joining(self) -> None:
        """Remove the key for a join, if the disk allows it."""
        with contextlib.suppress(NativeError):
            self._store.forget_joining()

    def keep_token(self, token: Token) -> None:
        """Store an ephemeral token beside the key, where no workload reads it, if the disk allows it."""
        from swarmlet.system.private_files import save, sync  # noqa: PLC0415 - only ephemeral nodes need it

        draft = Path(self._path, "token.part")
        with contextlib.suppress(OSError):
            save(draft, b"")
            token.write_to(str(draft))
            sync(draft)
            draft.replace(Path(self._path, "token"))

    def kept_token(self) -> Token | None:
        """Return the token of :meth:`keep_token`, if there is one."""
        with contextlib.suppress(OSError, NativeError), Path(self._path, "token").open("rb") as file:
            return Token.read_fd(file.fileno())
        return None

    @property
    def was_removed(self) -> bool:
        """Whether the agent last ended because the cluster had removed or replaced this node."""
        return Path(self._path, "removed").exists()

    def note_removal(self, *, is_removed: bool) -> None:
        """Store :attr:`was_removed`, if the disk allows it."""
        note = Path(self._path, "removed")
        with contextlib.suppress(OSError):
            if is_removed:
                note.touch(0o600)
            else:
                note.unlink()

    def wipe(self, *, keep_token: bool = False) -> None:
        """Overwrite and remove the credentials; with ``keep_token`` an ephemeral node can join anew.

        Raises:
            StateError: ``SWL-301``.
        """
        import shutil  # noqa: PLC0415 - only a node that leaves needs it

        try:
            with self._lock:
                self._store.wipe()
                self._wiped = True
            with contextlib.suppress(OSError):
                Path(self._path, "removals").unlink()  # of the other nodes (mesh/removals.py)
            with contextlib.suppress(OSError):
                Path(self._path).parent.joinpath(restore_copy.FILE).unlink()
            if not keep_token:
                with contextlib.suppress(OSError):
                    Path(self._path, "token").unlink()
            self.note_removal(is_removed=False)
            shutil.rmtree(Path(self._path, "votes"), ignore_errors=True)  # agent/voting/log.py
        except NativeError as fault:
            raise self._failure(fault) from None

    def _failure(self, fault: NativeError) -> SwarmletError:
        failure = from_native(*fault.args, path=self._path)
        # A file system without permissions needs another advice than to set them.
        return (unfit(self._path) or failure) if failure.code == Code.IDENTITY_PERMISSIONS else failure


def recall_time(memory: Memory, boot_id: str, clock: Clock, cluster_time: ClusterTime) -> None:
    """Restore cluster time from disk, if it was stored since this machine last booted."""
    passed_s = clock.boot() - memory.told_boot_s
    if memory.boot_id == boot_id and passed_s >= 0:
        cluster_time.learn(memory.told_ms + int(passed_s * 1000))
