"""From the bytes of a file to its values, each with the line it stands on. Pure.

YAML, JSON and TOML become one tree of texts, lists and maps. What a text means is for the field that it is
the value of to say (``deploy_file/workloads.py``): ``NO``, ``1.10`` and ``0755`` stay what was written.
"""

from __future__ import annotations

import contextlib
import json
import re
import tomllib
from collections.abc import Container, Iterator, Mapping
from itertools import islice
from typing import Any, Final, NamedTuple, Self

import yaml
from yaml.nodes import MappingNode, Node, ScalarNode, SequenceNode

from swarmlet.config.text_decoding import UnclearError, text_of
from swarmlet.manifests import pasted_text, sizes
from swarmlet.manifests.budget import MOST_DEPTH, Budget, TooLargeError

#: What the coordinator takes in one request, and so the most that a file can ask for.
MOST_BYTES: Final = 1024 * 1024
#: Values of one file, those that its aliases repeat included.
MOST_VALUES: Final = 50_000
#: Characters of a path that do not count: each value keeps its path, so long names multiply.
_USUAL_PATH: Final = 200

_LOADER: Final[Any] = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
_OPENING: Final = (yaml.FlowSequenceStartToken, yaml.FlowMappingStartToken)
_CLOSING: Final = (yaml.FlowSequenceEndToken, yaml.FlowMappingEndToken)
_OUR_TAGS: Final = frozenset(
    f"tag:yaml.org,2002:{name}"
    for name in ("null", "bool", "int", "float", "str", "timestamp", "value", "merge", "map", "seq")
)
_NULLS: Final = frozenset({"", "~", "null", "Null", "NULL"})
#: What a terminal would obey and no YAML may hold; JSON and TOML write it as an escape.
_CONTROL: Final = re.compile(r"[^\t\n\x20-\x7e\x85\xa0-\ud7ff\ue000-\ufffd\U00010000-\U0010ffff]")
_TOML: Final = re.compile(r"(?:\s*(?:#.*)?\n)*\s*(?:\[\[?[\w.\"' -]+\]|[\w.\"'-]+\s*=)")
#: An escape of JSON; a character beyond U+FFFF is a pair of them, which YAML does not have.
_ESCAPE: Final = re.compile(r"\\(?:u([dD][89abAB]\w\w)\\u([dD][c-fC-F]\w\w)|.)", re.DOTALL)
#: What can hold a line end or a bracket in TOML, and those themselves.
_TOKEN: Final = re.compile(
    r'"""(?:\\.|[^\\])*?"{3,5}|' + r"'''.*?'{3,5}|" + r'"(?:\\.|[^"\\])*"|' + r"'[^']*'|#[^\n]*|[\[\]{}\n]",
    re.DOTALL,
)
#: Tokens of YAML for each value: a name, a value, and the signs before and between them.
_MOST_TOKENS: Final = 5 * MOST_VALUES
_TOO_DEEP: Final = f"the file is nested too deeply: the limit is {MOST_DEPTH} levels"
_STRAY: Final = "this line does not fit the lines above it: check its indentation"
NAME_NOT_TEXT: Final = "a key must be a string"
SEVERAL_DOCUMENTS: Final = "the file contains several YAML documents (---): put each in a separate file"
#: What the reader of YAML says, and what helps whoever wrote the file.
_HINTS: Final = (
    ("mapping values are not allowed", _STRAY),
    ("could not find expected ':'", "this line must have the form  NAME: VALUE"),
    ("another document", SEVERAL_DOCUMENTS),
    ("did not find expected <document start>", _STRAY),
    ("did not find expected key", _STRAY),
    ("did not find expected '-'", _STRAY),
    ("expected <block end>", _STRAY),
    ("undefined alias", "an alias (*) refers to an anchor (&) that is not defined above it"),
    (
        "alphabetic or numeric character",
        'YAML reads * as an alias; put a schedule in quotation marks:  "*/5 * * * *"',
    ),
    (
        "cannot start any token",
        "a string begins with a special YAML character: put quotation marks around the string",
    ),
    ("depth", _TOO_DEEP),
)
#: What begins in one line, and is missed in a later one.
_OPEN: Final = (
    ("quoted scalar", "a quotation mark is not closed"),
    ("flow sequence", "a bracket [ is not closed, or a comma is missing"),
    ("flow mapping", "a brace { is not closed, or a comma is missing"),
)


class Line(int):
    """A line of a further file, which ``file`` names; a line of the first file is a plain number."""

    file: str

    def __new__(cls, number: int, file: str) -> Self:
        """Return the line ``number`` of ``file``."""
        line = super().__new__(cls, number)
        line.file = file
        return line

    def __eq__(self, other: object) -> bool:
        """Return whether it is the same line of the same file."""
        return int(self) == other and self.file == getattr(other, "file", "")

    def __hash__(self) -> int:
        """Return the hash of the line and its file."""
        return hash((int(self), self.file))


class Fault(NamedTuple):
    """What is wrong with a file, and where: a line from 1 on, and a path such as ``workloads.web.env``.

    ``word`` is the name of the value with its first word, if they have characters beyond ASCII.
    """

    line: int
    path: str
    text: str
    word: str = ""

    def refusal(self) -> str:
        """Return the text for a refusal; it names a character that only looks like one of ASCII."""
        character = pasted_text.look_alike_in(self.word)
        is_new = character and character not in self.text
        return f"{self.text}; the text contains {character}: retype it" if is_new else self.text

    def place(self, name: str) -> str:
        """Return the file, line and path; the file is ``name`` unless the line has another."""
        return f"{getattr(self.line, 'file', name)}:{self.line} {self.path}".rstrip()


class FaultyError(ValueError):
    """A file that cannot be read at all."""

    def __init__(self, line: int, text: str) -> None:
        self.fault = Fault(line, "", text)
        super().__init__(text)


class Value(NamedTuple):
    """What a file has at a path.

    Attributes:
        line: Where it, or its name, stands.
        path: From the top, with dots between the names.
        content: Text as it was written, ``None`` for nothing, or further values.
        quoted: Whether a text stood in quotation marks, and so is meant to be one.
        tag: A tag of YAML that the reader was told of.
    """

    line: int
    path: str
    content: str | list[Value] | dict[str, Value] | None
    quoted: bool = False
    tag: str = ""

    def fault(self, text: str) -> Fault:
        """Return a fault of this value, or a notice about it."""
        first = self.content.partition(" ")[0] if isinstance(self.content, str) else ""
        word = self.path.rpartition(".")[2] + first
        return Fault(self.line, self.path, text, "" if word.isascii() else word)


def read(
    data: bytes, name: str = "", tags: Container[str] = (), budget: Budget | None = None
) -> tuple[Value, list[Fault]]:
    """Return what a file holds, and what is wrong with single values of it.

    Args:
        data: The file.
        name: Its name; the ending says what it is, else its content does.
        tags: Tags of YAML that values keep; others are faults.
        budget: Counts it with the other files of its project.

    Raises:
        FaultyError: It cannot be read.
        TooLargeError: The project has too much.
    """
    text, tree = _decoded(data), _Tree(tags, budget)
    ending = name.rpartition(".")[2].lower()
    if ending == "toml" or (ending not in {"yaml", "yml", "json"} and _TOML.match(text)):
        return tree.toml(text)
    if ending == "json" or (text.lstrip().startswith("{") and _is_json(text)):
        return tree.yaml(_json_as_yaml(text))
    return tree.yaml(_restored(text))


def read_all(data: bytes, name: str, budget: Budget | None = None) -> tuple[list[Value], list[Fault]]:
    """Return the documents of YAML or JSON that are not empty, and their faults; lines name the file.

    Raises:
        FaultyError, TooLargeError: As :func:`read`.
    """
    with _naming(name):
        text = _decoded(data)
        is_json = name.lower().endswith(".json") or (text.lstrip().startswith("{") and _is_json(text))
        values, faults = _Tree((), budget).documents(_json_as_yaml(text) if is_json else _restored(text))
    named = [fault._replace(line=Line(fault.line, name)) for fault in faults]
    return [_in_file(value, name, {}) for value in values if value.content], named


def read_documents(data: bytes, tags: Container[str], budget: Budget) -> tuple[list[Value], list[Fault]]:
    """Return as :func:`read` the documents of YAML that are not empty."""
    values, faults = _Tree(tags, budget).documents(_restored(_decoded(data)))
    return [value for value in values if value.content], faults


@contextlib.contextmanager
def _naming(name: str) -> Iterator[None]:
    """Put the name of a file into the lines of its errors."""
    try:
        yield
    except FaultyError as error:
        raise FaultyError(Line(error.fault.line, name), error.fault.text) from None
    except TooLargeError as error:
        raise TooLargeError(str(error), Line(error.line or 1, name), error.path) from None


def _restored(text: str) -> str:
    """Return YAML without look-alikes of its syntax; a text with too many values is refused as it is."""
    with contextlib.suppress(yaml.YAMLError):
        if (
            text.isascii()
            or sizes.of_yaml(yaml.parse(text, Loader=_LOADER), MOST_VALUES).values > MOST_VALUES
        ):
            return text
    return pasted_text.restored_yaml(text, scalars)


def _decoded(data: bytes) -> str:
    if other := pasted_text.other_file(data):
        raise FaultyError(1, f"the file is {other}")
    try:
        text = pasted_text.unfenced(text_of(data, MOST_BYTES))
    except UnclearError as fault:
        at = re.search(r"line (\d+)", str(fault))
        raise FaultyError(int(at[1]) if at else 1, f"the file {fault}") from None
    if not text.strip():
        raise FaultyError(1, "the file is empty")
    return text


def _with_cause(text: str, error: FaultyError) -> FaultyError:
    """Return a fault of syntax with what copying did to the file: a leftover, or a look-alike in its line."""
    if leftover := pasted_text.leftover_in(text):
        return FaultyError(leftover[0], f"this is {leftover[1]}")
    line = error.fault.line
    character = pasted_text.look_alike_in("".join(text.split("\n")[line - 1 : line]))
    return FaultyError(line, f"{error}; the line contains {character}: retype it") if character else error


def read_further(
    data: bytes, name: str, tags: Container[str], budget: Budget | None = None
) -> tuple[Value, list[Fault]]:
    """Return as :func:`read` what a further file holds, whose lines name it.

    Raises:
        FaultyError, TooLargeError: As :func:`read`.
    """
    with _naming(name):
        value, faults = read(data, name, tags, budget)
    return _in_file(value, name, {}), [fault._replace(line=Line(fault.line, name)) for fault in faults]


def _in_file(value: Value, name: str, lines: dict[int, Line]) -> Value:
    """Return a value whose lines name their file; ``lines`` has those that were made so far."""
    content = value.content
    if isinstance(content, dict):
        content = {key: _in_file(entry, name, lines) for key, entry in content.items()}
    elif isinstance(content, list):
        content = [_in_file(entry, name, lines) for entry in content]
    line = lines.get(value.line) or lines.setdefault(value.line, Line(value.line, name))
    return Value(line, value.path, content, value.quoted, value.tag)


def spend_on(value: Value, budget: Budget) -> int:
    """Count a value that is about to be used once more, with all that is in it; return the number of values.

    Raises:
        TooLargeError: The project has too much.
    """
    size, values = 0, [value]
    for entry in values:
        content = entry.content
        if isinstance(content, str):
            size += len(content)
        elif isinstance(content, dict):
            size += sum(map(len, content))
            values += content.values()
        elif content:
            values += content
    try:
        budget.spend(values=len(values), size=size)
    except TooLargeError as error:
        raise error.at(value.line, value.path) from None
    return len(values)


def join(path: str, name: str | int) -> str:
    """Return the path of what is below ``path``."""
    if isinstance(name, int):
        return f"{path}[{name}]"
    return f"{path}.{name}" if path else name


class _Tree:
    """Builds one tree; remembers what is wrong and how much there is."""

    def __init__(self, tags: Container[str], budget: Budget | None) -> None:
        self.faults: list[Fault] = []
        self._tags, self._budget = tags, budget or Budget()

    def _spend(self, text: str, size: sizes.Size) -> None:
        """Count a file before its values are built; a refused one counts too, since it was read."""
        self._budget.spend(values=min(size.values, MOST_VALUES), size=len(text))
        if size.is_too_deep:
            raise FaultyError(size.line, _TOO_DEEP)
        if size.values > MOST_VALUES:
            raise FaultyError(
                size.line, f"the file has more than {MOST_VALUES} values after its aliases are expanded"
            )
        self._budget.spend(size=max(0, size.characters - len(text)))

    def _check_path(self, line: int, path: str) -> None:
        if len(path) > _USUAL_PATH:
            self._budget.spend(size=len(path))
        if path.count(".") + path.count("[") > MOST_DEPTH:
            raise FaultyError(line, _TOO_DEEP)

    # ---- YAML, and JSON as a part of it

    def yaml(self, text: str) -> tuple[Value, list[Fault]]:
        with _read_as_yaml(text):
            self._spend(text, sizes.of_yaml(yaml.parse(text, Loader=_LOADER), MOST_VALUES))
            node = yaml.compose(text, Loader=_LOADER)
        if node is None:
            raise FaultyError(1, "the file contains only comments")
        return self._value(node, 1, ""), self.faults

    def documents(self, text: str) -> tuple[list[Value], list[Fault]]:
        with _read_as_yaml(text):
            self._spend(text, sizes.of_yaml(yaml.parse(text, Loader=_LOADER), MOST_VALUES))
            nodes = list(yaml.compose_all(text, Loader=_LOADER))
        return [self._value(node, _line(node), "") for node in nodes], self.faults

    def _value(self, node: Node, line: int, path: str) -> Value:
        self._check_path(line, path)
        if node.tag in self._tags:
            return self._plain_value(node, line, path)._replace(tag=node.tag)
        if node.tag not in _OUR_TAGS and node.tag != "!":
            tag = node.tag.replace("tag:yaml.org,2002:", "!!")
            self.faults.append(
                Fault(line, path, f"the YAML tag {tag} is not supported: write the value itself")
            )
        return self._plain_value(node, line, path)

    def _plain_value(self, node: Node, line: int, path: str) -> Value:
        """Return the value of a node without its tag."""
        if isinstance(node, MappingNode):
            return Value(line, path, self._map(node, path))
        if isinstance(node, SequenceNode):
            items = enumerate(node.value)
            return Value(
                line, path, [self._value(item, _line(item), join(path, number)) for number, item in items]
            )
        quoted = isinstance(node, ScalarNode) and node.style in {"'", '"', "|", ">"}
        quoted |= _has_text_tag(node)
        return Value(line, path, None if node.value in _NULLS and not quoted else node.value, quoted)

    def _map(self, node: MappingNode, path: str) -> dict[str, Value]:
        values: dict[str, Value] = {}
        merged: list[MappingNode] = []
        for key, value in node.value:
            line = _line(key)
            if key.tag == "tag:yaml.org,2002:merge":
                sources = value.value if isinstance(value, SequenceNode) else [value]
                merged += (maps := [one for one in sources if isinstance(one, MappingNode)])
                if len(maps) < len(sources):
                    self.faults.append(
                        Fault(line, path, "<< must be followed by a mapping, or a list of mappings")
                    )
            elif not isinstance(key, ScalarNode):
                self.faults.append(Fault(line, path, NAME_NOT_TEXT))
            elif key.value in values:
                self._check_path(line, join(path, key.value))
                first = values[key.value].line
                self.faults.append(
                    Fault(line, join(path, key.value), f"duplicate key, first defined in line {first}")
                )
            else:
                values[key.value] = self._value(value, line, join(path, key.value))
        under: dict[str, Value] = {}
        for source in reversed(merged):  # what stands in the map itself counts, then what was merged first
            under |= self._map(source, path)
        return under | values if under else values

    # ---- TOML

    def toml(self, text: str) -> tuple[Value, list[Fault]]:
        self._spend(text, sizes.of_toml(text))
        try:
            table = tomllib.loads(text, parse_float=_Fraction)
        except (ValueError, RecursionError) as fault:
            raise _with_cause(text, _not_toml(text, str(fault))) from None
        lines = dict(reversed(list(_lines_of(text))))
        return self._plain(table, "", 1, lines), self.faults

    def _plain(self, decoded: Any, path: str, line: int, lines: Mapping[str, int]) -> Value:
        line = lines.get(path, line)
        self._check_path(line, path)
        if isinstance(decoded, dict):
            return Value(
                line,
                path,
                {key: self._plain(item, join(path, key), line, lines) for key, item in decoded.items()},
            )
        if isinstance(decoded, list):
            items = enumerate(decoded)
            return Value(line, path, [self._plain(item, join(path, at), line, lines) for at, item in items])
        text = {True: "true", False: "false"}[decoded] if isinstance(decoded, bool) else str(decoded)
        return Value(line, path, text, quoted=isinstance(decoded, str) and not isinstance(decoded, _Fraction))


class _Fraction(str):
    """A number of a TOML file as it was written: ``1.10`` may be a version."""

    __slots__ = ()


def _not_toml(text: str, message: str) -> FaultyError:
    at = re.search(r" ?\(at line (\d+), column \d+\)", message)
    line = 1 if at is None else int(at[1])
    if message.startswith("Cannot"):  # declare, overwrite, mutate: something is there twice
        with contextlib.suppress(ValueError):
            lines = list(_lines_of("\n".join(text.split("\n")[:line])))
            paths = {path for path, number in lines if number == line}
            first = next(number for path, number in lines if path in paths)
            return FaultyError(line, f"duplicate key, first defined in line {first}")
    return FaultyError(line, f"invalid TOML: {message if at is None else message.replace(at[0], '')}")


def _lines_of(text: str) -> Iterator[tuple[str, int]]:
    """Yield the paths that a valid TOML file sets, with their lines."""
    table, begin, depth, following = "", 0, 0, 1
    ends = [token for token in _TOKEN.finditer(text + "\n") if token[0] in "[]{}\n"]
    for token in ends:
        depth += {"[": 1, "{": 1, "\n": 0}.get(token[0], -1)
        if token[0] != "\n" or depth:
            continue
        statement, line = text[begin : token.start()], following
        begin, following = token.end(), line + statement.count("\n") + 1
        table_of_statement = (
            tomllib.loads(statement.replace("[[", "[", 1).replace("]]", "]", 1)) if statement else {}
        )
        is_table = statement.lstrip().startswith("[")
        paths = list(_paths(table_of_statement, "" if is_table else table))
        yield from ((path, line) for path in paths)
        table = paths[-1] if is_table else table


def _paths(decoded: Any, path: str) -> Iterator[str]:
    for name, item in decoded.items() if isinstance(decoded, dict) else ():
        yield join(path, name)
        yield from _paths(item, join(path, name))


# ---- JSON


def _is_json(text: str) -> bool:
    try:
        json.loads(text)
    except (ValueError, RecursionError):
        return False
    return True


def _json_as_yaml(text: str) -> str:
    """Return a JSON text as YAML reads it: without tabs, which stand between values only, and pairs.

    Raises:
        FaultyError: It is no JSON.
    """
    try:
        json.loads(text)
    except json.JSONDecodeError as fault:
        raise _with_cause(text, FaultyError(fault.lineno, f"invalid JSON: {fault.msg}")) from None
    except (ValueError, RecursionError):
        raise FaultyError(1, f"invalid JSON: a number is too long, or {_TOO_DEEP}") from None
    return _ESCAPE.sub(_unpaired, text.replace("\t", " "))


def _unpaired(match: re.Match[str]) -> str:
    if match[1] is None:
        return match[0]
    return chr(0x10000 + ((int(match[1], 16) - 0xD800) << 10) + int(match[2], 16) - 0xDC00)


# ---- YAML's words


@contextlib.contextmanager
def _read_as_yaml(text: str) -> Iterator[None]:
    """Raise :class:`FaultyError` for all that the reader of YAML refuses in a text."""
    if control := _CONTROL.search(text):
        line = text.count("\n", 0, control.start()) + 1
        raise FaultyError(
            line, f"the file contains the control character U+{ord(control[0]):04X}, which is not allowed"
        )
    try:
        yield
    except yaml.MarkedYAMLError as fault:
        raise _with_cause(text, _told(text, fault)) from None
    except yaml.YAMLError as fault:
        raise FaultyError(1, f"invalid YAML: {fault}") from None
    except RecursionError:
        raise FaultyError(1, _TOO_DEEP) from None


def scalars(text: str) -> Iterator[pasted_text.Scalar]:
    """Yield the scalars of YAML, up to its first fault or a nesting that is too deep."""
    depth = 0
    with contextlib.suppress(yaml.YAMLError):
        for token in islice(yaml.scan(text, Loader=_LOADER), _MOST_TOKENS):
            depth += isinstance(token, _OPENING) - isinstance(token, _CLOSING)
            if depth > MOST_DEPTH:
                return
            if isinstance(token, yaml.ScalarToken):
                start, end = token.start_mark, token.end_mark
                lines = range(start.line + 1, end.line + bool(end.column))
                yield pasted_text.Scalar(token.plain, start.index, end.index, lines)


def _has_text_tag(node: Node) -> bool:
    """Return whether a scalar stands behind ``!!str``."""
    length = int(node.end_mark.index - node.start_mark.index)
    return node.tag == "tag:yaml.org,2002:str" and length == len(f"!!str {node.value}")


def _line(node: Node) -> int:
    return int(node.start_mark.line) + 1


def _told(text: str, fault: yaml.MarkedYAMLError) -> FaultyError:
    """Return what is wrong in words that help, where it is."""
    mark = fault.problem_mark or fault.context_mark
    line = 1 if mark is None else mark.line + 1
    written = (text.split("\n")[line - 1 : line] or [""])[0]
    if "\t" in written[: len(written) - len(written.lstrip())]:
        return FaultyError(line, "the line is indented with a tab, but YAML allows only spaces")
    message = fault.problem or ""
    if "not allowed" in message and re.search(r":\s.*:(\s|$)", written):
        return FaultyError(line, "the line has two colons: put quotation marks around the value")
    hint = next((advice for sign, advice in _HINTS if sign in message), "")
    opened = next((advice for sign, advice in _OPEN if sign in (fault.context or "")), "")
    if opened and not hint and fault.context_mark is not None:
        return FaultyError(fault.context_mark.line + 1, opened)
    return FaultyError(line, hint or f"invalid YAML: {message}")
