"""Describes JSON schemas and their fields by the docstrings of their types. Pure.

The one-file programs have no docstrings, so their schemas have no descriptions.
"""

from __future__ import annotations

import inspect
import re
from collections.abc import Iterable
from typing import Any, Final, get_args, get_origin

import msgspec

_SECTION: Final = "\nAttributes:\n"
#: The name of an attribute, and its text with the further lines of it.
_ENTRY: Final = re.compile(r"^ {4}(\w+): (.*(?:\n {5,}.*)*)", re.MULTILINE)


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
