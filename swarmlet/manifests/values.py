"""Takes values of a file apart, whatever shape they have. Pure."""

from __future__ import annotations

from collections.abc import Iterator

from swarmlet.manifests.document import Value


def parts_of(value: Value | None) -> dict[str, Value]:
    """Return the values of a map; none of anything else."""
    return value.content if value is not None and isinstance(value.content, dict) else {}


def items_of(value: Value | None) -> list[Value]:
    """Return the values of a list; one value alone is a list of one."""
    if value is None or value.content is None:
        return []
    return value.content if isinstance(value.content, list) else [value]


def text_of(value: Value | None) -> str:
    """Return a text; an empty one for anything else."""
    return value.content if value is not None and isinstance(value.content, str) else ""


def pairs_of(value: Value | None) -> Iterator[tuple[str, Value]]:
    """Yield names and values of a map, or of a list of ``NAME=VALUE``; a name alone has no value."""
    if isinstance(value, Value) and isinstance(value.content, dict):
        yield from value.content.items()
        return
    for entry in items_of(value):
        name, equals, text = text_of(entry).partition("=")
        yield name, entry._replace(content=text if equals else None, quoted=True)
