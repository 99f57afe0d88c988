"""Owns the ``docker`` package: opens connections, and turns its failures into errors of the catalogue.

The package is imported by the first call, never before: an agent without containers does not load it.
"""

from __future__ import annotations

import contextlib
import os
from collections.abc import Callable, Generator
from typing import Any, TypeVar
from urllib.parse import urlencode

from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.engines import NEWEST_API, OLDEST_API, api_of, api_text
from swarmlet.workloads.containers.engine_errors import GoneError, meant
from swarmlet.workloads.containers.features import EngineFeatures, read_facts
from swarmlet.workloads.containers.pull_progress import words

#: Seconds for one control call; creating and starting can take long on an SD card.
CALL_S = 60
#: Seconds for the engine's first answer.
HELLO_S = 10

_T = TypeVar("_T")
#: ``docker.APIClient``, whose published types cover only half of it.
_Client = Any
_Work = Callable[[_Client], _T]


def open_client(path: str) -> tuple[_Client, str, EngineFeatures]:
    """Connect and agree on a version; return the client, the version and the engine's capabilities."""
    try:
        import docker  # noqa: PLC0415 - it takes twelve megabytes, only on nodes with containers
    except ImportError as failure:
        raise error(Code.ENGINE_MISSING, detail=f"its client cannot be loaded: {failure}") from failure

    def client_of(version: str, timeout: int) -> _Client:
        new_client = docker.APIClient(base_url=f"unix://{path}", version=version, timeout=timeout)
        # A kept connection may be closed by the engine just as it is used again, and a create cannot be
        # repeated blindly; a new one costs nothing over a unix socket.
        new_client.headers["Connection"] = "close"
        new_client.trust_env = False  # proxies and password files do not apply to a socket
        return new_client

    oldest = api_text(OLDEST_API)
    with contextlib.closing(client_of(oldest, HELLO_S)) as probe:
        api, podman = _asked(_greeting, probe, path)
    if api_of(api) < OLDEST_API:
        raise error(Code.ENGINE_MISSING, detail=f"its API {api} is older than {oldest}")
    client = client_of(api, CALL_S)
    info = _asked(lambda opened: opened.info(), client, path)
    arch = "" if podman else str(_asked(lambda opened: opened.version(), client, path).get("Arch") or "")
    return client, api, read_facts(info, podman=podman, arch=arch, machine=os.uname().machine)


def _greeting(client: _Client) -> tuple[str, bool]:
    """Return the newest tested API that an engine speaks, else its oldest; and whether it is Podman.

    ``/version`` returns the same, but for it Podman looks up its packages, which takes long on a small board.
    """
    headers = client.get(f"{client.base_url}/_ping", timeout=HELLO_S).headers
    api = str(headers.get("Api-Version") or client.version(api_version=False)["ApiVersion"])
    if api_of(api) > NEWEST_API:
        least = str(client.version(api_version=False).get("MinAPIVersion"))
        api = api_text(max(NEWEST_API, api_of(least)))
    return api, "Libpod-Api-Version" in headers


def _asked(work: _Work[_T], client: _Client, path: str) -> _T:
    """Return the first answer of an engine; raise ``SWL-503`` after any failure, as then it is no engine."""
    try:
        return mapped(work, client)
    except (SwarmletError, GoneError) as failure:
        client.close()
        detail = failure.fields["detail"] if isinstance(failure, SwarmletError) else str(failure)
        raise error(Code.ENGINE_MISSING, detail=f"what listens on {path} is no engine: {detail}") from failure


def mapped(work: _Work[_T], client: _Client) -> _T:
    """Run ``work``, and raise the package's failures as errors of the catalogue."""
    import docker.errors  # noqa: PLC0415 - imported by now
    import requests  # noqa: PLC0415 - comes with docker

    try:
        return work(client)
    except docker.errors.ImageNotFound as failure:
        raise GoneError(words(failure.explanation or "")) from failure
    except docker.errors.APIError as failure:
        raise meant(failure.status_code or 0, words(failure.explanation or str(failure))) from failure
    except (docker.errors.DockerException, ValueError) as failure:
        raise error(Code.ENGINE_REFUSED, detail=words(str(failure))) from failure
    except requests.exceptions.RequestException as failure:
        raise error(Code.ENGINE_MISSING, detail=words(str(failure))) from failure


def fetch(client: _Client, container_id: str, path: str) -> Generator[bytes] | None:
    """Return a file or directory of a container as an archive, ``None`` when it is missing."""
    import docker.errors  # noqa: PLC0415 - imported by now

    try:
        parts: Generator[bytes] = client.get_archive(container_id, path)[0]
    except docker.errors.NotFound:
        return None
    return parts


def pull_request(client: _Client, name: str) -> tuple[str, dict[str, str]]:
    """Return the target and the headers of a pull, with the registry's login from ``docker login``."""
    import docker.auth  # noqa: PLC0415 - imported by now
    import docker.errors  # noqa: PLC0415
    import docker.utils  # noqa: PLC0415

    repository, tag = docker.utils.parse_repository_tag(name)
    try:
        registry, _ = docker.auth.resolve_repository_name(repository)
        key = docker.auth.get_config_header(client, registry)
    except docker.errors.DockerException as failure:
        raise error(Code.IMAGE_NOT_FOUND, image=name, detail=words(str(failure))) from failure
    query = urlencode({"fromImage": repository, "tag": tag or "latest"})
    return f"/images/create?{query}", {} if key is None else {"X-Registry-Auth": key.decode()}
