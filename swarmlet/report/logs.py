"""Log lines of both programs: JSON, one object a line, or console lines for a terminal.

This module is the second protection of secrets: it cuts texts like join tokens out of every finished line,
exceptions included. The first is that no secret is ever passed to a logger. Lines go to standard error only.

Repeated lines cannot fill the disk: ``repeats.py`` counts them instead.
"""

from __future__ import annotations

import logging
import re
import sys
import threading
import time
from collections import deque
from collections.abc import Callable, Hashable, Iterable
from typing import Final, TextIO

import msgspec

from swarmlet.clock import Clock, SystemClock
from swarmlet.model.text import one_line, plain, plain_json
from swarmlet.report.repeats import Repeats, Told

#: Names in the configuration to levels.
LEVELS = {"debug": logging.DEBUG, "info": logging.INFO, "warn": logging.WARNING, "error": logging.ERROR}

_TOKEN = re.compile(r"(swarm_(?:join|api|user)_)[A-Za-z0-9_\-=+/.]*")
_KNOWN = frozenset(vars(logging.makeLogRecord({}))) | {"message", "asctime", "taskName"}
_SHORT = {"WARNING": "warn", "CRITICAL": "error"}
#: Fields that distinguish kinds of lines, beside the message. Strangers cannot choose their values.
_PARTS: Final = ("code", "node", "assignment", "command")


def redact(text: str) -> str:
    """Return ``text`` without anything that looks like a token."""
    return _TOKEN.sub(r"\1[redacted]", text) if "swarm_" in text else text


class JsonFormatter(logging.Formatter):
    """One JSON object a line: ``time`` (UTC), ``level``, ``logger``, ``message``, and the fields."""

    def format(self, record: logging.LogRecord) -> str:
        """Return the line for ``record``."""
        line: dict[str, object] = {
            "time": _utc(record.created),
            "level": _level(record),
            "logger": record.name,
            "message": record.getMessage(),
            **_fields(record),
        }
        if record.exc_info:
            line["exception"] = self.formatException(record.exc_info)
        return redact(_encode(line))


class ConsoleFormatter(logging.Formatter):
    """``12:30:01 info  connected address=10.0.0.1:7946``: for people."""

    def format(self, record: logging.LogRecord) -> str:
        """Return the line for ``record``."""
        clock = time.strftime("%H:%M:%S", time.localtime(record.created))
        fields = "".join(f" {name}={_word(value)}" for name, value in _fields(record).items())
        text = f"{clock} {_level(record):<5} {one_line(_printable(record.getMessage()))}{fields}"
        if record.exc_info:
            text += "\n" + _printable(self.formatException(record.exc_info))
        return redact(text)


_console = ConsoleFormatter()
#: The most lines that are stored for a later listener.
_LAST: Final = 500


class Sparing(logging.StreamHandler[TextIO]):
    """Writes log lines, and counts repeated ones; at the level debug it writes every line.

    Args:
        stream: The stream to write to.
        clock: Decides when a repeated line may be written.
    """

    def __init__(self, stream: TextIO, clock: Clock) -> None:
        super().__init__(stream)
        self._clock = clock
        self._repeats = Repeats[logging.LogRecord]()
        self._timer: threading.Timer | None = None
        self._listener: Callable[[int, str], None] | None = None
        #: Lines that no listener has received.
        self._last: deque[tuple[int, str]] = deque(maxlen=_LAST)

    def emit(self, record: logging.LogRecord) -> None:
        """Write a line now, or hold it back. The caller holds the lock."""
        try:
            passes = record.levelno <= logging.DEBUG or self._repeats.passes(
                _kind(record), _source(record), record, self._clock.boot()
            )
            if not passes:
                self._schedule()
                return
        except Exception:  # noqa: BLE001 - as in every handler: no line may harm its caller
            self.handleError(record)
            return
        self._emit_now(record)

    def add_listener(self, listener: Callable[[int, str], None]) -> None:
        """Pass every line to ``listener`` too, with its Unix time in milliseconds, first the stored ones.

        Any thread may call the listener.
        """
        self.acquire()
        try:
            self._listener = listener
            while self._last:
                listener(*self._last.popleft())
        finally:
            self.release()

    def _emit_now(self, record: logging.LogRecord) -> None:
        super().emit(record)
        try:
            line = int(record.created * 1000), _console.format(record)
        except Exception:  # noqa: BLE001 - as above
            return  # the handler reported the same error a moment ago
        if self._listener is None:
            self._last.append(line)
        else:
            self._listener(*line)

    def close(self) -> None:
        """Write the lines that were held back; the stream stays open."""
        self.acquire()
        try:
            if self._timer is not None:
                self._timer.cancel()
            self._write(self._repeats.held_lines())
        finally:
            self.release()
        super().close()

    def _schedule(self) -> None:
        """Start a timer for held lines, unless there is one; its thread exists only meanwhile."""
        wait_s = self._repeats.wait_s(self._clock.boot()) if self._timer is None else None
        if wait_s is None:
            return
        timer = threading.Timer(wait_s, self._turn)
        timer.daemon = True
        try:
            timer.start()
        except (
            RuntimeError
        ):  # there is no free thread: the next held line tries again, and closing writes all
            return
        self._timer = timer

    def _turn(self) -> None:
        self.acquire()
        try:
            self._timer = None
            self._write(self._repeats.due(self._clock.boot()))
            self._schedule()
        finally:
            self.release()

    def _write(self, lines: Iterable[Told[logging.LogRecord]]) -> None:
        for repeated in lines:
            vars(repeated.line).update(repeated.fields)
            self._emit_now(repeated.line)


def configure(level: str, form: str = "auto", stream: TextIO | None = None) -> logging.Handler:
    """Send the lines of all loggers to ``stream`` (standard error), and replace any earlier configuration.

    Args:
        level: A key of :data:`LEVELS`.
        form: ``json``, ``console``, or ``auto``: console on a terminal, else JSON.
        stream: The stream; by default standard error.

    Returns:
        The handler, so that a test can remove it.
    """
    target = sys.stderr if stream is None else stream
    console = form == "console" or (form == "auto" and target.isatty())
    handler = Sparing(target, SystemClock())
    handler.setFormatter(ConsoleFormatter() if console else JsonFormatter())
    root = logging.getLogger()
    for old in root.handlers[:]:
        root.removeHandler(old)
        if isinstance(old, Sparing):
            old.close()
    root.addHandler(handler)
    root.setLevel(LEVELS[level])
    # Below warning asyncio describes its event loop, which is useless here.
    logging.getLogger("asyncio").setLevel(max(LEVELS[level], logging.WARNING))
    # It would print each request to the container engine, with paths that may hold sealed values.
    logging.getLogger("urllib3").setLevel(max(LEVELS[level], logging.ERROR))
    logging.raiseExceptions = False  # a full pipe or a closed stderr must not end the agent
    return handler


def listen(listener: Callable[[int, str], None]) -> None:
    """Pass the lines of this program to ``listener`` too; see :meth:`Sparing.add_listener`."""
    for handler in logging.getLogger().handlers:
        if isinstance(handler, Sparing):
            handler.add_listener(listener)


def _kind(record: logging.LogRecord) -> Hashable:
    """Return the key of similar lines; for a bug it includes the exception."""
    exception = record.exc_info[0] if record.exc_info else None
    message = str(record.msg).partition("\n")[0]
    return (
        record.name,
        record.levelno,
        message,
        exception,
        *(str(getattr(record, name, "")) for name in _PARTS),
    )


def _source(record: logging.LogRecord) -> str:
    """Return the address in a line without its port, which differs for every connection."""
    return str(getattr(record, "peer", "")).rpartition(":")[0]


def _encode(line: dict[str, object]) -> str:
    try:
        return plain_json(msgspec.json.encode(line, enc_hook=str).decode())
    except (UnicodeEncodeError, TypeError):
        # A file name may be no UTF-8, or a key no text: a readable line is better than an exact one.
        readable = {str(name): _printable(str(value)) for name, value in line.items()}
        return msgspec.json.encode(readable).decode()


def _printable(text: str) -> str:
    return plain(text.encode("utf-8", "backslashreplace").decode())


def _fields(record: logging.LogRecord) -> dict[str, object]:
    return {name: value for name, value in vars(record).items() if name not in _KNOWN}


def _level(record: logging.LogRecord) -> str:
    return _SHORT.get(record.levelname, record.levelname.lower())


def _utc(created: float) -> str:
    whole = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(created))
    return f"{whole}.{int(created * 1000) % 1000:03}Z"


def _word(value: object) -> str:
    text = _printable(str(value))
    return repr(text) if not text or any(character in ' "\n\t=' for character in text) else text
