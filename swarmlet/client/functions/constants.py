"""Finds out whether calls can change a function or its variables. If not, a worker unpickles it only once."""

from __future__ import annotations

import functools
from pathlib import PurePath
from types import BuiltinFunctionType, CellType, FunctionType, ModuleType, NoneType
from typing import Any, Final

from swarmlet.client.functions import bytecode, registries
from swarmlet.client.functions.pickler import Notes, is_importable

_PLAIN: Final = frozenset({NoneType, bool, bytes, complex, float, int, range, str})


def is_constant(function: object, notes: Notes) -> bool:
    """Return whether all that a callable carries is immutable, of a module, or of the initializer."""
    pending: list[Any] = [function]
    seen = {*(notes.of_initializer or ())}
    while pending:
        value = pending.pop()
        if type(value) in _PLAIN or id(value) in seen or issubclass(type(value), ModuleType | PurePath):
            continue
        seen.add(id(value))
        if type(value) in {tuple, frozenset}:
            pending += value
        elif type(value) is functools.partial:
            pending += (value.func, *value.args, *value.keywords.values())
        elif type(value) is BuiltinFunctionType:
            pending.append(value.__self__)
        elif (
            callable(value)
            and is_importable(value)
            and not registries.is_of_script(getattr(value, "__wrapped__", value))
        ):
            continue
        elif type(value) is FunctionType and not (vars(value) or bytecode.may_assign(value.__code__)):
            pending += _list_carried(value, notes.assigned)
        else:
            return False
    return True


def _list_carried(function: FunctionType, assigned: bytecode.Assigned) -> list[object]:
    own = function.__globals__
    names = {name for code in bytecode.codes_in(function.__code__) for name in code.co_names} & own.keys()
    names -= assigned.maybe if id(own) == assigned.namespace else set()
    cells = (cell for cell in function.__closure__ or () if cell != CellType())  # one may be empty
    defaults = (*(function.__defaults__ or ()), *(function.__kwdefaults__ or {}).values())
    return [*map(own.__getitem__, names), *(cell.cell_contents for cell in cells), *defaults]
