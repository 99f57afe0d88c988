"""Writes the schemas as OpenAPI: version 2 in protobuf for kubectl 1.20, version 3 for later ones. Pure.

Each kind has a PATCH operation whose parameters tell kubectl that the server checks fields and tries changes.
The operations name no media types, so later versions of kubectl compute patches by their own types.
"""

from __future__ import annotations

import functools
from typing import Final

import msgspec

from swarmlet import __version__
from swarmlet.coordinator.kube.protocol.resources import OBJECTS, Resource
from swarmlet.coordinator.kube.protocol.schemas import schema_of
from swarmlet.coordinator.kube.protocol.status import Object

V2_TYPE: Final = "application/com.github.proto-openapi.spec.v2.v1.0+protobuf"
_KIND: Final = "x-kubernetes-group-version-kind"
_PARAMETERS: Final = ("dryRun", "fieldManager", "fieldValidation")


def _prefix(resource: Resource) -> str:
    return f"{'apis' if resource.group else 'api'}/{resource.api_version}"


def _path(resource: Resource) -> str:
    namespace = "/namespaces/{namespace}" if resource.is_namespaced else ""
    return f"/{_prefix(resource)}{namespace}/{resource.plural}/{{name}}"


def _identity(resource: Resource) -> Object:
    return {"group": resource.group, "version": resource.version, "kind": resource.kind}


def _schemas(resources: list[Resource]) -> Object:
    return {
        f"{resource.group or 'core'}.{resource.version}.{resource.kind}": {
            **schema_of(resource.kind),
            _KIND: [_identity(resource)],
        }
        for resource in resources
    }


# ---- version 3


def version_3(prefix: str) -> Object | None:
    """Return the document for a path such as ``apis/apps/v1``, or without one the list of documents."""
    if not prefix:
        return {
            "paths": {name: {"serverRelativeURL": f"/openapi/v3/{name}"} for name in map(_prefix, OBJECTS)}
        }
    resources = [resource for resource in OBJECTS if _prefix(resource) == prefix]
    parameters = [{"name": name, "in": "query", "schema": {"type": "string"}} for name in _PARAMETERS]
    operation = {"parameters": parameters, "responses": {"200": {"description": "the object"}}}
    document = {
        "openapi": "3.0.0",
        "info": {"title": "Swarmlet", "version": __version__},
        "paths": {
            _path(resource): {"patch": {**operation, _KIND: _identity(resource)}} for resource in resources
        },
        "components": {"schemas": _schemas(resources)},
    }
    return document if resources else None


# ---- version 2, with the field numbers of the messages ``openapi.v2``


@functools.cache
def version_2() -> bytes:
    """Return the ``Document``. It lacks open kinds, for whose changes kubectl 1.20 would print a warning."""
    paths = (_named(2, _path(resource), _field(8, _operation(resource))) for resource in OBJECTS)
    schemas = _schemas(list(OBJECTS)).items()
    definitions = (_named(1, name, _schema(schema)) for name, schema in schemas if "properties" in schema)
    info = _field(2, _field(1, "Swarmlet"), _field(2, __version__))
    return _field(1, "2.0") + info + _field(8, *paths) + _field(9, *definitions)


def _operation(resource: Resource) -> bytes:
    queries = (_field(3, _field(2, "query"), _field(4, name), _field(6, "string")) for name in _PARAMETERS)
    parameters = b"".join(_field(8, _field(1, _field(2, query))) for query in queries)
    return parameters + _extension(13, _KIND, _identity(resource))


def _schema(schema: Object) -> bytes:
    parts = [_field(4, schema.get("description", "")), _field(22, _field(1, schema["type"]))]
    if "additionalProperties" in schema:
        parts.append(_field(21, _field(1, _schema(schema["additionalProperties"]))))
    if "items" in schema:
        parts.append(_field(23, _field(1, _schema(schema["items"]))))
    if "properties" in schema:
        parts.append(
            _field(25, *(_named(1, name, _schema(item)) for name, item in schema["properties"].items()))
        )
    parts += (_extension(31, name, value) for name, value in schema.items() if name.startswith("x-"))
    return b"".join(parts)


def _extension(number: int, name: str, value: object) -> bytes:
    return _named(number, name, _field(2, msgspec.json.encode(value)))  # JSON is YAML


def _named(number: int, name: str, value: bytes) -> bytes:
    return _field(number, _field(1, name), _field(2, value))


def _field(number: int, *parts: bytes | str) -> bytes:
    """Return a field that has a text or a message."""
    data = b"".join(part.encode() if isinstance(part, str) else part for part in parts)
    return _varint(number << 3 | 2) + _varint(len(data)) + data


def _varint(number: int) -> bytes:
    rest = number >> 7
    return bytes([number & 0x7F | 0x80]) + _varint(rest) if rest else bytes([number])
