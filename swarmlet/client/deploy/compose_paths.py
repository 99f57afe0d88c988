"""Tells the reader of Compose files what paths lead to."""
# ruff: noqa: PTH100, PTH111, PTH116, PTH118, PTH208 - texts

from __future__ import annotations

import contextlib
import functools
import itertools
import os
import stat
from pathlib import Path
from typing import Final

from swarmlet.client import folder_archive
from swarmlet.client.api import Api
from swarmlet.errors import RefusedError, SwarmletError
from swarmlet.manifests.compose.mounts import LentPath, PathKind, normal_path
from swarmlet.model.folder_list import FolderView
from swarmlet.model.names import to_node_name
from swarmlet.model.paths import is_in
from swarmlet.model.sizes import amount
from swarmlet.model.spec import Access
from swarmlet.model.views import FINISHED, WorkloadView
from swarmlet.model.volume_list import VolumeView
from swarmlet.model.workload import WorkloadSpec

#: Most bytes of a folder that is copied: the coordinator and the node each keep it.
_MOST_BYTES: Final = 1_000_000_000


class KnownPaths:
    """The paths of this machine, and the lent ones (``manifests/compose/volumes.py``: ``Paths``)."""

    def __init__(self, folder: str, api: Api, *, adopts: bool = False) -> None:
        """Begin relative paths at ``folder``; ask ``api`` for lent folders once a file names one.

        With ``adopts`` all volumes get their data from Docker Compose.
        """
        self._adopts = adopts
        self._folder = folder
        self._api = api

    def kind(self, path: str) -> PathKind:
        """Return what a path leads to."""
        full_path = os.path.join(self._folder, os.path.expanduser(path))
        try:
            if not stat.S_ISDIR(os.stat(full_path).st_mode):
                return PathKind.FILE
            return PathKind.FOLDER if os.listdir(full_path) else PathKind.EMPTY
        except OSError:
            if os.path.isdir(full_path):  # noqa: PTH112 - as above
                return PathKind.FOLDER
            # What is there and cannot be read counts as a file, which is refused with the reason.
            return PathKind.FILE if os.path.lexists(full_path) else PathKind.MISSING

    def access(self, path: str) -> Access:
        """Return the mode and the owner of a file."""
        try:
            status = os.stat(os.path.join(self._folder, os.path.expanduser(path)))
        except OSError:  # it is refused when it is read
            return Access()
        return Access(status.st_mode & 0o777, status.st_uid, status.st_gid)

    def trouble(self, path: str) -> str:
        """Return why a folder cannot be brought to a node; empty when it can."""
        folder = Path(self._folder, os.path.expanduser(path))
        try:
            size = sum(entry.size for entry in folder_archive.entries(folder))
        except SwarmletError as refusal:
            return f"{refusal.fields['detail']}: {refusal.fields['hint']}"
        except OSError as failure:
            return f"{failure.filename}: {(failure.strerror or str(failure)).lower()}"
        if size <= _MOST_BYTES:
            return ""
        whole = os.path.abspath(folder)
        name = to_node_name(folder.name) or "files"
        return (
            f"{path} has {amount(size)}, and at most {amount(_MOST_BYTES)} is copied to nodes. Lend it where"
            f" it is (SWARM_FOLDERS={name}={whole}) and write  {whole}  here"
        )

    def whole(self, path: str) -> str:
        """Return a path without ``~``; one beside the file as the user's shell needs it."""
        if path.startswith(("/", "~")):
            return os.path.expanduser(path)
        return os.path.relpath(os.path.join(self._folder, path))

    def real(self, path: str) -> str:
        """Return a path from the root, without the links that this machine has in it."""
        with contextlib.suppress(ValueError):  # it has a zero byte
            return os.path.realpath(os.path.join(self._folder, os.path.expanduser(path)))
        return path

    def spellings(self, path: str) -> list[str]:
        """Return other paths to the same place; a relative one only inside the folder of the Compose file."""
        # The shell's name of the working directory may have links in it, as ``${PWD}`` has.
        folders = (os.path.join(os.environ.get("PWD", ""), self._folder), self._folder, self.real("."))
        folders_here = [
            os.path.abspath(one) for one in folders if self.real(os.path.abspath(one)) == folders[-1]
        ]
        rooted = [os.path.normpath(os.path.join(one, os.path.expanduser(path))) for one in folders_here]
        rooted.append(self.real(path))
        inside = [os.path.relpath(one, top) for one in rooted for top in folders_here if is_in(one, top)]
        home = os.path.expanduser("~")
        at_home = [f"~/{os.path.relpath(one, home)}" for one in rooted if is_in(one, home)]
        rooted += (os.path.normpath(os.path.join(top, one)) for one in inside for top in folders_here)
        return [*dict.fromkeys((*map(normal_path, inside), *rooted, *at_home))]

    def lent_around(self, path: str) -> str:
        """Return the path of a lent folder that holds a path from the root, or lies in it; else nothing."""
        for folder in self._lent:
            pairs = (path, folder.path), (self.real(path), self.real(folder.path))
            if any(is_in(one, other) or is_in(other, one) for one, other in pairs):
                return folder.path
        return ""

    def has_volume(self, app: str, volume: str) -> bool:
        """Return whether an application has a volume, whatever it began with."""
        users = [
            item
            for item in self._workloads
            if item.spec.app == app and any(own.name == volume for own in item.spec.volumes)
        ]
        if any(item.state not in FINISHED for item in users):  # its node may not have reported it yet
            return True
        names = {item.spec.name for item in users}
        return bool(names) and any(kept.name == volume and kept.workload in names for kept in self._volumes)

    def was_file(self, app: str, volume: str) -> bool:
        """Return whether an application has a volume that holds one file."""
        newest = sorted(self._workloads, key=lambda item: item.state in FINISHED)
        own = (
            own for item in newest if item.spec.app == app for own in item.spec.volumes if own.name == volume
        )
        return any(one.file for one in itertools.islice(own, 1)) and self.has_volume(app, volume)

    def lent(self, path: str) -> LentPath | None:
        """Return the folder that a device lends under a path from the root, if there is one."""
        found = [folder for folder in self._lent if folder.path == path]
        found = found or [folder for folder in self._lent if self.real(folder.path) == self.real(path)]
        # Where owners differ, those who let containers write come first.
        found.sort(key=lambda folder: (folder.read_only, folder.name))
        return LentPath(found[0].name, found[0].read_only) if found else None

    def has_data(self, app: str, volume: str) -> bool:
        """Return whether a volume of an application has its data otherwise than from its folder here."""
        if self._adopts:
            return True
        owners = {
            spec.name
            for spec in self._specs
            if spec.app == app and any(own.name == volume and not own.initial for own in spec.volumes)
        }
        return bool(owners) and any(kept.name == volume and kept.workload in owners for kept in self._volumes)

    def volumes_of_others(self, app: str) -> set[str]:
        """Return the names of the volumes of all other applications."""
        others = (spec for spec in self._specs if spec.app and spec.app != app)
        return {volume.name for spec in others for volume in spec.volumes}

    @property
    def _specs(self) -> list[WorkloadSpec]:
        return [item.spec for item in self._workloads]

    @functools.cached_property
    def _workloads(self) -> tuple[WorkloadView, ...]:
        return self._api.workloads.list(ended=True).items

    @functools.cached_property
    def _volumes(self) -> tuple[VolumeView, ...]:
        try:
            return self._api.volumes.list().items
        except RefusedError:  # a user of a part of the cluster sees none
            return ()

    @functools.cached_property
    def _lent(self) -> tuple[FolderView, ...]:
        return self._api.deployments.folders().items
