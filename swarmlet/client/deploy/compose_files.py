"""Finds the Compose files of a folder, as ``docker compose`` does."""

from __future__ import annotations

import os
from collections.abc import Mapping
from pathlib import Path

from swarmlet.client.deploy.local_folder import LocalFolder
from swarmlet.errors import usage_error
from swarmlet.manifests.budget import Budget, TooLargeError
from swarmlet.manifests.compose.env_files import read_dotenv
from swarmlet.manifests.compose.project import NAMES


def find(name: str | None, environment: Mapping[str, str]) -> tuple[list[str], bool]:
    """Return the files of a folder, and whether ``COMPOSE_FILE`` names them; else one has a usual name.

    Without a name the search begins in the current folder, and goes upwards.

    Raises:
        SwarmletError: ``SWL-400`` when there is none.
    """
    folder = Path() if name is None else Path(name).expanduser()
    settings = _settings(folder, environment) | (dict(environment) if name is None else {})
    if files := settings.get("COMPOSE_FILE"):
        separator = settings.get("COMPOSE_PATH_SEPARATOR") or os.pathsep
        return [str(folder / file) for file in files.split(separator)], True
    for place in (folder, *(Path.cwd().parents if name is None else [])):
        for file in NAMES:
            if (place / file).is_file():
                return [str(place / file)], False
    where = "this folder has" if name is None else f"the folder {name} has"
    raise usage_error(f"{where} no compose.yaml, and no file was specified", "stratoswarm deploy FILE")


def has_project(folder: Path, environment: Mapping[str, str]) -> bool:
    """Return whether :func:`find` finds a Compose file in a folder that was named."""
    is_set = bool(_settings(folder, environment).get("COMPOSE_FILE"))
    return is_set or any((folder / name).is_file() for name in NAMES)


def _settings(folder: Path, environment: Mapping[str, str]) -> dict[str, str]:
    """Return what the ``.env`` of a folder sets; the loader reports its faults."""
    try:
        return read_dotenv(LocalFolder(str(folder)), environment, Budget()).variables
    except TooLargeError:
        return {}
