"""Deploys with ``--use-shared``: the nodes copy volumes into the folders that were shared later."""

from __future__ import annotations

import posixpath
from collections.abc import Collection, Sequence

from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.client import transfers
from swarmlet.client.api import Api
from swarmlet.client.reporter import Reporter
from swarmlet.errors import usage_error
from swarmlet.model.deployment_view import DeploymentView
from swarmlet.model.names import few
from swarmlet.model.requests import DeployRequest
from swarmlet.model.volumes import FolderCopy
from swarmlet.model.warning_classes import Harmless


def with_copies(
    request: DeployRequest, later: Sequence[FolderCopy], no_copy: Collection[str], reporter: Reporter
) -> DeployRequest:
    """Return a request that copies the volumes of all folders but some.

    Raises:
        SwarmletError: ``SWL-400``: one of these is no folder that the application would switch to.
    """
    if not later:
        reporter.warn(
            Harmless.NO_EFFECT.note(
                "--use-shared has no effect: no volume of the app stands in for a host folder that the file "
                "mounts by its absolute path"
            )
        )
    known, left_out = [one.host_path for one in later], {*map(posixpath.normpath, no_copy)}
    for path in sorted(left_out.difference(known)) if known else ():
        raise usage_error(
            f"--no-copy specifies {path[:200]}, but no volume would be copied to that path",
            f"specify one of {few(known, 5)}",
        )
    return replace(request, copies=tuple(one for one in later if one.host_path not in left_out) or UNSET)


def apply(api: Api, request: DeployRequest, reporter: Reporter) -> DeploymentView:
    """Deploy a request with copies, and return its changes when they are made."""
    if request.dry_run:
        view = api.deployments.apply(request)
        for copy in request.copies or ():
            reporter.say(f"would copy the volume {copy.volume} into {copy.host_path}, unless files differ")
        return view
    (job,) = api.deployments.apply_with_copies(request).items
    return DeploymentView(app=request.app, items=transfers.follow(api, reporter, job).changes, dry_run=False)
