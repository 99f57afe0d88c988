"""Grants replicas the devices that they ask for, if the owner lends them."""

from __future__ import annotations

import asyncio
import contextlib
import os
from collections.abc import Mapping

import msgspec

from swarmlet.config.devices import as_engine_knows, files_at, find_files
from swarmlet.errors import Code, error
from swarmlet.model.devices import Asked, File, Found, Listed, asked, group_of, names, variable
from swarmlet.model.workload import WorkloadSpec
from swarmlet.workloads.driver_protocol import Job, Node
from swarmlet.workloads.resources.grants import Device, Grant

_NOT_LENT = Found(
    (), "the node's owner does not share this device", "add the device to SWARM_DEVICES and restart the agent"
)
#: Seconds between two checks of the files behind a running replica's devices.
LOOK_S = 3.0
#: The label that tells the next agent which files a container got.
LABEL = "stratoswarm.devices"

#: The files of each device, each with the kernel's number of its device.
_Files = dict[str, set[tuple[str, int]]]


class DeviceProvider:
    """Grants devices; several replicas may have the same device."""

    def __init__(self, listed: tuple[Listed, ...], node: Node) -> None:
        """Grant the devices in ``listed``."""
        self._listed = listed
        self._node = node
        self._granted: dict[str, _Files] = {}

    async def grant(self, job: Job) -> Grant:
        """Return the current files of all devices that a job asks for.

        Raises:
            SwarmletError: ``SWL-555``, a device is not lent, is missing or cannot be used.
        """
        spec = job.assignment.spec
        if not spec.devices:
            return Grant()
        files = await asyncio.to_thread(self._files, spec)
        read_only = spec.container.read_only_devices if spec.container else ()
        grant = await asyncio.to_thread(self._find, spec.devices, read_only, by_engine=spec.kind.needs_engine)
        self._granted[job.assignment.assignment_id] = files
        return grant._replace(labels={LABEL: msgspec.json.encode(files).decode()})

    async def until_replaced(self, assignment_id: str, spec: WorkloadSpec) -> str:
        """Return why a replica has to start again, once one of its devices came back as another file."""
        granted = self._granted.get(assignment_id, {})
        granted = granted or await asyncio.to_thread(self._files, spec)
        while True:
            await asyncio.sleep(LOOK_S)
            for name, files in (await asyncio.to_thread(self._files, spec)).items():
                if granted[name] - files and (new := files - granted[name]):
                    return f"the device {name} was plugged in again, as {min(new)[0]}"

    def _files(self, spec: WorkloadSpec) -> _Files:
        files: _Files = {}
        for device in map(asked, spec.devices):
            numbered = files.setdefault(device.source, set())
            for file in self._look_up(device, by_engine=spec.kind.needs_engine)[1].files:
                with contextlib.suppress(OSError):  # it has just been pulled out
                    numbered.add((file.path, os.stat(file.path).st_rdev))  # noqa: PTH116 - the path is text
        return files

    def _find(self, wanted: tuple[str, ...], read_only: tuple[str, ...], *, by_engine: bool) -> Grant:
        env: dict[str, str] = {}
        by_place: dict[str, Device] = {}
        for entry in wanted:
            device = asked(entry)
            name, lookup = self._look_up(device, by_engine=by_engine)
            if not lookup.files:
                hint, detail = lookup.fix, lookup.trouble
                raise error(
                    Code.DEVICE_MISSING, device=device.source, node=self._node.name, detail=detail, hint=hint
                )
            places = _places(device, lookup) if by_engine else {file.path: file for file in lookup.files}
            devices = [
                Device(
                    path := as_engine_knows(file.path) if by_engine else file.path,
                    group_of(file),
                    "" if place in {file.path, path} else place,
                    entry in read_only,
                )
                for place, file in places.items()
            ]
            env[variable(name)] = " ".join(device.target or device.path for device in devices)
            by_place |= {device.target or device.path: device for device in devices}
        return Grant(env, devices=tuple(by_place.values()))

    def _look_up(self, device: Asked, *, by_engine: bool) -> tuple[str, Found]:
        """Return a device's name and its files; for a path only those to which it leads."""
        for name in names(self._listed):
            if name == device.source or device.is_path:
                found = find_files(self._listed, name, by_engine=by_engine)
                if name == device.source:
                    return name, found
                if files := files_at(device.source, found):
                    return name, found._replace(files=tuple(files.values()))
                if Listed(name, device.source) in self._listed:
                    return name, found._replace(files=())
        return device.source, _NOT_LENT

    async def recall(self, job: Job, labels: Mapping[str, str]) -> None:
        """Record the files that a container has from an earlier agent."""
        with contextlib.suppress(msgspec.DecodeError):  # it has no devices, or 0.1.0 started it
            files = msgspec.json.decode(labels.get(LABEL, ""), type=_Files)
            self._granted[job.assignment.assignment_id] = files

    async def take_back(self, assignment_id: str) -> None:
        """Forget the files of an assignment."""
        self._granted.pop(assignment_id, None)


def _places(device: Asked, found: Found) -> dict[str, File]:
    """Return the files of a device by their paths in a container."""
    if not device.target:
        return {file.path: file for file in found.files}
    if device.is_path:
        return {f"{device.target}{place}": file for place, file in files_at(device.source, found).items()}
    first, *others = found.files
    return {device.target: first, **{file.path: file for file in others}}
