"""Lists the files of a project that nodes get: those that Git does not ignore, own modules, and ``files``."""

# ruff: noqa: PTH110, PTH112, PTH114, PTH118, PTH119, PTH120 - text all through: pathlib takes ten times as long

from __future__ import annotations

import contextlib
import os
import stat
import subprocess
from collections import Counter
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from operator import attrgetter
from pathlib import Path
from typing import Final, NamedTuple

from swarmlet.client.environment import imports
from swarmlet.client.environment.places import Places, find_repository, is_within, list_folders_above
from swarmlet.client.folder_archive import LEFT_OUT
from swarmlet.errors import Code, SwarmletError, error, usage_error
from swarmlet.model.sizes import amount
from swarmlet.system import portable

#: The most bytes and files that go to the nodes without being named. Each worker has a copy.
MOST_BYTES, MOST_FILES = 200 * 10**6, 50_000
#: The attribute in ``.gitattributes`` that keeps a tracked file here.
ATTRIBUTE: Final = "swarmlet-ignore"
_LIST: Final = ("git", "ls-files", "-cotz", "--exclude-standard", "--", ".", f":(exclude,attr:{ATTRIBUTE})")
_COMPILED: Final = (".so", ".pyd", ".dylib")
_NAMED: Final = 3

#: The inode, size and times of a file or folder: while they stay, so does its content.
Stamp = tuple[int, ...]
_make_stamp: Final = attrgetter("st_ino", "st_size", "st_mtime_ns", "st_ctime_ns")


class Entry(NamedTuple):
    """A file, folder or link of the project; a link ``leads_to`` the absolute path of another entry."""

    mode: int
    size: int = 0
    modified_ns: int = 0
    stamp: Stamp = ()
    leads_to: str = ""


FOLDER: Final = Entry(stat.S_IFDIR | 0o755)


class Listing(NamedTuple):
    """The entries of a project, and all paths whose change may change them.

    Attributes:
        entries: By their absolute paths.
        stamps: Those of the paths that exist.
        absent: The others.
    """

    entries: dict[str, Entry]
    stamps: dict[bytes, Stamp]
    absent: list[str]

    def is_outdated(self) -> bool:
        """Return whether anything has changed since it was made; that is much quicker than a new listing."""
        try:
            if [*map(_make_stamp, map(os.lstat, self.stamps))] != [*self.stamps.values()]:
                return True
        except OSError:
            return True
        return any(map(os.path.lexists, self.absent))


def list_project(places: Places, modules: Mapping[str, Sequence[Path]], targets: Collection[str]) -> Listing:
    """Return the listing of a project.

    Args:
        places: Where the program is.
        modules: The paths of its own top-level modules.
        targets: Paths below the working folder at which a node has something else, such as a volume.

    Raises:
        SwarmletError: ``SWL-595``: it is too large. ``SWL-400``: Git fails, or a folder cannot be read.
    """
    lister = _Lister(places, [str(Path(places.start, target)) for target in targets])
    try:
        for path in places.named:
            lister.add_named(path)
        named = {*lister.entries}
        lister.add_repository()
        for name, paths in modules.items():
            for place in paths:
                lister.add_module(name, os.path.normpath(place))
        lister.drop_unimported(named)
        _refuse_large({path: one for path, one in lister.entries.items() if path not in named}, places)
        return lister.finish()
    except OSError as failure:
        raise describe_unreadable(failure.filename, failure) from failure


def describe_unreadable(path: str, failure: OSError) -> SwarmletError:
    """Return the error for a file or folder of the project that cannot be read."""
    detail = f"{path}: {(failure.strerror or '').lower()}"
    return usage_error(detail, "make it readable, or let Git ignore it")


class _Lister:
    """Collects entries. Each file comes under its real path, and the links on the way to it come too."""

    def __init__(self, places: Places, covered: Collection[str]) -> None:
        self._places = places
        #: An output that has a named path comes along: a job may go on from it.
        outputs = [
            os.path.realpath(one)
            for one in places.outputs
            if not any(is_within(path, one) for path in places.named)
        ]
        self._left_out = (*(one + os.sep for one in (*covered, *outputs)),)
        self.entries: dict[str, Entry] = {}
        self._stamps: dict[str, Stamp] = {}
        self._in_git: dict[str, set[str]] = {}
        #: The modules inside packages that Git ignores.
        self._ignored = set[str]()

    def add_named(self, path: str) -> None:
        """Add a path of ``files`` whole; of a folder that has the program, only what is not private."""
        places, real = self._places, self._follow(path)
        own = (os.path.realpath(one) for one in (places.start, os.path.dirname(places.script)) if one)
        if not any(is_within(one, real) for one in own):
            self._add_tree(real, lambda _: True)
        else:
            kept_by_git = os.path.join(places.repository, "") if places.repository else ()
            self._add_tree(real, lambda one: _is_shown(one) and not (one + os.sep).startswith(kept_by_git))

    def add_repository(self) -> None:
        """Add what Git does not ignore. A link there brings no file that would not come without it."""
        if top := self._places.repository:
            for path in self._list_by_git(top):
                self._add(path)
            self.entries[os.path.join(top, ".git")] = FOLDER  # code finds the top of its project by this

    def add_module(self, name: str, path: str) -> None:
        """Add a top-level module, or a package without its hidden files and the data that Git ignores."""
        real = self._follow(path)
        if os.path.basename(path).partition(".")[0] != name:  # an editable install may rename a folder
            alias = os.path.join(os.path.dirname(path), name + "".join(Path(path).suffixes))
            self.entries.setdefault(alias, Entry(stat.S_IFLNK, leads_to=real))
        if not os.path.isdir(real):
            self._add(real)
            return
        top = find_repository(real)
        listed = self._list_by_git(top) if top else set()
        has_ignored = any(one.startswith(real + os.sep) for one in listed)  # else Git ignores all of it

        def is_wanted(one: str) -> bool:
            if one.endswith(_COMPILED):
                return name != "swarmlet"  # the client needs no native part
            is_ignored = has_ignored and one not in listed and is_within(one, real) and not os.path.isdir(one)
            self._ignored.update([one] if is_ignored and one.endswith(".py") else [])
            return _is_shown(one) and (one in self._ignored or not is_ignored)

        self._add_tree(real, is_wanted, has_empty_folders=False)

    def drop_unimported(self, named: Collection[str]) -> None:
        """Drop the ignored modules that nothing imports, such as local settings, unless they are named."""
        unused = {path for path in self._ignored if path in self.entries and path not in named}
        words = {word for name in imports.loaded_own() for word in name.split(".")} if unused else set()
        used = {path for path in self.entries if path.endswith(".py")} - unused
        while unused and used:
            words.update(*(imports.list_imported_words(Path(path)) for path in used))
            used = {one for one in unused if Path(one.removesuffix("__init__.py")).stem in words}
            unused -= used
        for path in unused:
            del self.entries[path]

    def finish(self) -> Listing:
        """Return the listing, with the folders that hold its entries, and without links that lead nowhere."""
        entries, places = self.entries, self._places
        entries.setdefault(self._follow(places.start), FOLDER)
        for path in filter(None, (os.path.dirname(places.script), *places.outputs)):
            entries.setdefault(self._follow(path), FOLDER)
        for folder in {*map(os.path.dirname, entries)}:
            for above in (folder, *list_folders_above(folder)):
                entries.setdefault(above, FOLDER)
        for folder in [path for path, one in entries.items() if one == FOLDER]:
            if places.repository and is_within(folder, places.repository):
                self._watch_folder(folder)
        kept = {path: one for path, one in entries.items() if not one.leads_to or one.leads_to in entries}
        stamps = {os.fsencode(path): stamp for path, stamp in self._stamps.items() if stamp}
        return Listing(kept, stamps, [path for path, stamp in self._stamps.items() if not stamp])

    def _follow(self, path: str) -> str:
        """Add the links on the way to a path, and return its real path."""
        real = os.path.realpath(path)
        if real != path:
            folder, name = os.path.split(path)
            if (link := os.path.join(self._follow(folder), name) if name else path) != real:
                self.entries[link] = Entry(stat.S_IFLNK, leads_to=real)
                self._stamps[link] = _read_stamp(link)
        return real

    def _add(self, path: str) -> int:
        """Add a file or a link, unless it is left out or gone; return its mode."""
        if (path + os.sep).startswith(self._left_out):
            return 0
        try:
            status = os.lstat(path)
        except (FileNotFoundError, NotADirectoryError):
            self._stamps[path] = ()
            return 0
        self._stamps[path] = stamp = _make_stamp(status)
        if stat.S_ISREG(status.st_mode):
            self.entries[path] = Entry(
                portable.mode_of(path, status), status.st_size, status.st_mtime_ns, stamp
            )
        elif stat.S_ISLNK(status.st_mode):
            self.entries[path] = Entry(stat.S_IFLNK, leads_to=os.path.realpath(path))
        return status.st_mode

    def _add_tree(
        self, real: str, is_wanted: Callable[[str], bool], *, has_empty_folders: bool = True
    ) -> None:
        """Add a file, or the wanted part of a folder with all that its links lead to."""
        pending, walked = [real], set[str]()
        while pending:
            mode = self._add(path := pending.pop())
            if stat.S_ISLNK(mode) and not is_within(path, target := self.entries[path].leads_to):
                pending.append(target)
            elif stat.S_ISDIR(mode) and path not in walked:
                walked.add(path)
                self.entries |= {path: FOLDER} if has_empty_folders else {}
                inside = (os.path.join(path, name) for name in os.listdir(path) if name not in LEFT_OUT)  # noqa: PTH208 - text
                pending += filter(is_wanted, inside)

    def _list_by_git(self, top: str) -> set[str]:
        if top not in self._in_git:
            self._in_git[top] = {*_ask_git(top, self._places)}
            rules = (
                os.path.join(top, ".git", *name.split("/"))
                for name in ("index", "info/exclude", "info/attributes")
            )
            self._stamps |= {path: _read_stamp(path) for path in (*rules, os.path.join(top, ".gitignore"))}
        return self._in_git[top]

    def _watch_folder(self, folder: str) -> None:
        """Watch a folder, and those in it that Git does not list: it may not ignore their next file."""
        if os.path.basename(folder) in LEFT_OUT or (folder + os.sep).startswith(self._left_out):
            return
        self._stamps[folder] = _read_stamp(folder)
        with contextlib.suppress(OSError), os.scandir(folder) as scan:
            inside = [*scan]
            unlisted = [
                one.path
                for one in inside
                if one.is_dir(follow_symlinks=False) and one.path not in self.entries
            ]
            for path in unlisted if folder in self.entries or len(unlisted) == len(inside) else ():
                self._watch_folder(path)


def _ask_git(top: str, places: Places) -> Iterator[str]:
    """Yield the files of a repository and of those inside it, without the untracked hidden ones."""
    env = {
        name: value
        for name, value in os.environ.items()
        if name not in {"GIT_DIR", "GIT_INDEX_FILE", "GIT_WORK_TREE"}
    }
    try:
        done = subprocess.run(
            _LIST, cwd=top, env=env, stdin=subprocess.DEVNULL, capture_output=True, check=False
        )
    except FileNotFoundError:
        return
    if done.returncode:
        why = " ".join(done.stderr.decode(errors="replace").split())[:300]
        raise usage_error(f"Git cannot list the files of {top}: {why}", "check that  git status  works there")
    lines = os.fsdecode(done.stdout).split("\0")[:-1]
    shown = [line[2:] for line in lines if line[0] != "?" or "/." not in f"/{line[2:]}"]
    if len(shown) > MOST_FILES:
        raise _make_refusal(
            places, f"{len(shown):,} files, and the limit is {MOST_FILES:,}", _name_fullest(shown)
        )
    prefix, has_submodules = os.path.join(top, ""), os.path.exists(os.path.join(top, ".gitmodules"))
    for name in shown:
        path = prefix + name.rstrip("/").replace("/", os.sep)
        if (has_submodules or name.endswith("/")) and os.path.exists(os.path.join(path, ".git")):
            yield from () if os.path.islink(path) or places.is_output(path) else _ask_git(path, places)
        yield path


def _name_fullest(names: Collection[str]) -> str:
    fullest = Counter(name.partition("/")[0] for name in names).most_common(_NAMED)
    return "most are in " + ", ".join(f"{name} ({count:,})" for name, count in fullest if count > 1)


def _refuse_large(entries: Mapping[str, Entry], places: Places) -> None:
    if (size := sum(one.size for one in entries.values())) > MOST_BYTES:
        largest = sorted(entries, key=lambda path: -entries[path].size)[:_NAMED]
        listed = ", ".join(f"{path} ({amount(entries[path].size)})" for path in largest)
        raise _make_refusal(
            places,
            f"{amount(size)}, and the limit is {amount(MOST_BYTES)}",
            f"the largest files are {listed}",
        )


def _make_refusal(places: Places, size: str, culprits: str) -> SwarmletError:
    return error(
        Code.NOT_SENT,
        subject=f"the project {places.repository or places.start}",
        detail=f"it has {size}; {culprits}",
        hint=f"list them in .gitignore, or tracked ones in .gitattributes, as in  data/** {ATTRIBUTE};"
        " what the nodes need can then go in  files,  which has no limit",
    )


def _is_shown(path: str) -> bool:
    """Return false for a hidden file, and for a virtual environment."""
    return os.path.basename(path)[0] != "." and not os.path.exists(os.path.join(path, "pyvenv.cfg"))


def _read_stamp(path: str) -> Stamp:
    try:
        return _make_stamp(os.lstat(path))
    except OSError:
        return ()
