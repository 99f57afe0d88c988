"""Warns of a deployment that begins without the data that Docker Compose has of it on this machine."""

from __future__ import annotations

import contextlib

from swarmlet.client import wait
from swarmlet.client.api import Api
from swarmlet.client.docker.compose_engine import ComposeEngine
from swarmlet.client.docker.local_engine import engine_socket
from swarmlet.client.reporter import Reporter
from swarmlet.errors import SwarmletError
from swarmlet.manifests.compose.containers import PROJECT, containers_of
from swarmlet.model.names import to_node_name
from swarmlet.model.requests import DeployRequest
from swarmlet.system import portable

#: Seconds for each answer of the engine: a deployment does not need it.
_PATIENCE_S = 2.0


def warn(api: Api, request: DeployRequest, reporter: Reporter) -> None:
    """Warn if an application does not run yet, and Compose has newer data of it than the cluster."""
    if not portable.HAS_UNIX_SOCKETS:  # Windows, where no data can be adopted
        return
    with contextlib.suppress(SwarmletError):
        if notice := _notice(api, request, ComposeEngine(engine_socket(), _PATIENCE_S)):
            reporter.warn(notice)


def _notice(api: Api, request: DeployRequest, engine: ComposeEngine) -> str:
    app = request.app
    mounting = [one for one in engine.containers() if one.mounts]
    containers, projects = containers_of(app, mounting), engine.projects_with_volumes()
    projects.update(one.labels[PROJECT] for one in mounting)
    # Compose drops the dots and blanks of a folder's name, which become hyphens here.
    alike = sorted(
        name for name in projects if (to_node_name(name) or "").replace("-", "") == app.replace("-", "")
    )
    if not alike:
        return ""
    workloads = api.workloads.list().items
    if any(item.spec.app == app and not wait.is_over(item) for item in workloads):
        return ""
    names = {workload.name for workload in request.workloads}
    uses_ms = [
        volume.used_ms
        for volume in api.volumes.list().items
        if volume.app == app or (not volume.app and volume.workload in names)
    ]
    if not uses_ms:
        first = (
            ""
            if any(one.labels[PROJECT] in alike for one in mounting)
            else "docker compose up --no-start  and then  "
        )
        first += "" if app in map(to_node_name, alike) else f"COMPOSE_PROJECT_NAME={alike[0]} stratoswarm "
        return (
            f"Docker Compose has data for {app} on this machine, but this deployment starts without that "
            f"data.  {first}deploy --adopt --replace  imports the data, and overwrites whatever the app has "
            "written in the cluster by then"
        )
    # After an adoption that went well, the containers ended before the cluster first used the data.
    if any(one.is_up or engine.ended_ms(one) > max(uses_ms) for one in containers):
        return (
            f"Docker Compose has run {app} on this machine since the cluster last started it, but this "
            "deployment uses the cluster's older data.  deploy --adopt --replace  overwrites the cluster's "
            "data with the data from Docker Compose"
        )
    return ""
