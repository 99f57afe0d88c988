"""Takes values of a file apart, whatever shape they have. Pure."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from swarmlet.manifests.document import Value

#: The words of a file for true and false.
TRUTH: Final = {
    **dict.fromkeys(("true", "yes", "y", "on"), True),
    **dict.fromkeys(("false", "no", "n", "off"), False),
}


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


def truth_of(value: Value | None) -> bool | None:
    """Return whether a text means true; ``None`` if it means neither true nor false."""
    return TRUTH.get(text_of(value).lower())


def pairs_of(value: Value | None) -> Iterator[tuple[str, Value]]:
    """Yield names and values of a map, or of a list of ``NAME=VALUE``; a name alone has no value."""
    if isinstance(value, Value) and isinstance(value.content, dict):
        yield from value.content.items()
        return
    for entry in items_of(value):
        name, equals, text = text_of(entry).partition("=")
        yield name, entry._replace(content=text if equals else None, quoted=True)
