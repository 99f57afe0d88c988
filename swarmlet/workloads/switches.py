"""Exchanges the replicas of an app in one step, and takes that back if the cluster stays silent.

An update may cut the line that it came by. So nothing of a switch takes effect until all of its assignments,
their secrets and their files are here, and one write of the journal then has both the new replicas and the
way back. The supervisor loads this module with the first switch.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Iterator, Mapping
from typing import Final, NamedTuple

import msgspec
from msgspec.structs import replace

from swarmlet.errors import SwarmletError
from swarmlet.link.messages import Desired, Fallback, Switch
from swarmlet.model.spec import with_listings
from swarmlet.model.states import AssignmentState
from swarmlet.model.workload import Assignment, files_of
from swarmlet.workloads.drivers import Spawn
from swarmlet.workloads.lifecycle import events as ev
from swarmlet.workloads.lifecycle.fallback import Begun, begin_switch, fall_back
from swarmlet.workloads.lifecycle.replica import Key, Replica
from swarmlet.workloads.lifecycle.replica_index import Held
from swarmlet.workloads.persistence.committer import Committer
from swarmlet.workloads.persistence.contents import Contents

logger = logging.getLogger(__name__)

#: The start of the agent at which it falls back at once: a device that keeps rebooting reaches no deadline.
_LAST_RESTART: Final = 2
#: Seconds between two tries to fetch what a switch needs.
_RETRY_S: Final = 5.0
_WAITS: Final = ev.Hold("waits until the earlier version of its app has stopped")


class SwitchParts(NamedTuple):
    """What the switches of a node share with its supervisor."""

    replicas: Held
    contents: Contents
    committer: Committer
    spawn: Spawn
    #: Starts and stops some assignments, and drops those with some ids.
    change: Callable[[tuple[Assignment, ...], tuple[str, ...]], None]
    feed: Callable[[Key, ev.Event], None]
    fences: Callable[[], Mapping[str, int]]


class Switches:
    """The switches of one node, by their apps; ``stored`` is their form in the journal."""

    def __init__(self, parts: SwitchParts, stored: bytes) -> None:
        self._parts, self.stored = parts, stored
        self._begun = msgspec.msgpack.decode(stored, type=dict[str, Begun]) if stored else {}
        self._pending: dict[str, Switch] = {}
        #: The assignments of pending switches, by id. Each connection sends them again.
        self._withheld: dict[str, Assignment] = {}
        #: For each app, the task that prepares its pending switch, and the one that waits for its deadline.
        self._preparing: dict[str, asyncio.Task[None]] = {}
        self._deadlines: dict[str, asyncio.Task[None]] = {}

    @property
    def fallbacks(self) -> tuple[Fallback, ...]:
        """The switches that this node has taken back, until the cluster has acted on that."""
        return tuple(one.fallback for one in self._begun.values() if one.fallback)

    def list_spared(self) -> Iterator[Assignment]:
        """Yield the assignments that may start soon, and whose secrets and files have to stay."""
        yield from self._withheld.values()
        yield from (one for begun in self._begun.values() if begun.is_armed for one in begun.earlier)

    def why_waiting(self, replica: Replica) -> ev.Hold | None:
        """Return why a new replica of a switch may not start yet: no two versions of an app run at once."""
        app, name = replica.assignment.spec.app, replica.assignment.assignment_id
        begun = self._begun.get(app)
        if not begun or replica.state is not AssignmentState.ASSIGNED:
            return None
        others = (one for one in self._parts.replicas.values() if one.assignment.spec.app == app)
        is_new = name in begun.switch.starts or name in begun.revived
        return _WAITS if is_new and any(one.ending and not one.ended for one in others) else None

    def resume(self) -> None:
        """Go on after a start of the agent. Only running time counts, since the device may have no clock."""
        for app, begun in [*self._begun.items()]:
            if begun.is_armed:
                self._record(app, replace(begun, restarts=begun.restarts + 1))

    def follow(self, desired: Desired) -> Desired:
        """Return the part of a desired state that takes effect now."""
        listed = {one.app: one for one in desired.switches or ()}
        self._pending = {app: one for app, one in listed.items() if not self._has_begun(one)}
        earlier = {} if desired.full else self._withheld
        known = {name: one for name, one in earlier.items() if name not in desired.removed}
        known |= {one.assignment_id: one for one in desired.assignments}
        # The end of a replica that is no longer here stops nothing, and only has to be reported.
        here = {key.assignment_id for key, one in self._parts.replicas.items() if not one.leaving}
        waiting = {
            name for one in self._pending.values() for name in (*one.starts, *here.intersection(one.ends))
        }
        self._withheld = {name: one for name, one in known.items() if name in waiting}
        dropped = list[str]()
        for app in self._begun.keys() - listed.keys():
            dropped += (name for name in self._begun[app].revived if name not in known)
            self._record(app, None)
        for task in self._preparing.values():
            task.cancel()
        self._preparing = {
            app: self._parts.spawn(self._prepare(one))
            for app, one in self._pending.items()
            if known.keys() >= {*one.starts}
        }
        # A snapshot would end the replicas that it does not list.
        untouched = {*waiting, *(name for one in self._begun.values() for name in one.revived)}
        held = (one.assignment for one in self._parts.replicas.values() if desired.full and not one.leaving)
        passing = {one.assignment_id: one for one in held if one.assignment_id in untouched}
        passing |= {name: one for name, one in known.items() if name not in waiting}
        return replace(desired, assignments=(*passing.values(),), removed=(*desired.removed, *dropped))

    def close(self) -> None:
        """Begin nothing more, and take nothing back."""
        for task in (*self._preparing.values(), *self._deadlines.values()):
            task.cancel()

    def _has_begun(self, switch: Switch) -> bool:
        return switch.app in self._begun and self._begun[switch.app].switch.number == switch.number

    async def _prepare(self, switch: Switch) -> None:
        """Fetch what the replicas of both sides need for a start, and then begin the switch."""
        contents, old = (
            self._parts.contents,
            begin_switch(switch, None, self._parts.replicas.values()).earlier,
        )
        new = [one for name in switch.starts if not (one := self._withheld[name]).stop]
        files = {file for one in new for file in files_of(one.spec)}
        files.update(with_listings(file for one in old for file in one.spec.files))
        while True:
            try:
                for secret in {
                    secret for one in (*new, *old) for secret in one.spec.secrets if secret.version
                }:
                    await contents.sealed.get(secret)
                for file in files:
                    await contents.get(file.digest, file.size)
                if self._parts.committer.trouble is None:  # or the new replicas would wait for the disk
                    break
            except SwarmletError as failure:
                logger.warning("the update of %s has to wait: %s", switch.app, failure)
            await asyncio.sleep(_RETRY_S)
        self._begin(switch)

    def _begin(self, switch: Switch) -> None:
        before, replicas = self._begun.get(switch.app), self._parts.replicas
        revived = {*before.revived} if before else set()
        arrived = (self._withheld.pop(name, None) for name in (*switch.ends, *switch.starts))
        assignments = tuple(filter(None, arrived))
        del self._pending[switch.app], self._preparing[switch.app]
        self._record(switch.app, begin_switch(switch, before, replicas.values()))
        self._parts.change(assignments, tuple(sorted(revived.difference(switch.starts))))
        for key in [key for key in replicas if key.assignment_id in revived.intersection(switch.starts)]:
            self._parts.feed(key, ev.Claimed())

    def _record(self, app: str, begun: Begun | None) -> None:
        """Set the state of an app's switch, which the next write of the journal has, and its deadline."""
        self._begun.pop(app, None)
        self._begun |= {app: begun} if begun else {}
        self.stored = msgspec.msgpack.encode(self._begun) if self._begun else b""
        self._parts.committer.request()
        if waiting := self._deadlines.pop(app, None):
            waiting.cancel()
        if begun and begun.is_armed:
            self._deadlines[app] = self._parts.spawn(self._fall_back_in_time(begun))

    async def _fall_back_in_time(self, begun: Begun) -> None:
        app = begun.switch.app
        await asyncio.sleep(begun.switch.patience_s if begun.restarts < _LAST_RESTART else 0)
        logger.warning("the cluster has not confirmed the update of %s, so its earlier version returns", app)
        way = fall_back(begun, self._parts.replicas.values(), self._parts.fences())
        del self._deadlines[app]
        self._record(app, Begun(begun.switch, fallback=way.fallback))
        self._parts.change(way.assignments, ())
