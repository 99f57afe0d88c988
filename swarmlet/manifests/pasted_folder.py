"""The folder of a pasted file (``files.py``): it has only a ``.env``, and reads no disk. Pure."""

# ruff: noqa: D102, ARG002 - as in ``Folder``

from __future__ import annotations

import errno
import posixpath
from typing import Final

from swarmlet.manifests.files import PathKind
from swarmlet.model.spec import Access, File

_DOTENV: Final = ".env"
_NO_FOLDER: Final = "a pasted file has no project folder: deploy the file with  stratoswarm deploy"


class PastedFolder:
    """A folder of some ``name`` whose ``.env`` has these ``variables``."""

    typed = ""

    def __init__(self, name: str, variables: str) -> None:
        self.current = f"/{name}"
        self._variables = variables
        #: The paths beside the file that it mounts.
        self.mounted: dict[str, None] = {}

    def absolute(self, path: str) -> str:
        return posixpath.normpath(posixpath.join(self.current, path))

    def relative(self, path: str) -> str:
        return path

    def has(self, path: str) -> bool:
        return self.is_file(path) or self.absolute(path) == self.current

    def is_file(self, path: str) -> bool:
        return self.absolute(path) == self.absolute(_DOTENV)

    def read(self, path: str, most: int) -> bytes:
        if not self.is_file(path):
            raise OSError(errno.ENOENT, _NO_FOLDER)
        return self._variables.encode()[:most]

    def measure(self, path: str, target: str) -> File:
        raise ValueError(f"{path} cannot be read: {_NO_FOLDER}")

    def kind(self, path: str) -> PathKind:
        if not path.startswith(("/", "~")):
            self.mounted[path] = None
        return PathKind.MISSING

    def access(self, path: str) -> Access:
        return Access()

    def listing(self, path: str) -> None:
        return None

    def trouble(self, path: str) -> str:
        return _NO_FOLDER

    def left_out(self, path: str) -> list[str]:
        return []

    def whole(self, path: str) -> str:
        return posixpath.normpath(path)

    def real(self, path: str) -> str:
        return path if path.startswith("~") else self.absolute(path)

    def spellings(self, path: str) -> list[str]:
        return []
