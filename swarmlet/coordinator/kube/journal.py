"""Numbers the changes of the objects of one kind, and keeps the last ones for watches. Pure."""

from __future__ import annotations

import itertools
from collections import deque
from collections.abc import Iterator, Mapping
from typing import Final, NamedTuple

from swarmlet.coordinator.kube.objects import Selection
from swarmlet.coordinator.kube.protocol.status import Object

#: The most changes that are kept.
MOST_CHANGES: Final = 4000

#: The namespace and the name of an object.
Name = tuple[str, str]


class Change(NamedTuple):
    """An object before and after a change; ``None`` where it does not exist."""

    version: int
    before: Object | None
    after: Object | None


class Entry(NamedTuple):
    """An object without and with its ``resourceVersion``, and the version of its last edit."""

    view: Object
    shown: Object
    edited: int


class Journal:
    """The objects of one kind.

    Args:
        first: The first version. It has to lie far from those of earlier journals, whose watches are refused.
        views: All objects.
    """

    def __init__(self, first: int, views: Mapping[Name, Object]) -> None:
        self.entries = {name: Entry(view, versioned(view, first), first) for name, view in views.items()}
        self.version = first
        self._oldest = first
        self._changes: deque[Change] = deque()

    def update(self, selection: Selection, views: Mapping[Name, Object]) -> None:
        """Replace the selected objects by ``views``."""
        for name in [name for name in self.entries if name not in views and selection.has(*name)]:
            self._add(self.entries.pop(name).shown, None)
        for name, view in views.items():
            entry = self.entries.get(name)
            if entry is not None and entry.view == view:
                continue
            if entry is not None and entry.view["metadata"]["uid"] != view["metadata"]["uid"]:
                self._add(entry.shown, None)
                entry = None
            shown = versioned(view, self.version + 1)
            self._add(entry.shown if entry else None, shown)
            is_edit = entry is None or {**entry.view, "status": None} != {**view, "status": None}
            self.entries[name] = Entry(
                view, shown, self.version if entry is None or is_edit else entry.edited
            )

    def _add(self, before: Object | None, after: Object | None) -> None:
        self.version += 1
        self._changes.append(Change(self.version, before, after))
        if len(self._changes) > MOST_CHANGES:
            self._oldest = self._changes.popleft().version

    def reaches(self, version: int) -> bool:
        """Return whether all changes after a version are kept."""
        return self._oldest <= version <= self.version

    def after(self, version: int) -> Iterator[Change]:
        """Yield the changes after a version that :meth:`reaches` accepts."""
        return itertools.islice(self._changes, version - self._oldest, None)


def versioned(view: Object, version: int) -> Object:
    """Return an object with a ``resourceVersion``."""
    return {**view, "metadata": {**view["metadata"], "resourceVersion": str(version)}}
