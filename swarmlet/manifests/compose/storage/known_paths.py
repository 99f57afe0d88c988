"""Says which paths of a Compose file are lent by devices, and which have volumes already. Pure."""

from __future__ import annotations

import copy
import itertools
import posixpath
from collections.abc import Iterable

from swarmlet.manifests.compose.storage.mounts import LentPath, Mount
from swarmlet.manifests.facts import ComposeFacts
from swarmlet.manifests.files import LocalPaths
from swarmlet.manifests.options import LoadOptions
from swarmlet.model.names import to_node_name
from swarmlet.model.paths import from_root, is_in
from swarmlet.model.spec import Volume
from swarmlet.model.states import FINISHED
from swarmlet.model.views import WorkloadView
from swarmlet.model.volume_paths import is_shortened, name_of, unique_name
from swarmlet.model.volumes import FolderCopy, key_of
from swarmlet.model.workload import WorkloadSpec


class KnownPaths:
    """The ``Paths`` of ``mounts.py``: those around the Compose file, and the lent ones."""

    def __init__(self, local: LocalPaths, facts: ComposeFacts, options: LoadOptions) -> None:
        """Join both."""
        self._facts, self.adopts, self.listing = facts, options.adopt, local.listing
        self.in_place, self.uses_shared = options.in_place, options.use_shared or options.adopt
        self.kind, self.access, self.trouble = local.kind, local.access, local.trouble
        self.left_out, self.no_copy = local.left_out, frozenset(map(posixpath.normpath, options.no_copy))
        self._workloads: dict[str, list[WorkloadView]] = {}
        self.whole, self.real, self.spellings = local.whole, local.real, local.spellings
        self._named = frozenset[str]()

    def with_named(self, volumes: Iterable[str]) -> KnownPaths:
        """Return the paths of a file that mounts these named volumes, which therefore stand for no path."""
        paths = copy.copy(self)
        paths._named = frozenset(volumes)  # noqa: SLF001 - a copy of this object
        return paths

    def lent_around(self, path: str) -> str:
        """Return the path of a lent folder that holds a path from the root, or lies in it; else nothing."""
        for folder in self._facts.folders:
            pairs = (path, folder.path), (self.real(path), self.real(folder.path))
            if any(is_in(one, other) or is_in(other, one) for one, other in pairs):
                return folder.path
        return ""

    def has_volume(self, app: str, volume: str) -> bool:
        """Return whether an application has a volume, whatever it began with."""
        return self._is_kept(volume, self._of_app(app))

    def _is_kept(self, volume: str, workloads: Iterable[WorkloadView]) -> bool:
        users = [item for item in workloads if any(own.name == volume for own in item.spec.volumes)]
        if any(item.state not in FINISHED for item in users):  # its node may not have reported it yet
            return True
        names = {item.spec.name for item in users}
        return bool(names) and any(
            kept.name == volume and kept.workload in names for kept in self._facts.volumes
        )

    def was_file(self, app: str, volume: str) -> bool:
        """Return whether an application has a volume that holds one file."""
        newest = sorted(self._of_app(app), key=lambda item: item.state in FINISHED)
        own = (own for item in newest for own in item.spec.volumes if own.name == volume)
        return any(one.file for one in itertools.islice(own, 1)) and self.has_volume(app, volume)

    def lent(self, app: str, path: str, name: str = "") -> LentPath | None:
        """Return the shared folder that an application gets for a path from the root, if there is one."""
        return None if self.keeps_volume(app, path, name) else self._shared(path)

    def keeps_volume(self, app: str, path: str, name: str = "") -> bool:
        """Return whether an application goes on with a volume for a folder that was shared later."""
        return not self.uses_shared and self.shared_later(app, path, name) is not None

    def shared_later(self, app: str, path: str, name: str = "") -> FolderCopy | None:
        """Return the volume that an application has used for a path, if that is a shared folder now."""
        if (folder := self._unused(app, path)) is None:
            return None
        names = self._volume_names(path, name)
        workloads = [*self._of_app(app), *self._facts.removed(app)]
        for spec in _newest(workloads):
            for volume in spec.volumes:
                is_own = (volume.of or spec.name) == spec.name
                if is_own and volume.name in names and self._is_kept(volume.name, workloads):
                    return FolderCopy(spec.name, volume.name, folder.name, folder.path)
        return None

    def left_volume(self, app: str, path: str, name: str) -> FolderCopy | None:
        """Return a volume that an application once had for a shared path, and does not mount now."""
        if (folder := self._unused(app, path)) is None or not self._of_app(app):
            return None
        specs = self.deployed(app)
        names = self._volume_names(path, name) - {volume.name for spec in specs for volume in spec.volumes}
        # Two long paths may have one name, so the volume may belong to a folder that its service uses now.
        switched = {(spec.name, name_of(one.host_path or "")) for spec in specs for one in spec.folders or ()}
        own = (one for one in self._facts.volumes if one.app == app and not one.replica)
        left = (one for one in own if one.name in names and (one.workload, one.name) not in switched)
        return next((FolderCopy(one.workload, one.name, folder.name, folder.path) for one in left), None)

    def _unused(self, app: str, path: str) -> LentPath | None:
        """Return the shared folder at a path, unless the application has switched to it."""
        folder = None if self.adopts else self._shared(path)
        is_used = folder and any(app in one.apps for one in self._facts.folders if one.path == folder.path)
        return None if is_used else folder

    def _volume_names(self, path: str, name: str) -> set[str]:
        """Return the names that a volume for a path may have; it has ``name`` among those of the file."""
        names = {name_of(source) for source in (path, *self.spellings(path))} - self._named
        return {name} if name and name not in names else names  # another path has its usual name

    def replaced(self, app: str, service: str, target: str, path: str) -> FolderCopy | None:
        """Return the volume that a service has written to at a place, if a shared folder would hide it."""
        if self.adopts or (folder := self._shared(path)) is None:
            return None
        for spec in self._of_service(app, service):
            for volume in spec.volumes:
                is_there = from_root(volume.path) == from_root(target) and not (
                    volume.read_only or volume.file
                )
                if is_there and self.has_volume(app, volume.name):
                    return FolderCopy(key_of(spec, 0, volume)[0], volume.name, folder.name, folder.path)
        return None

    def overlapping(self, app: str, service: str, mount: Mount) -> list[tuple[str, Volume]]:
        """Return the written volumes, with their owners, that lie inside or around a mount.

        That may be so in the service's container, or on the host, where only their names tell it.
        """
        own, target = self._of_service(app, service), from_root(mount.target)
        specs = () if self.adopts else own or self.deployed(app)
        written = [(spec, volume) for spec in specs for volume in spec.volumes if not volume.read_only]
        # The name of a path with other letters is that of a folder above it, which says little.
        is_vague = not mount.source.isascii() and target in self.volumes_at(app, service)
        names = self._volume_names(mount.source, "") if written and not is_vague else set()

        def overlaps(volume: Volume) -> bool:
            on_host = any(_is_nested(volume.name, name, "-") for name in names)
            return on_host or (bool(own) and _is_nested(from_root(volume.path), target, "/"))

        found = ((key_of(spec, 0, volume)[0], volume) for spec, volume in written if overlaps(volume))
        return [(owner, volume) for owner, volume in found if self.has_volume(app, volume.name)]

    def _of_service(self, app: str, service: str) -> list[WorkloadSpec]:
        return [spec for spec in self.deployed(app) if spec.own_name == (to_node_name(service) or service)]

    def volumes_at(self, app: str, service: str) -> dict[str, str]:
        """Return the names of the volumes that a service was last deployed with, by their paths in it."""
        own = self._of_service(app, service)
        return {from_root(volume.path): volume.name for spec in own for volume in spec.volumes}

    def find_host_path(self, app: str, service: str, target: str) -> str:
        """Return the path of the host that the volume at a place of a service stands for, if it is known."""
        volumes = (volume for spec in self._of_service(app, service) for volume in spec.volumes)
        return next((one.host_path or "" for one in volumes if from_root(one.path) == target), "")

    def was_shared(self, app: str, path: str, target: str) -> bool:
        """Return whether an application was last deployed with a shared folder for a path."""
        folders = [one for spec in self.deployed(app) for one in spec.folders or () if not one.source]
        return any(
            self.real(one.host_path) == self.real(path)
            if one.host_path
            # Versions before 0.4.0 stored only its name.
            else from_root(one.path) == from_root(target)
            and all(one.name != other.name for other in self._facts.folders)
            for one in folders
        )

    def deployed(self, app: str) -> list[WorkloadSpec]:
        """Return the newest workload of each service of an application, also a stopped or removed one."""
        return _newest(self._of_app(app))

    def _of_app(self, app: str) -> list[WorkloadView]:
        """Return all workloads of an application. Only without any are the nodes asked what it has left."""
        if app not in self._workloads:
            listed = [item for item in self._facts.all_workloads if item.spec.app == app]
            self._workloads[app] = listed or [*self._facts.removed(app)]
        return self._workloads[app]

    def _shared(self, path: str) -> LentPath | None:
        found = [folder for folder in self._facts.folders if folder.path == path]
        found = found or [
            folder for folder in self._facts.folders if self.real(folder.path) == self.real(path)
        ]
        # Where owners differ, those who let containers write come first.
        found.sort(key=lambda folder: (folder.read_only, folder.name))
        return LentPath(found[0].name, found[0].read_only, found[0].path) if found else None

    def has_data(self, app: str, volume: str) -> bool:
        """Return whether a volume of an application has its data otherwise than from its folder here."""
        if self.adopts:
            return True
        owners = {
            item.spec.name
            for item in self._of_app(app)
            if any(own.name == volume and not own.initial for own in item.spec.volumes)
        }
        return bool(owners) and any(
            kept.name == volume and kept.workload in owners for kept in self._facts.volumes
        )

    def volumes_of_others(self, app: str) -> set[str]:
        """Return the names of the volumes of all other applications."""
        others = (item.spec for item in self._facts.all_workloads if item.spec.app not in {"", app})
        return {volume.name for spec in others for volume in spec.volumes}

    def apps_with_volume(self, path: str) -> set[str]:
        """Return the running applications that write to a volume in place of a path from the root."""
        name = name_of(path) if path.isascii() else unique_name(path)
        if is_shortened(name) or "-" not in name:  # it may stand for another path, or a named volume
            return set()
        specs = (one.spec for one in self._facts.all_workloads if one.spec.app and one.state not in FINISHED)
        return {spec.app for spec in specs for own in spec.volumes if own.name == name and not own.read_only}


def _is_nested(one: str, other: str, separator: str) -> bool:
    return one.startswith(other + separator) or other.startswith(one + separator)


def _newest(workloads: Iterable[WorkloadView]) -> list[WorkloadSpec]:
    items = sorted(workloads, key=lambda one: one.created_ms)
    return list({item.spec.name: item.spec for item in items}.values())
