"""Reads the object and the verb of a request from its path and method. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple

from swarmlet.coordinator.kube.protocol.resources import BY_PATH, Resource

_ON_OBJECT: Final = {"GET": "get", "POST": "create", "PUT": "update", "PATCH": "patch", "DELETE": "delete"}
_ON_COLLECTION: Final = {"GET": "list", "POST": "create", "DELETE": "deletecollection"}


class Target(NamedTuple):
    """The objects that a path names; an empty text stands for all."""

    resource: Resource
    namespace: str = ""
    name: str = ""
    subresource: str = ""

    def verb(self, method: str, *, watches: bool = False) -> str:
        """Return the verb of a request; the method itself if it has none."""
        if watches and method == "GET" and not self.subresource:
            return "watch"
        return (_ON_OBJECT if self.name else _ON_COLLECTION).get(method, method)


def target_of(segments: Sequence[str]) -> Target | None:
    """Return the objects that the segments of a path name; ``None`` for any other path."""
    match segments:
        case ["api", version, *rest]:
            api_version = version
        case ["apis", group, version, *rest]:
            api_version = f"{group}/{version}"
        case _:
            return None
    namespace = ""
    match rest:
        case ["namespaces", name, plural, *_] if (api_version, plural) in BY_PATH:
            namespace, rest = name, rest[2:]
    resource = BY_PATH.get((api_version, rest[0])) if rest else None
    if resource is None or (namespace and not resource.is_namespaced):
        return None
    if resource.is_namespaced and not namespace and rest[1:]:
        return None
    return Target(resource, namespace, "".join(rest[1:2]), "/".join(rest[2:]))
