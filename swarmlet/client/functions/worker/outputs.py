"""Takes the files that a call wrote out of the folders of ``outputs``, so each call finds them empty."""

from __future__ import annotations

import contextlib
import gc
import os
from collections.abc import Iterator, Sequence

from . import project, wire


class UnsentError(Exception):
    """The files cannot go to the client; the text says why."""


class Outputs:
    """The writable folders of a tree."""

    def __init__(self, tree: project.Tree) -> None:
        self._tree = tree
        self._folders: dict[str, None] = {}
        self._tops: list[str] = []
        self._marks: dict[str, bytes] = {}

    def mark_appending(self, file: object, mark: bytes = wire.CONTINUED) -> None:
        """Note that a file is about to be created by appending; on the client it may have content."""
        if self._tops and isinstance(file, str | bytes | os.PathLike) and not os.access(file, os.F_OK):
            self._marks.setdefault(os.path.realpath(os.fsdecode(file)), mark)

    def allow(self, folders: Sequence[str]) -> None:
        """Let calls find these folders in the outputs; each precedes those that it holds."""
        self._folders = dict.fromkeys(self._tree.top + folder for folder in folders)
        self._tops = [one for one in self._folders if os.path.dirname(one) not in self._folders]
        for folder in self._folders:
            project.add_folder(folder)

    def clear(self) -> None:
        """Remove what an interrupted call or another session has left."""
        self._marks.clear()
        for folder in self._folders:
            project.add_folder(folder)
            for place in {f"{folder}/{name}" for name in os.listdir(folder)} - self._folders.keys():
                project.remove(place)

    def take(self) -> list[bytes]:
        """Remove all new files and folders; return the marked path of each and its content in turn.

        The path of a folder ends with a slash.

        Raises:
            UnsentError: A file is still open, or all are too large.
        """
        if not (found := [place for top in self._tops for place in self._list_new(top)]):
            return []
        try:
            if _list_open_files() & {*found}:
                gc.collect()
                for place in _list_open_files() & {*found}:
                    raise UnsentError(f"{self._tree.to_client(place)} {wire.STILL_OPEN}")
            if sum(os.path.getsize(place) for place in found) > wire.MOST_BYTES:
                raise UnsentError(wire.OUTPUTS_TOO_LARGE)
            return [part for place in found for part in (self._name(place), _read(place))]
        except OSError as failure:
            raise UnsentError(self._tree.to_client(str(failure))) from None
        finally:
            self.clear()

    def _name(self, place: str) -> bytes:
        return self._marks.get(place, wire.MADE) + os.fsencode(self._tree.to_client(place))

    def _list_new(self, folder: str) -> Iterator[str]:
        with contextlib.suppress(FileNotFoundError), os.scandir(folder) as entries:
            for entry in [*entries]:
                if entry.is_dir(follow_symlinks=False):
                    yield from () if entry.path in self._folders else (f"{entry.path}/",)
                    yield from self._list_new(entry.path)
                elif entry.is_file():
                    yield entry.path


def _read(place: str) -> bytes:
    if place.endswith("/"):
        return b""
    with open(place, "rb") as file:
        return file.read()


def _list_open_files() -> set[str]:
    places = set[str]()
    with contextlib.suppress(OSError):
        for number in os.listdir("/proc/self/fd"):
            with contextlib.suppress(OSError):
                places.add(os.readlink(f"/proc/self/fd/{number}"))
    return places
