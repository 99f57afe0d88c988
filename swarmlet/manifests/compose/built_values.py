"""Builds values of a deploy file that no line of the Compose file spells out. Pure."""

from __future__ import annotations

from collections.abc import Mapping

from swarmlet.manifests.document import Value
from swarmlet.manifests.values import parts_of


def build_value(where: Value, content: object) -> Value:
    """Return strings, numbers, lists and maps as a value that stands at the place of another."""
    if isinstance(content, Value):
        return content
    if isinstance(content, Mapping):
        return where._replace(content={key: build_value(where, part) for key, part in content.items()})
    if isinstance(content, list | tuple):
        return where._replace(content=[build_value(where, entry) for entry in content])
    return where._replace(
        content=str(content).lower() if isinstance(content, bool) else str(content), quoted=True
    )


def add_host_access(container: Value, **fields: object) -> Value:
    """Return the options of a container with more access to its host; by itself that loosens no sandbox."""
    host = parts_of(parts_of(container).get("host", build_value(container, {"confined": True})))
    return build_value(container, {**parts_of(container), "host": {**host, **fields}})
