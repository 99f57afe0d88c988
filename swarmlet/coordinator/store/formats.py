"""Finds the format of the database that a coordinator needs to apply a command. Pure.

An earlier coordinator drops the fields that it does not know, and its log would then differ from the others'.
So the writer refuses such a command until all coordinators are updated.
"""

from __future__ import annotations

import enum
import functools
from collections.abc import Iterator, Mapping
from typing import Final

import msgspec
from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.model.profile import Profile

#: The format that every coordinator reads, which is that of ``compatibility.OLDEST_RELEASE``.
BASE_FORMAT: Final = 21
#: The format with the records of apps. Once a store keeps them, no coordinator has an earlier one.
APPS_FORMAT: Final = 23
#: The format that added each later struct (``Name``), field (``Name.field``) and value (``Name=value``).
#: ``tests/unit/coordinator/store/test_formats.py`` fails until this is complete.
ADDED: Final[Mapping[str, int]] = {
    "MarkRestored": 22,
    "ResumePrincipal": 22,
    "Restored": 22,
    "Rollout.restored": 22,
    "Rollout.witnesses": 22,
    "Rollout.latecomers": 22,
    "WorkloadSpec.after": 22,
    "Port.from": 22,
    "WorkloadSpec.guarded": 22,
    "WorkloadSpec.cloud_metadata": 22,
    "WorkloadSpec.restricted": 22,
    "ContainerOptions.dns": 22,
    "ContainerOptions.dns_search": 22,
    "ContainerOptions.dns_opt": 22,
    "ContainerOptions.domain": 22,
    "ContainerOptions.group_add": 22,
    "ContainerOptions.read_only_devices": 22,
    "ContainerOptions.zone_files": 22,
    "ContainerOptions.post_start": 22,
    "ContainerOptions.pre_stop": 22,
    "ContainerOptions.own_networks": 22,
    "ContainerOptions.expand_index": 22,
    "ContainerOptions.no_new_privileges": 22,
    "WorkloadSpec.privileges": 22,
    "Privileges=engine": 22,
    "Privileges=reduced": 22,
    "Step.read_only": 22,
    "HostAccess.volumes": 22,
    "HostAccess.hooks": 22,
    "HostAccess.confined": 22,
    "Together.networks": 22,
    "Volume.host_path": 22,
    "Hook": 22,
    "Hook.command": 22,
    "Hook.user": 22,
    "Hook.directory": 22,
    "Hook.env": 22,
    "Hook.privileged": 22,
    "JoinedNetwork": 22,
    "JoinedNetwork.name": 22,
    "JoinedNetwork.internal": 22,
    "JoinedNetwork.subnet": 22,
    "JoinedNetwork.gateway": 22,
    "JoinedNetwork.ip_range": 22,
    "JoinedNetwork.reserved": 22,
    "JoinedNetwork.address": 22,
    "JoinedNetwork.aliases": 22,
    "EngineVolume": 22,
    "EngineVolume.name": 22,
    "EngineVolume.path": 22,
    "EngineVolume.read_only": 22,
    "EngineVolume.type": 22,
    "EngineVolume.device": 22,
    "EngineVolume.options": 22,
    "AdoptApps": 23,
    "InitCluster.keeps_apps": 23,
    "Deploy.source": 23,
    "AppSource": 23,
    "Result.apps": 23,
    "Result.instances": 23,
    "Result.definitions": 23,
    "Deploy.aim": 23,
    "Aim": 23,
    "Target": 23,
    "Trial": 23,
    "Setback": 23,
    "Purpose=deploy": 23,
    "Purpose=restore": 23,
    "Purpose=roll-back": 23,
    "Purpose=give-up": 23,
    "Asked.inherited": 23,
    "Asked.final": 23,
    "Asked.stopped": 23,
    "Asked.returns": 23,
    "Asked.node_uid": 23,
    "History.version": 23,
    "Rollout.inherited": 23,
    "BackupPolicy.before_deploy": 23,
    "BackupPolicy.include": 23,
    "BackupPolicy.exclude": 23,
    "Kept.folder": 23,
    "PutOperation": 23,
    "Operation": 23,
    "OperationKind=back-up": 23,
    "OperationKind=deploy": 23,
    "OperationKind=use-shared": 23,
    "OperationKind=restore": 23,
    "OperationKind=restore-backup": 23,
    "OperationKind=recover": 23,
    "OperationKind=move": 23,
    "OperationKind=remove": 23,
    "Deploy.operation": 23,
    "PlanAssignments.operation": 23,
    "Lent.common": 23,
    "Pulled.late_steps": 23,
    "Pulled.steps_since_ms": 23,
    "Deploy.fleet": 24,
    "Rollout.stopped_on": 24,
    "OneOff.detached": 24,
    "OneOff.node_uid": 24,
    "Deploy.reverted": 24,
    "Deploy.instance": 24,
    "Deploy.device": 24,
    "SetSecret.node_uid": 24,
    "RemoveSecret.node_uid": 24,
    "WorkloadSpec.device_variables": 24,
    "EnterNode": 24,
    "SteerFleet": 24,
    "ChangeDevices": 24,
    "PinDevice": 24,
    "StepDevice": 24,
    "SetVariables": 24,
    "FleetDeployment": 24,
    "FleetSettings": 24,
    "FleetUpdate": 24,
    "Fleet": 24,
    "FleetRollout": 24,
    "Device": 24,
    "Order": 24,
    "Attempt": 24,
    "Failure": 24,
    "Exchange": 24,
    "NodeVariable": 24,
}

# msgspec resolves the annotations of a struct anew for each call.
_list_fields: Final = functools.cache(msgspec.structs.fields)


def find_format(command: object, added: Mapping[str, int] = ADDED) -> int:
    """Return the earliest format that has everything in a command."""
    names = _list_names(command) if added else ()
    return max((added.get(name, BASE_FORMAT) for name in names), default=BASE_FORMAT)


def reduce_profile(profile: Profile) -> Profile:
    """Return a node's profile without what needs ``APPS_FORMAT``, since a node's report cannot be refused."""
    devices = tuple(replace(lent, common=UNSET) for lent in profile.devices)
    volumes = profile.volumes and tuple(volume for volume in profile.volumes if not volume.folder)
    return replace(profile, devices=devices, volumes=volumes)


def _list_names(value: object) -> Iterator[str]:
    """Yield the names of the structs, fields and values of enumerations that are encoded for a value."""
    if isinstance(value, enum.Enum):
        yield f"{type(value).__name__}={value.value}"
    elif isinstance(value, msgspec.Struct):
        yield type(value).__name__
        for field in _list_fields(type(value)):
            content = getattr(value, field.name)
            default = field.default if field.default_factory is msgspec.NODEFAULT else field.default_factory()
            if content is not msgspec.UNSET and not (
                value.__struct_config__.omit_defaults and content == default
            ):
                yield f"{type(value).__name__}.{field.encode_name}"
                yield from _list_names(content)
    elif isinstance(value, dict | tuple | list | set | frozenset):
        for item in value.items() if isinstance(value, dict) else value:
            yield from _list_names(item)
