"""Asks the container engine for its name and version over its unix socket.

Podman may need longer, since it reads its packages for the answer; then its ``/_ping`` response identifies
it. Each request has a deadline for its whole answer, because the agent's start waits for it.
"""

from __future__ import annotations

import itertools
import os
import re
from enum import Enum, auto
from typing import NamedTuple

import msgspec

from swarmlet import decoding
from swarmlet.hardware.parse_cpu import ARCHITECTURES
from swarmlet.model.engine_http import END_OF_HEAD, request_head, status_of
from swarmlet.model.engines import OLDEST_API, PLATFORMS, WIDER, api_in, api_text, no_engine_at, usual_sockets
from swarmlet.model.image_stores import list_folders

#: Seconds for an answer at the agent's start, and where nothing waits: systemd may have to start the engine.
TIMEOUT_S, PATIENCE_S = 1.0, 10.0
_MAX_ANSWER = 262144
#: The owner that files of unmapped users seem to have in a user namespace (user_namespaces(7)).
_UNKNOWN = 65534
_SERVER = re.compile(rb"\nServer: (Libpod|Docker)/([\w.+~-]+)", re.IGNORECASE)
_API = re.compile(rb"\nApi-Version: (\d+\.\d+)\r", re.IGNORECASE)


class Lack(Enum):
    """The reason why no engine can be used."""

    OFF = auto()  # container engines are turned off
    ABSENT = auto()  # there is no socket
    FORBIDDEN = auto()  # this user may not connect
    SILENT = auto()  # no program answers
    FOREIGN = auto()  # another program answers
    OLD = auto()  # the engine's version is not supported any more


class EngineView(NamedTuple):
    """The engine found. ``version`` is ``None`` without a usable one; ``lack`` and ``reason`` say why.

    ``architecture`` is that of its containers, named as a node's; empty when it is unknown.
    """

    version: str | None
    path: str | None
    reason: str
    lack: Lack | None = None
    architecture: str = ""


class _Component(msgspec.Struct):
    name: str = msgspec.field(name="Name", default="")


class _Version(msgspec.Struct):
    version: str = msgspec.field(name="Version")
    api: str = msgspec.field(name="ApiVersion", default="")
    arch: str = msgspec.field(name="Arch", default="")
    components: list[_Component] = msgspec.field(name="Components", default_factory=list)


def paths(docker_host: str = "auto") -> tuple[str, ...]:
    """Return the sockets of engines in the order of attempts; arguments as :func:`look`."""
    if docker_host == "off":
        return ()
    return usual_sockets(os.getuid()) if docker_host == "auto" else (docker_host,)


def find_engine(docker_host: str = "auto", timeout_s: float = TIMEOUT_S) -> EngineView:
    """Look for a container engine. Blocks for up to two requests for each socket: not for an event loop.

    Args:
        docker_host: ``auto``, ``off``, or the path of a unix socket (``Config.docker_host``).
        timeout_s: Seconds for one request.
    """
    if docker_host == "off":
        return EngineView(None, None, "turned off by SWARM_DOCKER_HOST", Lack.OFF)
    sockets = paths(docker_host)
    lack, reason = Lack.ABSENT, "no container engine socket found; tried: " + ", ".join(sockets)
    for path in sockets:
        if not os.path.exists(path):  # noqa: PTH110 - pathlib costs milliseconds at every start
            continue
        try:
            version, arch = who(path, timeout_s)
        except PermissionError:
            lack = Lack.FORBIDDEN
            reason = (
                f"this user has no permission to use {path};"
                " add the user to the socket's group, or run as root"
            )
        except OSError as fault:
            lack = Lack.SILENT
            reason = f"{no_engine_at(path, is_silent=True)}: {(fault.strerror or str(fault)).lower()}"
        else:
            if version is None:
                lack = Lack.FOREIGN
                reason = no_engine_at(path, is_silent=False)
            elif is_too_old(version):
                lack = Lack.OLD
                oldest = api_text(OLDEST_API)
                reason = f"{version} at {path} is too old: API {oldest} or newer is needed"
            else:
                return EngineView(version, path, "", architecture=architecture_of(arch, os.uname().machine))
    return EngineView(None, None, reason, lack)


def missing_socket(docker_host: str) -> str:
    """Return a warning with its fix if the setting names a socket that is not there, else an empty text."""
    if docker_host in {"auto", "off"} or os.path.exists(docker_host):  # noqa: PTH110 - as above
        return ""
    return (
        f"containers cannot be run here: SWARM_DOCKER_HOST is {docker_host}, but this user finds no socket"
        " at that path.  fix: start that engine, or correct the setting and restart the agent"
    )


def maps_root(docker_host: str = "auto") -> bool:
    """Return whether the engine runs without root: its containers' root is another user of this machine.

    Arguments as :func:`find_engine`. Engines own their sockets. One of root may map users too, which only the
    driver of containers finds out.
    """
    sockets = (path for path in paths(docker_host) if os.access(path, os.R_OK | os.W_OK))
    owners = (os.stat(path).st_uid for path in itertools.islice(sockets, 1))  # noqa: PTH116 - as above
    return any(owner not in {0, _UNKNOWN} for owner in owners)


def uses_selinux(view: EngineView) -> bool:
    """Return whether an engine confines its containers where SELinux is on; Docker has to be told to."""
    if view.version is None or view.path is None:
        return False
    try:
        return view.version.startswith("podman") or b'"name=selinux"' in request(view.path, "/info", 5.0)
    except OSError:
        return False


def find_folders(view: EngineView) -> tuple[str, ...]:
    """Return the folders in which an engine keeps images and volumes; none if it does not answer. Blocks."""
    if view.version is None or view.path is None:
        return ()
    try:
        info = decoding.from_json(request(view.path, "/info", PATIENCE_S).partition(END_OF_HEAD)[2], dict)
    except (OSError, msgspec.DecodeError, UnicodeDecodeError):
        return ()
    return list_folders(info)


def is_too_old(version: str) -> bool:
    """Return whether ``docker 1.11.2 (api 1.23)`` is too old to be used; an unknown version is not."""
    return () < api_in(version) < OLDEST_API


def architecture_of(arch: str, machine: str) -> str:
    """Return a node's name for the ``Arch`` of an engine, or an empty text; ``machine`` is ``uname -m``."""
    arm = "armv6" if machine.startswith("armv6") else "armv7"
    return {"amd64": "x86_64", "arm64": "arm64", "386": "x86", "arm": arm}.get(arch, "")


def narrow_system(view: EngineView, machine: str) -> tuple[str, str] | None:
    """Return the problem of a 32-bit engine on a 64-bit kernel, and its fix; ``machine`` is ``uname -m``."""
    kernel = WIDER.get(view.architecture)
    if kernel is None or kernel != ARCHITECTURES.get(machine):
        return None
    own = PLATFORMS[view.architecture]
    return (
        f"a 32-bit container engine on a 64-bit kernel cannot run images for {PLATFORMS[kernel]}",
        f"use images for {own}, or install a 64-bit system",
    )


def who(path: str, timeout_s: float = TIMEOUT_S) -> tuple[str | None, str]:
    """Return the engine that answers at ``path``, as :func:`parse_version` does, and its ``Arch`` if known.

    Raises:
        OSError: No program answers there in time.
    """
    try:
        answer = request(path, "/version", timeout_s)
    except TimeoutError:
        return parse_greeting(request(path, "/_ping", timeout_s)), ""
    version = _decoded(answer)
    return parse_version(answer), "" if version is None else version.arch


def request(path: str, target: str, timeout_s: float) -> bytes:
    """Return the whole HTTP response to a request for ``target``.

    Raises:
        OSError: No program answers there in time.
    """
    import socket  # noqa: PLC0415 - only where there is a socket to ask
    import time  # noqa: PLC0415 - a deadline for the whole response, which no socket option offers

    deadline = time.monotonic() + timeout_s
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as connection:
        connection.settimeout(timeout_s)
        connection.connect(path)
        connection.sendall(request_head("GET", target, {"User-Agent": "swarmlet"}))
        pieces = []
        size = 0
        while size < _MAX_ANSWER:
            remaining = deadline - time.monotonic()
            if remaining <= 0:
                raise TimeoutError("timed out")
            connection.settimeout(remaining)
            piece = connection.recv(65536)
            if not piece:
                break
            pieces.append(piece)
            size += len(piece)
        return b"".join(pieces)


def _decoded(answer: bytes) -> _Version | None:
    head, _, body = answer.partition(END_OF_HEAD)
    if status_of(head) != 200:
        return None
    try:
        return decoding.from_json(body, _Version)
    except (msgspec.DecodeError, UnicodeDecodeError):
        return None


def parse_version(answer: bytes) -> str | None:
    """Return ``docker 27.3.1 (api 1.47)`` from an HTTP response, or ``None`` when no engine sent it."""
    version = _decoded(answer)
    if version is None:
        return None
    name = (
        "podman" if any("podman" in component.name.lower() for component in version.components) else "docker"
    )
    text = f"{name} {version.version}" + (f" (api {version.api})" if version.api else "")
    return text[:80] if text.isprintable() else None


def parse_greeting(answer: bytes) -> str | None:
    """Return the same from the head of a response, or ``None`` when no engine sent it."""
    server, api = _SERVER.search(answer), _API.search(answer)
    if server is None or api is None:
        return None
    name = "podman" if server[1].lower() == b"libpod" else "docker"
    return f"{name} {server[2].decode()[:40]} (api {api[1].decode()})"
