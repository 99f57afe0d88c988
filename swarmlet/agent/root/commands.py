"""Starts the root helper's commands on the host, as a login over ssh would."""

from __future__ import annotations

import contextlib
import fcntl
import os
import pwd
import signal
import subprocess
import termios
import threading
from collections.abc import Sequence
from typing import Final

from swarmlet.config.load import foreign_variable

_PATH: Final = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
_FALLBACK_SHELL: Final = "/bin/sh"
#: Seconds from the hangup of a command to its kill.
_HANGUP_S: Final = 2.0


def choose_shell(listed: str) -> str:
    """Return the shell from an account, or ``/bin/sh`` if that is missing or only refuses logins."""
    is_usable = listed.rpartition("/")[2] not in {"nologin", "false"} and os.access(listed, os.X_OK)
    return listed if is_usable else _FALLBACK_SHELL


def build_environment(*, terminal: bool) -> dict[str, str]:
    """Return the variables of a login of this user; none of the agent's settings is among them."""
    name, home, shell = "root", "/", ""
    with contextlib.suppress(KeyError):
        account = pwd.getpwuid(os.geteuid())
        name, home, shell = account.pw_name, account.pw_dir, account.pw_shell
    return {
        "HOME": home if os.access(home, os.X_OK) else "/",
        "LANG": foreign_variable("LANG") or "C.UTF-8",
        "LOGNAME": name,
        "PATH": _PATH,
        "SHELL": choose_shell(shell),
        "USER": name,
        **({"TERM": "xterm"} if terminal else {}),
    }


class HostProcess:
    """A command, or without one a login shell, in a session of its own.

    Raises:
        OSError: The program cannot be started.
        ValueError: A word of the command has a zero byte.
    """

    def __init__(self, command: Sequence[str], streams: tuple[int, int, int], *, terminal: bool) -> None:
        variables = build_environment(terminal=terminal)
        shell = variables["SHELL"]
        self._child = subprocess.Popen(
            command or [f"-{shell.rpartition('/')[2]}"],
            executable=None if command else shell,
            stdin=streams[0],
            stdout=streams[1],
            stderr=streams[2],
            cwd=variables["HOME"],
            env=variables,
            umask=0o022,
            start_new_session=True,
            preexec_fn=_take_terminal if terminal else None,  # noqa: PLW1509 - no thread runs yet
        )
        #: Becomes readable when the command has ended.
        self.exit_fd, self._running = os.pipe()
        threading.Thread(target=self._wait, daemon=True).start()

    def _wait(self) -> None:
        self._child.wait()
        os.close(self._running)

    def poll(self) -> tuple[int | None, int | None] | None:
        """Return the exit code or the signal that ended the command; ``None`` while it runs."""
        code = self._child.returncode
        if code is None:
            return None
        return (code, None) if code >= 0 else (None, -code)

    def signal(self, number: int, /) -> None:
        """Hang up on a command that still runs, and send it this signal if it has not ended soon after.

        A shell passes the hangup on to its jobs, which a kill would leave running.
        """
        self._send(signal.SIGHUP)
        timer = threading.Timer(_HANGUP_S, self._send, (number,))
        timer.daemon = True
        timer.start()

    def _send(self, number: int) -> None:
        if self._child.returncode is None:
            with contextlib.suppress(OSError):
                os.killpg(self._child.pid, number)


def _take_terminal() -> None:
    fcntl.ioctl(0, termios.TIOCSCTTY, 0)
