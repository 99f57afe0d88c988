"""Brings each device to what its fleet wants, and paces and judges rollouts.

It looks only at devices that something has happened to, so one device's event costs the same in a fleet of
any size. All that it decides on is stored, and a new leader goes on from there.
"""

from __future__ import annotations

import asyncio
import logging
import secrets
from collections import defaultdict
from collections.abc import Iterator
from itertools import chain, islice
from typing import Final

from swarmlet.coordinator.apps.fleet_rules import Mark, count_free_turns, matches
from swarmlet.coordinator.apps.records import App, Device, Fleet
from swarmlet.coordinator.control.access.roles import Role
from swarmlet.coordinator.control.context import Context, Services
from swarmlet.coordinator.control.fleets.assessment import Assessment, Assessor
from swarmlet.coordinator.control.fleets.changes import make_stop_command
from swarmlet.coordinator.control.fleets.images import DeviceImages
from swarmlet.coordinator.control.fleets.orders import Pattern
from swarmlet.coordinator.control.fleets.verdicts import conclude
from swarmlet.coordinator.scheduling.switches import plan_device
from swarmlet.coordinator.state.devices import DeviceView
from swarmlet.coordinator.state.standings import Standing
from swarmlet.coordinator.store.command import ACTOR
from swarmlet.coordinator.store.fleet_commands import ChangeDevices, SteerFleet, StepDevice
from swarmlet.coordinator.store.results import LostRaceError
from swarmlet.coordinator.store.work_commands import Deploy
from swarmlet.errors import SwarmletError
from swarmlet.model.fleets import DeviceState
from swarmlet.model.membership import PAST
from swarmlet.model.records import InstanceId

logger = logging.getLogger("swarmlet.coordinator.fleets")

#: Devices of one fleet that are looked at without a pause.
_AT_ONCE: Final = 50
#: Seconds until a device is looked at again whose command was refused.
_RETRY_S: Final = 5.0
_JOINING: Final = Standing(DeviceState.QUEUED, marks=frozenset({Mark.COMING}))

FleetCommand = Deploy | StepDevice | SteerFleet | ChangeDevices


async def run(services: Services) -> None:
    """Run the loop of all fleets until cancelled."""
    async with asyncio.TaskGroup() as tasks:
        await _Loop(services, DeviceImages(services, tasks)).run()


class _Queue:
    """The nodes that wait for their turn in one fleet, in order."""

    def __init__(self) -> None:
        self._first, self._last = dict[str, None](), dict[str, None]()

    def put(self, node_uid: str, assessment: Assessment | None) -> None:
        is_queued = assessment is not None and assessment.standing.state is DeviceState.QUEUED
        own = (self._last if assessment and assessment.is_last else self._first) if is_queued else None
        for line in (self._first, self._last):
            if line is own:
                line[node_uid] = None
            else:
                line.pop(node_uid, None)

    def list_next(self, count: int) -> list[str]:
        return [*islice(chain(self._first, self._last), max(0, count))]


class _Loop:
    def __init__(self, services: Services, images: DeviceImages) -> None:
        self._services, self._images = services, images
        self._cluster, self._standings = services.cluster, services.cluster.standings
        self._context = Context.of_coordinator(services, Role.ADMIN)
        self._patterns: dict[str, Pattern] = {}
        self._queues = defaultdict[str, _Queue](_Queue)
        self._timers: dict[tuple[str, str], asyncio.TimerHandle] = {}
        self._has_news = asyncio.Event()

    async def run(self) -> None:
        self._standings.on_touched = self._has_news.set
        self._standings.touched_fleets.update(self._cluster.apps.fleets)
        try:
            while True:
                self._has_news.clear()
                steps = [step for app_id in self._list_due() for step in self._advance(app_id)]
                await asyncio.gather(*(self._apply(*step) for step in steps))
                if any(tally.unseen for tally in self._standings.tallies.values()):
                    await asyncio.sleep(0)
                else:
                    await self._has_news.wait()
        finally:
            for timer in self._timers.values():
                timer.cancel()

    def _list_due(self) -> list[str]:
        """Note which devices have to be looked at, and return the ids of their fleets."""
        standings, apps, nodes = self._standings, self._cluster.apps, self._cluster.nodes
        for app_id in standings.tallies.keys() - apps.fleets.keys():
            for by_fleet in (standings.tallies, self._patterns, self._queues):
                by_fleet.pop(app_id, None)
        for app_id, fleet in apps.fleets.items():
            devices, touched = apps.list_devices(app_id), {*standings.touched_nodes}
            if app_id in standings.touched_fleets:
                self._patterns.pop(app_id, None)
                touched.update(nodes, devices, standings.tallies[app_id].standings)
            known = standings.tallies[app_id].standings
            due = (
                uid
                for uid in touched
                if uid in devices
                or uid in known
                or (uid in nodes and matches(fleet.settings.where, nodes[uid]))
            )
            in_order = sorted(due, key=lambda uid: self._cluster.called(uid) or uid)
            standings.tallies[app_id].unseen.update(dict.fromkeys(in_order))
        changed = {*standings.touched_fleets}
        standings.touched_nodes.clear()
        standings.touched_fleets.clear()
        return [app_id for app_id in apps.fleets if app_id in changed or standings.tallies[app_id].unseen]

    def _advance(self, app_id: str) -> Iterator[tuple[FleetCommand, str, str]]:
        """Yield the next commands of a fleet, each with the id of its app and the uid of its node."""
        app, tally = self._cluster.apps.apps[app_id], self._standings.tallies[app_id]
        fleet, now_ms = self._cluster.apps.fleets[app_id], self._services.clock.wall_ms()
        if app_id not in self._patterns:
            self._patterns[app_id] = Pattern(self._cluster, app)
        added, dropped, tally.is_concluding = dict[str, InstanceId](), list[InstanceId](), False
        for node_uid in [*islice(tally.unseen, _AT_ONCE)]:
            del tally.unseen[node_uid]
            instance_id = self._cluster.apps.list_devices(app_id).get(node_uid)
            if self._is_member(app, fleet, node_uid) and instance_id is None:
                added[node_uid] = InstanceId(secrets.token_hex(8))
                tally.put(node_uid, _JOINING)
            elif command := self._look(app, fleet, node_uid):
                yield command, app_id, node_uid
            elif instance_id and node_uid not in tally.standings and self._is_spent(instance_id):
                dropped.append(instance_id)
        if added or dropped:
            change = ChangeDevices(at_ms=now_ms, actor=ACTOR, app=app.name, added=added, dropped=(*dropped,))
            yield change, app_id, ""
        if not (tally.unseen or added or self._patterns[app_id].is_stopped):
            yield from self._pace(app, fleet, now_ms)

    def _pace(self, app: App, fleet: Fleet, now_ms: int) -> Iterator[tuple[FleetCommand, str, str]]:
        """Yield the command that ends a fleet's rollout, or those of the devices whose turn it is."""
        app_id, tally = app.app_id, self._standings.tallies[app.app_id]
        if ending := conclude(self._cluster, app, fleet, now_ms):
            tally.is_concluding = True
            yield ending, app_id, ""
            return
        free = min(count_free_turns(tally.marks, len(tally.standings)), _AT_ONCE)
        for node_uid in self._queues[app_id].list_next(free):
            if command := self._look(app, fleet, node_uid, has_turn=True):
                yield command, app_id, node_uid
            else:  # it was not ready after all, and another one may be
                self._standings.touch_node(node_uid)

    def _is_member(self, app: App, fleet: Fleet, node_uid: str) -> bool:
        node, is_removed = self._cluster.nodes.get(node_uid), self._patterns[app.app_id].is_removed
        return node is not None and not is_removed and matches(fleet.settings.where, node)

    def _is_spent(self, instance_id: InstanceId) -> bool:
        """Return whether nothing is left of the instance of a node that does not match."""
        return not self._cluster.names.of_instance(instance_id)

    def _look(
        self, app: App, fleet: Fleet, node_uid: str, *, has_turn: bool = False
    ) -> Deploy | StepDevice | None:
        """Work out the standing of one node, and return the command for it."""
        instance_id, assessment = self._cluster.apps.list_devices(app.app_id).get(node_uid), None
        command, wake_s = None, None
        try:
            if instance_id and self._is_member(app, fleet, node_uid):
                view, now = DeviceView(self._cluster, instance_id), self._services.planning.context()
                assessor = Assessor(self._context, view, self._patterns[app.app_id], self._images, now)
                assessment = assessor.assess(has_turn=has_turn)
                command, wake_s = assessment.command, assessment.wake_s
            elif instance_id:
                command, wake_s = self._retire(DeviceView(self._cluster, instance_id))
        except Exception as fault:
            # One device must not keep all others from their updates.
            logger.exception("a device of a fleet could not be checked", extra={"node": node_uid})
            assessment = Assessment(
                Standing(DeviceState.BLOCKED, detail=f"internal error: {type(fault).__name__}")
            )
        self._standings.tallies[app.app_id].put(node_uid, assessment and assessment.standing)
        self._queues[app.app_id].put(node_uid, assessment)
        self._wake_after(app.app_id, node_uid, wake_s)
        return command

    def _retire(self, view: DeviceView) -> tuple[Deploy | StepDevice | None, float | None]:
        """Return the next command for a node that no longer matches: its workloads stop, its data stays."""
        self._images.forget(view.instance.instance_id)
        node, now = view.nodes.get(view.device.node_uid), self._services.planning.context()
        if stop := make_stop_command(view, None, now.now_ms):
            return stop, None
        return (None, None) if node is None or node.state in PAST else plan_device(view, now)[:2]

    def _wake_after(self, app_id: str, node_uid: str, seconds: float | None) -> None:
        """Look at a device again after some time, or at all of a fleet without a ``node_uid``."""
        if timer := self._timers.pop((app_id, node_uid), None):
            timer.cancel()
        if seconds is not None:
            touch, key = (
                (self._standings.touch_node, node_uid) if node_uid else (self._standings.touch_fleet, app_id)
            )
            self._timers[app_id, node_uid] = asyncio.get_running_loop().call_later(seconds + 0.01, touch, key)

    async def _apply(self, command: FleetCommand, app_id: str, node_uid: str) -> None:
        instance = (
            self._cluster.apps.instances.get(command.instance) if isinstance(command, StepDevice) else None
        )
        try:
            await self._context.writer.apply(command)
        except SwarmletError as refusal:
            is_race = isinstance(refusal, LostRaceError)
            level = logging.DEBUG if is_race else logging.WARNING
            logger.log(
                level, "a change of a fleet was rejected", extra={"code": refusal.code, "why": refusal.what}
            )
            self._wake_after(app_id, node_uid, _RETRY_S / 10 if is_race else _RETRY_S)
            return
        if instance and isinstance(command, StepDevice) and _has_succeeded(instance.device, command.device):
            self._images.remove_older(DeviceView(self._cluster, instance.instance_id))


def _has_succeeded(before: Device | None, after: Device) -> bool:
    """Return whether the next record of a device ends its change with success."""
    was_open = before is not None and before.attempt is not None and before.attempt.is_open
    is_closed = after.attempt is not None and not after.attempt.is_open
    return was_open and is_closed and all(one.order != after.given for one in after.failures)
