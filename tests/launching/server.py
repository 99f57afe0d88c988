"""Has imported the product once, and forks a process for each program that a test starts.

Such a process has its own arguments, environment, descriptors, working directory and network. It lacks the
second of processor time in which it would import its modules, and the kernel shows this program's command
line as its own.

The argument is the number of a socket. A request there is a message with descriptors: a file with the request
in JSON, a socket for the answers, then standard input, output and error. The answers are the process's number
and, later, how it ended.
"""

from __future__ import annotations

import atexit
import contextlib
import ctypes
import faulthandler
import gc
import importlib
import json
import os
import pkgutil
import selectors
import signal
import socket
import sys
import threading
import traceback
from collections.abc import Callable
from pathlib import Path
from typing import Any, NoReturn

#: What the programs import only when they need it.
_LATER = (
    "aiohttp.web", "asyncio", "cryptography.x509.verification", "dns.asyncresolver", "docker", "h11",
    "http.client", "prometheus_client", "psutil", "segno", "tarfile", "uvloop", "yaml", "zeroconf",
)  # fmt: skip
#: Parts of the package that neither program imports.
_UNUSED = (".template_files", "swarmlet.dask.")
_NETWORK, _MOUNTS, _SLAVE_RECURSIVE, _BIND, _DETACH = 0x40000000, 0x00020000, 0x84000, 0x1000, 2
_STANDARD = 5


def load() -> None:
    """Import every module of the package, and what it imports late."""
    importlib.import_module("ssl")  # first: the agent would load an event loop without it
    package = importlib.import_module("swarmlet")
    for found in pkgutil.walk_packages(package.__path__, "swarmlet."):
        if not found.name.endswith("__main__") and not any(part in found.name for part in _UNUSED):
            importlib.import_module(found.name)
    for name in _LATER:
        with contextlib.suppress(ImportError):
            importlib.import_module(name)
    faulthandler.enable()
    # Collections in the children leave these objects, and with them the memory that is shared, alone.
    gc.collect()
    gc.freeze()


def serve(control: socket.socket) -> Callable[[], NoReturn] | None:
    """Take requests until the other end is closed; return, in each new process, what it is to do."""
    woken, wakes = socket.socketpair()
    for end in (woken, wakes):
        end.setblocking(False)  # noqa: FBT003 - the parameter has no name
    signal.set_wakeup_fd(wakes.fileno(), warn_on_full_buffer=False)
    signal.signal(signal.SIGCHLD, lambda *_: None)
    ready = selectors.DefaultSelector()
    ready.register(control, selectors.EVENT_READ)
    ready.register(woken, selectors.EVENT_READ)
    living: dict[int, socket.socket] = {}
    ended: dict[socket.socket, int] = {}
    while True:
        for key, _ in ready.select():
            if key.fileobj is control:
                told, descriptors, _, _ = socket.recv_fds(control, 1, _STANDARD)
                if not told:
                    return None
                pid = os.fork()
                if pid == 0:
                    # A collection of the selector would close its numbers after the program has taken them.
                    gc.freeze()
                    return lambda: _become(descriptors)
                answers = socket.socket(fileno=descriptors[1])
                for one in (descriptors[0], *descriptors[2:]):
                    os.close(one)
                answers.send(str(pid).encode())
                living[pid] = answers
            elif key.fileobj is woken:
                woken.recv(4096)
            else:
                # Whoever started it has heard how it ended: its number may be used again.
                answers = key.fileobj  # type: ignore[assignment]
                ready.unregister(answers)
                os.waitpid(ended.pop(answers), 0)
                answers.close()
        for pid in list(living):
            how = os.waitid(os.P_PID, pid, os.WEXITED | os.WNOHANG | os.WNOWAIT)
            if how is not None:
                answers = living.pop(pid)
                ended[answers] = pid
                with contextlib.suppress(OSError):
                    code = how.si_status if how.si_code == os.CLD_EXITED else -how.si_status
                    answers.send(str(code).encode())
                ready.register(answers, selectors.EVENT_READ)


def _become(descriptors: list[int]) -> NoReturn:
    """Be the program that was asked for, from its start to its exit code."""
    signal.set_wakeup_fd(-1)
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)
    with os.fdopen(descriptors[0], "rb") as file:
        asked: dict[str, Any] = json.load(file)
    for number, descriptor in enumerate(descriptors[2:]):
        os.dup2(descriptor, number)
    os.closerange(3, 1 << 20)
    os.environ.clear()
    os.environ.update(asked["env"])
    if asked["network"]:
        _enter(asked["network"])
    os.chdir(asked["cwd"])
    sys.argv = asked["words"]
    sys.stdin = os.fdopen(0, encoding="utf-8", errors="surrogateescape", closefd=False)
    sys.stdout = os.fdopen(1, "w", encoding="utf-8", closefd=False)
    sys.stderr = os.fdopen(2, "w", encoding="utf-8", errors="backslashreplace", buffering=1, closefd=False)
    if os.environ.get("PYTHONUNBUFFERED"):
        sys.stdout.reconfigure(line_buffering=True)
    module = importlib.import_module(asked["module"])
    _end(_code(getattr(module, asked["function"])))


def _code(run: Callable[[], object]) -> int:
    """Return a program's exit code, as the interpreter would make it."""
    try:
        code = run()
    except SystemExit as asked:
        code = asked.code
    except KeyboardInterrupt:
        signal.signal(signal.SIGINT, signal.SIG_DFL)
        os.kill(os.getpid(), signal.SIGINT)
        return 130
    except BaseException:  # noqa: BLE001 - the interpreter tells of every one
        traceback.print_exc()
        return 1
    if code is None or isinstance(code, int):
        return int(code or 0) & 0xFF
    print(code, file=sys.stderr)
    return 1


def _end(code: int) -> NoReturn:
    """End as the interpreter does, but for taking down what is shared with the others."""
    threading._shutdown()
    atexit._run_exitfuncs()
    for stream in (sys.stdout, sys.stderr):
        with contextlib.suppress(OSError, ValueError):
            stream.flush()
    os._exit(code)


def _enter(name: str) -> None:
    """Enter a network namespace as ``ip netns exec`` does, with its own ``/sys`` and files of ``/etc``."""
    libc = ctypes.CDLL(None, use_errno=True)

    def call(function: str, *arguments: object) -> None:
        if getattr(libc, function)(*arguments) != 0:
            raise OSError(ctypes.get_errno(), f"{function}: {os.strerror(ctypes.get_errno())}")

    with Path("/var/run/netns", name).open("rb") as namespace:
        call("setns", namespace.fileno(), _NETWORK)
    call("unshare", _MOUNTS)
    call("mount", b"", b"/", None, ctypes.c_ulong(_SLAVE_RECURSIVE), None)
    call("umount2", b"/sys", _DETACH)
    call("mount", name.encode(), b"/sys", b"sysfs", ctypes.c_ulong(0), None)
    for own in Path("/etc/netns", name).glob("*"):
        call("mount", os.fsencode(own), os.fsencode(f"/etc/{own.name}"), b"none", ctypes.c_ulong(_BIND), None)


if __name__ == "__main__":
    asking = socket.socket(fileno=int(sys.argv[1]))
    load()
    asking.send(b"ready")
    begin = serve(asking)
    if begin is not None:
        begin()
