"""Sends requests to the container engine of this machine."""

from __future__ import annotations

import contextlib
import hashlib
import http.client
import os
import socket
from pathlib import Path
from typing import Any
from urllib.parse import quote

import msgspec

from swarmlet.errors import SwarmletError, usage_error
from swarmlet.model.engines import usual_sockets


def engine_socket(chosen: str | None = None) -> str:
    """Return the socket of the chosen engine, else of the one that ``docker`` uses, else of the first here.

    Raises:
        SwarmletError: ``SWL-400`` when that engine has no socket on this machine.
    """
    origin, address = ("--engine", chosen) if chosen else _engine_of_docker()
    if not address:
        candidates = usual_sockets(os.getuid())
        return next((path for path in candidates if Path(path).exists()), candidates[0])
    scheme, _, path = address.rpartition("://")
    if scheme not in {"", "unix"}:
        detail = (
            f"{origin} names an engine behind {scheme}://, and images are read only through a socket here"
        )
        raise usage_error(detail, "put  DOCKER_HOST=unix:///var/run/docker.sock  before the command")
    return path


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


class EngineConnection(http.client.HTTPConnection):
    """A connection to the engine behind a unix socket."""

    def __init__(self, path: str, timeout_s: float) -> None:
        super().__init__("engine", timeout=timeout_s)
        self._path = path

    def connect(self) -> None:
        """Connect to the socket."""
        self.sock = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        self.sock.settimeout(self.timeout)
        self.sock.connect(self._path)


def has_image(name: str) -> bool:
    """Return whether the engine of this machine has an image; false when no engine answers."""
    try:
        with contextlib.closing(EngineConnection(engine_socket(), 2.0)) as connection:
            connection.request("GET", f"/images/{quote(name, safe='/:@')}/json")
            return connection.getresponse().status == http.client.OK
    except (OSError, http.client.HTTPException, SwarmletError):
        return False


def message_of(body: bytes) -> str:
    """Return the message in the body of an engine's refusal."""
    try:
        answer = msgspec.json.decode(body, type=dict[str, Any])
    except (msgspec.DecodeError, UnicodeDecodeError):
        answer = {}
    return str(answer.get("message") or body[:200].decode(errors="replace")).strip() or "it does not say why"
