"""Measures YAML and TOML before their values are built; aliases count as all that they repeat. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final, NamedTuple

import yaml

from swarmlet.manifests.budget import MOST_DEPTH

#: The texts and comments of TOML.
_TOML_TEXT: Final = re.compile(
    r'"""(?:\\.|[^\\])*?(?:"{3,5}|\Z)|'
    r"'''.*?(?:'{3,5}|\Z)|"
    r'"(?:\\.|[^"\\\n])*+"?|'
    r"'[^'\n]*+'?|#[^\n]*+",
    re.DOTALL,
)
#: A merge key adds a level of YAML, and none of the value.
_MOST_LEVELS: Final = 2 * MOST_DEPTH


class Size(NamedTuple):
    """The size of a text, as far as it was measured: ``line`` is the last one that was looked at."""

    values: int
    characters: int
    is_too_deep: bool
    line: int


@dataclass(slots=True)
class _Open:
    """A map or a list whose end has not come, with the counts at its beginning."""

    anchor: str | None
    is_map: bool
    values: int
    characters: int
    deepest: int
    is_at_name: bool = False


def of_yaml(events: Iterable[yaml.Event], most_values: int) -> Size:
    """Return the size of YAML; stop at the first line at which it is too deep or has too many values."""
    values = characters = 0
    anchors: dict[str | None, tuple[int, int, int]] = {}
    opened = [_Open(None, is_map=False, values=0, characters=0, deepest=0)]
    for event in events:
        holder = opened[-1]
        if isinstance(event, yaml.NodeEvent):
            holder.is_at_name = holder.is_map and not holder.is_at_name
        if isinstance(event, yaml.ScalarEvent):
            values += not holder.is_at_name
            characters += len(event.value)
            anchors[event.anchor] = 1, len(event.value), 0
        elif isinstance(event, yaml.AliasEvent):
            repeated, length, levels = anchors.get(event.anchor, (1, 0, 0))
            values, characters = values + repeated, characters + length
            holder.deepest = max(holder.deepest, len(opened) - 1 + levels)
        elif isinstance(event, yaml.CollectionStartEvent):
            is_map = isinstance(event, yaml.MappingStartEvent)
            opened.append(_Open(event.anchor, is_map, values, characters, len(opened)))
            anchors[event.anchor] = 1, 0, _MOST_LEVELS  # an alias inside its own anchor never ends
            values += 1
        elif isinstance(event, yaml.CollectionEndEvent):
            opened.pop()
            levels = holder.deepest - len(opened) + 1
            anchors[holder.anchor] = values - holder.values, characters - holder.characters, levels
            opened[-1].deepest = max(opened[-1].deepest, holder.deepest)
        if values > most_values or opened[-1].deepest > _MOST_LEVELS:
            line = event.start_mark.line + 1 if event.start_mark else 1
            return Size(values, characters, values <= most_values, line)
    return Size(values, characters, is_too_deep=False, line=1)


def of_toml(text: str) -> Size:
    """Return the least size that TOML can have, from its signs."""
    signs = _TOML_TEXT.sub("", text)
    values = max(signs.count(","), signs.count("=") + signs.count("[") - signs.count("[["), signs.count("."))
    is_too_deep = any(part.count(".") > MOST_DEPTH for part in re.split("[,=\n]", signs))
    return Size(values, len(text), is_too_deep, 1)
