"""Owns the ``docker`` package, and turns its failures into errors of the catalogue.

It runs commands in containers, changes limits, and reads the logins of ``docker login``. The package takes
twelve megabytes, so the first of those calls imports it; running a container needs none of them.
"""

from __future__ import annotations

import os
from collections.abc import Callable
from pathlib import Path
from typing import Any, TypeVar

from swarmlet.errors import Code, error
from swarmlet.model.oci import untagged
from swarmlet.workloads.containers.async_calls import CALL_S
from swarmlet.workloads.containers.engine_errors import GoneError, meant
from swarmlet.workloads.containers.pull_progress import words

_T = TypeVar("_T")
#: ``docker.APIClient``, whose published types cover only half of it.
_Client = Any
_Work = Callable[[_Client], _T]


def open_client(path: str, version: str) -> _Client:
    """Return a client for the engine at a socket, which speaks a version of the API."""
    try:
        import docker  # noqa: PLC0415 - see above
    except ImportError as failure:
        raise error(Code.ENGINE_MISSING, detail=f"its client cannot be loaded: {failure}") from failure
    client = docker.APIClient(base_url=f"unix://{path}", version=version, timeout=CALL_S)
    # A kept connection may be closed by the engine just as it is used again; a new one costs nothing.
    client.headers["Connection"] = "close"
    client.trust_env = False  # proxies and password files do not apply to a socket
    return client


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


def has_logins() -> bool:
    """Return whether there is a file in which the package looks for logins."""
    home, named = Path(os.path.expanduser("~")), os.environ.get("DOCKER_CONFIG")  # noqa: PTH111 - never fails
    files = [Path(named, "config.json")] if named else []
    return any(map(os.path.exists, (*files, home / ".docker/config.json", home / ".dockercfg")))


def login_for(client: _Client, name: str) -> str | None:
    """Return the login for the registry of an image, as the engine takes it; ``None`` if there is none."""
    import docker.auth  # noqa: PLC0415 - imported by now
    import docker.errors  # noqa: PLC0415

    try:
        key = docker.auth.get_config_header(client, docker.auth.resolve_repository_name(untagged(name))[0])
    except docker.errors.DockerException as failure:
        raise error(Code.IMAGE_NOT_FOUND, image=name, detail=words(str(failure))) from failure
    return None if key is None else str(key.decode())
