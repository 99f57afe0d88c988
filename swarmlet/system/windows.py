"""Uses the console, the sockets and the names of Windows, for ``portable.py``."""

from __future__ import annotations

import contextlib
import errno
import importlib
import io
import os
import re
import select
import socket
import sys
import threading
import time
from collections.abc import Callable, Iterator
from typing import Any, Final

#: Seconds between two looks for Ctrl+C, or at the size of the console.
_LOOK_S: Final = 0.2
#: Seconds in which the other end of a pair of sockets may read the rest.
_LINGER_S: Final = 2.0
#: Modes of ``SetConsoleMode``: Ctrl+C, lines and echo; keys as escape codes; escape codes in the output.
_COOKED, _TERMINAL_INPUT, _TERMINAL_OUTPUT = 0x1 | 0x2 | 0x4, 0x200, 0x1 | 0x4
#: Another machine; a character of drives, streams or patterns; an end that is dropped; the name of a device.
_SPECIAL: Final = re.compile(
    r'(?i)^//|[\\:*?"<>|\x00-\x1f]|(^|/)(?!\.\.?(/|$))[^/]*[. ](/|$)'
    r"|(^|/)(con|prn|aux|nul|conin\$|conout\$|(com|lpt)[0-9¹²³]) *(\.|/|$)"
)


def is_plain_path(path: str) -> bool:
    """Return whether a path of Linux names the same file on Windows."""
    return _SPECIAL.search(path) is None


def time_zone() -> str:
    """Return the name that the IANA has for this machine's time zone; empty without one."""
    try:
        return str(importlib.import_module("tzlocal").get_localzone_name() or "")
    except (LookupError, OSError):
        return ""


# ---- sockets


class InterruptibleSocket(socket.socket):
    """A socket that waits in short steps: Windows tells of Ctrl+C only between calls."""

    def recv(self, *arguments: Any) -> bytes:
        """Receive bytes."""
        self._wait()
        return super().recv(*arguments)

    def recv_into(self, *arguments: Any) -> int:
        """Receive bytes into a buffer."""
        self._wait()
        return super().recv_into(*arguments)

    def accept(self) -> tuple[socket.socket, Any]:
        """Return the next connection, and its address."""
        self._wait()
        return super().accept()

    def _wait(self) -> None:
        timeout_s, began = self.gettimeout(), time.monotonic()
        while timeout_s != 0 and self.fileno() >= 0 and not select.select([self], [], [], _LOOK_S)[0]:
            if timeout_s is not None and time.monotonic() - began >= timeout_s:
                raise TimeoutError("timed out")


def linger(connection: socket.socket) -> None:
    """End a connection, and discard what arrives for a moment.

    A pair of sockets is TCP here: data for a closed end resets it, and the other loses what is unread.
    """
    connection.shutdown(socket.SHUT_WR)
    until = time.monotonic() + _LINGER_S
    while (left_s := until - time.monotonic()) > 0 and select.select([connection], [], [], left_s)[0]:
        if not connection.recv(1 << 16):
            return


# ---- the console


class _Output(io.FileIO):
    """A file or a pipe; Windows calls a write to a pipe that nobody reads an invalid argument."""

    def write(self, data: Any, /) -> int:
        try:
            return super().write(data)
        except OSError as failure:
            if failure.errno == errno.EINVAL:
                raise BrokenPipeError(errno.EPIPE, os.strerror(errno.EPIPE)) from None
            raise


def prepare_output() -> None:
    """Let a console take escape codes; write UTF-8 and plain line feeds to all else."""
    for name in ("stdout", "stderr"):
        stream = getattr(sys, name)
        if stream is None or stream is not getattr(sys, f"__{name}__"):
            continue
        if (mode := _mode(stream.fileno())) is not None:
            _set_mode(stream.fileno(), mode | _TERMINAL_OUTPUT)
        else:
            file = io.BufferedWriter(_Output(stream.fileno(), "w", closefd=False))
            text = io.TextIOWrapper(file, "utf-8", "backslashreplace", "\n", line_buffering=True)
            setattr(sys, name, text)


@contextlib.contextmanager
def raw_console() -> Iterator[Callable[[int], bytes]]:
    """Make the console pass on every key as a terminal does; yield a function that reads them as UTF-8."""
    import ctypes  # noqa: PLC0415 - as in _kernel

    console = sys.stdin.fileno()
    mode = _mode(console) or 0

    def read(most: int) -> bytes:
        # Python's own reader takes Ctrl+Z for the end of the input.
        units, count, data = ctypes.create_string_buffer(most), ctypes.c_ulong(), b""
        while _kernel().ReadConsoleW(_handle(console), units, most // 4, ctypes.byref(count), None):
            data += units.raw[: 2 * count.value]
            if data and not 0xD8 <= data[-1] <= 0xDB:  # else the second half of a character follows
                break
        return data.decode("utf-16-le", "replace").encode()

    _set_mode(console, mode & ~_COOKED | _TERMINAL_INPUT)
    try:
        yield read
    finally:
        _set_mode(console, mode)


def watch_size(act: Callable[[], None]) -> None:
    """Call ``act`` from a thread whenever the size of the console has changed."""

    def watch(size: os.terminal_size) -> None:
        with contextlib.suppress(OSError):
            while True:
                time.sleep(_LOOK_S)
                if size != (size := os.get_terminal_size(sys.stdout.fileno())):
                    act()

    threading.Thread(target=watch, args=(os.get_terminal_size(sys.stdout.fileno()),), daemon=True).start()


def watch_lines(act: Callable[[], object]) -> None:
    """Call ``act`` from a thread for each line that is typed."""

    def watch() -> None:
        with contextlib.suppress(OSError, RuntimeError):  # the console or the event loop has ended
            while os.read(sys.stdin.fileno(), 4096):
                act()

    threading.Thread(target=watch, daemon=True).start()


def _kernel() -> Any:
    import ctypes  # noqa: PLC0415 - the library needs no console

    return ctypes.windll.kernel32  # type: ignore[attr-defined]


def _handle(descriptor: int) -> Any:
    import ctypes  # noqa: PLC0415 - as above

    return ctypes.c_void_p(importlib.import_module("msvcrt").get_osfhandle(descriptor))


def _mode(descriptor: int) -> int | None:
    """Return the mode of a console; ``None`` for a descriptor of anything else."""
    import ctypes  # noqa: PLC0415 - as above

    mode = ctypes.c_ulong()
    return mode.value if _kernel().GetConsoleMode(_handle(descriptor), ctypes.byref(mode)) else None


def _set_mode(descriptor: int, mode: int) -> None:
    _kernel().SetConsoleMode(_handle(descriptor), mode)
