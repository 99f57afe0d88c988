"""Pickles functions and inputs, and notes which modules the nodes need to load them."""

from __future__ import annotations

import contextlib
import dis
import functools
import inspect
import marshal
import operator
import sys
from collections.abc import Callable, Iterator, Mapping
from types import BuiltinFunctionType, CodeType, FunctionType, ModuleType
from typing import Any, Final, NamedTuple
from weakref import WeakKeyDictionary

import cloudpickle

from swarmlet.client.functions.worker import wire
from swarmlet.errors import Code, SwarmletError, error

#: The generators behind ``random.random`` and ``numpy.random.rand``, by their classes. Each worker uses its
#: own: copies would all draw the same numbers.
_SHARED_GENERATORS: Final = {"Random": ("random", "_inst"), "RandomState": ("numpy.random.mtrand", "_rand")}
_CACHED: Final = type(functools.cache(abs))
_INSTEAD_OF_LARGE: Final = "send it in parts, or put it into  files=[...]  and pass its name"


class Function(NamedTuple):
    """A pickled function with its name, and the modules that it needs."""

    name: str
    pickled: bytes
    modules: frozenset[str]


class _CacheDecorator(NamedTuple):
    """Is unpickled as the decorator that ``functools.lru_cache`` returns."""

    maxsize: int | None
    typed: bool

    def __reduce__(self) -> tuple[object, ...]:
        return functools.lru_cache, tuple(self)


class _Scanner(cloudpickle.Pickler):  # type: ignore[misc] # it has no types
    """Collects the modules that a pickle refers to, or that its code imports."""

    def __init__(self, file: wire.BoundedBuffer, modules: set[str]) -> None:
        super().__init__(file)
        self._modules = modules

    def dump(self, value: Any) -> None:
        """Pickle a value; cloudpickle itself is part of every worker."""
        super().dump(value)
        self._modules -= {"cloudpickle", "cloudpickle.cloudpickle"}

    def reducer_override(self, value: Any) -> Any:
        """Note the modules of a value, and pickle it as cloudpickle does."""
        if isinstance(value, ModuleType):
            self._modules.add(value.__name__)
        elif isinstance(value, CodeType):
            self._modules.update(_imported_in(value))
            # cloudpickle would drop the name of its file, which tracebacks need. This form is stable.
            return marshal.loads, (marshal.dumps(value, 2),)
        elif isinstance(value, type | FunctionType | BuiltinFunctionType):
            self._modules.update([value.__module__] if _is_importable(value) else [])
        elif (shared := _SHARED_GENERATORS.get(type(value).__name__)) and value is _attribute(*shared):
            return getattr, (sys.modules[shared[0]], shared[1])
        elif isinstance(value, _CACHED) and (value.__module__ == "__main__" or not _is_importable(value)):
            # Its name would mean nothing on a node. The copy begins with an empty cache.
            return operator.call, (_CacheDecorator(**value.cache_parameters()), value.__wrapped__)
        elif type(value) is WeakKeyDictionary:  # ``functools.singledispatch`` has one
            return WeakKeyDictionary, (dict(value),)
        else:  # a ufunc or a decorated function is pickled as a name, which no class of the pickle tells
            named = (one for one in (value, type(value)) if callable(one) and _is_importable(one))
            self._modules.update(one.__module__ for one in named)
        return super().reducer_override(value)


class _FunctionPickler(_Scanner):
    """Lets the worker choose the globals of functions, so that they share those of the initializer."""

    def persistent_id(self, value: Any) -> Any:
        """Return the attributes of a module for its globals, and ``None`` for all other values."""
        is_globals = type(value) is dict and any(value is one for one in self.globals_ref.values())
        return tuple(value.items()) if is_globals and "__name__" in value else None


def function_of(function: Callable[..., object], role: str = "the function") -> Function:
    """Pickle a function with what it refers to.

    Raises:
        SwarmletError: ``SWL-595``, with the variable that cannot be pickled.
    """
    name, modules, buffer = name_of(function), set[str](), wire.BoundedBuffer()
    try:
        _FunctionPickler(buffer, modules).dump(function)
    except Exception as failure:
        culprit = next((one for one, value in _variables(function).items() if not _pickles(value)), "")
        hint = f"make {culprit or 'that'} on the node: inside the function, or in an initializer"
        raise _not_sent(
            f"{role} {name}", failure, f"it uses {culprit}: " if culprit else "", hint
        ) from failure
    return Function(name, bytes(buffer), frozenset(modules))


def arguments_of(
    subject: str, args: tuple[Any, ...], keywords: Mapping[str, Any], modules: set[str]
) -> wire.Bytes:
    """Pickle the arguments of a call, and add the modules that they need to ``modules``.

    Raises:
        SwarmletError: ``SWL-595``, which calls them ``subject``.
    """
    buffer = wire.BoundedBuffer()
    try:
        (scanner := _Scanner(buffer, modules)).dump((args, keywords))
        if scanner.globals_ref:  # they have code of the program, for which the slower pickler is needed
            _FunctionPickler(buffer := wire.BoundedBuffer(), modules).dump((args, keywords))
    except Exception as failure:
        raise _not_sent(
            subject, failure, "", "pass plain data, from which the function makes that"
        ) from failure
    return buffer


def name_of(function: object) -> str:
    """Return the name of a function for messages."""
    while isinstance(function, functools.partial):
        function = function.func
    return str(getattr(function, "__name__", type(function).__name__))


def _not_sent(subject: str, failure: Exception, prefix: str, hint: str) -> SwarmletError:
    hint = _INSTEAD_OF_LARGE if isinstance(failure, wire.TooLargeError) else hint
    return error(Code.NOT_SENT, subject=subject, detail=f"{prefix}{failure}", hint=hint)


def _variables(function: object) -> dict[str, object]:
    """Return the globals and the enclosed variables that a function uses."""
    while isinstance(function, functools.partial):
        function = function.func
    with contextlib.suppress(TypeError, ValueError):
        used = inspect.getclosurevars(function)  # type: ignore[arg-type]
        return {**used.globals, **used.nonlocals}
    return {}


def _pickles(value: object) -> bool:
    try:
        cloudpickle.dump(value, wire.BoundedBuffer())
    except Exception:  # noqa: BLE001 - objects pickle themselves
        return False
    return True


def _attribute(module: str, name: str) -> object:
    return getattr(sys.modules.get(module), name, None)


def _is_importable(value: Any) -> bool:
    """Return whether a function or a class is pickled as its name."""
    found: object = sys.modules.get(str(getattr(value, "__module__", "")))
    for name in str(getattr(value, "__qualname__", "")).split("."):
        found = getattr(found, name, None)
    return found is value


def _imported_in(code: CodeType) -> Iterator[str]:
    """Yield the modules of the import statements in code."""
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from _imported_in(constant)
    module = ""
    for instruction in dis.get_instructions(code):
        if instruction.opname == "IMPORT_NAME":
            yield (module := instruction.argval)
        elif instruction.opname == "IMPORT_FROM":
            yield f"{module}.{instruction.argval}"
