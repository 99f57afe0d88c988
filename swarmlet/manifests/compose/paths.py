"""Makes the paths in a part of a Compose file relative to the project's folder. Pure."""

from __future__ import annotations

import posixpath
from collections.abc import Mapping
from typing import Final

from swarmlet.manifests.document import Value
from swarmlet.manifests.values import items_of, parts_of, text_of

#: What a context of a build begins with that is on another machine, or another image.
_ELSEWHERE: Final = ("http://", "https://", "git@", "ssh://", "docker-image://", "service:", "oci-layout://")


def join(folder: str, path: str) -> str:
    """Return a path that is relative to ``folder``, relative to what ``folder`` is relative to."""
    return path if path.startswith(("/", "~")) else posixpath.normpath(posixpath.join(folder, path))


def move_service(keys: Mapping[str, Value], folder: str) -> dict[str, Value]:
    """Return the keys of a service whose paths were relative to ``folder``."""
    moved = dict(keys)
    if "env_file" in keys:
        files = [_moved_part(entry, "path", folder) for entry in items_of(keys["env_file"])]
        moved["env_file"] = keys["env_file"]._replace(content=files)
    if "volumes" in keys:
        volumes = [_moved_volume(entry, folder) for entry in items_of(keys["volumes"])]
        moved["volumes"] = keys["volumes"]._replace(content=volumes)
    if "build" in keys and keys["build"].content is not None:
        build = keys["build"]
        parts = {"context": build._replace(content="."), **parts_of(build)}
        moved["build"] = _moved_part(
            build._replace(content=parts) if parts_of(build) else build, "context", folder
        )
    return moved


def move_file(resource: Value, folder: str) -> Value:
    """Return a config or a secret whose ``file`` was relative to ``folder``."""
    return _moved_part(resource, "file", folder) if "file" in parts_of(resource) else resource


def _moved_part(value: Value, name: str, folder: str) -> Value:
    """Return a value whose path is its text, or its part ``name``."""
    parts = parts_of(value)
    if parts:
        return (
            value._replace(content={**parts, name: _moved_part(parts[name], "", folder)})
            if name in parts
            else value
        )
    text = text_of(value)
    return value if not text or text.startswith(_ELSEWHERE) else value._replace(content=_dotted(folder, text))


def _moved_volume(value: Value, folder: str) -> Value:
    parts = parts_of(value)
    if parts:
        is_path = text_of(parts.get("type")) == "bind" or text_of(parts.get("source")).startswith(".")
        return _moved_part(value, "source", folder) if is_path else value
    source, colon, rest = text_of(value).partition(":")
    return value._replace(content=_dotted(folder, source) + colon + rest) if source.startswith(".") else value


def _dotted(folder: str, path: str) -> str:
    """Return a joined path that cannot be taken for a name."""
    joined = join(folder, path)
    return joined if joined.startswith(("/", ".", "~")) else f"./{joined}"
