"""Keeps the records of fleets and devices in step with their workloads and nodes.

Application functions: deterministic over a connection and a command.
"""

from __future__ import annotations

import sqlite3
from collections import Counter
from collections.abc import Iterable

from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.coordinator.apps.fleet_rules import begin_rollout
from swarmlet.coordinator.apps.records import Attempt, Device, Fleet, Instance, Purpose
from swarmlet.coordinator.store import apps, queries, rows
from swarmlet.coordinator.store.effects import Effects
from swarmlet.coordinator.store.results import lost_race
from swarmlet.coordinator.store.work_commands import Deploy
from swarmlet.errors import Code, error, invalid_request
from swarmlet.model.fleets import MOST_VALUES
from swarmlet.model.membership import PAST
from swarmlet.model.records import NO_VALUES, NodeValues
from swarmlet.model.rollout import Dropped

# ---- fleets


def follow_deployment(db: sqlite3.Connection, command: Deploy, effects: Effects) -> None:
    """Store what a deployment means for its fleet or its device, after its workloads have changed."""
    if command.instance:
        _follow_on_device(db, command, require_instance(db, command.instance), effects)
        return
    registry = apps.load(db, command.app)
    app, pattern = registry.find(command.app), registry.instances.get(registry.find_instance(command.app))
    fleet = registry.find_fleet(command.app) or (Fleet(command.fleet.settings) if command.fleet else None)
    if app is None or pattern is None or fleet is None:
        return
    if command.reverted:
        if command.reverted.rollout.number != fleet.rollout.number + 1:
            raise lost_race(f"the rollout of {app.name} was changed at the same moment")
        fleet = replace(command.reverted, rollout=replace(command.reverted.rollout, target=pattern.target))
    elif command.fleet:
        fleet = replace(fleet, settings=command.fleet.settings)
        fleet = begin_rollout(fleet, pattern.target, command.fleet.canary)
    elif command.aim and command.aim.purpose is Purpose.ROLL_BACK:
        fleet = begin_rollout(replace(fleet, keeps=()), pattern.target, ())
    elif command.submit or command.update or command.steer or pattern.target != fleet.rollout.target:
        restarted = Counter(() if command.aim else (one.spec.own_name for one in command.update))
        fleet = replace(fleet, restarts=dict(restarted + Counter(fleet.restarts)))
        fleet = begin_rollout(fleet, pattern.target, None)
    else:
        return
    apps.save_fleet(db, app.app_id, replace(fleet, secrets=_read_secrets(db, app.app_id)), effects)


def list_removals(db: sqlite3.Connection, command: Deploy) -> list[Deploy]:
    """Return the commands that remove a fleet from its devices, when another one removes its pattern."""
    if command.dropped is not Dropped.REMOVED or command.instance:
        return []
    app = apps.load(db, command.app).find(command.app)
    devices = apps.read_devices(db, app_id=app.app_id) if app and app.fleet else ()
    return [
        replace(command, instance=one.instance_id, stop=tuple(one.workloads.values()), operation=UNSET)
        for one in devices
    ]


def renew_fleet(db: sqlite3.Connection, name: str, effects: Effects) -> None:
    """Begin a rollout after a change of a fleet's pattern that is no deployment."""
    if (app := apps.load(db, name).find(name)) and app.fleet:
        fleet = begin_rollout(app.fleet, app.fleet.rollout.target, None)
        apps.save_fleet(db, app.app_id, replace(fleet, secrets=_read_secrets(db, app.app_id)), effects)


def follow_secrets(db: sqlite3.Connection, effects: Effects) -> None:
    """Begin a rollout in each fleet that has an earlier version of one of the cluster's secrets."""
    ids = [app_id for (app_id,) in db.execute("SELECT app_id FROM app WHERE fleet IS NOT NULL ORDER BY 1")]
    for app in apps.read_apps(db, ids):
        if app.fleet and app.fleet.secrets != _read_secrets(db, app.app_id):
            renew_fleet(db, app.name, effects)


def _read_secrets(db: sqlite3.Connection, app_id: str) -> dict[str, int]:
    query = """
        SELECT name, max(version) FROM secret WHERE NOT is_own AND name IN (
            SELECT one.value ->> 'name' FROM definition, json_each(spec, '$.secrets') AS one
            WHERE app_id = ? AND one.value ->> 'version'
        ) GROUP BY name ORDER BY name
    """
    return dict(db.execute(query, (app_id,)))


# ---- devices


def require_instance(db: sqlite3.Connection, instance_id: str) -> Instance:
    """Return the instance of a device, or raise ``LostRaceError``."""
    if not (found := apps.read_instances(db, [instance_id])):
        raise lost_race("the device has left its fleet at the same moment")
    return found[0]


def require_device(instance: Instance) -> Device:
    """Return the part of an instance that ties it to a node, or refuse an ordinary one."""
    if instance.device is None:
        raise invalid_request("the instance belongs to no device", "name the app in its place")
    return instance.device


def refuse_outdated(instance: Instance, decided: Device) -> None:
    """Raise ``LostRaceError`` unless the next record of a device was made from its present one."""
    if require_device(instance).serial != decided.serial:
        raise lost_race("the device was changed at the same moment")


def save_device(db: sqlite3.Connection, instance: Instance, device: Device, effects: Effects) -> None:
    """Store the next record of a device; its node learns of each change of its exchange."""
    if device.exchange != require_device(instance).exchange:
        effects.desire(device.node_uid)
    apps.save_instance(db, replace(instance, device=replace(device, serial=device.serial + 1)), effects)


def _follow_on_device(db: sqlite3.Connection, command: Deploy, instance: Instance, effects: Effects) -> None:
    """Store the record of a device. What a user has changed there is judged as any other change."""
    device = command.device or require_device(instance)
    is_open = device.attempt is not None and device.attempt.is_open
    if not (command.device or is_open) and (command.submit or command.update):
        device = replace(device, attempt=Attempt(command.at_ms, device.given))
    save_device(db, instance, device, effects)


# ---- nodes


def require_values(db: sqlite3.Connection, node_uid: str) -> NodeValues:
    """Return the variables and secrets of a member, or raise ``SWL-605``."""
    node = queries.node(db, node_uid)
    if node is None or node.state in PAST:
        raise error(Code.NODE_NOT_FOUND, name=node.name if node else node_uid)
    return node.values


def save_values(db: sqlite3.Connection, node_uid: str, values: NodeValues, effects: Effects) -> None:
    """Store the variables and secrets of a node, or refuse too many."""
    if max(len(values.variables), len(values.secrets)) > MOST_VALUES:
        detail = f"a node can have at most {MOST_VALUES} variables and {MOST_VALUES} secrets"
        raise invalid_request(detail, "remove those that it no longer needs")
    text = None if values == NO_VALUES else rows.text(values)
    query = "UPDATE node SET own_values = ?1 WHERE node_uid = ?2 AND own_values IS NOT ?1"
    if db.execute(query, (text, node_uid)).rowcount:
        effects.node(node_uid)


def hand_over(db: sqlite3.Connection, old_uids: Iterable[str], node_uid: str, effects: Effects) -> None:
    """Give a new node the values and the instances of those whose place it takes."""
    for old in filter(None, (queries.node(db, uid) for uid in dict.fromkeys(old_uids))):
        if old.values != NO_VALUES:
            save_values(db, node_uid, old.values, effects)
            save_values(db, old.node_uid, NO_VALUES, effects)
        taken = {one.app_id for one in apps.read_devices(db, node_uid=node_uid)}
        for instance in apps.read_devices(db, node_uid=old.node_uid):
            if instance.app_id not in taken:
                # The new node has no earlier revision to go back to.
                device = replace(
                    require_device(instance), node_uid=node_uid, attempt=None, exchange=None, failures=()
                )
                save_device(db, instance, device, effects)
