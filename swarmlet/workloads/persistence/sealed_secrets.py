"""Stores the cluster's secrets on disk, sealed for this node, and requests missing ones.

So workloads can start after a reboot without a network. Only the native code sees the content of secrets.
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
import os
import threading
from collections.abc import Callable, Mapping
from pathlib import Path

from swarmlet import _native
from swarmlet.errors import Code, SwarmletError, error, from_native
from swarmlet.link.stream_messages import SecretSent, SecretWant
from swarmlet.model.digest import sha256_hex
from swarmlet.model.spec import Secret

#: Seconds that a start waits for the coordinator to send a secret; after that it is tried again later.
PATIENCE_S = 10.0
_KEY = "key"


class Sealed:
    """``secrets/`` under the data directory: this node's key, and one file a secret. For one event loop."""

    def __init__(self, directory: Path, changed: Callable[[], None]) -> None:
        """Use ``directory``, created on first use; ``changed`` is called when a secret is missing."""
        self._directory = directory
        self._changed = changed
        self._key: _native.SealingKey | None = None
        self._is_used: bool | None = None
        self._wanted: dict[Secret, asyncio.Future[bytes]] = {}
        #: Secrets that did not come in time, and have to be requested again.
        self._overdue: set[Secret] = set()
        #: Held by a thread that uses the directory: replicas start and end at the same time.
        self._lock = threading.Lock()
        #: The files that were needed at the last tidying, or were asked for since.
        self._spared: set[str] = set()
        #: Returns the secrets of each assignment that has not ended.
        self.needed: Callable[[], Mapping[str, tuple[Secret, ...]]] = dict

    async def get(self, secret: Secret) -> bytes:
        """Return a sealed secret once it is on disk; a secret without a version is not stored.

        Raises:
            SwarmletError: ``SWL-544`` the coordinator does not send the secret now; ``SWL-301`` the disk
                fails.
        """
        self._spared.add(self._path(secret).name)
        try:
            await asyncio.to_thread(self.key)
            with contextlib.suppress(FileNotFoundError):  # secrets without a version are never stored
                return await asyncio.to_thread(self._read, secret)
            arrival = self._wanted.setdefault(secret, asyncio.get_running_loop().create_future())
            self._changed()
            async with asyncio.timeout(PATIENCE_S):
                sealed = await asyncio.shield(arrival)
            if secret.version:
                await asyncio.to_thread(self._keep, secret, sealed)
        except TimeoutError:
            self._overdue.add(secret)
            self._changed()
            raise error(
                Code.SECRET_UNSENT, name=secret.name, detail="the coordinator is not connected"
            ) from None
        except OSError as failure:
            detail = failure.strerror or str(failure)
            raise error(Code.DATA_DIR_UNWRITABLE, path=str(self._directory), detail=detail) from failure
        self._wanted.pop(secret, None)
        return sealed

    def next_requests(self) -> tuple[SecretWant, ...]:
        """Return the next requests to the coordinator.

        The caller sends only new ones, so an overdue secret is left out once and is new in the next call.
        """
        if self._key is None:
            return ()
        overdue, self._overdue = self._overdue, set()
        if overdue:
            self._changed()
        return tuple(
            SecretWant(secret.name, secret.version, self._key.public_key)
            for secret, arrival in self._wanted.items()
            if not arrival.done() and secret not in overdue
        )

    def accept(self, message: SecretSent) -> None:
        """Accept a secret of the coordinator, or its reason for sending none."""
        arrival = self._wanted.get(Secret(message.name, message.version))
        if arrival is None or arrival.done():
            return
        if message.sealed:
            arrival.set_result(message.sealed)
        else:
            del self._wanted[Secret(message.name, message.version)]
            arrival.set_exception(error(Code.SECRET_UNSENT, name=message.name, detail=message.why))
            arrival.exception()  # the caller may be gone
        self._changed()

    def key(self) -> _native.SealingKey:
        """Return this node's key; create a key if it is missing or damaged. Blocks on the disk.

        Raises:
            SwarmletError: The key cannot be read or written.
        """
        with self._lock:
            return self._load_key()

    def _load_key(self) -> _native.SealingKey:
        if self._key is None:
            path = self._directory / _KEY
            try:
                self._directory.mkdir(mode=0o700, parents=True, exist_ok=True)
            except OSError as failure:
                code = (
                    Code.DISK_FULL
                    if failure.errno in {errno.ENOSPC, errno.EDQUOT}
                    else Code.DATA_DIR_UNWRITABLE
                )
                raise error(code, path=str(path), detail=failure.strerror or "?") from failure
            self._is_used = True
            try:
                self._key = _native.SealingKey.load_or_create(str(path))
            except _native.NativeError as fault:
                if fault.args[0] != "key-damaged":
                    raise _unusable(fault, path) from None
                path.unlink()  # secrets that were sealed for the old key are requested again
                self._key = _native.SealingKey.load_or_create(str(path))
        return self._key

    def forget(self, secret: Secret) -> None:
        """Remove a secret that cannot be decrypted. Blocks on the disk."""
        self._path(secret).unlink(missing_ok=True)

    @property
    def is_used(self) -> bool:
        """Whether this node ever had a secret."""
        if self._is_used is None:
            self._is_used = self._directory.is_dir()
        return self._is_used

    async def tidy(self) -> frozenset[str]:
        """Remove unused secrets; return the assignments that need secrets."""
        by_assignment = self.needed()
        needed = {secret for secrets in by_assignment.values() for secret in secrets}
        self._wanted = {secret: arrival for secret, arrival in self._wanted.items() if secret in needed}
        self._spared = {self._path(secret).name for secret in needed}

        def remove() -> None:
            with self._lock:
                for path in self._directory.iterdir():
                    if path.stem != _KEY and path.stem not in self._spared:
                        path.unlink(missing_ok=True)

        with contextlib.suppress(OSError):
            await asyncio.to_thread(remove)
        return frozenset(by_assignment)

    def _read(self, secret: Secret) -> bytes:
        with self._lock:
            return self._path(secret).read_bytes()

    def _keep(self, secret: Secret, sealed: bytes) -> None:
        path = self._path(secret)
        new = path.with_suffix(".new")
        with self._lock:
            with new.open("wb") as file:
                file.write(sealed)
                file.flush()
                os.fsync(file.fileno())
            new.replace(path)

    def _path(self, secret: Secret) -> Path:
        return self._directory / sha256_hex(secret.about(""))[:32]


def _unusable(fault: _native.NativeError, path: Path) -> SwarmletError:
    kind, detail = fault.args
    if kind == "disk-full":
        return from_native(kind, detail, path=str(path))
    return error(Code.DATA_DIR_UNWRITABLE, path=str(path), detail=detail)
