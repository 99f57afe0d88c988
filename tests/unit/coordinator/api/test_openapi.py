"""The OpenAPI document describes every route, and answers fit it."""

from __future__ import annotations

import functools
import inspect
import re
import typing
from typing import Any

import msgspec
import pytest
from jsonschema import Draft202012Validator

from swarmlet.coordinator.api.handlers import Operation
from swarmlet.coordinator.api.openapi import ERRORS, QUERIES, describe, document
from swarmlet.coordinator.api.routes import BEFORE, ROUTES
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.listing import Listing
from swarmlet.coordinator.http.answers import status_of
from swarmlet.coordinator.http.call import Nothing
from swarmlet.errors import CATALOGUE, error
from tests.unit.coordinator.api.test_api import WORK, api

EVERY = (*ROUTES, *BEFORE)
described = functools.cache(document)


def validator(schema: dict[str, Any]) -> Any:
    return Draft202012Validator({**schema, "components": described()["components"]})


def answer_schema(path: str, status: int) -> Any:
    answer = described()["paths"][path]["get"]["responses"][str(status)]
    if "$ref" in answer:
        answer = described()["components"]["responses"][answer["$ref"].rpartition("/")[2]]
    return answer["content"].get("application/json", {}).get("schema")


def test_every_route_is_described_once() -> None:
    paths = described()["paths"]
    operations = {(method.upper(), path): paths[path][method] for path in paths for method in paths[path]}
    assert operations.keys() == {(route.method, route.path) for route in EVERY}
    assert len({one["operationId"] for one in operations.values()}) == len(EVERY)
    for route in EVERY:
        operation = operations[route.method, route.path]
        names = {one.get("name") or one["$ref"].rpartition("/")[2] for one in operation["parameters"]}
        key = [] if route.method == "GET" else ["IdempotencyKey"]
        assert names == {*re.findall(r"\{(\w+)\}", route.path), *route.query, *key}, route
        assert operation["summary"], route
    assert {name.split()[-1] for name in QUERIES} == {name for route in EVERY for name in route.query}


def test_every_reference_leads_somewhere_and_every_error_has_its_status() -> None:
    components = described()["components"]
    for section, name in re.findall(r"'#/components/(\w+)/([^']+)'", repr(described())):
        assert name in components[section]
    for section in components.values():
        assert all(re.fullmatch(r"[\w.-]+", name) for name in section)
    assert {status_of(error(code)) for code in CATALOGUE} <= ERRORS.keys()


def test_fields_of_requests_and_answers_have_the_texts_of_their_attributes() -> None:
    schemas = described()["components"]["schemas"]
    for name in ("SubmitRequest", "WorkloadSpec"):  # both inherit the field, whose text has two lines
        text = schemas[name]["properties"]["user"]["description"]
        assert re.fullmatch(r"The user of a container, as `UID` .* Nodes whose .* root\.", text)
    assert not re.search(r"Attributes:|``|:class:", repr(schemas))


def test_a_type_without_a_docstring_keeps_its_schema() -> None:
    types = [msgspec.defstruct("Packed", [("name", str)])]
    _, schemas = msgspec.json.schema_components(types)
    describe(schemas, types)
    assert schemas == msgspec.json.schema_components(types)[1]


def test_an_operation_takes_the_path_and_the_body_of_its_row() -> None:
    for route in (one for one in EVERY if isinstance(one.handler, Operation)):
        function, field = route.handler.loaded(), route.handler.field
        body = typing.get_type_hints(route.body)[field] if field else route.body
        given = [Context, *[str] * route.path.count("{"), *([] if body in {None, Nothing} else [body])]
        taken = typing.get_type_hints(function)
        for name, kind in inspect.signature(function).bind(*given).arguments.items():
            origins = [typing.get_origin(one) or one for one in (kind, taken[name])]
            assert taken[name] in {kind, kind | None} or issubclass(*origins), route
        assert not route.query, route


def test_a_row_names_the_type_that_its_handler_returns() -> None:
    for route in EVERY:
        function = route.handler.loaded() if isinstance(route.handler, Operation) else route.handler
        returned = typing.get_type_hints(function)["return"]
        if typing.get_origin(returned) is not Listing and route.path != "/v1/openapi.json":
            is_text = typing.get_args(returned)[:1] == (bytes,)
            assert route.response == (bytes if is_text else returned), route


@pytest.mark.parametrize(
    ("fields", "fits"),
    [
        ({}, True),
        ({"user": "ana"}, True),
        ({"user": "a b"}, False),
        ({"replicas": 0}, False),
        ({"x": 1}, False),
    ],
    ids=str,
)
def test_the_schema_of_a_request_has_its_limits(fields, fits) -> None:
    body = described()["paths"]["/v1/workloads"]["post"]["requestBody"]["content"]["application/json"]
    assert validator(body["schema"]).is_valid(WORK | fields) is fits


async def test_the_answers_of_a_small_cluster_fit_their_schemas(tmp_path) -> None:
    async with api(tmp_path) as client:
        await client.parts.join("pi")
        await client.ask("POST", "/v1/workloads", WORK | {"mode": "service", "env": {"A": "b"}})
        await client.ask("PUT", "/v1/secrets/key", {"value": "YQ=="})
        await client.ask("POST", "/v1/users", {"name": "ana", "kind": "person", "role": "viewer"})
        await client.parts.until(lambda: client.parts.cluster.assignments)
        assert await client.ask("GET", "/v1/openapi.json") == (200, described())
        fitting = 0
        for route in (route for route in ROUTES if route.method == "GET"):
            name = {"nodes": "pi", "tokens": "aa", "content": "0" * 64}.get(route.path.split("/")[2], "work")
            for query in ("", "?view=brief&limit=1") if "view" in route.query else ("",):
                status, answer = await client.ask("GET", re.sub(r"\{\w+\}", name, route.path) + query)
                assert status != 500, (route.path, answer)
                if (schema := answer_schema(route.path, status)) is not None:
                    validator(schema).validate(answer)
                    fitting += status == 200
        assert fitting >= 30
