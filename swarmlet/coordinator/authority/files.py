"""Reads and writes the files of the certificate authority, in two directories. Has no rules of its own.

::

    ca/root.crt           the root certificate (PEM)
    ca/root.key           its sealed key; may be stored offline, is needed every second month
    ca/intermediate.pem   the signing certificate, earlier ones, the sealed key; replaced together
    secrets/kek           32 random bytes, 0600; unseals the others; never in the database or its backups
    secrets/data.key      the sealed keys for values in the database (``sealing/values.py``)

A killed coordinator restarts without help, because the key file is on the same machine. A missing, short,
empty or wrong key file is fatal (``SWL-603``): no data is ever sealed or unsealed with a missing key.
"""

from __future__ import annotations

import contextlib
import os
import stat
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from typing import Final

from swarmlet.coordinator.authority import ca
from swarmlet.coordinator.host.disk import replace
from swarmlet.coordinator.sealing.authority_format import KEK_BYTES, Sealed, SealError, checked
from swarmlet.coordinator.sealing.values import DataKeys
from swarmlet.errors import Code, error
from swarmlet.system.permissions import unfit

#: Largest valid size of a file, in bytes.
_LONGEST: Final = 64 * 1024


class AuthorityFiles:
    """The files of one authority.

    Args:
        directory: The ``ca`` directory.
        kek: The key file.
    """

    def __init__(self, directory: Path, kek: Path) -> None:
        self._kek = kek
        self._data = kek.with_name("data.key")
        self._root = directory / "root.crt"
        self._root_key = directory / "root.key"
        self._intermediate = directory / "intermediate.pem"
        #: Runs the function that writes a changed key, before the key is used; an exception prevents its use.
        self.commit: Callable[[Callable[[], None]], None] = lambda write: write()

    def exists(self) -> bool:
        """Return whether there is a complete authority; remains of an interrupted founding do not count."""
        return self._root.exists() and self._intermediate.exists()

    def found(self, cluster_id: str, now_ms: int, random: ca.Random = os.urandom) -> ca.Authority:
        """Create an authority; overwrite the remains of an incomplete one.

        Raises:
            UsageError: ``SWL-600`` if there is a complete authority.
            StateError: ``SWL-301``, ``SWL-302``, or ``SWL-603`` for an unusable key file.
        """
        if self.exists():
            raise error(Code.CLUSTER_EXISTS, path=str(self._root.parent))
        if not self._kek.exists():
            replace(self._kek, random(KEK_BYTES))
        kek = self._read_kek()
        sealed = ca.found(cluster_id, kek, now_ms, random)
        replace(self._root_key, (sealed.root_key or "").encode())
        replace(self._root, sealed.root.encode())
        # Write this last, because it makes the authority complete.
        replace(self._intermediate, sealed.intermediate.encode())
        return ca.restore(sealed, kek, random)

    def open(self, random: ca.Random = os.urandom) -> ca.Authority:
        """Open the authority; the root key stays sealed.

        Raises:
            StateError: ``SWL-603`` if the key file is missing, empty or a different one, ``SWL-610`` if
                others can read it, ``SWL-611`` if a file is damaged, ``SWL-612`` if a file is missing.
        """
        kek = self._read_kek()
        sealed = self._read()
        with self._opening():
            return ca.restore(sealed, kek, random)

    def renew(self, now_ms: int, believed_ms: int = 0, random: ca.Random = os.urandom) -> ca.Authority | None:
        """Sign a new intermediate with the root key, and store it.

        Returns:
            The authority that signs from now on; ``None`` when the root key is stored elsewhere.

        Raises:
            StateError: Any error of :meth:`open`.
        """
        sealed = self._read()
        if sealed.root_key is None:
            return None
        kek = self._read_kek()
        with self._opening():
            renewed = ca.renew(sealed, kek, now_ms, random, believed_ms)
            authority = ca.restore(renewed, kek, random)
        self.commit(partial(replace, self._intermediate, renewed.intermediate.encode()))
        return authority

    def data_keys(self, *, make: bool) -> DataKeys:
        """Open the keys for the sealed values in the database.

        Args:
            make: Whether to create a first key if there is none and nothing is sealed yet.

        Raises:
            StateError: Any error of :meth:`open`.
        """
        kek = self._read_kek()
        if make and not self._data.exists():
            keys = DataKeys.new()
            replace(self._data, keys.to_text(kek).encode())
            return keys
        text = self._text(self._data)
        with self._opening(self._data):
            return DataKeys.from_text(text, kek)

    def keep_data_keys(self, keys: DataKeys) -> None:
        """Replace the stored keys atomically.

        Raises:
            StateError: Any error of :meth:`open`; ``SWL-302`` if the disk is full.
        """
        self.commit(partial(replace, self._data, keys.to_text(self._read_kek()).encode()))

    # ---- files

    def _read(self) -> Sealed:
        for path in (self._root, self._intermediate):
            if not path.exists():
                # Do not report a missing cluster: founding a new one here would be harmful.
                raise error(Code.KEY_UNREADABLE, path=str(path), detail="the file does not exist")
        root_key = self._text(self._root_key) if self._root_key.exists() else None
        return Sealed(self._text(self._root), root_key, self._text(self._intermediate))

    def _text(self, path: Path) -> str:
        try:
            with path.open("rb") as file:
                return file.read(_LONGEST).decode("ascii")
        except UnicodeDecodeError as failure:
            raise error(Code.KEY_DAMAGED, path=str(path), detail="the file is not a text file") from failure
        except OSError as failure:
            raise error(Code.KEY_UNREADABLE, path=str(path), detail=failure.strerror or "?") from failure

    def _read_kek(self) -> bytes:
        try:
            with self._kek.open("rb") as file:
                status = os.fstat(file.fileno())
                kek = file.read(KEK_BYTES + 1)
        except OSError as failure:
            raise error(Code.CA_KEY_MISSING, path=str(self._kek)) from failure
        if stat.S_IMODE(status.st_mode) & 0o077 or status.st_uid not in {os.geteuid(), 0}:
            raise unfit(str(self._kek.parent)) or error(Code.KEY_PERMISSIONS, path=str(self._kek))
        with self._opening():
            return checked(kek)

    @contextlib.contextmanager
    def _opening(self, path: Path | None = None) -> Iterator[None]:
        try:
            yield
        except SealError as failure:
            raise error(Code.CA_KEY_MISSING, path=str(self._kek)) from failure
        except ValueError as failure:
            raise error(
                Code.KEY_DAMAGED, path=str(path or self._root.parent), detail=str(failure)[:200]
            ) from failure
