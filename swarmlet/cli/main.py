"""Runs a command for both programs: colours, interruption, the last resort for errors."""

from __future__ import annotations

import argparse
import errno
import io
import os
import signal
import sys
from collections.abc import Callable, Sequence
from functools import partial

from swarmlet.cli.advice import place_of, placed
from swarmlet.cli.parser import Parser
from swarmlet.cli.render import ReaderGoneError, Renderer
from swarmlet.config.load import foreign_variable
from swarmlet.errors import Code, Exit, SwarmletError, error, usage_error

_FULL = frozenset({errno.ENOSPC, errno.EDQUOT})


def renderer(args: argparse.Namespace, program: str, build: Callable[[], Parser]) -> Renderer:
    """Return the renderer for these arguments, which adds their options for a place to advised commands."""
    color = not getattr(args, "no_color", False) and takes_color()
    with_place = partial(placed, place=place_of(args), program=program, build=build)
    return Renderer(color=color, quiet=getattr(args, "quiet", False), placed=with_place)


def takes_color() -> bool:
    """Return whether the environment allows colours: ``NO_COLOR`` empty (no-color.org), ``TERM`` not dumb."""
    return not foreign_variable("NO_COLOR") and foreign_variable("TERM") != "dumb"


def guarded(words: Sequence[str], run: Callable[[], int]) -> int:
    """Run a command; turn every failure into an entry of the catalogue and an exit code.

    Args:
        words: The arguments, to see whether ``--debug`` asks for tracebacks.
        run: The command.
    """
    _open_closed_streams()
    _escape_unwritable()
    try:
        return _run_and_report(words, run)
    finally:
        _discard_output()


def _run_and_report(words: Sequence[str], run: Callable[[], int]) -> int:
    debug = "--debug" in words
    render = Renderer(color="--no-color" not in words and takes_color())
    try:
        if os.getpid() == 1:
            _handle_sigterm()
        return run()
    except SwarmletError as failure:
        if debug:
            _show_traceback(render)
        return render.fail(failure)
    except KeyboardInterrupt:
        return Exit.INTERRUPTED
    except ReaderGoneError:
        return Exit.DONE
    except Exception as failure:  # noqa: BLE001 - the last resort: no traceback reaches a user
        if debug:
            _show_traceback(render)
        return render.fail(_catalogued(failure))


def _open_closed_streams() -> None:
    """Open ``/dev/null`` in place of standard streams that were closed before the start.

    Otherwise the next opened file gets the number of a stream, and everything that is written to that stream.
    """
    for name, mode in (("stdin", "r"), ("stdout", "w"), ("stderr", "w")):
        if getattr(sys, name) is None:
            setattr(sys, name, open(os.devnull, mode, encoding="utf-8"))  # noqa: PTH123, SIM115 - for good


def _escape_unwritable() -> None:
    """Write escapes for characters that the output's encoding lacks, as stderr does anyway."""
    if isinstance(sys.stdout, io.TextIOWrapper) and sys.stdout.errors == "strict":
        sys.stdout.reconfigure(errors="backslashreplace")


def _discard_output() -> None:
    """Discard output that cannot be written; else the interpreter would fail at it again when it ends."""
    for stream in (sys.stdout, sys.stderr):
        try:
            stream.flush()
        except OSError:
            os.dup2(os.open(os.devnull, os.O_WRONLY), stream.fileno())


def _handle_sigterm() -> None:
    """Handle SIGTERM as process 1, to which the kernel delivers no signal without a handler.

    The parent process may have blocked SIGTERM, so that a signal that arrived meanwhile waits until now.
    """
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    signal.pthread_sigmask(signal.SIG_UNBLOCK, {signal.SIGTERM})


def _catalogued(failure: Exception) -> SwarmletError:
    """Return the entry of the catalogue for an exception that no part of the program expected."""
    from swarmlet.system.pip_commands import PACKAGES, missing_package  # noqa: PLC0415 - only after a failure

    if isinstance(failure, UnicodeEncodeError):
        # The system passes arguments as bytes; bytes that are no text cannot be sent.
        detail = "an argument is not valid UTF-8 text"
        return usage_error(detail, "write the text in UTF-8")
    if isinstance(failure, ModuleNotFoundError) and (module := str(failure.name).split(".")[0]) in PACKAGES:
        return missing_package("this command", module)
    if isinstance(failure, PermissionError) and isinstance(failure.filename, str):
        return error(
            Code.DATA_DIR_UNWRITABLE, path=failure.filename, detail="permission denied for this user"
        )
    if isinstance(failure, OSError) and failure.errno in _FULL:
        # Only writes to the output do not handle a full disk themselves.
        return error(Code.DISK_FULL, path="the output")
    if isinstance(failure, FileNotFoundError) and _is_nowhere():
        detail = "the current directory no longer exists, and the command uses a path relative to it"
        return usage_error(detail, "change to another directory (cd), or use an absolute path")
    return error(Code.INTERNAL, detail=f"{type(failure).__name__}: {failure}")


def _is_nowhere() -> bool:
    """Return whether the working directory was removed under this process."""
    try:
        os.getcwd()  # noqa: PTH109 - pathlib costs milliseconds at every start
    except FileNotFoundError:
        return True
    return False


def _show_traceback(render: Renderer) -> None:
    import traceback  # noqa: PLC0415 - only with --debug

    render.tell(traceback.format_exc().rstrip())
