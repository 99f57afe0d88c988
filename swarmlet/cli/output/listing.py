"""Lists page by page, so that the first lines appear at once, however long the list is.

Tables and names need brief rows only. JSON and YAML are one value, which is requested whole.
"""

from __future__ import annotations

import argparse
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import chain
from typing import Any, Generic, NamedTuple, TypeVar

import msgspec
from msgspec import UNSET

from swarmlet.cli.output import tables
from swarmlet.cli.output.tables import Table
from swarmlet.cli.render import OutputLine, Renderer, layout
from swarmlet.client.api import Api
from swarmlet.client.transport import riding
from swarmlet.errors import Code, SwarmletError
from swarmlet.model.brief_views import Page
from swarmlet.model.text import printable

T = TypeVar("T")
Row = TypeVar("Row")
Listed = TypeVar("Listed", bound=msgspec.Struct)

#: Rows of the first page, a screen or two, and of each after it.
FIRST = 100
FURTHER = 5000


class ItemKind(NamedTuple, Generic[Row]):
    """A kind of items that commands list.

    Attributes:
        route: Returns the method that fetches a page.
        whole: The name of the whole answer's type in ``model/views.py``.
        page: The type of a page of it.
        table: Returns headers and rows for some items, given whether the table is a wide one.
        name: Returns the line of an item for ``-o name``.
        view: The amount of detail in a page, as the value of the route's parameter.
        narrow: Returns those of some items that are to be shown.
    """

    route: Callable[[Api], Callable[..., Any]]
    whole: str
    page: type[Page[Row]]
    table: Callable[[Sequence[Row], bool], Table]
    name: Callable[[Row], str]
    view: str = "brief"
    narrow: Callable[[Sequence[Any]], tuple[Any, ...]] = tuple


def show(kind: ItemKind[Row], args: argparse.Namespace, api: Api, render: Renderer, **query: str) -> bool:
    """List in the format ``args.output``, for ever with ``args.watch``; return whether there was an item."""
    output, is_watched = args.output, getattr(args, "watch", False)
    if output in {"json", "yaml"}:
        from swarmlet.model import views  # noqa: PLC0415 - a sixth of the time of a command with a table

        listing = show_updates(
            lambda: _narrowed(kind, kind.route(api)(getattr(views, kind.whole), **query)),
            lambda view: _put_whole(view, output, render),
            again=is_watched,
            render=render,
        )
        return bool(listing.items)
    if is_watched:
        show_updates(
            lambda: _joined(pages(kind, api, **query)),
            lambda page: _put(kind, [page], output, render),
            again=True,
            render=render,
        )
    parts = pages(kind, api, **query)
    first = next(parts)
    _put(kind, chain([first], parts), output, render)
    return bool(first.items)


def show_updates(fetch: Callable[[], T], show: Callable[[T], None], *, again: bool, render: Renderer) -> T:
    """Fetch and show once; with ``again`` fetch every second and show changes, until interrupted.

    Returns:
        The value that was fetched last.
    """
    previous: list[OutputLine] | None = None
    while True:
        value = fetch()
        if previous is None and again:
            fetch = riding(fetch, render.say)
        with render.hold_back() as lines:
            show(value)
        if lines != previous:
            if again:
                render.clear()
            render.write(lines)
            previous = lines
        if not again:
            return value
        time.sleep(1)


def pages(kind: ItemKind[Row], api: Api, **query: str) -> Iterator[Page[Row]]:
    """Yield a listing page by page, at least one page.

    Raises:
        SwarmletError: As :meth:`Transport.get`.
    """
    fetch, paged = kind.route(api), {**query, "view": kind.view}
    try:
        page = fetch(kind.page, limit=str(FIRST), **paged)
    except SwarmletError as refusal:
        if refusal.code != Code.REQUEST_REFUSED:
            raise
        # A coordinator of version 0.1 refuses unknown parameters, and returns the whole list.
        page = fetch(kind.page, **query)
    yield _narrowed(kind, page)
    while page.next:
        page = fetch(kind.page, limit=str(FURTHER), after=page.next, **paged)
        yield _narrowed(kind, page)


def _narrowed(kind: ItemKind[Row], listing: Any) -> Any:
    return msgspec.structs.replace(listing, items=kind.narrow(listing.items))


def without_next(listing: Listed) -> Listed:
    """Return a part of a listing without its reference to the next page, which is only for programs."""
    return msgspec.structs.replace(listing, next=UNSET)


def _joined(parts: Iterable[Page[Row]]) -> Page[Row]:
    joined = tuple(parts)
    return Page(items=tuple(chain.from_iterable(page.items for page in joined)), notes=joined[-1].notes)


def _put_whole(view: Any, output: str, render: Renderer) -> None:
    render.emit(view, output, table=lambda _wide: ([], []), names=list)
    for note in getattr(view, "notes", ()):
        render.warn(note)


def _put(kind: ItemKind[Row], parts: Iterable[Page[Row]], output: str, render: Renderer) -> None:
    """Print pages as they arrive, as one listing."""
    columns = _Columns(render)
    notes: tuple[str, ...] = ()
    words: set[str] = set()
    for page in parts:
        if output == "name":
            for item in page.items:
                render.out(kind.name(item))
        else:
            headers, rows = kind.table(page.items, output == "wide")
            columns.put(headers, rows)
            words.update(tables.words_in(*(cell for row in rows for cell in row[1:])))
        notes = page.notes or ()
    if words:
        from swarmlet.cli.output import legends  # noqa: PLC0415 - most listings need none

        legends.explain(render, words)
    for note in notes:
        render.warn(note)


class _Columns:
    """Prints tables that follow each other as one. A column is as wide as its widest cell so far."""

    def __init__(self, render: Renderer) -> None:
        self._render = render
        self._widths: list[int] = []

    def put(self, headers: Sequence[str], rows: Sequence[Sequence[str]]) -> None:
        """Print rows, the first ones under their headers."""
        if self._widths:
            for line in layout([" " * width for width in self._widths], rows)[1:]:
                self._render.out(line)
        else:
            self._render.table(headers, rows)
            self._widths = [0] * len(headers)
        columns = zip(self._widths, zip(headers, *rows, strict=True), strict=True)
        self._widths = [max(width, *(len(printable(cell)) for cell in cells)) for width, cells in columns]
