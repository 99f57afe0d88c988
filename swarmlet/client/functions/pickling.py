"""Pickles functions and their arguments, and says what is wrong with those that cannot be sent."""

from __future__ import annotations

import contextlib
import inspect
from collections.abc import Callable, Hashable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from types import FunctionType
from typing import Any, Final

from swarmlet.client.functions import registries
from swarmlet.client.functions.bytecode import unwrapped
from swarmlet.client.functions.constants import is_constant
from swarmlet.client.functions.pickler import (
    Notes,
    Pickler,
    ReferringPickler,
    Seen,
    can_send,
    with_registered,
)
from swarmlet.client.functions.pieces import Pickled, Writer
from swarmlet.client.functions.worker import wire
from swarmlet.client.functions.worker.wire import Form
from swarmlet.errors import Code, SwarmletError, error

_INSTEAD_OF_LARGE: Final = (
    "send the data in parts, or save it to a file, list the file in  files=[...]  and pass the file name"
)


@dataclass(frozen=True, slots=True)
class Function:
    """A pickled function.

    Attributes:
        name: Its name in messages.
        pickled: Its pickle.
        modules: The modules that it needs.
        is_fresh: Whether each call gets a new copy: a call could change it or its variables.
        originals: As in :class:`Notes`.
        objects: For an initializer, the objects that functions share with it.
    """

    name: str
    pickled: Pickled
    modules: frozenset[str]
    is_fresh: bool
    originals: Mapping[Hashable, object] = field(compare=False)
    objects: Seen = field(compare=False)


def function_of(
    function: Callable[..., object], notes: Notes | None = None, *, is_initializer: bool = False
) -> Function:
    """Pickle a function with what it refers to.

    Raises:
        SwarmletError: ``SWL-595``, with the variable that cannot be pickled.
    """
    name, own = name_of(function), replace(notes or Notes(), modules=set(), originals={})
    own.of_initializer = None if is_initializer else own.of_initializer
    try:
        file, pickler = _dump([function], own, is_referring=bool(own.of_initializer))
        if (needed := frozenset(own.modules)) not in own.registered:
            own.registered[needed] = registries.in_own_modules(needed)
        if registered := own.registered[needed]:
            file, pickler = _dump(
                [with_registered(function, registered)], own, is_referring=bool(own.of_initializer)
            )
    except Exception as failure:
        used = (item for item in _variables(function).items() if item[0] not in own.assigned.maybe)
        culprit = next((one for one, value in used if not can_send(value)), "")
        hint = f"create {culprit or 'the object'} on the node: inside the function, or in an initializer"
        hint += f" that assigns it after  global {culprit}" if culprit else ""
        prefix = f"it uses {culprit}: " if culprit else ""
        raise _not_sent(
            f"the {'initializer' if is_initializer else 'function'} {name}", failure, prefix, hint
        ) from failure
    is_fresh = bool(registered) or not is_constant(function, own)
    objects = pickler.list_objects() if is_initializer else {}
    return Function(name, file.pickled(), frozenset(own.modules), is_fresh, own.originals, objects)


def arguments_of(subject: str, args: Sequence[Any], keywords: Mapping[str, Any], notes: Notes) -> Writer:
    """Pickle the arguments of a call.

    Raises:
        SwarmletError: ``SWL-595``, which calls them ``subject``.
    """
    if len(args) < 2 and not keywords:
        return _pickled(subject, [(Form.WHOLE, args)], notes)
    names = [*[None] * len(args), *keywords]
    return _pickled(subject, [(Form.APART, names), *args, *keywords.values()], notes)


def rows_of(subject: str, rows: Sequence[Sequence[Any]], notes: Notes) -> Writer:
    """Pickle the arguments of calls that have one list as their result; raise as :func:`arguments_of`."""
    return _pickled(subject, [(Form.ROWS, rows)], notes)


def name_of(function: object) -> str:
    """Return the name of a function for messages."""
    function = unwrapped(function)
    return str(getattr(function, "__name__", type(function).__name__))


def _pickled(subject: str, values: Sequence[object], notes: Notes) -> Writer:
    try:
        return _dump(values, notes, is_referring=False)[0]
    except Exception as failure:
        raise _not_sent(
            subject, failure, "", "pass plain data, and create the object inside the function"
        ) from failure


def _dump(values: Sequence[object], notes: Notes, *, is_referring: bool) -> tuple[Writer, Pickler]:
    """Pickle values; that is done again in the slower way if they turn out to have paths of the project."""
    file = Writer(sought=notes.paths.beginnings)
    pickler = (ReferringPickler if is_referring else Pickler)(file, notes)
    for value in values:
        pickler.dump(value)
    has_paths = file.hits > pickler.hits_in_code and not is_referring
    return _dump(values, notes, is_referring=True) if has_paths else (file, pickler)


def _not_sent(subject: str, failure: Exception, prefix: str, hint: str) -> SwarmletError:
    hint = _INSTEAD_OF_LARGE if isinstance(failure, wire.TooLargeError) else hint
    return error(Code.NOT_SENT, subject=subject, detail=f"{prefix}{failure}", hint=hint)


def _variables(function: object) -> dict[str, object]:
    """Return the globals and the enclosed variables that a function uses, also by the functions it calls."""
    found, pending = dict[str, object](), [unwrapped(function)]
    while pending:
        with contextlib.suppress(TypeError, ValueError):
            used = inspect.getclosurevars(pending.pop())  # type: ignore[arg-type]
            new = {
                name: value for name, value in {**used.globals, **used.nonlocals}.items() if name not in found
            }
            found |= new
            pending += (one for one in new.values() if _is_of_script(one))
    return {name: value for name, value in found.items() if not _is_of_script(value)}


def _is_of_script(value: object) -> bool:
    return isinstance(value, FunctionType) and registries.is_of_script(value)
