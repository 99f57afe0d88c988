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
from swarmlet.coordinator.control.contents import MOST_BYTES, Download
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
    "about": (_TEXT, "Like `people`, but only the records that mention this node or workload id."),
    "after": (_TEXT, "The `next` value of the previous page."),
    "all": (_FLAG, "Also list removed nodes, finished workloads, or routine records."),
    "before": (_number(1, 2**62), "List only records with a lower number."),
    "block": (_FLAG, "Block the node's hardware from joining until it is allowed again."),
    "by": (_TEXT, "The coordinator that takes over the vote in leader elections."),
    "follow": (_FLAG, "Keep streaming new output."),
    "leave-volumes": (_FLAG, "Allow replicas to start on other nodes with empty volumes."),
    "limit": (
        _number(1, paging.MOST),
        "The maximum number of rows per page. If there are more, the response has `next`.",
    ),
    "node": (_TEXT, "The node whose items to list, or the one to use of several that share a host folder."),
    "fleets": (_FLAG, "With false, leave out the volumes of fleets, and do not ask their devices."),
    "app": (_TEXT, "List only the workloads of this app."),
    "/v1/workloads node": (_TEXT, "List only what runs on this node, with its own services of each fleet."),
    "/v1/fleets/{name} limit": (
        _number(0, 100 * paging.MOST_RECORDS),
        "The maximum number of devices to list.",
    ),
    "state": (_TEXT, "List the devices in these states, separated by commas, or `all`."),
    "offset": (_number(0, MOST_BYTES), "The position of this chunk in the file, in bytes."),
    "parts": (_FLAG, "Send incomplete lines immediately."),
    "people": (
        _FLAG,
        "List only actions by users, each with a `sentence`. The log's hash chain is not verified.",
    ),
    "port": (_number(1, 65535), "The port to connect to. Defaults to the workload's port."),
    "previous": (_FLAG, "Read the logs of the previous run."),
    "prune": (_FLAG, "List only the objects that `deploy --prune` keeps."),
    "replica": (_number(0), "The number of one replica."),
    "since": (_number(0, LATEST_MS), "Omit lines before this time, in Unix milliseconds."),
    "size": (_number(0, MOST_BYTES), "The size of the whole file, in bytes."),
    "span": ({"type": "string", "enum": ["hour", "week"], "default": "hour"}, "How far to look back."),
    "tail": (_number(0, MOST_LINES), "Start with this many of the most recent lines."),
    "verify": (_FLAG | {"default": True}, "Verify the hash chain of all records."),
    "view": (
        {"type": "string", "enum": ["brief", "full"], "default": "full"},
        "Which fields each row includes.",
    ),
    "wait": (
        {"type": "string", "enum": ["started", "ended"]},
        "Respond once the workload has started or has finished, but after half a second at the latest.",
    ),
    "watch": (_TEXT, 'The topics for server-sent events, as `[{"id": 1, "topic": "nodes"}]`.'),
    "where": (_TEXT, "Comma-separated constraints, such as `room==lab`."),
    "work": (_FLAG, "Also list deployments, restarts and failures of workloads."),
    "/v1/audit limit": (_number(1, paging.MOST_RECORDS), "The maximum number of records per page."),
    "/v1/events after": (_number(0, 2**62), "List only events with a higher number."),
    "/v1/events limit": (
        _number(1, paging.MOST_RECORDS),
        "The maximum number of events. Without `after`, the newest events are returned.",
    ),
}
_REQUIRED: Final = frozenset({"size"})

#: The same for the parameters of paths.
_PARAMETERS: Final[dict[str, tuple[Object, str]]] = {
    "digest": (_TEXT | {"pattern": "^[0-9a-f]{64}$"}, "The SHA-256 of the file."),
    "id": (_TEXT, "The id."),
    "jti": (_TEXT, "The token's id, or a prefix of the id."),
    "name": (_TEXT, "The name."),
    "other": (_TEXT, "The name or the id of the other node."),
    "ref": (_TEXT, "A name, an id, or a prefix of an id."),
    "replica": (_number(0), "The number of the replica."),
    "workload": (_TEXT, "The name of the workload that the volume is stored under."),
}

#: The statuses of errors, each with its name in the document and its meaning.
ERRORS: Final = {
    HTTPStatus.BAD_REQUEST: ("BadRequest", "The request is malformed or invalid."),
    HTTPStatus.UNAUTHORIZED: ("Unauthorized", "The token is missing, wrong or expired."),
    HTTPStatus.FORBIDDEN: ("Forbidden", "The caller lacks permission, or the cluster refuses the request."),
    HTTPStatus.NOT_FOUND: ("NotFound", "The resource does not exist."),
    HTTPStatus.CONFLICT: (
        "Conflict",
        "The request conflicts with the current state of a workload or a node.",
    ),
    HTTPStatus.REQUEST_ENTITY_TOO_LARGE: ("TooLarge", "The body is too large."),
    HTTPStatus.TOO_MANY_REQUESTS: (
        "TooMany",
        "Too many invalid tokens were sent, or too many watches are open.",
    ),
    HTTPStatus.INTERNAL_SERVER_ERROR: ("Fault", "An internal error occurred in the coordinator."),
    HTTPStatus.SERVICE_UNAVAILABLE: ("Unavailable", "A node, the leader or the disk is not available."),
}

_KEY: Final = {
    "name": "Idempotency-Key",
    "in": "header",
    "required": True,
    "description": "A random string for each change. A retry with the same key does not repeat the change.",
    "schema": {"type": "string", "minLength": 1, "maxLength": MAX_KEY, "pattern": "^[!-~]([ -~]*[!-~])?$"},
}
_BEARER: Final = {
    "type": "http",
    "scheme": "bearer",
    "description": "The access token of a user or a robot account. Not needed on the admin socket.",
}
#: The answers that are no JSON, by their statuses.
_STREAMS: Final[dict[object, dict[str, Object]]] = {
    bytes: {
        "200": {
            "description": "Data as it arrives.",
            "headers": {
                MARK: {
                    "description": "A marker that precedes the error if the stream fails.",
                    "schema": _TEXT,
                }
            },
            "content": {"text/plain": {"schema": _TEXT}},
        }
    },
    Download: {
        "200": {
            "description": "The file. After a failure the connection closes before `Content-Length` bytes.",
            "content": {"application/x-tar": {}},
        }
    },
    Upgrade: {"101": {"description": f"The connection switches to a raw byte stream (`{PROTOCOL}`)."}},
    Shell: {"101": {"description": "A WebSocket whose binary messages carry terminal input and output."}},
    Live: {
        "101": {
            "description": "A WebSocket on which the client subscribes to topics and receives their changes."
        },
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
    return f"{needs} Restricted users may also call this endpoint." if route.part else needs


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
