"""Explains why a command cannot run, or cannot read a file that it names, so that its owner can fix it."""
# ruff: noqa: PTH116, PTH120 - text all through: this is done for each workload

from __future__ import annotations

import os
import re
import stat
from collections.abc import Collection, Mapping, Sequence
from pathlib import Path

from swarmlet.model.text import printable
from swarmlet.system.path_access import closed
from swarmlet.workloads import programs
from swarmlet.workloads.exit_reasons import Hint

#: Characters shown of a path.
_SHOWN = 200
#: Directories for temporary files.
_TEMPORARY = ("/tmp", "/var/tmp")  # noqa: S108 - looked at, not used
#: Programs that run a script named in their arguments, and fail on the line ends of Windows.
_SHELLS = frozenset({"sh", "ash", "bash", "dash", "ksh", "zsh", "busybox", "env"})
#: First bytes of a file that an editor marked as UTF-8, or saved as UTF-16.
_MARK, _WIDE = b"\xef\xbb\xbf", (b"\xff\xfe", b"\xfe\xff")
#: Processors by their numbers in a program's header (elf(5)), and by the kernel's names of machines.
_PROCESSORS = {
    3: "x86", 8: "MIPS", 21: "POWER", 40: "32-bit ARM", 62: "x86-64", 183: "ARM64", 243: "RISC-V",
    258: "LoongArch",
}  # fmt: skip
_HERE = {
    "x86_64": (62, 3), "i686": (3,), "aarch64": (183, 40), "armv7l": (40,), "armv6l": (40,),
    "riscv64": (243,),
}  # fmt: skip
#: First bytes of files that Linux cannot run, and what they are.
_NO_PROGRAMS = {
    (b"MZ",): "is a Windows program",
    (b"\xcf\xfa\xed\xfe", b"\xca\xfe\xba\xbe"): "is a macOS program",
    (b"PK\x03\x04", b"\x1f\x8b"): "is an archive; unpack it, or specify the program that runs it",
}
#: What loaders and ``env`` write when a node or an image lacks something, and what that means.
_LIBRARY = r"([\w.+-]{1,80}\.so[\d.]{0,20})"
_INSTALL = "{1} lacks the system library {0}; install the package that provides it"
_LACKS = (
    (rf"{_LIBRARY}: cannot open shared object file: No such", _INSTALL),
    (rf"Error loading shared library {_LIBRARY}: No such", _INSTALL),
    (r"Error: (\w{1,40}) library not found", _INSTALL),
    (r"Error: [\w ]{1,20} find (lib(?!rar)\w{1,40}|\w{1,40}(?= (?:shared )?library))", _INSTALL),
    (r"(SemLock)\([^:]*\nPermissionError", "workloads have no /dev/shm on {1}, which multiprocessing needs"),
    (r"version `((?:GLIBC|GLIBCXX|CXXABI)_[\d.]{1,12})' not found", "the system libraries of {1} lack {0}"),
    (r"(?:undefined symbol: |Error relocating \S+: )(\w{1,80})", "no library of {1} has the symbol {0}"),
    (rf"{_LIBRARY}: failed to map segment", "{0} is on a disk mounted noexec, or there is not enough memory"),
    (r"(?m)^(?:/usr/bin/)?env: (?:can't execute )?\W?([\w.+-]{1,40})\W?: No such", "{1} has no {0}"),
)  # fmt: skip


def why_closed(
    command: Sequence[str],
    readable: Collection[str],
    directory: str,
    *,
    own_user: bool,
    places: Collection[str] = (),
) -> str:
    """Return why ``command`` cannot read a file that it names; empty when it can read all of them.

    Args:
        command: The program, its arguments and other words that may name paths for it.
        readable: The paths that it may read.
        directory: The workload's own directory.
        own_user: Whether it runs as a user of its own, who cannot open most homes.
        places: Shared directories, such as ``/tmp``, of which the workload has private copies.
    """
    # Under systemd the data directory is a link.
    readable = {*readable, *map(os.path.realpath, readable)}
    own = directory, os.path.realpath(directory), "/dev"
    for path in programs.paths_in(command):
        if programs.is_within(path, own) or _is_made_in(path, places):
            continue
        around = path if path in _TEMPORARY else os.path.dirname(path)
        if around in _TEMPORARY and _is_made_in(path, _TEMPORARY):
            return f"workloads have no private {around} on this node; use $TMPDIR"
        if why := _closed(path, readable, directory) or (_shut(path, stat.S_IROTH) if own_user else ""):
            return why
    return _beside(command[0], readable, directory) if command[0].startswith("/") else ""


def _closed(path: str, readable: Collection[str], directory: str) -> str:
    real = os.path.realpath(path)
    place = os.path.dirname(real)
    is_open = programs.is_within(real, readable)
    around = place if is_open else real
    if programs.is_within(directory, (around,)) and not programs.is_within(around, readable):
        return _held(around)
    if is_open:
        return ""
    if _is_there(real):
        bring = ";  run --python  uploads a script" if path.endswith(".py") else ""
        return f"workloads can read {_show(path)} only if it is in SWARM_READABLE_DIRS{bring}"
    # A word that looks like a path may be a pattern, for example; a new file needs an existing directory.
    if place == "/" or not _is_there(place):
        return ""
    return f"{_show(path)} does not exist, and workloads can create files only in their own directory"


def placed(command: Sequence[str], directory: str) -> list[str]:
    """Return a command in which words that name files in ``directory``, where it runs, are full paths."""

    def full(word: str, *, may: bool) -> str:
        path = os.path.normpath(Path(directory, word))
        is_below = may and not word.startswith("/") and programs.is_within(path, (directory,))
        return path if is_below and Path(path).is_file() else word

    return [full(command[0], may="/" in command[0]), *(full(word, may=True) for word in command[1:])]


def why_misread(command: Sequence[str], path: str) -> str:
    """Return which script a shell, or ``env``, cannot read because of its line ends.

    Args:
        command: As for :func:`why_closed`.
        path: As for :func:`why_not_started`.
    """
    named = programs.paths_in(command) if command[0].rpartition("/")[2] in _SHELLS else ()
    for file in (*programs.run_by(command, path), *named):
        line = programs.first_line(file)
        if line.startswith(b"#!") and line.endswith(b"\r"):
            return _of_windows(file)
    return ""


def what_lacks(output: bytes, system: str = "this node") -> Hint:
    """Return the library or interpreter that a failed program lacked in ``system``, by its last output."""
    text = output.decode("utf-8", "replace")
    found = ((re.search(pattern, text), meaning) for pattern, meaning in _LACKS)
    quoted = ((_show(match[1]), meaning) for match, meaning in found if match)
    return next((Hint(meaning.format(name, system), name) for name, meaning in quoted), Hint())


def _of_windows(file: str) -> str:
    return f"{_show(file)} has Windows line endings; dos2unix fixes that"


def why_variable_closed(
    env: Mapping[str, str],
    readable: Collection[str],
    directory: str,
    *,
    own_user: bool,
    places: Collection[str] = (),
) -> str:
    """Return which variable names a closed path, as :func:`why_closed`. Its value may be a secret."""
    for name, value in env.items():
        if "/" in value and why_closed(("", value), readable, directory, own_user=own_user, places=places):
            return f"workloads cannot read the path in ${_show(name)}; add it to SWARM_READABLE_DIRS"
    return ""


def _is_made_in(path: str, places: Collection[str]) -> bool:
    """Return whether ``path`` is one of ``places``, or a file that would be created there."""
    return path in places or (programs.is_within(path, places) and not _is_there(path))


def _held(place: str) -> str:
    """Describe a directory around this agent's data, such as a home: workloads can never list it.

    A workload that may list a directory may also read all files in it.
    """
    return f"{_show(place)} contains the agent's data: add its subdirectories to SWARM_READABLE_DIRS"


def _beside(program: str, readable: Collection[str], directory: str) -> str:
    """Describe a closed directory around a script: most scripts that miss a file need one from there."""
    place = os.path.dirname(os.path.realpath(program))
    if programs.is_within(place, readable) or not programs.first_line(program).startswith(b"#!"):
        return ""
    if programs.is_within(directory, (place,)):
        return _held(place)
    return f"workloads can read other files in {_show(place)} only if it is in SWARM_READABLE_DIRS"


def why_not_started(
    command: Sequence[str], path: str, *, own_user: bool, missing: bool, directory: str = ""
) -> str:
    """Return the visible fault of the program of ``command``, or of its interpreter.

    Args:
        command: The program and its arguments.
        path: Directories to search for a program without a slash, in the form of ``PATH``.
        own_user: As for :func:`why_closed`.
        missing: Whether the kernel reported a missing file.
        directory: The workload's own directory, in which it starts whatever is closed above it.
    """
    shown = ""
    for file in programs.run_by(command, path):
        try:
            mode = os.stat(file).st_mode
        except FileNotFoundError:
            return shown and f"{shown} needs the interpreter {_show(file)}, which does not exist"
        except OSError as failure:
            return f"{_show(file)}: {failure.strerror}"
        shown = _show(file)
        is_own = bool(directory) and programs.is_within(file, (directory,))
        if why := _unfit(file, mode) or (_shut(file, stat.S_IXOTH) if own_user and not is_own else ""):
            return why
    return f"{shown} was built for another system: its dynamic loader is missing" if shown and missing else ""


def why_unfit(file: str, head: bytes, *, missing: bool) -> str:
    """Return the fault of a program that lies elsewhere, such as in an image, by its first bytes.

    Args:
        file: The program's name, for the message.
        head: The program's first bytes.
        missing: Whether the kernel reported a missing file; the program itself is there.
    """
    line = head.partition(b"\n")[0]
    why = _unreadable(file, line)
    if why or not missing:
        return why
    if line.startswith(b"#!"):
        interpreter = os.fsdecode(line[2:]).split() or ["?"]
        return f"{_show(file)} needs the interpreter {_show(interpreter[0])}, which does not exist"
    return f"{_show(file)} was built for another system: its dynamic loader is missing" if line else ""


def _unfit(file: str, mode: int) -> str:
    if stat.S_ISDIR(mode):
        return f"{_show(file)} is a directory"
    if not mode & (stat.S_IXUSR | stat.S_IXGRP | stat.S_IXOTH):
        return f"{_show(file)} is not executable; chmod +x fixes that"
    return _unreadable(file, programs.first_line(file))


def _unreadable(file: str, line: bytes) -> str:
    """Describe a file that the kernel cannot run, by its first line."""
    if line.startswith(b"#!"):
        return _of_windows(file) if line.endswith(b"\r") else ""
    if line.startswith((_MARK, *_WIDE)):
        return f"{_show(file)} starts with a byte order mark (BOM); save it as UTF-8 without a BOM"
    if line.startswith(b"\x7fELF"):
        return _foreign(file, line)
    for beginnings, what in _NO_PROGRAMS.items():
        if line.startswith(beginnings):
            return f"{_show(file)} {what}"
    if b"\0" not in line:  # a compiled program has NUL bytes near its start
        return f"{_show(file)} does not start with a shebang line, such as #!/bin/sh"
    return ""


def _foreign(file: str, head: bytes) -> str:
    """Describe a program that was compiled for another processor."""
    processor = int.from_bytes(head[18:20], "little")
    machine = os.uname().machine
    if processor not in _PROCESSORS or processor in _HERE.get(machine, (processor,)):
        return ""
    return (
        f"{_show(file)} was built for the {_PROCESSORS[processor]} architecture, but this node is {machine}"
    )


def _shut(path: str, needed: int) -> str:
    """Return which directory on the way to ``path``, or the file itself, is closed to other users."""
    place = closed(path, needed)
    return place and f"workloads run as separate users, and not all users can access {_show(place)}"


def _is_there(path: str) -> bool:
    """Return whether ``path`` exists, or may exist where this agent cannot look."""
    try:
        os.lstat(path)
    except (FileNotFoundError, NotADirectoryError, ValueError):
        return False
    except OSError:
        return True
    return True


def _show(path: str) -> str:
    return printable(path, _SHOWN)
