"""Reads from the code of functions what they import, which globals they look up, and which they assign."""

from __future__ import annotations

import dis
import functools
import re
from collections.abc import Iterator
from types import CodeType, FunctionType, MethodType
from typing import Final, NamedTuple

from swarmlet.client.environment import imports

_IN_CLASS: Final = ("LOAD_NAME", "LOAD_FROM_DICT_OR_GLOBALS")
_ASSIGNING: Final = frozenset({"DELETE_ATTR", "DELETE_DEREF", "DELETE_GLOBAL", "STORE_ATTR", "STORE_GLOBAL"})
_JUMPS: Final = frozenset({*dis.hasjrel, *dis.hasjabs})


class Assigned(NamedTuple):
    """The globals that an initializer assigns; ``surely`` has those whose earlier values do not matter.

    ``namespace`` is the id of its globals.
    """

    namespace: int = 0
    maybe: frozenset[str] = frozenset()
    surely: frozenset[str] = frozenset()


def unwrapped(function: object) -> object:
    """Return the function behind ``functools.partial`` and methods."""
    while isinstance(function, functools.partial | MethodType):
        function = function.func if isinstance(function, functools.partial) else function.__func__
    return function


def codes_in(code: CodeType) -> Iterator[CodeType]:
    """Yield some code, and that of the functions and classes in it."""
    yield code
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from codes_in(constant)


def imported_in(code: CodeType, package: str) -> Iterator[str]:
    """Yield the modules that the code of a module of ``package`` imports; optional ones if they are here."""
    return (
        name for name, is_optional in _imports_of(code, package) if not is_optional or imports.is_here(name)
    )


@functools.lru_cache(maxsize=1024)
def _imports_of(code: CodeType, package: str) -> tuple[tuple[str, bool], ...]:
    """Return the modules that code in ``package`` imports, each with whether it can do without."""
    found, module = [], ""
    for one in codes_in(code):
        is_optional = not {"ImportError", "ModuleNotFoundError"}.isdisjoint(one.co_names)
        steps = [step for step in dis.get_instructions(one) if step.opname != "EXTENDED_ARG"]
        for number, step in enumerate(steps):
            if step.opname == "IMPORT_NAME":  # after its level and the names that it takes
                module = imports.absolute(step.argval, steps[number - 2].argval, package)
                found.append((module, is_optional))
            elif step.opname == "IMPORT_FROM":
                found.append((f"{module}.{step.argval}", is_optional))
            elif step.opname == "LOAD_CONST" and isinstance(step.argval, str):
                called = (
                    one.argval for one in steps[max(0, number - 2) : number] if isinstance(one.argval, str)
                )
                found += [(step.argval, True)] if imports.BY_NAME.intersection(called) else []
    return tuple(found)


class Lookups(NamedTuple):
    """How code finds globals other than by plain names.

    Attributes:
        names: Those in the body of a class, and behind an ``@`` in a text, as for a query of pandas.
        any_name: Whether it calls ``globals``, ``eval`` or ``exec``.
        subclasses: Whether it asks a class for its subclasses.
        expressions: Whether it calls a ``query`` or ``eval``, in whose text pandas looks up variables.
    """

    names: frozenset[str]
    any_name: bool
    subclasses: bool
    expressions: bool


@functools.lru_cache(maxsize=1024)
def lookups_of(code: CodeType) -> Lookups:
    """Return the lookups that cloudpickle does not see in the code of a function."""
    codes = [*codes_in(code)]
    names = {name for one in codes for kind in _IN_CLASS for name in _named(one, kind)}
    if expressions := any({"query", "eval"}.intersection(one.co_names) for one in codes):
        texts = (text for one in codes for text in one.co_consts if isinstance(text, str))
        names.update(name for text in texts for name in re.findall(r"@(\w+)", text))
    any_name = any({"eval", "exec", "globals"}.intersection(_named(one, "LOAD_GLOBAL")) for one in codes)
    return Lookups(
        frozenset(names), any_name, any("__subclasses__" in one.co_names for one in codes), expressions
    )


@functools.lru_cache(maxsize=1024)
def may_assign(code: CodeType) -> bool:
    """Return whether the code of a function may assign more than its local variables."""
    codes = [*codes_in(code)]
    steps = {step.opname for one in codes for step in dis.get_instructions(one)}
    enclosed = {name for one in codes for name in _named(one, "STORE_DEREF")}.intersection(code.co_freevars)
    return bool(
        enclosed
        or steps & _ASSIGNING
        or lookups_of(code).any_name
        or any("setattr" in one.co_names for one in codes)
    )


def plugin_groups(function: FunctionType) -> Iterator[str]:
    """Yield the texts that a function uses, if it asks for entry points: one of them names their group."""
    codes = [*codes_in(function.__code__)]
    if any(imports.ENTRY_POINTS.intersection(code.co_names) for code in codes):
        for code in codes:
            values = (*code.co_consts, *map(function.__globals__.get, code.co_names))
            yield from (value for value in values if isinstance(value, str))


def assigned_by(initializer: object) -> Assigned:
    """Return the globals that an initializer assigns, also by the functions of its module that it calls."""
    first = unwrapped(initializer)
    if not isinstance(first, FunctionType):
        return Assigned()
    stored, read_by_others, pending, seen = set[str](), set[str](), [first], {first}
    while pending:
        for code in codes_in(pending.pop().__code__):
            stored.update(_named(code, "STORE_GLOBAL"))
            read_by_others.update(() if code is first.__code__ else _named(code, "LOAD_GLOBAL"))
            for used in map(first.__globals__.get, _named(code, "LOAD_GLOBAL")):
                if (
                    isinstance(used, FunctionType)
                    and used.__globals__ is first.__globals__
                    and used not in seen
                ):
                    seen.add(used)
                    pending.append(used)
    surely = frozenset(_stored_first(first.__code__)) - read_by_others
    return Assigned(id(first.__globals__), frozenset(stored), surely)


def _named(code: CodeType, operation: str) -> list[str]:
    return [step.argval for step in dis.get_instructions(code) if step.opname == operation]


def _stored_first(code: CodeType) -> Iterator[str]:
    """Yield the globals that code assigns before it reads them, and before any branch."""
    read = set()
    for step in dis.get_instructions(code):
        if step.opcode in _JUMPS:
            return
        if step.opname == "LOAD_GLOBAL":
            read.add(step.argval)
        elif step.opname == "STORE_GLOBAL" and step.argval not in read:
            yield step.argval
