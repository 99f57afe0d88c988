"""The client has a method for each route, and the command line knows none by its path."""

from __future__ import annotations

import inspect
import re
from functools import cached_property
from pathlib import Path

from swarmlet.client.api import Api
from swarmlet.coordinator.api.routes import BEFORE, ROUTES
from tests.fakes.api import FakeApi

PACKAGE = Path(__file__).parents[3] / "swarmlet"


class Recording(FakeApi):
    """Returns the method, the path and the parameters that it would send."""

    def get(self, _kind, path, **query):
        return "GET", path, query

    def change(self, _kind, method, path, _body=None, **query):
        return method, path, query

    def send(self, _kind, path, _data, _length, **query):
        return "PUT", path, query

    def stream(self, path, body=None, /, **query):
        return "GET" if body is None else "POST", path, query

    join = stream


def test_each_route_has_a_method_which_sends_only_its_parameters() -> None:
    api, sent = Recording(), []
    for group in (name for name, value in vars(Api).items() if isinstance(value, cached_property)):
        for name, method in inspect.getmembers(getattr(api, group), inspect.ismethod):
            if not name.startswith("_"):
                names = inspect.signature(method).parameters.keys() - {"query"}
                sent.append(method(**dict.fromkeys(names, "x")))
    routes = {(route.method, re.sub(r"\{\w+\}", "x", route.path)): route for route in (*ROUTES, *BEFORE)}
    assert {(method, path) for method, path, _ in sent} == routes.keys() - {("GET", "/v1/stream")}
    assert [path for method, path, query in sent if query.keys() - routes[method, path].query] == []


def test_the_command_line_has_no_route_and_the_library_no_parser() -> None:
    def files(folder: str, pattern: str) -> list[str]:
        return [
            path.name for path in (PACKAGE / folder).rglob("*.py") if re.search(pattern, path.read_text())
        ]

    assert files("cli", "/v1/") == []
    assert files("client", r"\bargparse\b") + files("manifests", r"\bargparse\b") == []
