"""Grants containers the folders that they ask for, if the owner lends them."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Mapping

from swarmlet.config.folders import find_folder
from swarmlet.config.sharing import Sharing
from swarmlet.errors import Code, error
from swarmlet.model.folders import FoundFolder, share_command
from swarmlet.model.spec import Folder
from swarmlet.workloads.driver_protocol import Job, Node
from swarmlet.workloads.resources.grants import Grant, HostPath


class FolderProvider:
    """Grants folders; several replicas may have the same folder."""

    def __init__(self, sharing: Callable[[], Sharing], node: Node, data_dir: str) -> None:
        """Grant the folders that ``sharing`` returns, and nothing that holds ``data_dir``."""
        self._sharing = sharing
        self._node = node
        self._data_dir = data_dir
        #: Returns why the replica with an id does not get a path in place; without it none does.
        self.why_unmounted: Callable[[str, str], Awaitable[str]] | None = None

    async def grant(self, job: Job) -> Grant:
        """Return the folders that a job asks for.

        Raises:
            SwarmletError: ``SWL-555``, a folder is not lent, or it or its disk is missing.
        """
        wanted = job.assignment.spec.folders or ()
        return Grant(places=tuple([await self._mount(folder, job) for folder in wanted]))

    async def _mount(self, wanted: Folder, job: Job) -> HostPath:
        if not wanted.source:
            host_path = (job.assignment.host_paths or {}).get(wanted.name, "")
            return await asyncio.to_thread(self.place, wanted, host_path)
        why = "this node does not support in-place mounts"
        if self.why_unmounted is None or (
            why := await self.why_unmounted(wanted.source, job.assignment.assignment_id)
        ):
            hint = "check that path, then run  stratoswarm deploy --in-place  in the project's folder"
            raise error(
                Code.DEVICE_MISSING, device=wanted.source, node=self._node.name, detail=why, hint=hint
            )
        return HostPath(wanted.source, "/" + wanted.path.strip("/"), writable=not wanted.read_only)

    def place(self, wanted: Folder, host_path: str = "") -> HostPath:
        """Return a shared folder, or raise as :meth:`grant` does. Blocks on the disk.

        With ``host_path``, a folder of that name with another path is refused.
        """
        folder = next((one for one in self._sharing().folders if one.name == wanted.name), None)
        if folder is None:
            found = FoundFolder(
                "the host folder is not shared", share_command(f"{wanted.name}={host_path or '/PATH'}")
            )
        elif host_path and folder.path != host_path:
            fix = f"run  {share_command(host_path)}  and then deploy the app again"
            found = FoundFolder(
                f"the host folder now points to {folder.path}, but the app uses {host_path}", fix
            )
        elif folder.read_only and not wanted.read_only:
            found = FoundFolder("the host folder is shared read-only", share_command(folder.path))
        else:
            found = find_folder(folder, self._data_dir, remember=True)
        if folder is None or found.trouble:
            raise error(
                Code.DEVICE_MISSING,
                device=wanted.name,
                node=self._node.name,
                detail=found.trouble,
                hint=found.fix,
            )
        target = "/" + wanted.path.strip("/")
        return HostPath(folder.path, target, writable=not wanted.read_only, group=found.group)

    async def recall(self, job: Job, labels: Mapping[str, str]) -> None:
        """Do nothing: no folder is reserved for a job."""

    async def take_back(self, assignment_id: str) -> None:
        """Do nothing, as above."""
