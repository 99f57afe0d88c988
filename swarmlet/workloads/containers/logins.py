"""Finds the login that ``docker login`` has stored for a registry, in its file or in a credential helper."""

from __future__ import annotations

import base64
import os
from collections.abc import Mapping
from pathlib import Path
from typing import Final

import msgspec

from swarmlet.errors import Code, error
from swarmlet.model.oci import registry_of
from swarmlet.workloads.containers.pull_progress import words

#: The name under which logins for Docker Hub are stored.
_DOCKER_HUB: Final = "https://index.docker.io/v1/"
_HELPER_S: Final = 50


class _Entry(msgspec.Struct):
    auth: str = ""
    identitytoken: str = ""


class _Config(msgspec.Struct, rename="camel"):
    auths: dict[str, _Entry] | None = None
    creds_store: str | None = None
    cred_helpers: dict[str, str] | None = None


class _Credentials(msgspec.Struct, rename="pascal"):
    username: str
    secret: str


def login_for(image: str) -> str | None:
    """Return the header ``X-Registry-Auth`` for an image; ``None`` if there is no login. Blocks.

    Raises:
        SwarmletError: ``SWL-502``: the credential helper fails, or the login cannot be read.
    """
    config, server = _config(), _server(registry_of(image))
    helper = (config.cred_helpers or {}).get(server) or config.creds_store
    try:
        login = (helper and _from_helper(helper, server)) or _from_file(config.auths or {}, server)
    except (OSError, ValueError, msgspec.DecodeError) as failure:
        detail = f"the login for {server} cannot be read: {words(str(failure))}"
        raise error(Code.IMAGE_NOT_FOUND, image=image, detail=detail) from None
    if not login:
        return None
    return base64.urlsafe_b64encode(msgspec.json.encode(login | {"serveraddress": server})).decode()


def _config() -> _Config:
    """Return the first of Docker's files that exists; one that cannot be read has no logins."""
    home, named = Path(os.path.expanduser("~")), os.environ.get("DOCKER_CONFIG")  # noqa: PTH111 - never fails
    files = (
        *([Path(named, "config.json")] if named else []),
        home / ".docker/config.json",
        home / ".dockercfg",
    )
    try:
        text = next(filter(os.path.exists, files)).read_bytes()
        config = msgspec.json.decode(text, type=_Config)
        # The oldest format has the entries at its top.
        return config if config != _Config() else _Config(msgspec.json.decode(text, type=dict[str, _Entry]))
    except (StopIteration, OSError, ValueError, msgspec.DecodeError):
        return _Config()


def _server(name: str) -> str:
    """Return the usual name of a registry, which older entries write as a URL."""
    host = name.rpartition("://")[2].partition("/")[0].lower()
    return _DOCKER_HUB if host in {"docker.io", "index.docker.io"} else host


def _from_file(entries: Mapping[str, _Entry], server: str) -> dict[str, str]:
    alike = (entry for name, entry in entries.items() if _server(name) == server)
    entry = entries.get(server) or next(alike, _Entry())
    if entry.identitytoken:
        return {"identitytoken": entry.identitytoken}
    user, _, password = base64.b64decode(entry.auth).decode(errors="replace").partition(":")
    return {"username": user, "password": password} if entry.auth else {}


def _from_helper(name: str, server: str) -> dict[str, str]:
    import subprocess  # noqa: PLC0415 - few nodes have a helper

    program = f"docker-credential-{name}"
    try:
        done = subprocess.run(
            [program, "get"], input=server.encode(), capture_output=True, timeout=_HELPER_S, check=False
        )
    except subprocess.TimeoutExpired:
        raise OSError(f"{program} did not respond within {_HELPER_S} s") from None
    if done.returncode:
        if b"credentials not found" in done.stdout:  # the protocol's answer for an unknown registry
            return {}
        raise OSError(f"{program} failed: {(done.stdout or done.stderr).decode(errors='replace')}")
    found = msgspec.json.decode(done.stdout, type=_Credentials)
    if found.username == "<token>":
        return {"identitytoken": found.secret}
    return {"username": found.username, "password": found.secret} if found.username or found.secret else {}
