"""Saves the files of an accepted deployment in the cluster, where the dashboard shows them."""

from __future__ import annotations

import contextlib
from collections.abc import Iterable

from swarmlet.client.api import Api
from swarmlet.client.deploy.reader import Source
from swarmlet.errors import SwarmletError
from swarmlet.manifests.bundle import Bundle
from swarmlet.manifests.kept_file import kept_file
from swarmlet.model.deployment_view import Change, DeploymentView


def keep(api: Api, source: Source, bundle: Bundle, views: Iterable[DeploymentView]) -> None:
    """Save the files for each app, or for each workload without one.

    A refusal is no failure of the deployment: restricted users cannot save files, and
    the dashboard says so when an app has none.
    """
    with contextlib.suppress(SwarmletError, ValueError):  # also for a text that cannot be encoded
        kept = kept_file(source.files, bundle, source.facts, source.options)
        for view in views:
            own = [item for item in view.items if item.change not in {Change.GONE, Change.REMOVE}]
            for item in own[:1] if view.app else own:
                api.deployments.keep_file(item.workload_id, kept)
