"""Prepares this machine and its own node for a project whose folders are mounted where they are."""

from __future__ import annotations

import os
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from swarmlet.client import context_files
from swarmlet.client.api import Api
from swarmlet.errors import usage_error
from swarmlet.model import coordinator_paths
from swarmlet.model.folders import why_closed
from swarmlet.model.in_place import sources_of
from swarmlet.model.requests import DeployRequest
from swarmlet.system import in_place_permits

_PIN: Final = "id=="


class OwnNode:
    """The node that ``stratoswarm up`` runs on this machine."""

    def __init__(self, api: Api) -> None:
        """Find the node.

        Raises:
            SwarmletError: ``SWL-400``: the cluster is elsewhere, or has no such node.
        """
        from swarmlet.identity.store import look_at  # noqa: PLC0415 - only Linux has the native extension

        self._directory = f"{os.path.realpath(api.data_dir)}/{coordinator_paths.NODE}"
        identity = look_at(self._directory) if api.data_dir else None
        if identity is None:
            lack = (
                "this machine has no such node"
                if api.data_dir
                else "this command is connected over the network"
            )
            raise usage_error(
                "--in-place works only through the local socket, on the node of  stratoswarm up  itself, "
                f"but {lack}",
                "run the command on that machine with  --context local  (and sudo, if root runs the "
                "cluster), or deploy without --in-place",
            )
        self._uid = identity.memory.node_uid

    def checked(self, request: DeployRequest, project: Path) -> DeployRequest:
        """Return a request that keeps to this node.

        Raises:
            SwarmletError: ``SWL-400``: it mounts what no container may have.
        """
        logins = [os.path.realpath(context_files.directory())]
        for source in sources_of(request.workloads):
            why = in_place_permits.why_refused(source, os.path.realpath(project), self._directory)
            if why := why or why_closed(source, logins):
                raise usage_error(
                    f"{source} cannot be mounted in place: {why}", "mount a folder outside that path"
                )
        return self._pinned(request)

    def restored(self, request: DeployRequest) -> DeployRequest:
        """Return the request of a backup for this node; a backup permits nothing by itself.

        Raises:
            SwarmletError: ``SWL-400``: it mounts what no deployment here has mounted.
        """
        for source in sources_of(request.workloads):
            if not in_place_permits.project_of(source, self._directory):
                raise usage_error(
                    f"{request.app} had {source!r} mounted in place, and that path is not in the backup",
                    "put the project back at that path, run  stratoswarm deploy --in-place  there, and "
                    "restore with --replace",
                )
        return self._pinned(request)

    def permit(self, request: DeployRequest, project: Path) -> None:
        """Let the node mount the paths of a request, and make the folders that are missing.

        Raises:
            SwarmletError: ``SWL-400``: a disk cannot be written.
        """
        for source in sources_of(request.workloads):
            try:
                if not os.path.lexists(source):
                    Path(source).mkdir(parents=True)
                in_place_permits.permit(source, os.path.realpath(project), self._directory)
            except OSError as failure:
                detail = f"{source} cannot be mounted in place: {failure.filename}: {failure.strerror}"
                raise usage_error(detail, "fix that, or deploy without --in-place") from None

    def _pinned(self, request: DeployRequest) -> DeployRequest:
        workloads = (
            replace(
                one,
                constraints=(
                    *(text for text in one.constraints if not text.startswith(_PIN)),
                    _PIN + self._uid,
                ),
            )
            if sources_of([one])
            else one
            for one in request.workloads
        )
        return replace(request, workloads=tuple(workloads))
