"""Tells the reader of Compose files what paths lead to."""
# ruff: noqa: PTH100, PTH111, PTH116, PTH118, PTH208 - texts

from __future__ import annotations

import functools
import os
import stat
from pathlib import Path
from typing import Final

from swarmlet.cli.admin import packing
from swarmlet.cli.admin.client import Admin
from swarmlet.errors import RefusedError, SwarmletError
from swarmlet.manifests.compose_mounts import LentPath, PathKind
from swarmlet.model.folder_list import FolderList, FolderView
from swarmlet.model.names import to_node_name
from swarmlet.model.sizes import amount
from swarmlet.model.views import WorkloadList
from swarmlet.model.volume_list import VolumeList, VolumeView
from swarmlet.model.workload import WorkloadSpec

#: Most bytes of a folder that is copied: the coordinator and the node each keep it.
_MOST_BYTES: Final = 1_000_000_000


class KnownPaths:
    """The paths of this machine, and the lent ones (``manifests/compose_volumes.py``: ``Paths``)."""

    def __init__(self, folder: str, admin: Admin, *, adopts: bool = False) -> None:
        """Begin relative paths at ``folder``; ask ``admin`` for lent folders once a file names one.

        With ``adopts`` all volumes get their data from Docker Compose.
        """
        self._adopts = adopts
        self._folder = folder
        self._admin = admin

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

    def trouble(self, path: str) -> str:
        """Return why a folder cannot be brought to a node; empty when it can."""
        folder = Path(self._folder, os.path.expanduser(path))
        try:
            size = sum(entry.size for entry in packing.entries(folder))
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

    def lent(self, path: str) -> LentPath | None:
        """Return the folder that a device lends under a path from the root, if there is one."""
        found = [folder for folder in self._lent if folder.path == path]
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

    @functools.cached_property
    def _specs(self) -> list[WorkloadSpec]:
        return [item.spec for item in self._admin.get(WorkloadList, "/v1/workloads", all="true").items]

    @functools.cached_property
    def _volumes(self) -> tuple[VolumeView, ...]:
        try:
            return self._admin.get(VolumeList, "/v1/volumes").items
        except RefusedError:  # a user of a part of the cluster sees none
            return ()

    @functools.cached_property
    def _lent(self) -> tuple[FolderView, ...]:
        return self._admin.get(FolderList, "/v1/folders").items
