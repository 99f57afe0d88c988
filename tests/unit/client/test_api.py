"""The client has a method for each route, and the command line knows none by its path."""

from __future__ import annotations

import inspect
import re
from collections.abc import Iterator
from functools import cached_property
from pathlib import Path
from typing import get_args, get_type_hints

from swarmlet.client import requests
from swarmlet.client.api import Api
from swarmlet.coordinator.api.routes import BEFORE, ROUTES
from swarmlet.model.pasted_file import EditedView, FileView, TranslationView
from swarmlet.model.people import ApiPortView
from swarmlet.model.versions import RevisionList, VersionList
from swarmlet.model.views import WorkloadList, WorkloadView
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


def methods() -> Iterator:
    for group in (name for name, value in vars(Api).items() if isinstance(value, cached_property)):
        members = inspect.getmembers(getattr(Recording(), group), inspect.ismethod)
        yield from (method for name, method in members if not name.startswith("_"))


def types_in(hint: object) -> set[type]:
    if isinstance(hint, type) and hint.__module__.startswith("swarmlet."):
        return {hint}.union(*map(types_in, get_type_hints(hint).values()))
    return set().union(*map(types_in, get_args(hint)))


def test_the_public_requests_are_all_that_the_methods_take() -> None:
    public = {name: getattr(requests, name) for name in requests.__all__}
    known = public | {
        kind.__name__: kind
        for kind in (
            WorkloadList,
            WorkloadView,
            TranslationView,
            FileView,
            EditedView,
            VersionList,
            RevisionList,
            ApiPortView,
        )
    }  # load late
    hints = (get_type_hints(method, localns=known) | {"return": None} for method in methods())
    assert {kind for taken in hints for hint in taken.values() for kind in types_in(hint)} == {
        *public.values()
    }


def test_each_route_has_a_method_which_sends_only_its_parameters() -> None:
    sent = [
        method(**dict.fromkeys(inspect.signature(method).parameters.keys() - {"query"}, "x"))
        for method in methods()
    ]
    routes = {(route.method, re.sub(r"\{\w+\}", "x", route.path)): route for route in (*ROUTES, *BEFORE)}
    assert {(method, path) for method, path, _ in sent} == routes.keys() - {
        ("GET", "/v1/stream"),
        ("GET", "/v1/workloads/x/shell"),
    }
    assert [path for method, path, query in sent if query.keys() - routes[method, path].query] == []


def test_the_command_line_has_no_route_and_the_library_no_parser() -> None:
    def files(folder: str, pattern: str) -> list[str]:
        return [
            path.name for path in (PACKAGE / folder).rglob("*.py") if re.search(pattern, path.read_text())
        ]

    assert files("cli", "/v1/") == []
    assert files("client", r"\bargparse\b") + files("manifests", r"\bargparse\b") == []
