"""Packs the program's own modules for the nodes."""

from __future__ import annotations

import os
import subprocess
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Final

from swarmlet.client import folder_archive
from swarmlet.client.folder_archive import FolderEntry
from swarmlet.client.uploads import Local, from_bytes, from_entries, look
from swarmlet.errors import Code, error
from swarmlet.model.names import few
from swarmlet.model.warning_classes import Tolerated, WarningText

#: Bytes of a package above which its largest files are named, and above which it is refused.
_LARGE, _MOST = 20 * 10**6, 10**9
_NAMED: Final = 3
#: Programs for this machine, which nodes may not be able to load.
_COMPILED: Final = (".so", ".pyd", ".dylib")
#: Ignored files that no code reads.
_BY_PRODUCTS: Final = (".pyc", ".log", ".bak", ".orig", "~")


def packed(modules: Mapping[str, Sequence[Path]], warn: Callable[[WarningText], None]) -> list[Local]:
    """Return top-level modules and packages under their names; packages without what git ignores.

    Raises:
        SwarmletError: ``SWL-595``: a package is too large. ``SWL-400``: a module cannot be read.
    """
    found = []
    for name, paths in sorted(modules.items()):
        if paths[0].is_file():
            found.append(look(paths[0], name + "".join(paths[0].suffixes)))
        else:
            found += _merged(paths, name, warn)
    return found


def described(descriptions: Mapping[str, str]) -> list[Local]:
    """Return the files that describe distributions, from their texts."""
    return [from_bytes(text.encode(), path) for path, text in sorted(descriptions.items())]


def _merged(paths: Sequence[Path], target: str, warn: Callable[[WarningText], None]) -> Iterator[Local]:
    """Yield the folders of a namespace package as one; as for an import, the first one with a name counts."""
    regular = [path for path in paths if not path.is_dir() or (path / "__init__.py").exists()]
    if regular or len(paths) == 1:
        first = (regular or paths)[0]
        yield _package(first, target, warn) if first.is_dir() else look(first, target)
        return
    children = defaultdict[str, list[Path]](list)
    for child in (child for path in paths for child in sorted(path.iterdir()) if _is_shown(child.name)):
        children[child.name] += [child] if child.is_dir() or child.suffix == ".py" else []
    for name, same in sorted(children.items()):
        yield from _merged(same, f"{target}/{name}", warn) if same else ()


def _is_shown(name: str) -> bool:
    return name[0] != "." and name not in folder_archive.LEFT_OUT


def _package(folder: Path, target: str, warn: Callable[[WarningText], None]) -> Local:
    files = _files(folder, warn)
    if compiled := [file for file in files if file.path.endswith(_COMPILED)]:
        files = [file for file in files if not file.path.endswith(_COMPILED)]
        if folder.name != "swarmlet":  # the client needs no native part
            warn(
                Tolerated.PYTHON_PACKAGES.note(
                    f"{folder / compiled[0].path} is compiled for this machine, and is not sent"
                )
            )
    size = sum(file.size for file in files)
    if size > _LARGE:
        largest = sorted(files, key=lambda file: -file.size)[:_NAMED]
        listed = ", ".join(f"{file.path} ({file.size / 1e6:.0f} MB)" for file in largest)
        detail = f"it is {size / 1000000.0:.0f} MB, and its largest files are {listed}"
        if size > _MOST:
            hint = (
                "move data out of the package, or list it in .gitignore; the limit for a package is "
                f"{_MOST // 10**9} GB"
            )
            raise error(Code.NOT_SENT, subject=f"the package {folder}", detail=detail, hint=hint)
        warn(Tolerated.PYTHON_PACKAGES.note(f"the package {folder} is sent to the nodes: {detail}"))
    parents = {parent.as_posix() for file in files for parent in Path(file.path).parents[:-1]}
    return from_entries(folder, sorted([*files, *(FolderEntry(path, 0o40755) for path in parents)]), target)


def _files(folder: Path, warn: Callable[[WarningText], None]) -> list[FolderEntry]:
    """Return the files of a package that are neither hidden nor ignored; ignored modules still count."""
    found = []
    for parent, folders, names in os.walk(folder, followlinks=True):
        way = [Path(parent), *Path(parent).parents[: len(Path(parent).relative_to(folder).parts)]]
        folders[:] = [
            name for name in folders if _is_shown(name) and not _leads_back(Path(parent, name), way)
        ]
        found += [Path(parent, name) for name in names if name[0] != "." and Path(parent, name).is_file()]
    relative = {file.relative_to(folder).as_posix(): file.stat() for file in found}
    real = folder.resolve()  # git takes no path behind a link
    data = (path for path in relative if not path.endswith(".py"))
    ignored = _ignored(
        folder, [path for path in data if (real / path).parent.resolve() == (real / path).parent]
    )
    skipped = sorted(path for path in ignored & relative.keys() if not path.endswith(_BY_PRODUCTS))
    if skipped and folder.name != "swarmlet":
        warn(
            Tolerated.PYTHON_PACKAGES.note(
                f"{few(skipped, _NAMED)} in {folder} is not sent, because Git ignores it"
            )
        )
    return [
        FolderEntry(path, one.st_mode, one.st_size) for path, one in relative.items() if path not in ignored
    ]


def _leads_back(path: Path, way: Iterable[Path]) -> bool:
    """Return whether a link leads to a folder that holds one on the way to it, so that a walk has no end."""
    return path.is_symlink() and any(one.resolve().is_relative_to(path.resolve()) for one in way)


def _ignored(folder: Path, paths: list[str]) -> set[str]:
    """Return the paths that git ignores; none without git, or if it ignores the whole package."""
    if not paths:
        return set()
    asked = b"".join(os.fsencode(path) + b"\0" for path in (".", *paths))
    try:
        command = ["git", "check-ignore", "--stdin", "-z"]
        done = subprocess.run(command, cwd=folder, input=asked, capture_output=True, check=False)
    except OSError:
        return set()
    ignored = set(map(os.fsdecode, done.stdout.split(b"\0")))
    return set() if "." in ignored else ignored
