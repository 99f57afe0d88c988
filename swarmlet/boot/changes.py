"""Changes files of the machine, each completely or not at all, and takes all changes back after a failure."""

from __future__ import annotations

import contextlib
import os
import shutil
from collections.abc import Callable, Iterator
from pathlib import Path
from types import TracebackType
from typing import Self

from swarmlet.errors import Code, SwarmletError, error
from swarmlet.system.path_access import missing


class Changes:
    """The changes of one installation. A block that ends with an exception takes them back, last first."""

    def __init__(self) -> None:
        self._undo: list[Callable[[], object]] = []
        self._replaced: list[Path] = []

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, _failure: BaseException | None, _trace: TracebackType | None
    ) -> None:
        if kind is not None:
            self.undo()
        for path in self._replaced:
            with contextlib.suppress(OSError):
                path.unlink()
        if self._undo or kind is not None:
            os.sync()  # managers do not sync their links, and people try a power cut at once

    @property
    def count(self) -> int:
        """The number of changes so far."""
        return len(self._undo)

    def on_failure(self, undo: Callable[[], object]) -> None:
        """Note how to take back a change that was just made."""
        self._undo.append(undo)

    def after_undo(self, restore: Callable[[], object]) -> None:
        """Note what to do after a failure, when all changes are taken back."""
        self._undo.insert(0, restore)

    def forget_last(self) -> None:
        """Drop the last note, whose change turned out to be none."""
        self._undo.pop()

    def undo(self, down_to: int = 0) -> None:
        """Take back the changes after the first ``down_to``, as far as that works."""
        while len(self._undo) > down_to:
            with contextlib.suppress(OSError, SwarmletError):
                self._undo.pop()()

    def write(self, path: Path, content: str | bytes, mode: int = 0o644) -> None:
        """Give a file this content, unless it has it.

        Raises:
            SwarmletError: ``SWL-333``.
        """
        data = os.fsencode(content)
        with contextlib.suppress(OSError):
            if not path.is_symlink() and path.read_bytes() == data:
                return
        with self._replacing(path) as draft, draft.open("xb") as file:
            os.fchmod(file.fileno(), mode)
            file.write(data)
            file.flush()
            os.fsync(file.fileno())

    def link(self, path: Path, target: Path) -> None:
        """Make ``path`` a link to ``target``, unless it is one; raises as :meth:`write`."""
        if not path.is_symlink() or path.readlink() != target:
            with self._replacing(path) as draft:
                draft.symlink_to(target)

    def delete(self, path: Path) -> None:
        """Remove a file if it exists; raises as :meth:`write`."""
        if os.path.lexists(path):
            with _installing(path):
                kept = self._keep(path)
                path.unlink()
            self.on_failure(lambda: kept.replace(path))

    def make_directory(self, path: Path) -> None:
        """Create a directory that every user can read, and those above it; raises as :meth:`write`."""
        with _installing(path):
            for part in map(Path, reversed(missing(str(path)))):
                part.mkdir()
                self.on_failure(part.rmdir)
                part.chmod(0o755)

    @contextlib.contextmanager
    def _replacing(self, path: Path) -> Iterator[Path]:
        """Yield the name of a draft, which replaces ``path`` after the block."""
        self.make_directory(path.parent)
        draft = path.with_name(f".{path.name}.new")
        try:
            with _installing(path):
                if os.path.lexists(draft):
                    draft.unlink()
                yield draft
                kept = self._keep(path) if os.path.lexists(path) else None
                draft.replace(path)
        finally:
            with contextlib.suppress(OSError):
                draft.unlink()
        self.on_failure(lambda: kept.replace(path) if kept else path.unlink())

    def _keep(self, path: Path) -> Path:
        """Give a file a second name, under which it lasts until the end of the block."""
        kept = path.with_name(f".{path.name}.old")
        kept = kept.with_name(
            kept.name + "~" * sum(other.name.startswith(kept.name) for other in self._replaced)
        )
        kept.unlink(missing_ok=True)
        self._replaced.append(kept)
        try:
            os.link(path, kept, follow_symlinks=False)
        except OSError:  # a file system without hard links
            shutil.copy2(path, kept, follow_symlinks=False)
        return kept


@contextlib.contextmanager
def _installing(path: Path) -> Iterator[None]:
    try:
        yield
    except OSError as fault:
        raise error(
            Code.NOT_INSTALLED, what=str(path), detail=(fault.strerror or str(fault)).lower()
        ) from None


def remove(path: Path) -> bool:
    """Remove a file, a link or a directory with all in it, for good; return whether it existed.

    Raises:
        SwarmletError: ``SWL-337``.
    """
    if not os.path.lexists(path):
        return False
    try:
        if path.is_dir() and not path.is_symlink():
            _open_up(path)
            shutil.rmtree(path)
        else:
            path.unlink()
    except OSError as fault:
        raise error(Code.NOT_REMOVED, path=str(path), detail=(fault.strerror or str(fault)).lower()) from None
    return True


def remove_if_empty(directory: Path) -> None:
    """Remove a directory in which nothing is left."""
    with contextlib.suppress(OSError):
        directory.rmdir()


def _open_up(top: Path) -> None:
    """Make all directories of a tree writable, which a user other than root needs to empty them."""
    if os.geteuid() == 0:
        return
    for directory, names, _files in os.walk(top):
        for inner in (Path(directory, name) for name in names):
            if not inner.is_symlink():
                with contextlib.suppress(OSError):
                    inner.chmod(0o700)
