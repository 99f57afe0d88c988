"""Prints the routes and the fields of all answers of the version that runs this file, as JSON.

An answer is a view, or what the handler of a route returns. Each field has its types in JSON, and ``always``
if no value lets it go missing. The file runs with released versions too, so it imports nothing of the tests.
"""

from __future__ import annotations

import contextlib
import importlib
import json
import typing
from collections.abc import Iterator
from pathlib import Path

import msgspec
from msgspec import inspect

import swarmlet
from swarmlet.coordinator.api.routes import ROUTES
from swarmlet.model.views import View

_JSON = {
    "Int": "number",
    "Float": "number",
    "Bool": "boolean",
    "None": "null",
    "Str": "text",
    "Bytes": "text",
}


def _facts(kind: inspect.Type, path: str, within: tuple[type, ...] = ()) -> Iterator[tuple[str, str]]:
    if isinstance(kind, inspect.Metadata):
        yield from _facts(kind.type, path, within)
    elif isinstance(kind, inspect.UnionType):
        for one in kind.types:
            yield from _facts(one, path, within)
    elif isinstance(kind, inspect.StructType) and kind.cls not in within:
        yield path, "list" if kind.array_like else "object"
        omits = kind.cls.__struct_config__.omit_defaults
        for field, own in zip(kind.fields, msgspec.structs.fields(kind.cls), strict=True):
            place = f"{path}.{field.encode_name}"
            if field.required or not (omits or own.default is msgspec.UNSET):
                yield place, "always"
            yield from _facts(field.type, place, (*within, kind.cls))
    elif isinstance(kind, inspect.CollectionType):
        yield path, "list"
        yield from _facts(kind.item_type, f"{path}[]", within)
    elif isinstance(kind, inspect.DictType):
        yield path, "object"
        yield from _facts(kind.value_type, f"{path}.*", within)
    elif isinstance(kind, inspect.EnumType):
        yield from ((path, f"may be {member.value}") for member in kind.cls)
    else:
        name = type(kind).__name__.removesuffix("Type")
        yield path, _JSON.get(name, name)


def _views(base: type) -> Iterator[type]:
    for view in base.__subclasses__():
        yield view
        yield from _views(view)


def main() -> None:
    """Print the facts by path."""
    package = Path(swarmlet.__file__).parent
    for file in package.rglob("*.py"):
        if "(View," in file.read_text():
            importlib.import_module(".".join(file.relative_to(package.parent).with_suffix("").parts))
    answers: dict[str, object] = {view.__name__: view for view in _views(View)}
    facts: dict[str, list[str]] = {}
    for route in ROUTES:
        name = f"{route.method} {route.path}"
        facts[name] = ["route", *(f"takes {parameter}" for parameter in route.query)]
        function = route.handler.loaded() if hasattr(route.handler, "loaded") else route.handler
        with contextlib.suppress(NameError, TypeError):
            result = typing.get_type_hints(function).get("return")
            if (
                isinstance(result, type)
                and issubclass(result, msgspec.Struct)
                and not issubclass(result, View)
            ):
                answers[name] = result
    for name, answer in answers.items():
        for path, fact in _facts(inspect.type_info(answer), name):
            facts.setdefault(path, []).append(fact)
    print(json.dumps(facts))


if __name__ == "__main__":
    main()
