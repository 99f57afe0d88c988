"""Says which paths of a Compose file are lent by devices, and which have volumes already. Pure."""

from __future__ import annotations

import itertools

from swarmlet.manifests.compose.storage.mounts import LentPath
from swarmlet.manifests.facts import ComposeFacts
from swarmlet.manifests.files import LocalPaths
from swarmlet.model.paths import is_in
from swarmlet.model.states import FINISHED
from swarmlet.model.workload import WorkloadSpec


class KnownPaths:
    """The ``Paths`` of ``mounts.py``: those around the Compose file, and the lent ones."""

    def __init__(
        self, local: LocalPaths, facts: ComposeFacts, *, adopts: bool = False, in_place: bool = False
    ) -> None:
        """Join both; with ``adopts`` all volumes get their data from Docker Compose."""
        self._facts, self.adopts, self.listing = facts, adopts, local.listing
        self.in_place = in_place
        self.kind, self.access, self.trouble = local.kind, local.access, local.trouble
        self.whole, self.real, self.spellings = local.whole, local.real, local.spellings

    def lent_around(self, path: str) -> str:
        """Return the path of a lent folder that holds a path from the root, or lies in it; else nothing."""
        for folder in self._facts.folders:
            pairs = (path, folder.path), (self.real(path), self.real(folder.path))
            if any(is_in(one, other) or is_in(other, one) for one, other in pairs):
                return folder.path
        return ""

    def has_volume(self, app: str, volume: str) -> bool:
        """Return whether an application has a volume, whatever it began with."""
        users = [
            item
            for item in self._facts.all_workloads
            if item.spec.app == app and any(own.name == volume for own in item.spec.volumes)
        ]
        if any(item.state not in FINISHED for item in users):  # its node may not have reported it yet
            return True
        names = {item.spec.name for item in users}
        return bool(names) and any(
            kept.name == volume and kept.workload in names for kept in self._facts.volumes
        )

    def was_file(self, app: str, volume: str) -> bool:
        """Return whether an application has a volume that holds one file."""
        newest = sorted(self._facts.all_workloads, key=lambda item: item.state in FINISHED)
        own = (
            own for item in newest if item.spec.app == app for own in item.spec.volumes if own.name == volume
        )
        return any(one.file for one in itertools.islice(own, 1)) and self.has_volume(app, volume)

    def lent(self, path: str) -> LentPath | None:
        """Return the folder that a device lends under a path from the root, if there is one."""
        found = [folder for folder in self._facts.folders if folder.path == path]
        found = found or [
            folder for folder in self._facts.folders if self.real(folder.path) == self.real(path)
        ]
        # Where owners differ, those who let containers write come first.
        found.sort(key=lambda folder: (folder.read_only, folder.name))
        return LentPath(found[0].name, found[0].read_only) if found else None

    def has_data(self, app: str, volume: str) -> bool:
        """Return whether a volume of an application has its data otherwise than from its folder here."""
        if self.adopts:
            return True
        owners = {
            spec.name
            for spec in self._specs
            if spec.app == app and any(own.name == volume and not own.initial for own in spec.volumes)
        }
        return bool(owners) and any(
            kept.name == volume and kept.workload in owners for kept in self._facts.volumes
        )

    def volumes_of_others(self, app: str) -> set[str]:
        """Return the names of the volumes of all other applications."""
        others = (spec for spec in self._specs if spec.app and spec.app != app)
        return {volume.name for spec in others for volume in spec.volumes}

    @property
    def _specs(self) -> list[WorkloadSpec]:
        return [item.spec for item in self._facts.all_workloads]
