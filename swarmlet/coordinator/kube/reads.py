"""Handlers that get, list and watch objects, in the form that the client accepts."""

from __future__ import annotations

import asyncio
import base64
import contextlib
import itertools
from collections.abc import AsyncGenerator, Iterable
from http import HTTPStatus
from typing import Final

import msgspec
from aiohttp import web

from swarmlet.coordinator.http.long_answers import until_stopped
from swarmlet.coordinator.kube import tables
from swarmlet.coordinator.kube.call import KubeCall, add_warnings, is_set, json_response
from swarmlet.coordinator.kube.journal import Change, Journal, versioned
from swarmlet.coordinator.kube.mirror import find, key_for, mirror_of
from swarmlet.coordinator.kube.objects import Selection
from swarmlet.coordinator.kube.protocol.selectors import Selector, selector_of
from swarmlet.coordinator.kube.protocol.status import Object, StatusError, bad_request, not_found
from swarmlet.coordinator.kube.redaction import shown
from swarmlet.coordinator.kube.secret_values import Revealed, revealed
from swarmlet.coordinator.kube.views.events import in_later_words
from swarmlet.coordinator.kube.views.pod_problems import warning_about
from swarmlet.coordinator.kube.views.values import with_defaults

#: Seconds that a watch lasts at most; clients begin the next one where it ended.
_LONGEST_S: Final = 4 * 3600
#: Seconds between two bookmarks.
_BOOKMARK_S: Final = 60.0
#: Objects that are prepared without a pause.
_SLICE: Final = 100
_EXPIRED: Final = (
    "the changes since that resourceVersion are no longer stored: list again, and watch from the new version"
)


class _Query:
    """The objects that a request selects, and the form in which it gets them."""

    def __init__(self, kube: KubeCall) -> None:
        self._kube = kube
        self._values = values = kube.request.query
        self.kind = kube.resource.kind
        self.selector: Selector = selector_of(
            self.kind, values.get("labelSelector", ""), values.get("fieldSelector", "")
        )
        self.selection = Selection(kube.namespace, kube.name or self.selector.name)
        accepted = kube.request.headers.get("Accept", "")
        self.is_table = "as=Table" in accepted
        self.is_partial = not self.is_table and "as=PartialObjectMetadata" in accepted

    def number(self, name: str) -> int:
        """Return a parameter that is a whole number, 0 without it."""
        text = self._values.get(name) or "0"
        if not (text.isascii() and text.isdigit() and len(text) < 20):
            raise bad_request(f"{name} is {text[:40]!r}: it must be a whole number")
        return int(text)

    def flag(self, name: str, *, default: bool = False) -> bool:
        """Return a parameter that is true or false."""
        return is_set(self._kube.request, name, default=default)

    async def journal(self) -> Journal:
        """Return the journal, in which the selected objects are up to date."""
        return await mirror_of(self._kube.context).journal(self._kube.context, self.kind, self.selection)

    def has(self, view: Object | None) -> bool:
        """Return whether an object exists and is selected."""
        if view is None:
            return False
        metadata = view["metadata"]
        return self.selection.has(metadata.get("namespace", ""), metadata["name"]) and self.selector.matches(
            view
        )

    def selected(self, journal: Journal, after: tuple[str, str] = ("", "")) -> list[Object]:
        """Return the selected objects in their order, from the one behind a namespace and a name."""
        names = sorted(name for name in journal.entries if name > after and self.selection.has(*name))
        return list(filter(self.selector.matches, (journal.entries[name].shown for name in names)))

    def warning(self, journal: Journal) -> str:
        """Return why the pods of the one watched object cannot start, for a client that watches again.

        ``rollout status`` and ``wait`` print no conditions, but they print the warning of each new watch.
        """
        entry = journal.entries.get((self.selection.namespace, self.selection.name))
        return warning_about(entry.shown) if entry and self.flag("allowWatchBookmarks") else ""

    async def with_values(self, views: list[Object]) -> Revealed:
        """Return objects with the values of Secrets, if the answer has a place for them."""
        has_objects = self._values.get("includeObject") == "Object" if self.is_table else not self.is_partial
        if self.kind == "Secret" and has_objects:
            return await revealed(self._kube.context, views)
        return Revealed(views, [])

    def item(self, whole: Object) -> Object:
        """Return an object as the sender may see it."""
        view = {
            **with_defaults(shown(whole, self._kube.context.role)),
            "apiVersion": self._kube.resource.api_version,
        }
        if self.kind == "Event" and self._kube.resource.group and not self.is_table:
            view = in_later_words(view)
        return tables.metadata_only(view) if self.is_partial else view

    def table(self, views: Iterable[Object]) -> Object:
        """Return the table of results of :meth:`item`."""
        include = self._values.get("includeObject", "Metadata")
        return tables.table(self.kind, views, self._kube.context.services.clock.wall_ms(), include)

    def single(self, whole: Object) -> Object:
        """Return one object, or its table."""
        view = self.item(whole)
        version = {"resourceVersion": whole["metadata"]["resourceVersion"]}
        return {**self.table([view]), "metadata": version} if self.is_table else view


async def get(kube: KubeCall) -> web.Response:
    """Answer with one object."""
    whole = await find(kube.context, key_for(kube.resource, kube.namespace, kube.name))
    if whole is None:
        raise not_found(kube.resource, kube.name)
    query = _Query(kube)
    (view,), warnings = await query.with_values([whole])
    return json_response(query.single(view), warnings=warnings)


async def list_objects(kube: KubeCall) -> web.Response:
    """Answer with the selected objects, or a page of them; all pages have the version of the first."""
    query = _Query(kube)
    journal, limit = await query.journal(), query.number("limit")
    version, namespace, name = _position(kube.request.query.get("continue", ""), journal)
    selected = query.selected(journal, (namespace, name))
    page, warnings = await query.with_values(selected[:limit] if limit else selected)
    metadata: Object = {"resourceVersion": str(version)}
    if len(page) < len(selected):
        last = page[-1]["metadata"]
        position = msgspec.json.encode((version, last.get("namespace", ""), last["name"]))
        metadata["continue"] = base64.urlsafe_b64encode(position).decode()
        metadata["remainingItemCount"] = len(selected) - len(page)
    items: list[Object] = []
    for start in range(0, len(page), _SLICE):
        views = map(query.item, page[start : start + _SLICE])
        items += query.table(views)["rows"] if query.is_table else views
        await asyncio.sleep(0)
    if query.is_table:
        return json_response({**query.table(()), "metadata": metadata, "rows": items}, warnings=warnings)
    kind, api_version = query.kind, kube.resource.api_version
    if query.is_partial:
        kind, api_version = "PartialObjectMetadata", "meta.k8s.io/v1"
    return json_response(
        {"kind": f"{kind}List", "apiVersion": api_version, "metadata": metadata, "items": items},
        warnings=warnings,
    )


def _position(token: str, journal: Journal) -> tuple[int, str, str]:
    """Return the version of a list, and the namespace and name after which its next page begins."""
    if not token:
        return journal.version, "", ""
    try:
        position = msgspec.json.decode(base64.urlsafe_b64decode(token), type=tuple[int, str, str])
    except ValueError:
        raise bad_request("the  continue  token is not from this cluster: list again without it") from None
    if not journal.reaches(position[0]):
        raise StatusError(HTTPStatus.GONE, "the list has changed too much since its first page: list again")
    return position


# ---- watches


async def watch(kube: KubeCall) -> web.StreamResponse:
    """Send the changes of the selected objects. A slow client holds a position, and no queue of its own."""
    query = _Query(kube)
    version, lasts_s = query.number("resourceVersion"), query.number("timeoutSeconds")
    journal = await query.journal()
    warning = query.warning(journal)
    events = _events(kube, query, journal, version, has_warned=bool(warning))
    response = web.StreamResponse(headers={"Content-Type": "application/json"})
    add_warnings(response, filter(None, [warning]))
    response.enable_chunked_encoding()
    await response.prepare(kube.request)
    with contextlib.suppress(TimeoutError):
        async with (
            asyncio.timeout(min(lasts_s or _LONGEST_S, _LONGEST_S)),
            contextlib.aclosing(events),
            contextlib.aclosing(until_stopped(events, kube.context.services.stopping)) as lines,
        ):
            async for line in lines:
                await response.write(line)
    return response


async def _events(
    kube: KubeCall, query: _Query, journal: Journal, version: int, *, has_warned: bool
) -> AsyncGenerator[bytes, None]:
    """Yield the lines of a watch, until it has fallen behind the journal or the next one has a warning."""
    clock, mirror = kube.context.services.clock, mirror_of(kube.context)
    if query.flag("sendInitialEvents", default=not version):
        version, selected = journal.version, query.selected(journal)
        for start in range(0, len(selected), _SLICE):
            yield await _lines(query, [("ADDED", view) for view in selected[start : start + _SLICE]])
        del selected
        if query.flag("sendInitialEvents"):
            yield _bookmark(kube, query, version, annotations={"k8s.io/initial-events-end": "true"})
    version, marked_s = version or journal.version, clock.boot()
    while journal.reaches(version):
        changes = list(itertools.islice(journal.after(version), _SLICE))
        if changes:
            version = changes[-1].version
            if lines := await _lines(
                query, list(filter(None, (_event(query, change) for change in changes)))
            ):
                yield lines
            continue
        if not has_warned and query.warning(journal):
            yield _bookmark(kube, query, version)
            return
        if query.flag("allowWatchBookmarks") and clock.boot() - marked_s >= _BOOKMARK_S:
            marked_s = clock.boot()
            yield _bookmark(kube, query, version)
        await mirror.pause(kube.context, query.kind, query.selection)
        journal = await query.journal()
    yield _line("ERROR", StatusError(HTTPStatus.GONE, _EXPIRED).as_object())


async def _lines(query: _Query, events: list[tuple[str, Object]]) -> bytes:
    views, _ = await query.with_values([view for _, view in events])
    return b"".join(_line(event, query.single(view)) for (event, _), view in zip(events, views, strict=True))


def _event(query: _Query, change: Change) -> tuple[str, Object] | None:
    """Return the event for a change; an object that a selector ceases to match is deleted for its watch."""
    was_selected = query.has(change.before)
    if change.after is not None and query.has(change.after):
        return "MODIFIED" if was_selected else "ADDED", change.after
    if change.before is not None and was_selected:
        return "DELETED", versioned(change.before, change.version)
    return None


def _bookmark(kube: KubeCall, query: _Query, version: int, **metadata: Object) -> bytes:
    identity = {"kind": query.kind, "apiVersion": kube.resource.api_version}
    mark = {**identity, "metadata": {"resourceVersion": str(version), **metadata}}
    if query.is_table:
        mark = {**query.table(()), "metadata": {"resourceVersion": str(version)}}
    return _line("BOOKMARK", tables.metadata_only(mark) if query.is_partial else mark)


def _line(event: str, view: Object) -> bytes:
    return msgspec.json.encode({"type": event, "object": view}) + b"\n"
