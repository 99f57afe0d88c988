"""Defines the commands about fleets and their devices, apart from deployments."""

from __future__ import annotations

from msgspec import field

from swarmlet.coordinator.apps.records import Device, Fleet, FleetRollout, Target
from swarmlet.coordinator.store.command import Command
from swarmlet.coordinator.store.work_commands import Place, Steer
from swarmlet.model.records import InstanceId, NodeVariable


class SteerFleet(Command, frozen=True, kw_only=True, tag="steer-fleet"):
    """Store the record of a fleet after its rollout was paused, resumed or judged, unless ``base`` is old."""

    app: str
    base: FleetRollout
    fleet: Fleet


class ChangeDevices(Command, frozen=True, kw_only=True, tag="change-devices"):
    """Give nodes an instance of a fleet, by their uids, and delete instances that have no workload."""

    app: str
    added: dict[str, InstanceId] = field(default_factory=dict)
    dropped: tuple[InstanceId, ...] = ()


class PinDevice(Command, frozen=True, kw_only=True, tag="pin-device"):
    """Keep one device of a fleet at a target; without one it follows the fleet again."""

    app: str
    node_uid: str
    pin: Target | None


class StepDevice(Command, frozen=True, kw_only=True, tag="step-device"):
    """Store the next record of a device, with the assignments that it exchanges or the verdict on them."""

    instance: InstanceId
    device: Device
    place: tuple[Place, ...] = ()
    stop: tuple[str, ...] = ()
    steer: tuple[Steer, ...] = ()


class SetVariables(Command, frozen=True, kw_only=True, tag="set-variables"):
    """Store variables of a node, and remove those without a value."""

    node_uid: str
    variables: dict[str, NodeVariable | None]


FleetCommand = SteerFleet | ChangeDevices | PinDevice | StepDevice | SetVariables
