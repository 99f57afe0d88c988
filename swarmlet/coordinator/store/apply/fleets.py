"""Applies the commands about fleets and their devices.

Application functions: deterministic over a connection and a command.
"""

from __future__ import annotations

import sqlite3

from msgspec.structs import replace

from swarmlet.coordinator.apps.records import App, Device, Instance
from swarmlet.coordinator.apps.targets import list_keys
from swarmlet.coordinator.store import apps, queries
from swarmlet.coordinator.store.apply import fleet_records
from swarmlet.coordinator.store.apply.rollouts import ask_to_stop, steer
from swarmlet.coordinator.store.apply.workloads import place_replica
from swarmlet.coordinator.store.effects import Effects
from swarmlet.coordinator.store.fleet_commands import (
    ChangeDevices,
    PinDevice,
    SetVariables,
    SteerFleet,
    StepDevice,
)
from swarmlet.coordinator.store.results import lost_race


def _require_fleet(db: sqlite3.Connection, name: str) -> App:
    app = apps.load(db, name).find(name)
    if app is None or app.fleet is None:
        raise lost_race(f"the fleet {name} was removed at the same moment")
    return app


def steer_fleet(db: sqlite3.Connection, command: SteerFleet, effects: Effects) -> None:
    """Store the new record of a fleet. Whatever else changes that record also changes its rollout."""
    app = _require_fleet(db, command.app)
    if app.fleet is None or app.fleet.rollout != command.base:
        raise lost_race(f"the rollout of {app.name} was changed at the same moment")
    apps.save_fleet(db, app.app_id, command.fleet, effects)


def change_devices(db: sqlite3.Connection, command: ChangeDevices, effects: Effects) -> None:
    """Add the instances that some nodes lack, and delete the listed ones that have no workload."""
    app = _require_fleet(db, command.app)
    for node_uid, instance_id in sorted(command.added.items()):
        if all(one.app_id != app.app_id for one in apps.read_devices(db, node_uid=node_uid)):
            apps.save_instance(db, Instance(instance_id, app.app_id, device=Device(node_uid)), effects)
    for instance in apps.read_instances(db, command.dropped):
        if instance.device and not instance.workloads:
            apps.drop_instance(db, instance.instance_id, effects)


def pin_device(db: sqlite3.Connection, command: PinDevice, effects: Effects) -> None:
    """Store the pin of a device, and let it try again what has failed there."""
    app = _require_fleet(db, command.app)
    found = [one for one in apps.read_devices(db, node_uid=command.node_uid) if one.app_id == app.app_id]
    keys = list_keys(app.app_id, command.pin)
    if not found or len(apps.read_definitions(db, keys)) < len(keys):
        raise lost_race(f"{app.name} was changed at the same moment")
    device = fleet_records.require_device(found[0])
    failures = tuple(one for one in device.failures if one.order.target != command.pin)
    fleet_records.save_device(db, found[0], replace(device, pin=command.pin, failures=failures), effects)


def step_device(db: sqlite3.Connection, command: StepDevice, effects: Effects) -> None:
    """Exchange the assignments of a device, or store the verdict on them."""
    fleet_records.refuse_outdated(fleet_records.require_instance(db, command.instance), command.device)
    for change in command.steer:
        steer(db, change, effects)
    for record in filter(None, (queries.assignment(db, key) for key in command.stop)):
        ask_to_stop(db, record, effects)
    for place in command.place:
        place_replica(db, place, command.at_ms, effects)
    instance = fleet_records.require_instance(db, command.instance)
    fleet_records.save_device(db, instance, command.device, effects)


def set_variables(db: sqlite3.Connection, command: SetVariables, effects: Effects) -> None:
    """Store and remove variables of a node."""
    values = fleet_records.require_values(db, command.node_uid)
    merged = {**values.variables, **command.variables}
    variables = {name: value for name, value in sorted(merged.items()) if value}
    fleet_records.save_values(db, command.node_uid, replace(values, variables=variables), effects)
