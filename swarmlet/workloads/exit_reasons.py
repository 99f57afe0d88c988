"""Describes how a run ended, in words and as the exit code that a shell would give. Pure."""

from __future__ import annotations

from typing import NamedTuple

from swarmlet.errors import SwarmletError
from swarmlet.model.causes import Cause, CauseKind, of_error

#: Names of the signals that end programs (signal(7)).
_SIGNALS = {
    1: "SIGHUP",
    2: "SIGINT",
    3: "SIGQUIT",
    4: "SIGILL",
    6: "SIGABRT",
    7: "SIGBUS",
    8: "SIGFPE",
    9: "SIGKILL",
    11: "SIGSEGV",
    13: "SIGPIPE",
    14: "SIGALRM",
    15: "SIGTERM",
    24: "SIGXCPU",
    25: "SIGXFSZ, a file reached this node's disk space limit",
    31: "SIGSYS",
}


#: Meanings of exit codes in shells and in small init programs (POSIX sh, 2.8.2).
_MEANINGS: dict[int | None, str] = {126: " (the command cannot be run)", 127: " (command not found)"}


class Hint(NamedTuple):
    """An explanation of a failure; ``quoted`` is the part of it that the program printed."""

    text: str = ""
    quoted: str = ""


class Exit(NamedTuple):
    """The end of one run: a code or a signal, never both.

    ``out_of_memory`` is ``None`` when it is unknown. ``unstarted`` says why the program never ran, where only
    a process that was started in its place can report that. ``hint`` may explain a failure. ``unseen`` says
    that it ended while the agent was not connected to the container's engine. ``cause`` is set where the
    other fields do not tell it.
    """

    code: int | None = None
    signal: int | None = None
    out_of_memory: bool | None = None
    detail: str = ""
    unstarted: str = ""
    hint: Hint = Hint()
    unseen: bool = False
    cause: Cause | None = None

    def never_ran(self, failure: SwarmletError) -> Exit:
        """Return this exit as that of a program that could not start."""
        return self._replace(unstarted=str(failure), cause=of_error(failure))

    @property
    def success(self) -> bool:
        """Return whether the program ended well by itself."""
        return self.code == 0


def span(seconds: float) -> str:
    """Return a duration in the form of a specification: ``90s``, ``15m``, ``1h``, ``2d``."""
    units = ((86400, "d"), (3600, "h"), (60, "m"))
    size, letter = next((unit for unit in units if seconds >= unit[0] and seconds % unit[0] == 0), (1, "s"))
    return f"{seconds / size:g}{letter}"


def shell_code(outcome: Exit) -> int:
    """Return the exit code as a shell reports it: 128 plus the signal's number (POSIX sh, 2.8.2)."""
    if outcome.signal is not None:
        return 128 + outcome.signal
    return outcome.code if outcome.code is not None else 255


def cause_of_exit(outcome: Exit) -> Cause:
    """Return why the run ended, as data."""
    if outcome.cause is not None:
        return outcome.cause
    if outcome.out_of_memory and not outcome.success:
        return Cause(CauseKind.OUT_OF_MEMORY)
    return Cause(CauseKind.INTERRUPTED if outcome.unseen else CauseKind.EXITED)


def describe(outcome: Exit) -> str:
    """Return why the run ended, as a sentence without a period."""
    if outcome.detail:
        return outcome.detail
    if not outcome.out_of_memory:
        return _how(outcome)
    if outcome.signal == 9:
        return "killed: out of memory"
    # Some process of the run was killed; the program may have continued without that process.
    return f"{_how(outcome)}; a process in it was killed for want of memory"


def _how(outcome: Exit) -> str:
    if outcome.signal is not None:
        if outcome.signal == 9 and outcome.out_of_memory is None:
            return "killed by signal 9 (out of memory?)"
        name = _SIGNALS.get(outcome.signal)
        return f"killed by signal {outcome.signal}" + (f" ({name})" if name else "")
    if outcome.unseen and outcome.code == 255:  # what engines record of a container that they have lost
        return "exit code 255 (interrupted, as by a power cut or a restart of the container engine)"
    why = f"; {outcome.hint.text}" if outcome.hint.text and outcome.code else _MEANINGS.get(outcome.code, "")
    return f"exit code {outcome.code}{why}"


def from_shell_code(code: int, *, out_of_memory: bool) -> Exit:
    """Return the ending behind ``code`` where an engine reports only a shell's exit code.

    A program may also exit with such a code by itself. Both cases look the same, and the code stays the same.
    """
    if 128 < code < 128 + 65:
        return Exit(signal=code - 128, out_of_memory=out_of_memory)
    return Exit(code=code, out_of_memory=out_of_memory)
