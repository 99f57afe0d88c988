"""Refuses a deployment that would begin without the data that Docker Compose has of it on this machine."""

from __future__ import annotations

from swarmlet.client import wait
from swarmlet.client.api import Api
from swarmlet.client.docker.compose_engine import ComposeEngine
from swarmlet.client.docker.local_engine import engine_socket
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.manifests.compose.containers import PROJECT
from swarmlet.model.names import to_node_name
from swarmlet.model.requests import DeployRequest
from swarmlet.system import portable

#: Seconds for each answer of the engine.
_PATIENCE_S = 30.0
#: The failures which show that this user has no running engine, and so no Compose.
_NO_ENGINE = (FileNotFoundError, ConnectionRefusedError, PermissionError)


def refuse_left_data(api: Api, request: DeployRequest) -> None:
    """Refuse an application that does not run yet, if Compose has newer data of it than the cluster.

    Raises:
        SwarmletError: ``SWL-660``; ``SWL-661`` if the engine does not tell.
    """
    if not portable.HAS_UNIX_SOCKETS:  # Windows, where no data can be adopted
        return
    try:
        engine = ComposeEngine(engine_socket(), _PATIENCE_S)
    except SwarmletError:  # Docker is on another machine
        return
    if any(
        item.spec.app == request.app and not wait.is_over(item)
        for item in api.workloads.list(app=request.app).items
    ):
        return
    try:
        refusal = _find_refusal(api, request, engine)
    except SwarmletError as failure:
        if failure.code != Code.COMPOSE_ENGINE_FAILED:
            raise
        if isinstance(failure.__cause__, _NO_ENGINE):
            return
        raise error(Code.COMPOSE_DATA_UNKNOWN, app=request.app, **failure.fields) from failure
    if refusal is not None:
        raise refusal


def _find_refusal(api: Api, request: DeployRequest, engine: ComposeEngine) -> SwarmletError | None:
    app = request.app
    mounting = [one for one in engine.containers() if one.mounts]
    volumes = engine.list_volumes()
    projects = {*(one["Labels"][PROJECT] for one in volumes), *(one.labels[PROJECT] for one in mounting)}
    # Compose drops the dots and blanks of a folder's name, which become hyphens here.
    alike = sorted(
        name for name in projects if (to_node_name(name) or "").replace("-", "") == app.replace("-", "")
    )
    if not alike:
        return None
    names = {workload.name for workload in request.workloads}
    uses_ms = [
        volume.used_ms
        for volume in api.volumes.list().items
        if volume.app == app or (not volume.app and volume.workload in names)
    ]
    containers = [one for one in mounting if one.labels[PROJECT] in alike]
    first = "" if containers else "run  docker compose up --no-start  and "
    name = "" if app in map(to_node_name, alike) else f"-p {alike[0]} "
    adopt = f"{first}add  {name}--adopt"
    if not uses_ms:
        return error(Code.COMPOSE_HAS_DATA, app=app, data="data", how="empty", adopt=adopt)
    # After an adoption that went well, Compose wrote nothing once the cluster had used the data.
    own = [one for one in volumes if one["Labels"][PROJECT] in alike]
    has_run = any(one.is_up or engine.ended_ms(one) > max(uses_ms) for one in containers)
    if has_run or engine.find_change_ms(app, own) > max(uses_ms):
        how = "with the cluster's older data"
        return error(Code.COMPOSE_HAS_DATA, app=app, data="newer data", how=how, adopt=f"{adopt} --replace")
    return None
