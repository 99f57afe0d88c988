"""Rewrites the parts of a YAML or JSON text whose data changes, and keeps every other byte. Pure.

The result is only a proposal: an anchor can carry a change to other places. The caller reads it again.
"""

from __future__ import annotations

import json
import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Final, NamedTuple, TypeAlias

import yaml

from swarmlet.manifests.document import Value

Data: TypeAlias = "str | list[Data] | dict[str, Data] | None"

_LOADER: Final[Any] = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
#: The words that some reader of YAML does not take for strings.
_KEYWORDS: Final = frozenset({"null", "true", "false", "yes", "no", "on", "off", "y", "n"})
_STEP: Final = "  "


class Bare(str):
    """A value without quotation marks, such as a number."""

    __slots__ = ()


def data_of(value: Value) -> Data:
    """Return a value without its lines and paths."""
    content = value.content
    if isinstance(content, dict):
        return {key: data_of(entry) for key, entry in content.items()}
    if isinstance(content, list):
        return [*map(data_of, content)]
    return content if content is None or value.quoted else Bare(content)


@dataclass
class _Node:
    """The place of a value in the text. The ``parts`` of a mapping are its keys and values in turn."""

    event: Any
    start: int
    end: int
    parts: list[_Node] = field(default_factory=list)

    @property
    def is_block(self) -> bool:
        return isinstance(self.event, yaml.CollectionStartEvent) and not self.event.flow_style


class _Place(NamedTuple):
    """Where a value stands: behind the colon of a key in some column, in a flow collection or not."""

    colon: int
    column: int
    in_flow: bool


class _Splice(NamedTuple):
    start: int
    end: int
    text: str = ""


def patched(text: str, old: Data, new: Data) -> str | None:
    """Return a text with the data ``old``, changed to have ``new``; ``None`` if it is no single mapping."""
    body = text.removeprefix("\ufeff")
    patch = _Patch(body)
    root = patch.root()
    if root is None or not (isinstance(old, dict) and isinstance(new, dict)):
        return None
    parts, at = [text[: len(text) - len(body)]], 0
    for splice in sorted(patch.of_mapping(root, old, new), key=lambda one: one[:2]):
        parts += (body[at : splice.start], splice.text)
        at = max(at, splice.end)
    return "".join((*parts, body[at:]))


class _Patch:
    """Finds the splices for one text."""

    def __init__(self, text: str) -> None:
        self._text = text
        self._newline = "\r\n" if "\r\n" in text else "\n"
        self._is_json = _is_json(text)
        #: The new data of the anchors that change.
        self._anchors: dict[str, Data] = {}

    def root(self) -> _Node | None:
        """Return the only document, if it is a mapping."""
        text, stack = self._text, [_Node(None, 0, 0)]
        if self._is_json:  # YAML has neither its tabs nor its surrogates; the length stays
            text = re.sub(r"\\u[dD]", r"\\u0", text.replace("\t", " "))
        try:
            events: Iterator[Any] = yaml.parse(text, Loader=_LOADER)
            for event in events:
                start, end = event.start_mark.index, event.end_mark.index
                if isinstance(event, yaml.NodeEvent):
                    node = _Node(event, start, end)
                    stack[-1].parts.append(node)
                    stack += [node] if isinstance(event, yaml.CollectionStartEvent) else []
                elif isinstance(event, yaml.CollectionEndEvent):
                    node = stack.pop()
                    node.end = node.parts[-1].end if node.is_block else end
        except yaml.YAMLError:
            return None
        documents = stack[0].parts
        is_one = len(documents) == 1 and isinstance(documents[0].event, yaml.MappingStartEvent)
        return documents[0] if is_one else None

    # ---- values

    def _of_value(self, node: _Node, old: Data, new: Data, place: _Place) -> Iterator[_Splice]:
        event = node.event
        if isinstance(event, yaml.AliasEvent):
            yield from self._of_alias(node, old, new)
            return
        if event.anchor:
            self._anchors[event.anchor] = new
        if node.is_block and not new:
            yield _Splice(place.colon, place.colon, f" {self._flow(new)}")
        if isinstance(old, dict) and isinstance(new, dict):
            yield from self.of_mapping(node, old, new)
        elif isinstance(old, list) and isinstance(new, list):
            yield from self._of_list(node, old, new)
        elif isinstance(new, list) and new[:1] == [old]:
            yield from self._as_list(node, new[1:], place)
        elif node.is_block:
            yield _Splice(self._line_start(self._first(node)), self._line_end(node.end))
        else:
            is_quoted = getattr(event, "style", None) in {'"', "'"} and type(new) is str
            written = self._quoted(str(new), event.style) if is_quoted else self._flow(new)
            before = f"&{event.anchor} " if event.anchor else " " * (node.start == node.end)
            line_end = self._newline if self._text[node.end - 1] == "\n" else ""  # of a block scalar
            yield _Splice(node.start, node.end, f"{before}{written}{line_end}")

    def _of_alias(self, node: _Node, old: Data, new: Data) -> Iterator[_Splice]:
        """Yield what gives one use of an anchor other data; a mapping goes on merging the anchor."""
        anchor = node.event.anchor
        old = self._anchors.get(anchor, old)
        if old == new:
            return
        written = self._flow(new)
        if isinstance(old, dict) and isinstance(new, dict) and old.keys() <= new.keys():
            own = (self._pair(key, value) for key, value in new.items() if old.get(key, ()) != value)
            written = f"{{<<: *{anchor}, {', '.join(own)}}}"
        yield _Splice(node.start, node.end, written)

    def of_mapping(self, node: _Node, old: Mapping[str, Data], new: Mapping[str, Data]) -> Iterator[_Splice]:
        """Yield the splices of a mapping; a merged key that changes becomes a key of its own."""
        pairs = [*zip(node.parts[::2], node.parts[1::2], strict=True)]
        names = [getattr(key.event, "value", "") for key, _ in pairs]
        for name, (key, value) in zip(names, pairs, strict=True):
            if name in old and name in new and old[name] != new[name]:
                place = _Place(self._text.find(":", key.end) + 1, self._column(key.start), not node.is_block)
                yield from self._of_value(value, old[name], new[name], place)
        own = set(names)
        added = {key: value for key, value in new.items() if key not in own and old.get(key, ()) != value}
        dropped = {at for at, name in enumerate(names) if name in old and name not in new}
        spans = [(key.start, value.end) for key, value in pairs]
        if node.is_block:
            yield from self._in_block(spans, dropped, [*self._lines(added, self._step(pairs))])
        else:
            yield from self._in_flow(node, spans, dropped, [self._pair(*pair) for pair in added.items()])

    def _of_list(self, node: _Node, old: Sequence[Data], new: Sequence[Data]) -> Iterator[_Splice]:
        """Yield the splices of a list that loses items, or gets some at its end."""
        kept, dropped = 0, set[int]()
        for at, item in enumerate(old):
            if kept < len(new) and new[kept] == item:
                kept += 1
            else:
                dropped.add(at)
        added = [*map(self._flow, new[kept:])]
        if node.is_block:
            spans = [(self._text.rfind("-", 0, item.start), item.end) for item in node.parts]
            yield from self._in_block(spans, dropped, [f"- {item}" for item in added])
        else:
            yield from self._in_flow(node, [(item.start, item.end) for item in node.parts], dropped, added)

    def _as_list(self, node: _Node, added: Sequence[Data], place: _Place) -> Iterator[_Splice]:
        """Yield the splices that make a single value the first item of a list."""
        items = [*map(self._flow, added)]
        if place.in_flow:
            yield _Splice(node.start, node.start, "[")
            yield _Splice(node.end, node.end, f", {', '.join(items)}]")
            return
        start = self._first(node)
        if "\n" in self._text[place.colon : start]:
            indent = " " * self._column(start)
            yield _Splice(start, start, "- ")
            further = re.finditer(r"\n(?=[^\r\n])", self._text[start : node.end])
            yield from (_Splice(start + line.end(), start + line.end(), _STEP) for line in further)
        else:
            indent = " " * place.column + _STEP
            yield _Splice(place.colon, start, f"{self._newline}{indent}- ")
        yield self._after(node.end, [f"{indent}- {item}" for item in items])

    # ---- the entries of a collection

    def _in_block(
        self, spans: Sequence[tuple[int, int]], dropped: Collection[int], lines: Sequence[str]
    ) -> Iterator[_Splice]:
        for at in dropped:
            yield _Splice(self._line_start(spans[at][0]), self._line_end(spans[at][1]))
        if lines:
            start, end = spans[-1]
            indented = [" " * self._column(start) + line for line in lines]
            # A line end behind a block scalar that ends the file would become a part of its value.
            is_open = end == len(self._text) and re.search(
                r"[|>][-+\d]*\s*\n.*[^\n]\Z", self._text[start:], re.DOTALL
            )
            yield self._after(self._line_start(start) if is_open else end, indented)

    def _in_flow(
        self, node: _Node, spans: Sequence[tuple[int, int]], dropped: Collection[int], added: Sequence[str]
    ) -> Iterator[_Splice]:
        last = max((at for at in range(len(spans)) if at not in dropped), default=None)
        if last is None:
            yield _Splice(spans[0][0] if spans else node.end - 1, node.end - 1, ", ".join(added))
            return
        yield from (_Splice(spans[at][0], spans[at + 1][0]) for at in dropped if at < last)
        start = spans[last][0]
        indent = self._text[self._line_start(start) : start]
        comma = ", " if indent.strip() else f",{self._newline}{indent}"
        yield _Splice(spans[last][1], spans[-1][1], "".join(comma + entry for entry in added))

    def _after(self, end: int, lines: Sequence[str]) -> _Splice:
        """Return the splice that adds lines below the one in which something ends."""
        at, written = self._line_end(end), self._newline.join(lines)
        is_closed = at == 0 or self._text[at - 1] == "\n"
        return _Splice(at, at, written + self._newline if is_closed else self._newline + written)

    # ---- positions

    def _first(self, node: _Node) -> int:
        """Return where a value begins; a block mapping does so at its first key."""
        return node.parts[0].start if node.is_block else node.start

    def _line_start(self, at: int) -> int:
        return self._text.rfind("\n", 0, at) + 1

    def _line_end(self, end: int) -> int:
        """Return the start of the line below the one in which something ends."""
        return end and (self._text.find("\n", end - 1) + 1 or len(self._text))

    def _column(self, at: int) -> int:
        return at - self._line_start(at)

    def _step(self, pairs: Sequence[tuple[_Node, _Node]]) -> str:
        """Return the indentation by which a mapping sets off the mappings in it."""
        steps = (
            self._column(self._first(value)) - self._column(key.start)
            for key, value in pairs
            if value.is_block and isinstance(value.event, yaml.MappingStartEvent)
        )
        return " " * next(steps, len(_STEP))

    # ---- new text

    def _lines(self, entries: Mapping[str, Data], step: str) -> Iterator[str]:
        for key, value in entries.items():
            if isinstance(value, dict) and value:
                yield f"{self._flow(key)}:"
                yield from (step + line for line in self._lines(value, step))
            else:
                yield self._pair(key, value)

    def _pair(self, key: str, value: Data) -> str:
        return f"{self._flow(key)}: {self._flow(value)}"

    def _flow(self, value: Data) -> str:
        if isinstance(value, dict):
            return f"{{{', '.join(self._pair(*pair) for pair in value.items())}}}"
        if isinstance(value, list):
            return f"[{', '.join(map(self._flow, value))}]"
        if value is None:
            return "null"
        if isinstance(value, Bare) and re.fullmatch(r"\w[\w./-]*", value):
            return value
        is_word = re.fullmatch(r"[A-Za-z][\w./-]*", value, re.ASCII) and value.lower() not in _KEYWORDS
        return value if is_word and not self._is_json else self._quoted(value, '"')

    @staticmethod
    def _quoted(value: str, mark: str) -> str:
        if mark == "'" and value.isprintable():
            return "'{}'".format(value.replace("'", "''"))
        return json.dumps(value, ensure_ascii=not value.isprintable())


def _is_json(text: str) -> bool:
    try:
        json.loads(text)
    except (ValueError, RecursionError):
        return False
    return True
