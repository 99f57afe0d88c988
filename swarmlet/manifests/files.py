"""The files that the loader is given, and the folder in which it finds what they name."""

from __future__ import annotations

import enum
from collections.abc import Mapping, Sequence
from typing import NamedTuple, Protocol

from swarmlet.model.spec import Access, File, Listing


class PathKind(enum.Enum):
    """What a path of this machine leads to."""

    MISSING = "nothing"
    FILE = "a file"
    FOLDER = "a folder"
    EMPTY = "an empty folder"


class LocalPaths(Protocol):
    """Says what the paths lead to that a Compose file mounts."""

    def kind(self, path: str) -> PathKind:
        """Return what a path leads to; a relative one begins at the folder of the Compose file."""
        ...

    def access(self, path: str) -> Access:
        """Return the mode and the owner of a file."""
        ...

    def listing(self, path: str) -> Listing | None:
        """Return the listing of a folder; ``None`` if it has too many entries, or cannot be read."""
        ...

    def trouble(self, path: str) -> str:
        """Return why a folder cannot be brought to a node; empty when it can."""
        ...

    def left_out(self, path: str) -> list[str]:
        """Return the paths in a folder that do not arrive on a node."""
        ...

    def whole(self, path: str) -> str:
        """Return a path without ``~``; one beside the file as the user's shell needs it."""
        ...

    def real(self, path: str) -> str:
        """Return a path from the root, without the links that this machine has in it."""
        ...

    def spellings(self, path: str) -> Sequence[str]:
        """Return other paths to the same place; a relative one only inside the folder of the Compose file."""
        ...


class Folder(LocalPaths, Protocol):
    """The folder of the first file, in which relative paths begin."""

    @property
    def typed(self) -> str:
        """Its path as the user named it."""
        ...

    @property
    def current(self) -> str:
        """The folder in which the user stands, from the root."""
        ...

    def absolute(self, path: str) -> str:
        """Return a path from the root; links stay in it."""
        ...

    def relative(self, path: str) -> str:
        """Return a path that the user named as a file in this folder would name it."""
        ...

    def has(self, path: str) -> bool:
        """Return whether a path exists; a path that ends in ``/.`` must be a folder."""
        ...

    def is_file(self, path: str) -> bool:
        """Return whether there is a file."""
        ...

    def read(self, path: str, most: int) -> bytes:
        """Return the first ``most`` bytes of a file.

        Raises:
            OSError: It cannot be read.
        """
        ...

    def measure(self, path: str, target: str) -> File:
        """Return the digest and size of a file or folder that nodes get; with no target it keeps its name.

        Raises:
            ValueError: It cannot be read, with the reason.
        """
        ...


class Files(NamedTuple):
    """The files to deploy; later Compose files override earlier ones.

    Attributes:
        paths: Their names, at least one; ``-`` for a text that is no file.
        contents: The contents of the first one and of all manifests, by path; others are read in the folder.
        folder: Has what they name.
        is_found: Whether nobody named the first file, which is then no manifest.
        is_whole: Whether a ``compose.override.yaml`` beside the first file is left out, unless it is named.
        unnamed: What messages call ``-``.
    """

    paths: Sequence[str]
    contents: Mapping[str, bytes]
    folder: Folder
    is_found: bool = False
    is_whole: bool = False
    unnamed: str = "stdin"

    def shown(self, path: str) -> str:
        """Return the name of a file in messages."""
        return self.unnamed if path == "-" else path
