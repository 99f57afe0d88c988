"""Sends requests to the container engine of this machine."""

from __future__ import annotations

import contextlib
import hashlib
import http.client
import os
import shutil
import subprocess
from pathlib import Path
from urllib.parse import quote

import msgspec

from swarmlet.errors import SwarmletError, usage_error
from swarmlet.model.engines import usual_sockets
from swarmlet.system import portable
from swarmlet.system.engine_connection import EngineConnection

_START_PODMAN = ("systemctl", "--user", "start", "podman.socket")
_START_S = 30.0


def engine_socket(chosen: str | None = None) -> str:
    """Return the socket of the chosen engine, else of the one that ``docker`` uses, else of the first here.

    Raises:
        SwarmletError: ``SWL-400`` when that engine has no socket on this machine.
    """
    if not portable.HAS_UNIX_SOCKETS:
        detail = f"images are read through an engine's socket, and Python on {portable.NAME} reaches none"
        raise usage_error(detail, "run this command in WSL, or push the image to a registry")
    origin, address = ("--engine", chosen) if chosen else _engine_of_docker()
    if not address:
        return _first_socket()
    scheme, _, path = address.rpartition("://")
    if scheme not in {"", "unix"}:
        detail = (
            f"{origin} names an engine behind {scheme}://, and images are read only through a socket here"
        )
        raise usage_error(detail, "put  DOCKER_HOST=unix:///var/run/docker.sock  before the command")
    return path


def started_socket(chosen: str | None = None) -> str:
    """Return :func:`engine_socket`; a user who may use no engine gets their own Podman started."""
    path = engine_socket(chosen)
    if not portable.IS_LINUX or os.getuid() == 0 or os.access(path, os.W_OK) or not shutil.which("podman"):
        return path
    if not (chosen or _engine_of_docker()[1]):
        with contextlib.suppress(OSError, subprocess.TimeoutExpired):
            subprocess.run(_START_PODMAN, capture_output=True, timeout=_START_S, check=False)
    return engine_socket(chosen)


def _first_socket() -> str:
    """Return the first usual socket that this user may use, else the first that they see, else Docker's."""
    paths = usual_sockets(os.getuid())
    found = (path for right in (os.W_OK, os.F_OK) for path in paths if os.access(path, right))
    return next(found, paths[0])


def _engine_of_docker() -> tuple[str, str]:
    """Return what chooses an engine for ``docker``, and its address; no address if nothing does."""
    if address := os.environ.get("DOCKER_HOST"):
        return "DOCKER_HOST", address
    folder = Path(os.environ.get("DOCKER_CONFIG") or os.path.expanduser("~/.docker"))  # noqa: PTH111 - never fails
    context = os.environ.get("DOCKER_CONTEXT") or _text_at(folder / "config.json", "currentContext")
    if context in {"", "default"}:
        return "", ""
    stored = folder / "contexts/meta" / hashlib.sha256(os.fsencode(context)).hexdigest() / "meta.json"
    if address := _text_at(stored, "Endpoints", "docker", "Host"):
        return f"Docker's context {context}", address
    raise usage_error(f"Docker has no context {context} in {folder}", "docker context ls")


def _text_at(file: Path, *names: str) -> str:
    """Return the text below these names in a JSON file; nothing if it cannot be read."""
    try:
        value = msgspec.json.decode(file.read_bytes())
        for name in names:
            value = value[name]
    except (OSError, ValueError, LookupError, TypeError, msgspec.DecodeError):
        return ""
    return value if isinstance(value, str) else ""


def has_image(name: str) -> bool:
    """Return whether the engine of this machine has an image; false when no engine answers."""
    try:
        with contextlib.closing(EngineConnection(engine_socket(), 2.0)) as connection:
            connection.request("GET", f"/images/{quote(name, safe='/:@')}/json")
            return connection.getresponse().status == http.client.OK
    except (OSError, http.client.HTTPException, SwarmletError):
        return False
