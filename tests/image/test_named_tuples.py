"""The named tuples that the images have written out, with ``typing.NamedTuple`` as their oracle."""

from __future__ import annotations

import marshal
import sys
from types import ModuleType

import pytest

from tests.image.rootfs import load

SOURCE = b'''
from __future__ import annotations
import copy, msgspec, pickle
from typing import NamedTuple, get_type_hints

class Port(NamedTuple):
    """A docstring."""
    count: int
    names: tuple[str, ...] = ()
    make: object = len
    MOST = 3

    @property
    def next(self) -> Port:
        return self._replace(count=self.count + 1)

class Shown(NamedTuple):
    cls: str
    def __repr__(self): return "shown"

class Empty(NamedTuple): ...

class Child(Port): ...

def matched(value):
    match value:
        case Port(count, names): return count, names
'''


def outcome(code, expression: str, monkeypatch) -> str:
    monkeypatch.setitem(sys.modules, "ports", module := ModuleType("ports"))
    exec(code, vars(module))  # noqa: S102 - the text above
    try:
        return repr(eval(expression, vars(module)))  # noqa: S307 - the texts below
    except (TypeError, AttributeError, module.msgspec.ValidationError) as failure:
        return type(failure).__name__


@pytest.fixture
def packed(monkeypatch):
    monkeypatch.setitem(sys.modules, "_named_tuple", load("standins/_named_tuple"))
    return marshal.loads(load("pack").bytecode(SOURCE, "ports.py", annotated=False)[16:])  # noqa: S302


@pytest.mark.parametrize(
    "expression",
    [
        "Port(1), Port(names=('a',), count=2).next, Port(1).make('ab'), Port.MOST",
        "Shown(cls='a'), Empty(), Child(1).next",
        "Port(1) == (1, (), len), hash(Shown('a')) == hash(('a',)), Port(1) < Port(2), matched(Port(4))",
        "Port._fields, Port._field_defaults, Port(1)._asdict(), Port._make('abc'), get_type_hints(Port)",
        "pickle.loads(pickle.dumps(Port(1))), copy.deepcopy(Port(1))",
        "msgspec.json.decode('[1, [\"a\"]]', type=Port), msgspec.json.encode(Shown('a'))",
        "msgspec.json.decode('[1, [2]]', type=Port)",
        "Port()",
        "Port(1, 2, 3, 4)",
        "Port(1, other=2)",
        "Port._make('ab')",
        "setattr(Port(1), 'count', 2)",
        "setattr(Port(1), 'other', 2)",
    ],
)
def test_it_does_what_that_of_typing_does(packed, expression, monkeypatch) -> None:
    assert outcome(packed, expression, monkeypatch) == outcome(SOURCE, expression, monkeypatch)


def test_it_is_made_without_typing_and_replaces_no_unknown_field(packed, monkeypatch) -> None:
    assert outcome(packed, "Port.__base__.__name__", monkeypatch) == "'Base'"
    assert outcome(packed, "Port(1)._replace(other=2)", monkeypatch) == "TypeError"
