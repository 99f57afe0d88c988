"""Sends requests to the container engine of this machine."""

from __future__ import annotations

import contextlib
import os
import shutil
import subprocess
from pathlib import Path
from urllib.parse import quote

import msgspec

from swarmlet.client.docker.engine_client import context_address, download
from swarmlet.errors import SwarmletError, usage_error
from swarmlet.model.digest import sha256_hex
from swarmlet.model.engines import usual_sockets
from swarmlet.system import portable

_START_PODMAN = ("systemctl", "--user", "start", "podman.socket")
_START_S = 30.0
#: Seconds and bytes for a short answer of an engine.
_ANSWER_S, _MOST_ANSWER = 10.0, 256 * 1024
_MOST_LIST = 64 * 1024 * 1024
#: The folder of named pipes on Windows, where a pipe stands for the socket.
_PIPES = "//./pipe/"
#: The socket of Docker Desktop on macOS, which links the usual one to it only if an administrator allows it.
_OF_DESKTOP = "~/.docker/run/docker.sock"


def engine_socket(chosen: str | None = None) -> str:
    """Return the socket of the chosen engine, else of the one that ``docker`` uses, else of the first here.

    Raises:
        SwarmletError: ``SWL-400`` when that engine has no socket on this machine.
    """
    origin, address = ("--engine", chosen) if chosen else _engine_of_docker()
    if not address:
        return _first_socket()
    scheme, _, path = address.rpartition("://")
    if not portable.HAS_UNIX_SOCKETS and scheme in {"", "npipe"}:
        return path.replace("\\", "/")
    if scheme not in {"", "unix"}:
        detail = (
            f"{origin} points to a container engine at {scheme}://, but images can be read only through a "
            "local socket"
        )
        if not portable.HAS_UNIX_SOCKETS:
            raise usage_error(detail, f"set DOCKER_HOST to {address_of(_first_socket())}")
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
    if not portable.HAS_UNIX_SOCKETS:
        return f"{_PIPES}docker_engine"
    paths = usual_sockets(os.getuid())
    if not portable.IS_LINUX:
        paths += (os.path.expanduser(_OF_DESKTOP),)  # noqa: PTH111 - never fails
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
    if os.access(folder / "config.json", os.F_OK):
        address = context_address(context)
    else:  # as after  docker context create  alone
        stored = folder / "contexts/meta" / sha256_hex(os.fsencode(context)) / "meta.json"
        address = _text_at(stored, "Endpoints", "docker", "Host")
    if address:
        return f"Docker's context {context}", address
    raise usage_error(f"Docker has no context {context} in {folder}", "docker context ls")


def _text_at(file: Path, *names: str) -> str:
    """Return the text below these names in a JSON file; nothing if it cannot be read."""
    try:
        return _text_in(file.read_bytes(), *names)
    except OSError:
        return ""


def _text_in(document: bytes, *names: str) -> str:
    try:
        value = msgspec.json.decode(document)
        for name in names:
            value = value[name]
    except (ValueError, LookupError, TypeError, msgspec.DecodeError):
        return ""
    return value if isinstance(value, str) else ""


def address_of(path: str) -> str:
    """Return a socket or a named pipe in the form of ``DOCKER_HOST``."""
    return f"npipe://{path}" if path.startswith(_PIPES) else f"unix://{Path(path).absolute()}"


def is_present(path: str) -> bool:
    """Return whether an engine has this socket, or answers on this named pipe."""
    return os.access(path, os.F_OK) if portable.HAS_UNIX_SOCKETS else _get(path, "/_ping") is not None


def arch_of(path: str) -> str:
    """Return an engine's name for its processor, such as ``amd64``; nothing when it does not answer."""
    return _text_in(_get(path, "/version") or b"", "Arch")


def has_image(name: str) -> bool:
    """Return whether the engine of this machine has an image; false when no engine answers."""
    try:
        return _get(engine_socket(), f"/images/{quote(name, safe='/:@')}/json", 2.0) is not None
    except SwarmletError:
        return False


def labelled(path: str, label: str) -> dict[str, list[str]] | None:
    """Return an engine's containers, networks and volumes with a label; ``None`` if it does not answer."""
    query = "?all=1&filters=" + quote(msgspec.json.encode({"label": [label]}))
    answers = [
        _get(path, f"/{kind}{query}", most=_MOST_LIST) for kind in ("containers/json", "networks", "volumes")
    ]
    try:
        containers, networks, volumes = (msgspec.json.decode(answer or b"") for answer in answers)
        return {
            "container": sorted(one["Names"][0].lstrip("/") for one in containers),
            "network": sorted(one["Name"] for one in networks),
            "volume": sorted(one["Name"] for one in volumes["Volumes"] or ()),
        }
    except (LookupError, TypeError, msgspec.DecodeError):
        return None


def _get(path: str, target: str, timeout_s: float = _ANSWER_S, most: int = _MOST_ANSWER) -> bytes | None:
    """Return the body of an engine's answer; ``None`` when it refuses or does not answer."""
    try:
        with download(address_of(path), target, timeout_s) as body:
            return body.read(most)
    except OSError:
        return None
