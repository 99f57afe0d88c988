"""Describes the route table as an OpenAPI 3.1 document. Pure.

The one-file programs have no docstrings, so their schemas have no descriptions.
"""

from __future__ import annotations

import inspect
import re
from collections.abc import Iterable, Iterator
from http import HTTPStatus
from types import UnionType
from typing import Any, Final, Union, get_args, get_origin

import msgspec

from swarmlet import __version__
from swarmlet.coordinator.api.live import Live, Shell
from swarmlet.coordinator.api.routes import BEFORE, MAX_KEY, ROUTES, SAFE, Route
from swarmlet.coordinator.control import paging
from swarmlet.coordinator.control.access.roles import Role
from swarmlet.coordinator.control.contents import MOST_BYTES
from swarmlet.coordinator.control.logs.replica_text import LATEST_MS, MOST_LINES
from swarmlet.coordinator.control.workloads.streams import Upgrade
from swarmlet.coordinator.http.long_answers import MARK
from swarmlet.coordinator.http.upgrades import PROTOCOL
from swarmlet.manifests.body import limited
from swarmlet.model.responses import ErrorView

Object = dict[str, Any]

_SCHEMAS: Final = "#/components/schemas/"
_TEXT: Final = {"type": "string"}
#: Queries have further words for true and false, in small or capital letters.
_WORDS: Final = {
    "type": "string",
    "pattern": "^([01]?|[Yy][Ee][Ss]|[Nn][Oo]|[Tt][Rr][Uu][Ee]|[Ff][Aa][Ll][Ss][Ee])$",
}
_FLAG: Final = {"anyOf": [{"type": "boolean"}, _WORDS], "default": False}

_SECTION: Final = "\nAttributes:\n"
#: The name of an attribute, and its text with the further lines of it.
_ENTRY: Final = re.compile(r"^ {4}(\w+): (.*(?:\n {5,}.*)*)", re.MULTILINE)


def _number(low: int, high: int | None = None) -> Object:
    return {"type": "integer", "minimum": low} | ({} if high is None else {"maximum": high})


#: The schema and the meaning of each parameter of a query, by its name or by a path and its name.
QUERIES: Final[dict[str, tuple[Object, str]]] = {
    "about": (_TEXT, "As `people`, and only records that have this id of a node or a workload."),
    "after": (_TEXT, "The `next` of the page before."),
    "all": (_FLAG, "Also list past nodes, ended workloads, or routine records."),
    "before": (_number(1, 2**62), "List only records with a lower number."),
    "block": (_FLAG, "Refuse the node's hardware until it is allowed again."),
    "by": (_TEXT, "The coordinator that gets the vote."),
    "follow": (_FLAG, "Go on as more is written."),
    "leave-volumes": (_FLAG, "Let replicas begin elsewhere with empty volumes."),
    "limit": (_number(1, paging.MOST), "The most rows of a page; the answer then has `next`."),
    "node": (_TEXT, "The node, where several lend the folder."),
    "offset": (_number(0, MOST_BYTES), "The bytes of the file before this part."),
    "parts": (_FLAG, "Send unfinished lines at once."),
    "people": (_FLAG, "List only what users did, each with a `sentence`; the chain is not checked."),
    "port": (_number(1, 65535), "The port; by default the workload's own."),
    "previous": (_FLAG, "Read the output of an earlier run."),
    "prune": (_FLAG, "List only the objects that `deploy --prune` leaves."),
    "replica": (_number(0), "The number of one replica."),
    "since": (_number(0, LATEST_MS), "Leave out lines before this time, in Unix milliseconds."),
    "size": (_number(0, MOST_BYTES), "The bytes of the whole file."),
    "span": ({"type": "string", "enum": ["hour", "week"], "default": "hour"}, "How far to look back."),
    "tail": (_number(0, MOST_LINES), "Begin with so many last lines."),
    "verify": (_FLAG | {"default": True}, "Check the chain of all records."),
    "view": ({"type": "string", "enum": ["brief", "full"], "default": "full"}, "The fields of a row."),
    "wait": (
        {"type": "string", "enum": ["started", "ended"]},
        "Answer once the workload is no longer starting, or has ended; after half a second in any case.",
    ),
    "watch": (_TEXT, 'The topics for server-sent events, as `[{"id": 1, "topic": "nodes"}]`.'),
    "where": (_TEXT, "Constraints with commas between them, as `room==lab`."),
    "work": (_FLAG, "Also list deployments, restarts and failures of workloads."),
    "/v1/audit limit": (_number(1, paging.MOST_RECORDS), "The most records of a page."),
    "/v1/events after": (_number(0, 2**62), "The number of the last known event."),
    "/v1/events limit": (_number(1, paging.MOST_RECORDS), "The most events; without `after` the newest."),
}
_REQUIRED: Final = frozenset({"size"})

#: The same for the parameters of paths.
_PARAMETERS: Final[dict[str, tuple[Object, str]]] = {
    "digest": (_TEXT | {"pattern": "^[0-9a-f]{64}$"}, "The SHA-256 of the file."),
    "id": (_TEXT, "The id."),
    "jti": (_TEXT, "The id of the token, or its beginning."),
    "name": (_TEXT, "The name."),
    "other": (_TEXT, "The name or the id of the other node."),
    "ref": (_TEXT, "A name, an id, or the beginning of an id."),
    "replica": (_number(0), "The number of the replica."),
    "workload": (_TEXT, "The name under which the volume is kept."),
}

#: The statuses of errors, each with its name in the document and its meaning.
ERRORS: Final = {
    HTTPStatus.BAD_REQUEST: ("BadRequest", "The request is malformed, or asks for what cannot be."),
    HTTPStatus.UNAUTHORIZED: ("Unauthorized", "The token is missing, wrong or expired."),
    HTTPStatus.FORBIDDEN: ("Forbidden", "The sender may not do that, or the cluster refuses it."),
    HTTPStatus.NOT_FOUND: ("NotFound", "There is no such thing."),
    HTTPStatus.CONFLICT: ("Conflict", "The state of a workload or a node does not allow that."),
    HTTPStatus.REQUEST_ENTITY_TOO_LARGE: ("TooLarge", "The body is too large."),
    HTTPStatus.TOO_MANY_REQUESTS: ("TooMany", "There were too many wrong tokens, or are too many watches."),
    HTTPStatus.INTERNAL_SERVER_ERROR: ("Fault", "The coordinator has a fault."),
    HTTPStatus.SERVICE_UNAVAILABLE: ("Unavailable", "A node, the leader or the disk is not available."),
}

_KEY: Final = {
    "name": "Idempotency-Key",
    "in": "header",
    "required": True,
    "description": "A random text for each change. A repeat with the same key changes nothing more.",
    "schema": {"type": "string", "minLength": 1, "maxLength": MAX_KEY, "pattern": "^[!-~]([ -~]*[!-~])?$"},
}
_BEARER: Final = {
    "type": "http",
    "scheme": "bearer",
    "description": "The access token of a person or a robot. The admin socket needs none.",
}
#: The answers that are no JSON, by their statuses.
_STREAMS: Final[dict[object, dict[str, Object]]] = {
    bytes: {
        "200": {
            "description": "Data as it arrives.",
            "headers": {MARK: {"description": "Precedes an error at the end of the data.", "schema": _TEXT}},
            "content": {"text/plain": {"schema": _TEXT}},
        }
    },
    Upgrade: {"101": {"description": f"The connection carries bytes from now on (`{PROTOCOL}`)."}},
    Shell: {"101": {"description": "A WebSocket whose binary messages are those of a terminal."}},
    Live: {
        "101": {"description": "A WebSocket, over which the client names topics and gets their changes."},
        "200": {"description": "Server-sent events, with `watch`.", "content": {"text/event-stream": {}}},
    },
}


def document() -> Object:
    """Return the OpenAPI document of the admin API."""
    routes = (*ROUTES, *BEFORE)
    answers = [ErrorView, *(kind for route in routes for kind in _answer_types(route))]
    schemas, components = msgspec.json.schema_components(answers, ref_template=_SCHEMAS + "{name}")
    describe(components, answers)
    by_answer = dict(zip(answers, schemas, strict=True))
    bodies = [route.body for route in routes if route.body is not None and route.body is not bytes]
    by_body, inputs = _request_schemas(bodies, components)
    paths: dict[str, Object] = {}
    for route in routes:
        paths.setdefault(route.path, {})[route.method.lower()] = _operation(route, by_body, by_answer)
    errors = {name: {"description": text, **_json(by_answer[ErrorView])} for name, text in ERRORS.values()}
    whole = {
        "openapi": "3.1.0",
        "info": {"title": "Swarmlet admin API", "version": __version__},
        "security": [{"bearer": []}],
        "paths": paths,
        "components": {
            "schemas": dict(sorted((components | inputs).items())),
            "responses": errors,
            "parameters": {"IdempotencyKey": _KEY},
            "securitySchemes": {"bearer": _BEARER},
        },
    }
    # The copy shares nothing with the tables above.
    return msgspec.json.decode(msgspec.json.encode(whole), type=Object)


def _answer_types(route: Route) -> tuple[Any, ...]:
    """Return the types of a route's answers in JSON."""
    if route.response in _STREAMS:
        return ()
    return get_args(route.response) if get_origin(route.response) in {Union, UnionType} else (route.response,)


def _json(schema: Object) -> Object:
    return {"content": {"application/json": {"schema": schema}}}


def _operation(route: Route, by_body: dict[type, Object], by_answer: dict[Any, Object]) -> Object:
    operation: Object = {
        "operationId": re.sub(r"\W+", "_", f"{route.method.lower()}{route.path.removeprefix('/v1')}").strip(
            "_"
        ),
        "tags": [route.tag],
        "summary": route.summary,
        "description": _rights(route),
        "parameters": list(_parameters(route)),
    }
    if route.role is Role.NONE:
        operation["security"] = []
    if route.body is bytes:
        operation["requestBody"] = {"content": {"application/octet-stream": {}}}
    elif route.body is not None:
        is_required = any(field.required for field in msgspec.structs.fields(route.body))
        operation["requestBody"] = {"required": is_required, **_json(by_body[route.body])}
    errors = {
        str(status.value): {"$ref": f"#/components/responses/{name}"}
        for status, (name, _) in ERRORS.items()
        if route.body is not None or status is not HTTPStatus.REQUEST_ENTITY_TOO_LARGE
    }
    return operation | {"responses": _success(route, by_answer) | errors}


def _rights(route: Route) -> str:
    if route.role is Role.NONE:
        return "Needs no token."
    needs = f"Needs the role {route.role.name.lower()}{' with the right to exec' if route.exec else ''}."
    return f"{needs} Users of a part of the cluster may use it too." if route.part else needs


def _parameters(route: Route) -> Iterator[Object]:
    for name in re.findall(r"\{(\w+)\}", route.path):
        schema, text = _PARAMETERS[name]
        yield {"name": name, "in": "path", "required": True, "description": text, "schema": schema}
    for name in route.query:
        schema, text = QUERIES.get(f"{route.path} {name}") or QUERIES[name]
        yield {
            "name": name,
            "in": "query",
            "required": name in _REQUIRED,
            "description": text,
            "schema": schema,
        }
    if route.method not in SAFE:
        yield {"$ref": "#/components/parameters/IdempotencyKey"}


def _success(route: Route, by_answer: dict[Any, Object]) -> dict[str, Object]:
    first, *others = [by_answer[kind] for kind in _answer_types(route)] or [{}]
    answer = {"description": "Done.", **_json({"anyOf": [first, *others]} if others else first)}
    return _STREAMS.get(route.response, {"200": answer})


def _request_schemas(bodies: list[Any], answers: Object) -> tuple[dict[type, Object], Object]:
    """Return the schema of each body, and the schemas of their parts by name, with the limits of requests.

    A part that answers have too, without limits, gets ``Input`` behind its name.
    """
    template = _SCHEMAS + "{name}"
    schemas, parts = msgspec.json.schema_components([limited(body) for body in bodies], ref_template=template)
    _, plain = msgspec.json.schema_components(bodies, ref_template=template)
    describe(plain, bodies)
    for name, part in parts.items():
        # The types with limits have neither the defaults nor the descriptions of the real ones.
        part.update(_description(plain[name]))
        for field, schema in part.get("properties", {}).items():
            real = plain[name]["properties"][field]
            schema.update(_description(real))
            schema.pop("default", None)
            if isinstance(default := real.get("default"), bool | int | float):
                schema["default"] = default
    names = {
        name: f"{name}Input" if name in answers and "enum" not in parts[name] else name for name in parts
    }
    renamed = {names[name]: _portable(part, names) for name, part in parts.items()}
    return {body: _portable(schema, names) for body, schema in zip(bodies, schemas, strict=True)}, renamed


def _description(schema: Object) -> Object:
    return {key: schema[key] for key in schema.keys() & {"description"}}


def _portable(value: Any, names: dict[str, str]) -> Any:
    """Return a schema that refers to parts by their new ``names``, with patterns in ECMAScript's syntax."""
    if isinstance(value, list):
        return [_portable(item, names) for item in value]
    if not isinstance(value, dict):
        return value
    schema = {key: _portable(item, names) for key, item in value.items()}
    if isinstance(schema.get("$ref"), str):
        schema["$ref"] = _SCHEMAS + names[schema["$ref"].removeprefix(_SCHEMAS)]
    if isinstance(schema.get("pattern"), str):
        schema["pattern"] = schema["pattern"].replace(r"\A", "^").replace(r"\Z", "$").replace(r"\0", r"\x00")
    return schema


# ---- descriptions from docstrings


def describe(schemas: dict[str, Any], types: Iterable[Any]) -> None:
    """Move the text of each attribute to its field, in the named schemas that msgspec made of ``types``."""
    structs = _structs(types)
    # Only msgspec knows the names that it gives to generic types, and to two types of one name.
    references, _ = msgspec.json.schema_components(structs, ref_template="{name}")
    for struct, reference in zip(structs, references, strict=True):
        properties = schemas[reference["$ref"]].get("properties", {})
        texts = _attributes(get_origin(struct) or struct)
        for field in msgspec.structs.fields(struct):
            if field.name in texts and field.encode_name in properties:
                properties[field.encode_name]["description"] = texts[field.name]
    for schema in schemas.values():
        if "description" in schema:
            schema["description"] = _markdown(inspect.cleandoc(schema["description"]).partition(_SECTION)[0])


def _structs(types: Iterable[Any]) -> list[Any]:
    """Return the structs among ``types`` and in their fields, at any depth."""
    found: list[Any] = []
    waiting = list(types)
    while waiting:
        hint = waiting.pop()
        kind = get_origin(hint) or hint
        if not (isinstance(kind, type) and issubclass(kind, msgspec.Struct)):
            waiting += get_args(hint)
        elif hint not in found:
            found.append(hint)
            waiting += (field.type for field in msgspec.structs.fields(hint))
    return found


def _attributes(kind: type) -> dict[str, str]:
    """Return the text of each attribute that a class or one of its bases describes."""
    sections = (inspect.cleandoc(base.__doc__ or "").partition(_SECTION)[2] for base in kind.__mro__[::-1])
    return {name: _markdown(text) for section in sections for name, text in _ENTRY.findall(section)}


def _markdown(text: str) -> str:
    """Return the text of a docstring as Markdown, with one line for each paragraph."""
    paragraphs = re.sub(r"``|:\w+:`", "`", text).strip().split("\n\n")
    return "\n\n".join(" ".join(paragraph.split()) for paragraph in paragraphs)
