"""Waits for a version that passed its trial, as ``image/launcher/waiter.c`` does where there is a launcher.

Usage: python -m swarmlet.system.waiter CHILD LINE COMMAND...

A shell or a service manager watches this process, so it passes signals on to the process ``CHILD`` and exits
as that does. If the child asks for a restart, this process closes the descriptor ``LINE`` and becomes
``COMMAND``. It runs for as long as the agent does, so it imports nothing else of the package.
"""

import os
import signal
import sys

#: The child's exit code that asks for a new start of the installed program (``updates/parent.py``).
_RESTART = 75
_SIGNALS = (
    signal.SIGCHLD,
    signal.SIGTERM,
    signal.SIGINT,
    signal.SIGHUP,
    signal.SIGQUIT,
    signal.SIGUSR1,
    signal.SIGUSR2,
)


def _wait_for_child(child: int) -> int:
    """Pass signals on to a child until it ends, and return its exit code as a shell reports it."""
    while True:
        while (ended := os.waitpid(-1, os.WNOHANG))[0]:  # process 1 of a container also gets orphans
            if ended[0] == child:
                code = os.waitstatus_to_exitcode(ended[1])
                return code if code >= 0 else 128 - code
        if (number := signal.sigwait(_SIGNALS)) != signal.SIGCHLD:
            os.kill(child, number)


def main(child: str, line: str, *command: str) -> None:
    """Wait for the child, then exit with its code or start the command."""
    signal.pthread_sigmask(signal.SIG_BLOCK, _SIGNALS)
    if (code := _wait_for_child(int(child))) != _RESTART:
        sys.exit(code)
    os.close(int(line))
    signal.pthread_sigmask(signal.SIG_UNBLOCK, _SIGNALS)
    os.execv(command[0], command)  # noqa: S606 - no shell


if __name__ == "__main__":
    main(*sys.argv[1:])
