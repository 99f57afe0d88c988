"""Makes the JSON Schema of the deploy file from the types and tables of its reader.

The schema has the names, shapes and limits of fields, in their usual spelling. Faults between fields are left
to ``stratoswarm deploy --dry-run``. The descriptions are the rows of ``docs/reference/deploying.md``.
"""

from __future__ import annotations

import enum
import json
import re
from collections.abc import Mapping
from typing import Annotated, Any, Final, Union, get_args, get_origin

import msgspec

from swarmlet.manifests import body
from swarmlet.manifests.deploy_file import workloads
from swarmlet.manifests.short_forms import RESTARTS
from swarmlet.model.fleets import FleetSettings
from swarmlet.model.workload_requests import MOST_WORKLOADS, NOT_IN_FILES, SubmitRequest

Schema = dict[str, Any]

#: The heading of the manual's table for the fields of a type.
_SECTIONS: Final = {
    "SubmitRequest": "The file",
    "ContainerOptions": "How a container starts",
    "Step": "Steps before a start",
    "HealthCheck": "Health checks",
    "UpdateRequest": "Updates",
}
#: The keyword for each bound of :class:`msgspec.Meta`, by the type of the value.
_NUMBERS: Final = {"ge": "minimum", "le": "maximum", "gt": "exclusiveMinimum"}
_BOUNDS: Final = {
    "integer": _NUMBERS,
    "number": _NUMBERS,
    "string": {"min_length": "minLength", "max_length": "maxLength", "pattern": "pattern"},
    "array": {"min_length": "minItems", "max_length": "maxItems"},
    "object": {"max_length": "maxProperties"},
}
_TYPES: Final = {int: "integer", float: "number", bool: "boolean", str: "string"}
#: A value with its unit, by the ending of the field that takes the plain number.
_WITH_UNIT: Final = {
    "_s": {
        "type": "string",
        "pattern": r"^([0-9]+ms|([0-9]+ *[WDHMSwdhms][A-Za-z]* *)+)$",
        "examples": ["30s", "5m", "1h30m"],
    },
    "_mb": {"type": "string", "pattern": r"^[0-9]+(\.[0-9]+)? *[MGTmgt][Ii]?[Bb]?$", "examples": ["256m"]},
}
_TEXT: Final = {"type": "string"}
_TEXTS: Final = {"type": ["string", "array"], "items": _TEXT}
_FILE: Final = {
    "type": ["string", "object"],
    "properties": {"file": _TEXT, "content": _TEXT, "executable": {"type": "boolean"}},
    "additionalProperties": False,
}
#: Fields that a file writes otherwise than a request has them; ``None`` for those that a file lacks.
_OF_FILE: Final[Mapping[str, Mapping[str, Schema | None]]] = {
    "SubmitRequest": {
        **dict.fromkeys(NOT_IN_FILES),
        "source": _TEXT,
        "requirements": _TEXTS,
        "python_version": _TEXT,
        "files": {"type": ["object", "array", "string"], "items": _TEXT, "additionalProperties": _FILE},
    },
    "Volume": {"initial": _TEXT, "listing": None, "earlier": None, "overwrite": None},
    "Folder": {"source": None},
    "Domain": {"name": _TEXT, "path": _TEXT, "implied": None},
}


def text(manual: str) -> str:
    """Return ``docs/deploy.schema.json``; ``manual`` is the page with the tables of fields."""
    types: dict[str, Schema] = {}
    workload = _value(body.limited(SubmitRequest), types)
    top = types["SubmitRequest"]
    top["properties"]["count"] = dict(top["properties"]["replicas"])
    domains = top["properties"]["domains"]
    types["Domain"] |= {"type": ["object", "string"], "required": ["name"]}
    top["properties"]["domain"] = top["properties"]["domains"] = {"anyOf": [domains["items"], domains]}
    del top["required"]  # the kind follows from the other fields
    for name, heading in _SECTIONS.items():
        for field, meaning in _meanings(manual, heading).items():
            types[name]["properties"][field] = {**types[name]["properties"][field], "description": meaning}
    schema = {
        "$schema": "http://json-schema.org/draft-07/schema#",
        "title": "A file for stratoswarm deploy",
        "type": "object",
        "properties": {
            "app": {"type": "string", "description": "the application that the workloads belong to"},
            "together": {"type": "boolean", "description": "whether all workloads run on one node"},
            "backup": top["properties"]["backup"],
            "logs": top["properties"]["logs"],
            "fleet": _value(body.limited(FleetSettings), types)
            | {"description": "runs the whole app on each node that matches"},
            "workloads": {
                "type": "object",
                "description": "the workloads, each under its name",
                "minProperties": 1,
                "maxProperties": MOST_WORKLOADS,
                "additionalProperties": workload,
            },
        },
        "patternProperties": {"^x-": {}},
        "required": ["workloads"],
        "additionalProperties": False,
        "definitions": dict(sorted(types.items())),
    }
    return json.dumps(schema, indent=1) + "\n"


def _value(hint: Any, types: dict[str, Schema]) -> Schema:
    """Return the schema of a value, and add the structures in it to ``types``."""
    kind, rules = body.core_of(hint)
    if get_origin(kind) is tuple:
        item = get_args(kind)[0]
        schema = _bounded("array", hint) | {"items": _value(item, types)}
        if body.core_of(item)[0] is str:  # one text is a list of one, or a command
            schema["type"] = ["array", "string"]
    elif get_origin(kind) is dict:
        schema = _bounded("object", hint) | {"additionalProperties": _value(get_args(kind)[1], types)}
    elif issubclass(kind, msgspec.Struct):
        types[kind.__name__] = _struct(kind, types)
        return {"allOf": [{"$ref": f"#/definitions/{kind.__name__}"}]}
    elif issubclass(kind, enum.Enum):
        known = [member.value for member in kind]
        schema = {"enum": [*known, *(alias for alias, meant in RESTARTS.items() if meant in known)]}
    else:
        schema = _bounded(_TYPES[kind], hint)
        if kind is str:  # the reader takes 1.10 and true as the text that was typed
            schema["type"] = ["string", "number", "boolean"]
    return schema | ({"description": rules["takes"]} if "takes" in rules else {})


def _struct(kind: type[msgspec.Struct], types: dict[str, Schema]) -> Schema:
    """Return the schema of a map of fields, each under all names that a file has for it."""
    own = _OF_FILE.get(kind.__name__, {})
    properties = {name: schema for name, schema in own.items() if schema is not None}
    fields = [field for field in msgspec.structs.fields(kind) if field.encode_name not in own]
    for field in fields:
        name = field.encode_name
        properties[name] = _value(field.type, types)
        properties |= {name.removesuffix(end): unit for end, unit in _WITH_UNIT.items() if name.endswith(end)}
    required = [field.encode_name for field in fields if field.required]
    return {
        "type": ["object", "string"] if kind in workloads.SHORT else "object",
        "properties": dict(sorted(properties.items())),
        "required": [name for name in required if not name.endswith(tuple(_WITH_UNIT))],
        "additionalProperties": False,
    }


def _bounded(json_type: str, hint: Any) -> Schema:
    """Return the schema of a type with the limits of ``hint``."""
    schema: Schema = {"type": json_type}
    while get_origin(hint) in {Annotated, Union}:
        hint, *others = get_args(hint)
        for limit in (other for other in others if isinstance(other, msgspec.Meta)):
            bounds = {keyword: getattr(limit, name) for name, keyword in _BOUNDS.get(json_type, {}).items()}
            schema |= {keyword: bound for keyword, bound in bounds.items() if bound is not None}
    if "pattern" in schema:  # editors have the patterns of JavaScript
        schema["pattern"] = schema["pattern"].replace(r"\A", "^").replace(r"\Z", "$")
    return schema


def _meanings(manual: str, heading: str) -> dict[str, str]:
    """Return the last cell of each row of a section's table, by the fields that its first cell names."""
    section = manual.split(f"\n## {heading}\n")[1].partition("\n## ")[0]
    rows = (line.strip("| ").split(" | ") for line in section.splitlines() if line.startswith("| `"))
    return {
        field: re.sub(r"\[([^][]+)\]\([^)]+\)", r"\1", row[-1])
        for row in rows
        for field in re.findall(r"`([a-z_]+)[`:]", row[0])
    }
