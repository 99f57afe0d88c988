"""Keeps the objects that clients asked for last, so that they have versions and can be watched.

Objects are computed for requests and open watches only, and are forgotten some minutes after the last one.
"""

from __future__ import annotations

import asyncio
import contextlib
import weakref
from collections import defaultdict
from typing import Final, NamedTuple

from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.kube.failed_probes import FailedProbes
from swarmlet.coordinator.kube.journal import Entry, Journal, Name
from swarmlet.coordinator.kube.objects import Objects, Selection
from swarmlet.coordinator.kube.owners import Owners, grouped
from swarmlet.coordinator.kube.protocol.resources import BY_KIND, Resource
from swarmlet.coordinator.kube.protocol.status import Object, not_found
from swarmlet.coordinator.kube.records import records_of
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.store.commands import AnyCommand
from swarmlet.coordinator.store.results import Result
from swarmlet.manifests.kubernetes.names import DEFAULT, Key

#: Seconds without a request after which all objects are forgotten.
KEPT_S: Final = 900.0
#: Seconds after which objects are computed again without a command: reasons and events change without one.
_FRESH_S: Final = 1.0
#: The same for watches.
_QUIET_S: Final = 5.0
#: The part of the time that the watches of one selection may take, and the least seconds between two passes.
_SHARE: Final = 0.1
_PAUSE_S: Final = 0.05
#: Objects that are computed without a pause.
_SLICE: Final = 50
_MOST_PASSES: Final = 256


class _Pass(NamedTuple):
    """One computation of a selection: the count of commands at its start, and its times."""

    commands: int
    began_s: float
    ended_s: float


class Mirror:
    """The journals of a cluster, or of the part that some users may use."""

    def __init__(self) -> None:
        self.probes = FailedProbes()
        self._commands = 0
        self._changed = asyncio.Event()
        self._owners: Owners | None = None
        self._journals: dict[str, Journal] = {}
        self._passes: dict[tuple[str, Selection], _Pass] = {}
        self._locks: defaultdict[str, asyncio.Lock] = defaultdict(asyncio.Lock)
        self._forgetting: asyncio.TimerHandle | None = None

    def note_command(self) -> None:
        """Wake the watches, since a command has changed the cluster."""
        self._commands += 1
        self._owners = None
        self._changed.set()
        self._changed.clear()

    def _forget(self) -> None:
        self._owners = None
        self._journals.clear()
        self._passes.clear()

    async def owners(self, context: Context) -> Owners:
        """Return the objects that run something."""
        if self._forgetting is not None:
            self._forgetting.cancel()
        self._forgetting = asyncio.get_running_loop().call_later(KEPT_S, self._forget)
        records = await records_of(context)
        if self._owners is None:
            self._owners = grouped(context.services.cluster, records)
        return self._owners

    async def journal(self, context: Context, kind: str, selection: Selection) -> Journal:
        """Return the journal of a kind, in which the selected objects are up to date."""
        clock, commands, asked_s = context.services.clock, self._commands, context.services.clock.boot()
        async with self._locks[kind]:
            journal, last = self._journals.get(kind), self._passes.get((kind, selection))
            if journal and last and last.commands >= commands and asked_s - last.ended_s < _FRESH_S:
                return journal
            commands, began_s = self._commands, clock.boot()
            views = await self._views(context, kind, selection if journal else Selection())
            if journal is None:
                # In microseconds, so that no version of an earlier coordinator is taken for one of this.
                journal = self._journals[kind] = Journal(clock.wall_ms() * 1000, views)
            else:
                journal.update(selection, views)
            if len(self._passes) >= _MOST_PASSES:
                self._passes.clear()
            self._passes[kind, selection] = _Pass(commands, began_s, clock.boot())
            return journal

    async def _views(self, context: Context, kind: str, selection: Selection) -> dict[Name, Object]:
        records = await records_of(context)
        objects = Objects(context, await self.owners(context), records, selection, self.probes)
        views: dict[Name, Object] = {}
        for count, view in enumerate(objects.of_kind(kind), 1):
            name = view["metadata"].get("namespace", ""), view["metadata"]["name"]
            if selection.has(*name):
                views[name] = view
            if count % _SLICE == 0:
                await asyncio.sleep(0)
        return views

    async def pause(self, context: Context, kind: str, selection: Selection) -> None:
        """Wait until selected objects may have changed, and the coordinator has time to compute them."""
        last = self._passes.get((kind, selection), _Pass(-1, 0.0, 0.0))
        if last.commands == self._commands:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(_QUIET_S):
                    await self._changed.wait()
        due_s = last.began_s + (last.ended_s - last.began_s) / _SHARE
        await asyncio.sleep(max(_PAUSE_S, due_s - context.services.clock.boot()))


#: The mirrors of each coordinator, by the state of the whole cluster or of a part; they end with that state.
_mirrors: Final[weakref.WeakKeyDictionary[ClusterState, Mirror]] = weakref.WeakKeyDictionary()


def mirror_of(context: Context) -> Mirror:
    """Return the mirror of what the sender of a request may use."""
    services = context.services
    if services.cluster not in _mirrors:
        mirror = _mirrors[services.cluster] = Mirror()
        assignments = services.cluster.assignments

        def follow(_command: AnyCommand, result: Result) -> None:
            mirror.probes.note(filter(None, map(assignments.get, result.assignments)))
            mirror.note_command()

        services.on_changed(follow)
    return _mirrors[services.cluster]


def key_for(resource: Resource, namespace: str, name: str) -> Key:
    """Return the identity of an object; a Node and its like are in ``default``, a Namespace in itself."""
    return Key(resource.kind, name if resource.kind == "Namespace" else namespace or DEFAULT, name)


async def owners_of(context: Context) -> Owners:
    """Return the objects that run something."""
    return await mirror_of(context).owners(context)


async def _entry(context: Context, key: Key) -> Entry | None:
    name = key.namespace if BY_KIND[key.kind].is_namespaced else "", key.name
    return (await mirror_of(context).journal(context, key.kind, Selection(*name))).entries.get(name)


async def find(context: Context, key: Key) -> Object | None:
    """Return an object with all its values, whoever asks; nobody may change it."""
    entry = await _entry(context, key)
    return entry.shown if entry else None


async def require(context: Context, key: Key) -> Object:
    """Return an object as :func:`find` does, or raise the ``StatusError`` for a missing one."""
    found = await find(context, key)
    if found is None:
        raise not_found(BY_KIND[key.kind], key.name)
    return found


async def has_changed_since(context: Context, key: Key, version: str) -> bool:
    """Return whether more than the status of an object may have changed after a ``resourceVersion``."""
    entry = await _entry(context, key)
    if entry is None or not (version.isascii() and version.isdigit() and len(version) < 20):
        return True
    return not entry.edited <= int(version) <= int(entry.shown["metadata"]["resourceVersion"])


async def objects_of(context: Context, kind: str, namespace: str = "") -> list[Object]:
    """Return the objects of a kind by namespace and name, as :func:`find` does."""
    selection = Selection(namespace)
    entries = (await mirror_of(context).journal(context, kind, selection)).entries
    return [entries[name].shown for name in sorted(entries) if selection.has(*name)]
