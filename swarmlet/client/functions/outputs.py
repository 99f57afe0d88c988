"""Writes the files that calls return into the folders of ``outputs``, and nowhere else."""

from __future__ import annotations

import os
import threading
from collections.abc import Sequence
from pathlib import Path, PurePath
from typing import Final

from swarmlet.client.environment.places import is_within
from swarmlet.client.functions.worker import wire
from swarmlet.client.functions.worker.project import to_tree
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.digest import sha256
from swarmlet.system import portable

#: How a file of SQLite begins. It opens files itself, and always to go on with them.
_DATABASE: Final = b"SQLite format 3\0"


class Outputs:
    """The outputs of one ``map``, executor or Dask cluster. Threads may share it."""

    def __init__(self, paths: Sequence[str]) -> None:
        self._tops = sorted(map(os.path.realpath, paths))
        self._lock = threading.Lock()
        #: The digest of each file that has arrived, and the call that wrote it.
        self._arrived: dict[Path, tuple[bytes, str]] = {}
        self._created = set[Path]()

    def list_folders(self) -> tuple[str, ...]:
        """Return the folders that calls find in the outputs: those of this machine that no call has made."""
        found = dict.fromkeys(self._tops)
        for top in self._tops:
            for parent, folders, _ in os.walk(top):
                folders[:] = sorted(name for name in folders if Path(parent, name) not in self._created)
                found[parent] = None
        return (*map(to_tree, found),)

    @property
    def has_arrivals(self) -> bool:
        """Whether :meth:`forget` would change anything."""
        return bool(self._arrived)

    def forget(self) -> None:
        """Let later calls replace the files that have arrived."""
        with self._lock:
            self._arrived.clear()

    def write(self, parts: Sequence[wire.Bytes], subject: str, node: str) -> SwarmletError | None:
        """Write the files of a call, which has paths and contents in turn; return the error if that fails."""
        try:
            with self._lock:
                for name, data in zip(parts[::2], parts[1::2], strict=True):
                    self._write(bytes(name[:1]), os.fsdecode(bytes(name[1:])), data, subject)
        except _ConflictError as conflict:
            detail, hint = str(conflict), "let each call write new files of its own, or return the data"
        except (OSError, ValueError) as failure:
            detail, hint = str(failure), "check the folders in  outputs,  and the names of the files"
        else:
            return None
        return error(Code.RESULT_NOT_SENT, subject=subject, node=node, detail=detail, hint=hint)

    def _write(self, mark: bytes, name: str, data: wire.Bytes, subject: str) -> None:
        path, is_folder = self._check(name), name.endswith(("/", os.sep))
        missing = [folder for folder in (*[path] * is_folder, *path.parents) if not folder.exists()]
        for folder in reversed(missing):
            folder.mkdir(exist_ok=True)
        self._created.update(missing)
        if is_folder:
            return
        if mark == wire.ADDED:
            with self._check(os.path.realpath(path)).open("ab") as file:  # opening follows a link
                file.write(data)
            return
        if path.is_file() and (mark == wire.CONTINUED or data[: len(_DATABASE)] == _DATABASE):
            raise _ConflictError(f"it added to {path}, but calls find that folder without files")
        digest = sha256(data).digest()
        earlier, writer = self._arrived.get(path, (digest, ""))
        if earlier != digest and path.exists():
            raise _ConflictError(f"it wrote {path}, and so did {writer}, with other content")
        draft = path.with_name(f".{os.urandom(8).hex()}.part")
        try:
            draft.write_bytes(data)
            draft.replace(path)
        finally:
            draft.unlink(missing_ok=True)
        self._arrived[path] = digest, subject

    def _check(self, name: str) -> Path:
        """Return the place for a path that a node names; raise unless it lies in the outputs."""
        path = Path(os.path.realpath(Path(name).parent), Path(name).name)
        top = next((one for one in self._tops if is_within(str(path), one)), None)
        inside = PurePath(path).relative_to(top or path)
        # Git runs commands that the settings of a repository name.
        if top is None or not inside.parts or {"..", ".git"} & {part.lower() for part in inside.parts}:
            raise ValueError(f"{name[:200]!r} is no path that a node may write")
        portable.check_name(inside.as_posix())
        return path


class _ConflictError(Exception):
    """A file would replace one whose content counts too."""
