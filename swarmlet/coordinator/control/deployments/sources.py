"""Keeps one project from replacing another whose folder has the same name. Pure."""

from __future__ import annotations

from msgspec import UNSET, UnsetType

from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.instances import list_latest
from swarmlet.errors import invalid_request
from swarmlet.model.requests import AppSource, DeployRequest


def refuse_other_project(cluster: ClusterState, request: DeployRequest) -> None:
    """Refuse a project that is named after its folder, if another project has an app or data of that name.

    Raises:
        SwarmletError: ``SWL-608``.
    """
    app, source = cluster.apps.find(request.app), request.source
    if not (request.named_by_folder and source and app and app.source) or app.source.is_same_project(source):
        return
    rows = (
        list_latest(cluster, cluster.apps.find_instance(app.name)) if _is_all_seen(cluster, app.name) else []
    )
    if any(not row.rollout.dropped or cluster.whole.homes.has_any(row.spec.name) for row in rows):
        raise invalid_request(
            f"this project is named {app.name} after its folder, but the app {app.name} was deployed from"
            f" another project: {app.source.describe()}",
            f"to deploy it as a separate app, add  name: NAME  to the Compose file. If it is the same app,"
            f" deploy once with  -p {app.name}",
        )


def find_new_source(cluster: ClusterState, request: DeployRequest) -> AppSource | UnsetType:
    """Return the source that a deployment has to store, if the app has none or another."""
    app = cluster.apps.find(request.app)
    is_known = app is not None and app.source == request.source
    may_store = cluster.whole.cluster.keeps_apps and _is_all_seen(cluster, request.app)
    return request.source if may_store and not is_known else UNSET


def _is_all_seen(cluster: ClusterState, app: str) -> bool:
    """Return whether the sender sees all workloads of an app; otherwise its source is not theirs."""
    return cluster.names.of_app(app) == cluster.whole.names.of_app(app)
