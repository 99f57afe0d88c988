"""The files that a deployment is given: names of this machine, or a content in place of a file."""

from __future__ import annotations

import datetime as dt
import json
import os
import shlex
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any, Final

from swarmlet.client.deploy import compose_files
from swarmlet.client.deploy.compose_files import has_project
from swarmlet.client.deploy.local_folder import LocalFolder
from swarmlet.client.inputs import descriptor_of, open_input
from swarmlet.client.uploads import Uploads
from swarmlet.errors import usage_error
from swarmlet.manifests.budget import Budget
from swarmlet.manifests.document import MOST_BYTES
from swarmlet.manifests.files import Files
from swarmlet.manifests.kubernetes.detection import any_manifest, is_manifest
from swarmlet.model.names import few
from swarmlet.model.warning_classes import Harmless, WarningText

_ENDINGS: Final = frozenset({".yaml", ".yml", ".json"})
#: The files by which a folder is the source of manifests, with the command that makes them.
_SOURCES: Final = {
    "Chart.yaml": ("a Helm chart", "helm template NAME"),
    **dict.fromkeys(
        ("kustomization.yaml", "kustomization.yml", "Kustomization"), ("a kustomization", "kubectl kustomize")
    ),
}


class Given:
    """Reads each file once, since a pipe gives its data once. A content stands where standard input would."""

    def __init__(self, files: Sequence[str] | Mapping[str, Any]) -> None:
        self.is_content = isinstance(files, Mapping)
        self._read: dict[str, bytes] = {}
        if isinstance(files, Mapping):
            self.names, self._read["-"] = ["-"], _as_json(files)
        else:
            self.names = [os.fspath(name) for name in ([files] if isinstance(files, str) else files)]

    def files(
        self, environment: Mapping[str, str], warn: Callable[[WarningText], None], *, in_use: bool = False
    ) -> tuple[Files, Uploads]:
        """Return the files that the names mean, and what keeps those that the loader measures.

        A folder means its Compose project or else its manifests; no name means the project found from here.

        Raises:
            SwarmletError: ``SWL-400`` when there is none, or one cannot be read.
        """
        paths, is_found, is_whole = self.names, False, len(self.names) > 1
        if contents := _manifests(paths, environment, self.read, warn):
            paths, folder = [*contents], LocalFolder(".")
        else:
            if not paths or (not is_whole and paths[0] != "-" and Path(paths[0]).expanduser().is_dir()):
                is_found = True
                paths, is_whole = compose_files.find(paths[0] if paths else None, environment)
            contents = {paths[0]: self.read(paths[0])} | {
                path: self._read[path] for path in paths if path in self._read
            }
            folder = LocalFolder(_folder_of(paths[0]), in_use=in_use)
        unnamed = "the mapping" if self.is_content else "stdin"
        return Files(paths, contents, folder, is_found, is_whole, unnamed), folder.uploads

    def read(self, path: str) -> bytes:
        """Return the beginning of a file, one byte more than it may have at most.

        Raises:
            SwarmletError: ``SWL-400`` when it cannot be read.
        """
        if path not in self._read:
            try:
                with open_input(path) as file:
                    self._read[path] = file.read(MOST_BYTES + 1)
            except (OSError, ValueError) as fault:
                cause = (getattr(fault, "strerror", None) or str(fault)).lower()
                detail = f"the file {path} cannot be read: {cause}"
                raise usage_error(detail, "stratoswarm deploy FILE") from None
        return self._read[path]


def _folder_of(path: str) -> str:
    """Return the folder of a file, from which its relative paths begin."""
    return "." if descriptor_of(path) is not None else os.path.dirname(os.path.expanduser(path))  # noqa: PTH111, PTH120 - a text


def _as_json(content: Mapping[str, Any]) -> bytes:
    """Return the file that a mapping stands for; paths and lengths of time become texts.

    Raises:
        SwarmletError: ``SWL-400`` for a value that no file can have.
    """
    try:
        return json.dumps(content, default=_plain, allow_nan=False).encode()
    except (TypeError, ValueError, RecursionError) as fault:
        hint = "use strings, numbers, paths, lists and mappings"
        raise usage_error(f"a value cannot be used in a deploy file: {fault}", hint) from None


def _plain(value: object) -> object:
    if isinstance(value, os.PathLike):
        return os.fsdecode(value)
    if isinstance(value, dt.timedelta):
        return (
            f"{value // dt.timedelta(milliseconds=1)}ms"
            if value.microseconds
            else f"{value.total_seconds():.0f}s"
        )
    if isinstance(value, Mapping):
        return dict(value)
    raise TypeError(f"its type is {type(value).__name__}")


# ---- manifests of Kubernetes


def _manifests(
    names: Sequence[str],
    environment: Mapping[str, str],
    read: Callable[[str], bytes],
    warn: Callable[[WarningText], None],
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
            f"the folder {empty[0]} has no manifests", "specify its subfolders instead, or omit the folder"
        )
    return files


def _in_folder(
    folder: Path, read: Callable[[str], bytes], warn: Callable[[WarningText], None]
) -> dict[str, bytes]:
    paths = sorted(path for path in folder.glob("*") if path.is_file())
    for path in paths:
        _refuse_source(path)
    contents = {str(path): read(str(path)) for path in paths if path.suffix.lower() in _ENDINGS}
    budget = Budget()
    files = {name: data for name, data in contents.items() if is_manifest(data, budget)}
    if files and (others := [name for name in contents if name not in files]):
        warn(Harmless.NO_EFFECT.note(f"skipped these files, which are not manifests: {few(others, 5)}"))
    return files


def _refuse_source(path: Path) -> None:
    if path.name in _SOURCES:
        what, command = _SOURCES[path.name]
        raise usage_error(
            f"{path} is part of {what}, which must be rendered to manifests first",
            f"{command} {shlex.quote(str(path.parent))} | stratoswarm deploy -",
        )
