"""Finds the manifests of Kubernetes among the files and folders that ``deploy`` is given."""

from __future__ import annotations

import shlex
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Final

from swarmlet.client.deploy.compose_files import has_project
from swarmlet.errors import usage_error
from swarmlet.manifests.budget import Budget
from swarmlet.manifests.kubernetes.detection import any_manifest, is_manifest
from swarmlet.model.names import few

_ENDINGS: Final = frozenset({".yaml", ".yml", ".json"})
#: The files by which a folder is the source of manifests, with the command that makes them.
_SOURCES: Final = {
    "Chart.yaml": ("a Helm chart", "helm template NAME"),
    **dict.fromkeys(
        ("kustomization.yaml", "kustomization.yml", "Kustomization"), ("a kustomization", "kubectl kustomize")
    ),
}


def chosen(
    names: Sequence[str],
    environment: Mapping[str, str],
    read: Callable[[str], bytes],
    warn: Callable[[str], None],
) -> dict[str, bytes]:
    """Return the contents of manifests by the names of their files; nothing if ``names`` mean other files.

    A folder without a Compose file means the manifests in it, not those of its folders.

    Raises:
        SwarmletError: ``SWL-400`` for a file that cannot be read, a Helm chart and a kustomization.
    """
    files: dict[str, bytes] = {}
    empty = []
    for name in names:
        path = Path(name).expanduser()
        if name == "-" or not path.is_dir():
            files[name] = read(name)
            _refuse_source(path)
        elif names[1:] or not has_project(path, environment):
            found = _in_folder(path, read, warn)
            files |= found
            empty += [] if found else [name]
    if not any_manifest(files.values()):
        return {}
    if empty:
        raise usage_error(
            f"the folder {empty[0]} has no manifests", "name the folders in it, or leave it out"
        )
    return files


def _in_folder(folder: Path, read: Callable[[str], bytes], warn: Callable[[str], None]) -> dict[str, bytes]:
    paths = sorted(path for path in folder.glob("*") if path.is_file())
    for path in paths:
        _refuse_source(path)
    contents = {str(path): read(str(path)) for path in paths if path.suffix.lower() in _ENDINGS}
    budget = Budget()
    files = {name: data for name, data in contents.items() if is_manifest(data, budget)}
    if files and (others := [name for name in contents if name not in files]):
        warn(f"skipped these files, which are not manifests: {few(others, 5)}")
    return files


def _refuse_source(path: Path) -> None:
    if path.name in _SOURCES:
        what, command = _SOURCES[path.name]
        raise usage_error(
            f"{path} belongs to {what}, from which manifests have to be made first",
            f"{command} {shlex.quote(str(path.parent))} | stratoswarm deploy -",
        )
