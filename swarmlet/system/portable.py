"""Hides how Linux, macOS and Windows differ, for the command line and the library.

Nodes and coordinators need Linux. What calls Windows itself is in ``windows.py``.
"""

# ruff: noqa: PLC0415 - every command loads this module, and few need what its functions import

from __future__ import annotations

import contextlib
import os
import re
import select
import signal
import socket
import stat
import sys
from collections.abc import Callable, Iterator
from typing import Final

from swarmlet.errors import Code, SwarmletError, error

IS_LINUX: Final = sys.platform == "linux"
_IS_WINDOWS: Final = os.name == "nt"
#: The name of this system in messages.
NAME: Final = {"linux": "Linux", "darwin": "macOS", "win32": "Windows"}.get(sys.platform, sys.platform)
#: Whether the owner and the mode of a file say who may use it.
HAS_MODES: Final = hasattr(os, "geteuid")
HAS_UNIX_SOCKETS: Final = hasattr(socket, "AF_UNIX")
#: Whether a directory can be opened, to lock it and to name files from it.
HAS_OPEN_DIRECTORIES: Final = hasattr(os, "O_DIRECTORY")
#: Flags of ``os.open`` for the bytes of a file itself: follow no link, wait for no pipe, change no line end.
PLAIN_FILE: Final[int] = sum(getattr(os, name, 0) for name in ("O_NOFOLLOW", "O_NONBLOCK", "O_BINARY"))


def needs_linux(what: str) -> SwarmletError:
    """Return the refusal of something that acts on this machine as a node or a coordinator."""
    return error(Code.NEEDS_LINUX, feature=what, system=NAME)


def is_root() -> bool:
    """Return whether this process runs as root."""
    return HAS_MODES and os.geteuid() == 0


def config_home() -> str:
    """Return the directory for this user's settings; it is relative if the home is unknown."""
    roaming = os.environ.get("APPDATA") if _IS_WINDOWS else None
    return os.environ.get("XDG_CONFIG_HOME") or roaming or os.path.expanduser("~/.config")  # noqa: PTH111


def data_home() -> str:
    """Return the directory for this user's larger files; it is relative if the home is unknown."""
    local = os.environ.get("LOCALAPPDATA") if _IS_WINDOWS else None
    return os.environ.get("XDG_DATA_HOME") or local or os.path.expanduser("~/.local/share")  # noqa: PTH111


def cache_home() -> str:
    """Return the directory for this user's files that may be deleted; else as :func:`data_home`."""
    local = os.environ.get("LOCALAPPDATA") if _IS_WINDOWS else None
    return os.environ.get("XDG_CACHE_HOME") or local or os.path.expanduser("~/.cache")  # noqa: PTH111


def time_zone() -> str:
    """Return the name of this machine's time zone; it may be empty, or no name of the IANA."""
    if _IS_WINDOWS and not os.environ.get("TZ", "").removeprefix(":"):
        from swarmlet.system import windows

        return windows.time_zone()
    from swarmlet.clock import name_time_zone

    return name_time_zone(os.environ.get("TZ"))


def has_screen() -> bool:
    """Return whether the person at this command would see a browser that it opens."""
    if IS_LINUX:
        return any(os.environ.get(name) for name in ("DISPLAY", "WAYLAND_DISPLAY"))
    return not os.environ.get("SSH_CONNECTION")


# ---- paths and files


def with_slashes(path: str) -> str:
    """Return a path of this machine with ``/`` between its parts, which every system takes."""
    return path.replace(os.sep, "/")


def partition_path(word: str) -> tuple[str, str, str]:
    """Split ``PATH:REST`` as ``str.partition`` does, but not at the colon of a drive."""
    start = 2 if _IS_WINDOWS and re.match(r"[A-Za-z]:[\\/]", word) else 0
    path, colon, rest = word[start:].partition(":")
    return word[:start] + path, colon, rest


def check_name(path: str) -> None:
    """Raise ``OSError`` for a path of a node that means something else here: a drive, or a device."""
    if _IS_WINDOWS:
        from swarmlet.system import windows

        if not windows.is_plain_path(path):
            raise OSError("this file name is not allowed on Windows")


def mode_of(path: str | os.PathLike[str], status: os.stat_result) -> int:
    """Return the mode of a file for a node. Where modes say nothing, scripts and programs are executable.

    Raises:
        OSError: It cannot be read.
    """
    if HAS_MODES:
        return status.st_mode
    is_executable = True
    if stat.S_ISREG(status.st_mode):
        with open(path, "rb") as file:  # noqa: PTH123 - pathlib costs milliseconds at every start
            is_executable = file.read(4).startswith((b"#!", b"\x7fELF"))
    return status.st_mode & ~0o111 | (0o111 if is_executable else 0)


def is_executable(path: str | os.PathLike[str]) -> bool:
    """Return whether a file is a program; raises as :func:`mode_of`."""
    return os.access(path, os.X_OK) if HAS_MODES else bool(mode_of(path, os.stat(path)) & 0o100)  # noqa: PTH116


def how_to_make_executable(quoted: str) -> str:
    """Return the advice for a script that is not executable."""
    return f"chmod +x {quoted}" if HAS_MODES else f"begin {quoted} with a line such as  #!/bin/sh"


def make_pipe(path: str | os.PathLike[str], mode: int) -> None:
    """Create a named pipe, or raise ``OSError``."""
    if not hasattr(os, "mkfifo"):
        raise OSError("it is a pipe")
    os.mkfifo(path, mode)


def read_at(file: int, length: int, offset: int) -> bytes:
    """Read from a place of a file that one thread uses; its position may change."""
    if hasattr(os, "pread"):
        return os.pread(file, length, offset)
    os.lseek(file, offset, os.SEEK_SET)
    return os.read(file, length)


def make_blocking(descriptor: int) -> None:
    """Let reads from an inherited descriptor wait for data, as they always do on Windows."""
    if not _IS_WINDOWS:
        os.set_blocking(descriptor, True)


def lock_directory(path: str, folder: int | None, until: contextlib.ExitStack) -> None:
    """Lock a directory, by its descriptor if it has one, until that is closed and the stack ends.

    Raises:
        BlockingIOError: Another process has the lock.
        OSError: Its file system has no locks.
    """
    if folder is not None:
        import fcntl

        fcntl.flock(folder, fcntl.LOCK_EX | fcntl.LOCK_NB)
        return
    try:  # Windows deletes a temporary file when its process ends, in whatever way
        mark = os.open(f"{path}.lock", os.O_WRONLY | os.O_CREAT | os.O_EXCL | getattr(os, "O_TEMPORARY", 0))
    except FileExistsError:
        raise BlockingIOError from None
    until.callback(os.close, mark)
    if not hasattr(os, "O_TEMPORARY"):
        until.callback(os.unlink, f"{path}.lock")


def free_bytes(path: str, folder: int | None) -> int:
    """Return the bytes that are free on the disk of a directory, by its descriptor if it has one."""
    if folder is None:
        import shutil

        return shutil.disk_usage(path).free
    status = os.statvfs(folder)
    return status.f_bavail * status.f_frsize


# ---- sockets


def readiness(connection: socket.socket) -> Callable[[], bool]:
    """Return a function that says at once whether a socket has data or has ended."""
    if not hasattr(select, "poll"):
        return lambda: bool(select.select([connection], [], [], 0)[0])
    poll = select.poll()  # select() cannot take a descriptor above 1023
    poll.register(connection, select.POLLIN)
    return lambda: bool(poll.poll(0))


def interruptible(connection: socket.socket) -> socket.socket:
    """Return a socket in the place of this one, at which Ctrl+C ends a wait."""
    if not _IS_WINDOWS:
        return connection
    from swarmlet.system import windows

    return windows.InterruptibleSocket(connection.family, connection.type, 0, connection.detach())


def longest_wait() -> float | None:
    """Return the seconds for which the main thread may wait for another one and still notice Ctrl+C."""
    return 0.2 if _IS_WINDOWS else None


def server_socket(family: socket.AddressFamily) -> socket.socket:
    """Return a TCP socket that may have the port of a server that has just ended, and of none that runs."""
    listener = socket.socket(family, socket.SOCK_STREAM)
    if not _IS_WINDOWS:  # which does that by itself, and with this option shares the port of another program
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    return listener


def keepalive_options(idle_s: int, interval_s: int, count: int) -> list[tuple[int, int]]:
    """Return the options of TCP, with their values, for probes of a silent peer, as far as there are any."""
    idle = "TCP_KEEPIDLE" if hasattr(socket, "TCP_KEEPIDLE") else "TCP_KEEPALIVE"
    values = {idle: idle_s, "TCP_KEEPINTVL": interval_s, "TCP_KEEPCNT": count}
    return [(getattr(socket, name), value) for name, value in values.items() if hasattr(socket, name)]


def wait_for_close(connection: socket.socket) -> bool:
    """Wait until the other end of a pair of sockets reads no more; return false where nothing tells that."""
    if IS_LINUX:
        poll = select.poll()
        poll.register(connection, 0)
        poll.poll()
    return IS_LINUX


def end_pair(connection: socket.socket) -> None:
    """End one of a pair of sockets, so that the other still gets all that was sent; raises ``OSError``."""
    if not _IS_WINDOWS:
        connection.shutdown(socket.SHUT_RDWR)
        return
    from swarmlet.system import windows

    windows.linger(connection)


# ---- the terminal


def prepare_output() -> None:
    """Let the output take colours, and be UTF-8 with the line ends of Linux in a pipe or a file."""
    if _IS_WINDOWS:
        from swarmlet.system import windows

        windows.prepare_output()


@contextlib.contextmanager
def raw_terminal() -> Iterator[Callable[[int], bytes]]:
    """Make the terminal pass on every key, and restore it at the end, also after a signal.

    Yields:
        A function that waits for keys, and returns about as many bytes as it is asked for at most.
    """
    if _IS_WINDOWS:
        from swarmlet.system import windows

        with windows.raw_console() as read:
            yield read
        return
    import termios
    import tty

    terminal = sys.stdin.fileno()
    settings = termios.tcgetattr(terminal)
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda received, _frame: sys.exit(128 + received))
    try:
        tty.setraw(terminal, termios.TCSADRAIN)  # what was typed already is kept
        yield lambda most: os.read(terminal, most)
    finally:
        termios.tcsetattr(terminal, termios.TCSADRAIN, settings)


def on_resize(act: Callable[[], None]) -> None:
    """Call ``act`` whenever the size of the terminal changes; it must not wait."""
    if hasattr(signal, "SIGWINCH"):
        signal.signal(signal.SIGWINCH, lambda *_: act())
        return
    from swarmlet.system import windows

    windows.watch_size(act)


def on_enter(act: Callable[[], None]) -> None:
    """Let the running event loop call ``act`` whenever somebody presses Enter on the terminal."""
    import asyncio

    loop, terminal = asyncio.get_running_loop(), sys.stdin.fileno()
    if _IS_WINDOWS:
        from swarmlet.system import windows

        windows.watch_lines(lambda: loop.call_soon_threadsafe(act))
        return

    def pressed() -> None:
        # A command in the background that reads from its terminal is stopped.
        if os.tcgetpgrp(terminal) == os.getpgrp() and sys.stdin.readline():
            act()
        else:
            loop.remove_reader(terminal)

    loop.add_reader(terminal, pressed)
