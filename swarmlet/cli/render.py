"""The only owner of print: data on stdout, messages on stderr, colour only on a terminal.

Data that cannot be written is a failure. A message that cannot be written (a full disk, a pipe that nobody
reads, a terminal that is gone) is dropped, and the command goes on.

This module takes values and rows, and never decides what they mean. Nodes and strangers chose part of the
words, so every text is made plain here, before colour is added, and a single line stays one line; only
:meth:`Renderer.raw` and :meth:`Renderer.draw` write their text unchanged, and :meth:`Renderer.output` off a
terminal. Off a terminal, or with ``NO_COLOR`` or ``--no-color``, no escape code of ours is written.
"""

from __future__ import annotations

import contextlib
import sys
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import TYPE_CHECKING, Any, NamedTuple

import msgspec

from swarmlet.config.parse import without_tokens
from swarmlet.errors import NOTHING, Exit, SwarmletError, error
from swarmlet.model.text import one_line, plain, plain_json, printable

if TYPE_CHECKING:
    from swarmlet.model.escapes import ColoursOnly

FORMATS = ("table", "wide", "json", "yaml", "name")

_RED = "\x1b[31m"
_YELLOW = "\x1b[33m"
_BOLD = "\x1b[1m"
#: Colours for names that stand beside each other.
_TINTS = tuple(f"\x1b[{code}m" for code in (36, 33, 32, 35, 34, 96, 93, 92, 95, 94))
_RESET = "\x1b[0m"
_CLEAR = "\x1b[H\x1b[2J"


class OutputLine(NamedTuple):
    """One line to write: data, or an ``aside`` on stderr."""

    text: str
    aside: bool = False


class ReaderGoneError(Exception):
    """The reader of the output closed it (``head``, ``less``), which is no failure."""


class Renderer:
    """Prints the output of a command."""

    def __init__(
        self, *, color: bool = True, quiet: bool = False, placed: Callable[[str], str] = str
    ) -> None:
        """Write as asked; ``placed`` adds the options for the same place to commands (``advice.py``)."""
        self._color = color
        self._quiet = quiet
        self.placed = placed
        self._held: list[OutputLine] | None = None
        self._filters: dict[bool, ColoursOnly] = {}

    @contextlib.contextmanager
    def hold_back(self) -> Iterator[list[OutputLine]]:
        """Hold back lines of data and warnings for the length of a block; yield the list of them."""
        previous, self._held = self._held, []
        try:
            yield self._held
        finally:
            self._held = previous

    def write(self, lines: Iterable[OutputLine]) -> None:
        """Write lines that were held back."""
        for line in lines:
            self._line(line)

    def _line(self, line: OutputLine) -> None:
        if self._held is not None:
            self._held.append(line)
        else:
            (_aside if line.aside else _data)(line.text)

    def out(self, text: str) -> None:
        """Write data: one line to stdout.

        Raises:
            ReaderGoneError: Nobody reads it any more.
            OSError: It cannot be written.
        """
        self._line(OutputLine(one_line(text)))

    def lines(self, text: str) -> None:
        """Write data of several lines, whose values contain no line break; raises as :meth:`out`."""
        self._line(OutputLine(plain(text)))

    def output(self, data: bytes, *, aside: bool = False) -> None:
        """Write a workload's output, to a terminal with no escape code but colours; raises as ``out``."""
        if (sys.stderr if aside else sys.stdout).isatty():
            from swarmlet.model.escapes import ColoursOnly  # noqa: PLC0415 - few commands need it

            if aside not in self._filters:
                self._filters[aside] = ColoursOnly()
            data = self._filters[aside].feed(data)
        (self.raw_aside if aside else self.raw)(data)

    def end_output(self) -> None:
        """Take back a colour that a workload's output has left on the terminal."""
        for aside, colours in self._filters.items():
            if colours.is_coloured:
                with contextlib.suppress(OSError, ReaderGoneError):
                    self.output(_RESET.encode(), aside=aside)

    def raw(self, data: bytes) -> None:
        """Write bytes to stdout as they are (a workload's output); raises as :meth:`out`."""
        try:
            sys.stdout.buffer.write(data)
            sys.stdout.buffer.flush()
        except BrokenPipeError:
            raise ReaderGoneError from None

    def raw_aside(self, data: bytes) -> None:
        """Write bytes to stderr as they are (a command's errors)."""
        with contextlib.suppress(OSError):
            sys.stderr.buffer.write(data)
            sys.stderr.buffer.flush()

    def advise(self, label: str, command: str) -> None:
        """Write data that ends with an advised command."""
        self.out(f"{label}{self.placed(command)}")

    def say(self, text: str) -> None:
        """Write a message of one line to stderr, unless quiet."""
        if not self._quiet:
            _aside(one_line(self.placed(text)))

    def pass_on(self, text: str) -> None:
        """Write the output of another process, which failed, to stderr, quiet or not."""
        _aside(plain(text))

    def ask(self, question: str) -> str:
        """Ask a person on the terminal and return the line that was typed, empty at the end of input."""
        _aside(one_line(question), end="")
        return sys.stdin.readline()

    def warn(self, text: str) -> None:
        """Write a warning, quiet or not."""
        message = one_line(self.placed(text))
        self._line(OutputLine(f"{self._paint('warning:', _YELLOW)} {message}", aside=True))

    def tell(self, text: str) -> None:
        """Write a requested text to stderr, quiet or not; it may have several lines."""
        _aside(plain(text))

    def draw(self, picture: str) -> None:
        """Write a picture of our own to stderr, escape codes included."""
        _aside(picture)

    def fail(self, failure: SwarmletError, *, about: str = "") -> Exit:
        """Print a failure in its four parts and return its exit code.

        Where a command changed other things, ``about`` names the one that it did not change.
        """
        # Of all fields only this one has lines of its own: one for each setting that is wrong.
        fields = {
            name: text if name == "problems" else one_line(str(text)) for name, text in failure.fields.items()
        }
        shown = error(failure.code, **fields)
        unchanged = shown.unchanged
        if about and unchanged == NOTHING:
            unchanged += f" about {one_line(about)}"
        advice = map(self.placed, (*failure.other_failures, f"next: {shown.next}"))
        lines = (*map(one_line, failure.log_lines), *advice)
        message = plain("\n  ".join((f"{shown.code}: {shown.what}; {unchanged}", *lines)))
        _aside(f"{self._paint('error', _RED)} {without_tokens(message)}")
        return failure.exit_code

    def table(self, headers: Sequence[str], rows: Iterable[Sequence[str]]) -> None:
        """Print rows under headers, columns aligned, the last one ragged."""
        for number, line in enumerate(layout(headers, rows)):
            self._line(OutputLine(self._paint(line, _BOLD, stream=sys.stdout) if number == 0 else line))

    def emit(
        self,
        value: Any,
        fmt: str,
        *,
        table: Callable[[bool], tuple[Sequence[str], list[list[str]]]],
        names: Callable[[], Iterable[str]],
    ) -> None:
        """Print a view in the requested format.

        Args:
            value: The view, for ``json`` and ``yaml``.
            fmt: One of :data:`FORMATS`.
            table: Given "wide", returns headers and rows.
            names: Returns one name a line, for ``name``.
        """
        if fmt == "json":
            self.lines(plain_json(msgspec.json.format(msgspec.json.encode(value), indent=2).decode()))
        elif fmt == "yaml":
            self.lines(to_yaml(value).rstrip())
        elif fmt == "name":
            for name in names():
                self.out(name)
        else:
            self.table(*table(fmt == "wide"))

    def clear(self) -> None:
        """Start a fresh screen for ``--watch``; off a terminal, an empty line."""
        self._line(OutputLine(_CLEAR if self._color and sys.stdout.isatty() else ""))

    def tinted(self, text: str, number: int) -> str:
        """Return a name made plain, on a terminal in a colour that goes with ``number``."""
        return self._paint(printable(text), _TINTS[number % len(_TINTS)], stream=sys.stdout)

    def _paint(self, text: str, code: str, *, stream: Any = None) -> str:
        stream = sys.stderr if stream is None else stream
        return f"{code}{text}{_RESET}" if self._color and stream.isatty() else text


def _data(text: str) -> None:
    try:
        print(text, flush=True)
    except BrokenPipeError:
        raise ReaderGoneError from None


def _aside(text: str, end: str = "\n") -> None:
    with contextlib.suppress(OSError):
        print(text, end=end, file=sys.stderr, flush=True)


def layout(headers: Sequence[str], rows: Iterable[Sequence[str]]) -> list[str]:
    """Return the lines of a table: two spaces between columns, no trailing blanks."""
    body = [[printable(cell) for cell in row] for row in (headers, *rows)]
    widths = [max(len(row[column]) for row in body) for column in range(len(headers))]
    return [
        "  ".join(cell.ljust(width) for cell, width in zip(row, widths, strict=True)).rstrip() for row in body
    ]


def from_yaml(data: bytes) -> Any:
    """Return the value of a YAML document that another program wrote.

    Raises:
        ValueError: It is malformed.
        SwarmletError: ``SWL-403`` when the yaml package is missing.
    """
    try:
        import yaml  # noqa: PLC0415 - few commands need it
    except ImportError:
        from swarmlet.system.pip_commands import missing_package  # noqa: PLC0415 - rarely needed

        raise missing_package("reading YAML", "yaml") from None
    try:
        return yaml.safe_load(data)
    except yaml.YAMLError as fault:
        raise ValueError(str(fault)) from None


def to_yaml(value: Any) -> str:
    """Return a view as YAML.

    Raises:
        SwarmletError: ``SWL-403`` when the yaml package is missing.
    """
    try:
        import yaml  # noqa: PLC0415 - only for -o yaml
    except ImportError:
        from swarmlet.system.pip_commands import missing_package  # noqa: PLC0415 - rarely needed

        raise missing_package("-o yaml", "yaml") from None
    simple = msgspec.json.decode(msgspec.json.encode(value))
    text = str(yaml.safe_dump(simple, sort_keys=False, allow_unicode=True))
    # Control characters are written as escapes, so that the values stay what they are.
    return text if plain(text) == text else str(yaml.safe_dump(simple, sort_keys=False))
