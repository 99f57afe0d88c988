"""One request to the admin API, and the values of its query."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Generic, TypeVar

import msgspec

from swarmlet.coordinator.control import lookup
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.logs.replica_text import LATEST_MS, MOST_LINES
from swarmlet.coordinator.control.paging import MOST, Order, RequestedPage
from swarmlet.errors import invalid_request
from swarmlet.model.log_lines import Range
from swarmlet.model.views import Goal

_YES = frozenset({"true", "1", "yes"})
_NO = frozenset({"false", "0", "no", ""})

Body = TypeVar("Body")


class Nothing(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The body of a change without parameters: empty, or ``{}``."""


class Query(dict[str, str]):
    """The parameters of a query."""

    def flag(self, name: str, *, default: bool = False) -> bool:
        """Return a yes-or-no query parameter.

        Raises:
            SwarmletError: ``SWL-608`` for anything else.
        """
        text = self.get(name)
        if text is None:
            return default
        if text.lower() in _YES | _NO:
            return text.lower() in _YES
        raise invalid_request(f"{name} is {text[:40]!r}: it must be true or false", f"{name}=true")

    def number(self, name: str, low: int, high: int) -> int | None:
        """Return a numeric query parameter, ``None`` when it is not there.

        Raises:
            SwarmletError: ``SWL-608`` when it is no whole number from ``low`` to ``high``.
        """
        text = self.get(name)
        if text is None:
            return None
        if text.isascii() and text.isdigit() and len(text) <= 18 and low <= int(text) <= high:
            return int(text)
        detail = f"{name} (--{name}) is {text[:40]!r}: it must be a whole number from {low} to {high}"
        raise invalid_request(detail, f"--{name} {low}")

    def page(self, order: Order[Any], most: int = MOST) -> RequestedPage:
        """Return the requested part of a listing.

        Raises:
            SwarmletError: ``SWL-608`` for an invalid limit or cursor.
        """
        cursor = self.get("after")
        try:
            after = None if cursor is None else order.read(cursor)
        except ValueError:
            detail = f"after is {str(cursor)[:40]!r}: it must be the  next  value of the previous page"
            raise invalid_request(detail, "omit the parameter to start at the first page") from None
        return RequestedPage(self.number("limit", 1, most), after)

    def is_brief(self) -> bool:
        """Return whether the query asks for brief rows (``model/brief_views.py``).

        Raises:
            SwarmletError: ``SWL-608`` for an unknown view.
        """
        view = self.get("view", "full")
        if view not in {"brief", "full"}:
            raise invalid_request(f"view is {view[:40]!r}: it must be brief or full", "view=brief")
        return view == "brief"

    def goal(self) -> Goal | None:
        """Return what the request waits for, if anything.

        Raises:
            SwarmletError: ``SWL-608`` for an unknown goal.
        """
        text = self.get("wait")
        if text is not None and text not in set(Goal):
            raise invalid_request(f"wait is {text[:40]!r}: it must be started or ended", "wait=started")
        return None if text is None else Goal(text)

    def output_range(self) -> Range:
        """Return the requested part of an output; raises as :meth:`number`."""
        tail, since_ms = self.number("tail", 0, MOST_LINES), self.number("since", 0, LATEST_MS)
        return Range(self.flag("follow"), tail, since_ms)

    def replica(self, context: Context, ref: str) -> int | None:
        """Return the number of the requested replica of a workload; raises as :meth:`number`."""
        last = lookup.last_replica(context, ref) if "replica" in self else None
        return self.number("replica", 0, LATEST_MS if last is None else last)


@dataclass(frozen=True, slots=True)
class Call(Generic[Body]):
    """One request that passed authentication, authorisation and the checks of its shape."""

    context: Context
    params: Mapping[str, str]
    query: Query
    body: Body

    @property
    def ref(self) -> str:
        """The name or the id in ``{ref}`` of the path."""
        return self.params["ref"]
