"""The folder of a deployment on this machine, as the loader sees it (``manifests/files.py``)."""
# ruff: noqa: PTH100, PTH110, PTH111, PTH116, PTH118, PTH208 - texts

from __future__ import annotations

import contextlib
import os
import stat
from pathlib import Path
from typing import Final

from swarmlet.client import folder_archive
from swarmlet.client.uploads import Uploads
from swarmlet.errors import SwarmletError
from swarmlet.manifests.compose.storage.mounts import normal_path
from swarmlet.manifests.files import PathKind
from swarmlet.model.folders import share_command
from swarmlet.model.paths import is_in
from swarmlet.model.sizes import amount
from swarmlet.model.spec import Access, File, Listing
from swarmlet.system import portable

#: Most bytes of a folder that is copied: the coordinator and the node each keep it.
_MOST_BYTES: Final = 1_000_000_000


class LocalFolder:
    """Reads the disk; what it measures is kept in ``uploads``."""

    def __init__(self, folder: str, *, in_use: bool = False) -> None:
        """Begin relative paths at ``folder``; programs may be writing to files that are ``in_use``."""
        self.typed = folder
        self.uploads = Uploads(folder, in_use=in_use)
        self._root = Path(os.path.abspath(folder))  # a link to a folder keeps its name

    @property
    def current(self) -> str:
        """The working directory."""
        return Path.cwd().as_posix()

    def absolute(self, path: str) -> str:
        """Return a path from the root; links stay in it."""
        return (self._root / os.path.expanduser(path)).as_posix()

    def relative(self, path: str) -> str:
        """Return a path that the user named as a file in this folder would name it."""
        try:
            return Path(os.path.relpath(os.path.expanduser(path), self._root)).as_posix()
        except ValueError:  # it is on another drive
            return os.path.abspath(path)

    def has(self, path: str) -> bool:
        """Return whether a path exists; a path that ends in ``/.`` must be a folder."""
        return os.path.exists(os.path.join(self.typed, os.path.expanduser(path)))

    def is_file(self, path: str) -> bool:
        """Return whether there is a file."""
        return (self._root / path).is_file()

    def read(self, path: str, most: int) -> bytes:
        """Return the first ``most`` bytes of a file, or raise ``OSError``."""
        with Path(self.absolute(path)).open("rb") as file:
            return file.read(most)

    def measure(self, path: str, target: str) -> File:
        """Return the request for a file or folder, as :meth:`Uploads.path`."""
        return self.uploads.path(path, target)

    def kind(self, path: str) -> PathKind:
        """Return what a path leads to."""
        full_path = os.path.join(self.typed, os.path.expanduser(path))
        try:
            if not stat.S_ISDIR(os.stat(full_path).st_mode):
                return PathKind.FILE
            return PathKind.FOLDER if os.listdir(full_path) else PathKind.EMPTY
        except OSError:
            if os.path.isdir(full_path):  # noqa: PTH112 - as above
                return PathKind.FOLDER
            # What is there and cannot be read counts as a file, which is refused with the reason.
            return PathKind.FILE if os.path.lexists(full_path) else PathKind.MISSING

    def access(self, path: str) -> Access:
        """Return the mode and the owner of a file."""
        try:
            full_path = os.path.join(self.typed, os.path.expanduser(path))
            status = os.stat(full_path)
            return Access(portable.mode_of(full_path, status) & 0o777, status.st_uid, status.st_gid)
        except OSError:  # it is refused when it is read
            return Access()

    def listing(self, path: str) -> Listing | None:
        """Return the listing of a folder, as :meth:`Uploads.listing`."""
        return self.uploads.listing(path)

    def trouble(self, path: str) -> str:
        """Return why a folder cannot be brought to a node; empty when it can."""
        folder = Path(self.typed, os.path.expanduser(path))
        try:
            size = sum(entry.size for entry in folder_archive.entries(folder))
        except SwarmletError as refusal:
            return f"{refusal.fields['detail']}: {refusal.fields['hint']}"
        except OSError as failure:
            return f"{failure.filename}: {(failure.strerror or str(failure)).lower()}"
        if size <= _MOST_BYTES:
            return ""
        whole = os.path.abspath(folder)
        return (
            f"{path} is {amount(size)}, but at most {amount(_MOST_BYTES)} can be copied to nodes. Share it "
            f"as a host folder instead ({share_command(whole)}), and use the path  {whole}  in this file"
        )

    def left_out(self, path: str) -> list[str]:
        """Return the paths in a folder that do not arrive on a node."""
        return folder_archive.left_out(Path(self.typed, os.path.expanduser(path)))

    def whole(self, path: str) -> str:
        """Return a path without ``~``; one beside the file as the user's shell needs it."""
        if path.startswith(("/", "~")):
            return portable.with_slashes(os.path.normpath(os.path.expanduser(path)))
        try:
            return portable.with_slashes(os.path.relpath(os.path.join(self.typed, path)))
        except ValueError:  # it is on another drive
            return self.absolute(path)

    def real(self, path: str) -> str:
        """Return a path from the root, without the links that this machine has in it."""
        with contextlib.suppress(ValueError):  # it has a zero byte
            return Path(os.path.realpath(os.path.join(self.typed, os.path.expanduser(path)))).as_posix()
        return path

    def spellings(self, path: str) -> list[str]:
        """Return other paths to the same place; a relative one only inside the folder of the Compose file."""
        # The shell's name of the working directory may have links in it, as ``${PWD}`` has.
        folders = (os.path.join(os.environ.get("PWD", ""), self.typed), self.typed, self.real("."))
        folders_here = [
            os.path.abspath(one) for one in folders if self.real(os.path.abspath(one)) == folders[-1]
        ]
        rooted = [os.path.normpath(os.path.join(one, os.path.expanduser(path))) for one in folders_here]
        rooted.append(self.real(path))
        inside = [os.path.relpath(one, top) for one in rooted for top in folders_here if _is_in(one, top)]
        home = os.path.expanduser("~")
        at_home = [f"~/{os.path.relpath(one, home)}" for one in rooted if _is_in(one, home)]
        rooted += (os.path.normpath(os.path.join(top, one)) for one in inside for top in folders_here)
        relative = (normal_path(portable.with_slashes(one)) for one in inside)
        return [*dict.fromkeys((*relative, *map(portable.with_slashes, (*rooted, *at_home))))]


def _is_in(path: str, folder: str) -> bool:
    return is_in(portable.with_slashes(path), portable.with_slashes(folder))
