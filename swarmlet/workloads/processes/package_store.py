"""The directories of unpacked wheels, of environments and of standalone builds. Blocks on the disk.

Each wheel is unpacked and compiled once. An environment has hard links to the files of its wheels: symbolic
ones would break the paths by which the libraries of one wheel find those of another. A directory gets its
name when it is complete and on the disk.
"""

from __future__ import annotations

import contextlib
import os
import threading
import time
from collections.abc import Callable, Collection, Iterator, Sequence
from pathlib import Path
from typing import Final

from swarmlet import _native
from swarmlet.system import portable
from swarmlet.system.private_files import sync_tree

#: The beginnings of the names of wheels and of builds; the other directories are environments.
WHEEL, BUILD = "wheel-", "python-"
_UNFINISHED, _REMOVED = ".new", ".removed"
#: The file of an environment that names its wheels.
_WHEELS: Final = ".wheels"
#: Of those that nothing uses, so many environments and builds stay, for so many seconds after their last use.
_KEPT_ENVIRONMENTS, _KEPT_BUILDS, _KEPT_S = 4, 2, 7 * 24 * 3600
#: None of them stays on a disk with fewer free bytes.
_LEAST_FREE: Final = 2 * 10**9
#: The directory among packages with their ``sitecustomize``; no import can have its name.
START = ".start"
#: Puts packages where pip would: behind the standard library, before those of the interpreter, and with their
#: ``.pth`` files. ``PYTHONPATH`` alone would let an old ``asyncio`` from PyPI hide the library's.
_SITECUSTOMIZE = """
import os, site, sys
here = os.path.dirname(__file__)
sys.path.remove(here)
sites = [*site.getsitepackages(), site.getusersitepackages()]
at = next((at for at, path in enumerate(sys.path) if path in sites), len(sys.path))
behind = sys.path[at:]
del sys.path[at:]
site.addsitedir(os.path.dirname(here))
sys.path += behind
this = sys.modules.pop(__name__)
try:
    import sitecustomize
except ModuleNotFoundError:
    pass
finally:
    sys.modules.setdefault(__name__, this)
"""


class Store:
    """``packages`` under the data directory. Threads may share it if no two make the same name."""

    def __init__(self, root: Path, needed: Callable[[], Collection[str]]) -> None:
        """Use ``root``, created on first use; ``needed`` returns the names in use, or being made."""
        self.root = root
        self._needed = needed
        self._lock = threading.Lock()

    def missing(self, names: Sequence[str]) -> list[str]:
        """Return the names that have no directory; the others count as used now."""
        with self._lock:
            return [name for name in names if not self._touch(self.root / name)]

    def _touch(self, directory: Path) -> bool:
        start = directory / START / "sitecustomize.py"
        if start.is_file() and not start.stat().st_size:  # a power cut, under a version before 0.3.0
            _native.remove_tree(str(directory))
        if not directory.is_dir():
            return False
        with contextlib.suppress(OSError):
            os.utime(directory)
        if not directory.name.startswith((WHEEL, BUILD)):
            write_start(directory)  # missing where 83b5fb21 unpacked them
        return True

    def make(self, names: Sequence[str], fill: Callable[[Path], None]) -> None:
        """Create directories; ``fill`` gets a directory that has an empty one for each name."""
        self.root.mkdir(mode=0o755, parents=True, exist_ok=True)
        self.root.chmod(0o755)
        if self._is_short_of_room():
            self.evict()
        new = self.root / f"{names[0]}{_UNFINISHED}"
        _native.remove_tree(str(new))
        try:
            for directory in (new, *(new / name for name in names)):
                _make_folder(str(directory))
            fill(new)
            sync_tree(new)
            for name in names:
                (new / name).rename(self.root / name)
        finally:
            _native.remove_tree(str(new))

    def link(self, name: str, wheels: Sequence[str]) -> None:
        """Create an environment of wheels that are there; a later wheel's file replaces an earlier one's."""

        def fill(new: Path) -> None:
            for wheel in wheels:
                _link_tree(str(self.root / wheel), str(new / name))
            (new / name / _WHEELS).write_text("\n".join(wheels))
            write_start(new / name)

        self.make([name], fill)

    def evict(self, also_needed: Collection[str] = ()) -> None:
        """Remove what nothing needs, except the environments and builds that were used last."""
        with contextlib.suppress(FileNotFoundError):
            with self._lock:
                pairs = [
                    (name, self.root / f"{os.urandom(8).hex()}{_REMOVED}")
                    for name in self._spare(also_needed)
                ]
                for name, target in pairs:
                    (self.root / name).rename(target)
            for _, target in pairs:
                _native.remove_tree(str(target))

    def _spare(self, also_needed: Collection[str]) -> Iterator[str]:
        names, needed = os.listdir(self.root), {*self._needed(), *also_needed}  # noqa: PTH208 - names
        unused = [name for name in names if name.removesuffix(_UNFINISHED) not in needed]
        ages = {name: time.time() - (self.root / name).stat().st_mtime for name in unused if "." not in name}
        recent = [] if self._is_short_of_room() else [one for one in ages if ages[one] < _KEPT_S]
        recent.sort(key=ages.__getitem__)
        needed.update([name for name in recent if name.startswith(BUILD)][:_KEPT_BUILDS])
        needed.update([name for name in recent if not name.startswith((BUILD, WHEEL))][:_KEPT_ENVIRONMENTS])
        for name in [*needed]:
            with contextlib.suppress(OSError):
                needed.update((self.root / name / _WHEELS).read_text().split())
        return (name for name in unused if name not in needed)

    def _is_short_of_room(self) -> bool:
        return portable.free_bytes(str(self.root), None) < _LEAST_FREE


def write_start(packages: Path) -> None:
    """Write the module that adds packages to an interpreter's path, unless it is there."""
    folder = packages / START
    if folder.is_dir():
        return
    new = packages / f"{START}{_UNFINISHED}"
    _make_folder(str(new))
    (new / "sitecustomize.py").write_text(_SITECUSTOMIZE)
    (new / "sitecustomize.py").chmod(0o644)
    new.rename(folder)


def _make_folder(path: str) -> None:
    with contextlib.suppress(FileExistsError):
        os.mkdir(path)  # noqa: PTH102 - thousands of them
    os.chmod(path, 0o755)  # noqa: PTH101, S103 - whatever the umask says: workloads have other users


def _link_tree(source: str, target: str) -> None:
    with os.scandir(source) as entries:
        for entry in entries:
            path = f"{target}/{entry.name}"
            if entry.is_dir(follow_symlinks=False):
                _make_folder(path)
                _link_tree(entry.path, path)
                continue
            try:
                os.link(entry.path, path)
            except OSError:  # another wheel has this file too, or the file system has no links
                import shutil  # noqa: PLC0415 - it loads the libraries for compression

                Path(path).unlink(missing_ok=True)
                shutil.copy(entry.path, path)
