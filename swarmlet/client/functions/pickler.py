"""Pickles values for ``worker/definitions.py``, and notes which modules the nodes need to load them.

cloudpickle takes the functions and classes of the program apart. This adds their tokens, and
covers what cloudpickle would send as a name that means nothing on a node.
"""

from __future__ import annotations

import enum
import functools
import importlib
import marshal
import operator
import os
import pickle
import sys
import typing
from collections.abc import Callable, Hashable, Iterable, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from types import BuiltinFunctionType, CellType, CodeType, FunctionType, MethodType, ModuleType, NoneType
from typing import Any, Final, NamedTuple
from weakref import WeakKeyDictionary

import cloudpickle

from swarmlet.client.environment import plugins
from swarmlet.client.environment.places import Places, ProjectPaths
from swarmlet.client.functions import bytecode, registries, text_lookups
from swarmlet.client.functions.pieces import Writer
from swarmlet.client.functions.worker import definitions, wire
from swarmlet.client.functions.worker.definitions import MAIN
from swarmlet.client.functions.worker.project import to_tree

#: The generators behind ``random.random`` and ``numpy.random.rand``, by their classes. Each worker uses its
#: own: copies would all draw the same numbers.
_SHARED_GENERATORS: Final = {"Random": ("random", "_inst"), "RandomState": ("numpy.random.mtrand", "_rand")}
_CACHED: Final = type(functools.cache(abs))
_ALIAS: Final = getattr(typing, "TypeAliasType", None)
#: The parts of a reduction that has a function to set its state.
_WITH_SETTER: Final = 6
#: A global that the initializer replaces travels all the same if it has at most so many bytes.
_SMALL_BYTES: Final = 10**6

#: What the new member of an enumeration has already.
_OF_MEMBERS: Final = frozenset({"__objclass__", "_name_", "_sort_order_", "_value_", "_inverted_"})

#: Values without an identity that matters, and definitions, which have tokens.
_UNSHARED: Final = (
    NoneType, int, float, str, bytes, tuple, frozenset, pickle.PickleBuffer,
    type, FunctionType, BuiltinFunctionType, MethodType, ModuleType, CodeType, CellType,
)  # fmt: skip
_PATH: Final = type(Path())

#: The objects of a pickle by their ids, each with its number there.
Seen = Mapping[int, tuple[int, object]]


@dataclass
class Notes:
    """What is known and found while the values of one session are pickled.

    Attributes:
        paths: Tells the paths of the project from other texts.
        assigned: The globals that the initializer assigns.
        of_initializer: The objects that workers get with the initializer; ``None`` while that is pickled.
        modules: Gets the modules that the pickles refer to, or that their code imports.
        registered: What the script has registered in its modules, for each set of needed modules.
        originals: Gets the functions, classes and namespaces that travel, by their tokens.
    """

    paths: ProjectPaths = field(default_factory=lambda: ProjectPaths(Places()))
    assigned: bytecode.Assigned = bytecode.Assigned()  # noqa: RUF009 - it cannot change
    of_initializer: Seen | None = field(default_factory=dict)
    modules: set[str] = field(default_factory=set)
    registered: dict[frozenset[str], list[registries.Registered]] = field(default_factory=dict)
    originals: dict[Hashable, object] = field(default_factory=dict)


class _Call(NamedTuple):
    """Is unpickled as the result of a call."""

    function: Callable[..., object]
    arguments: tuple[object, ...]

    def __reduce__(self) -> tuple[object, ...]:
        return self.function, self.arguments


class _Values(cloudpickle.Pickler):  # type: ignore[misc] # it has no types
    """Pickles by value what has a name only in this program."""

    def reducer_override(self, value: Any) -> Any:  # noqa: C901, PLR0911 - one for each kind
        """Return how a value is rebuilt."""
        if isinstance(value, CodeType):  # cloudpickle would drop the name of its file, which tracebacks need
            return marshal.loads, (marshalled(value),)
        if (shared := _SHARED_GENERATORS.get(type(value).__name__)) and value is _attribute(*shared):
            return getattr, (sys.modules[shared[0]], shared[1])
        if by_name := reduced_environment(value):
            return by_name
        if _is_custom_module(value):
            return importlib.import_module, (value.__name__,)
        if type(value) is WeakKeyDictionary:  # ``functools.singledispatch`` has one
            return WeakKeyDictionary, (dict(value),)
        if isinstance(value, _CACHED) and _is_local(value):  # the copy begins with an empty cache
            decorator = _Call(functools.lru_cache, tuple(value.cache_parameters().values()))
            return operator.call, (decorator, value.__wrapped__)
        if type(value) is typing.NewType and _is_local(value):
            return typing.NewType, (value.__name__, value.__supertype__), {"__module__": value.__module__}
        if type(value) in (typing.ParamSpec, typing.TypeVarTuple) and _is_local(value):
            return type(value), (value.__name__,)
        if type(value) is _ALIAS and _is_local(value):
            return _reduced_alias(value)
        if _is_marker(value) and (place := _place_of(value)):
            return getattr, place
        return super().reducer_override(value)


class Pickler(_Values):
    """Pickles values for workers."""

    def __init__(self, file: Writer, notes: Notes) -> None:
        super().__init__(file)
        self._notes = notes
        self._sought = file.sought
        #: The hits of the file that are in code, which has the name of its source file.
        self.hits_in_code = 0

    def reducer_override(self, value: Any) -> Any:
        """Note the modules of a value, and return how it is rebuilt."""
        if type(value) is _PATH:  # as one text, which can be translated, and without the class of Windows
            return Path, (str(value) if value.is_absolute() else value.as_posix(),)
        reduced = super().reducer_override(value)
        if isinstance(value, CodeType):
            self.hits_in_code += sum(map(reduced[1][0].count, self._sought))
        elif isinstance(value, ModuleType):
            self._need(value.__name__)
        elif isinstance(value, type | FunctionType) and _is_taken_apart(reduced):
            return self._definition(
                value, _completed_class(value, reduced) if isinstance(value, type) else reduced
            )
        elif isinstance(value, type | FunctionType | BuiltinFunctionType):
            self._need(value.__module__ if is_importable(value) else "")
        else:  # a ufunc or a decorated function is pickled as a name, which no class of the pickle tells
            for named in (value, type(value)):
                self._need(named.__module__ if callable(named) and is_importable(named) else "")
        return reduced

    def _need(self, module: str) -> None:
        if module not in {"", __name__, definitions.__name__} and module.partition(".")[0] != "cloudpickle":
            self._notes.modules.add(module)

    def _definition(self, value: type | FunctionType, reduced: tuple[Any, ...]) -> tuple[object, ...]:
        """Return the reduction of a function or class of the program, from that of cloudpickle."""
        make, arguments, state, _, _, set_state = reduced
        variables, token = dict[str, object](), (id(value), 0)
        if isinstance(value, FunctionType):
            arguments = (arguments[0], self._namespace(value, arguments[1]), *arguments[2:])
            variables, state[1]["__globals__"] = self._variables(value, state[1]["__globals__"]), {}
            token = (id(value), hash(value.__code__))
        if isinstance(value, type) or is_importable(value):  # other functions are values, as closures are
            self._notes.originals[token] = value
            name = value.__qualname__ if _attribute(MAIN, value.__qualname__) is value else ""
            make, arguments = definitions.define, (token, name, make, arguments)
        return make, arguments, (set_state, state, variables), None, None, definitions.fill

    def _namespace(self, function: FunctionType, attributes: dict[str, object]) -> _Call:
        own = function.__globals__
        self._notes.modules.update(bytecode.imported_in(function.__code__, own.get("__package__") or ""))
        self._notes.modules.update(plugins.modules_of(bytecode.plugin_groups(function)))
        token = MAIN if own is _attribute(MAIN, "__dict__") else id(own)
        self._notes.originals[token] = own
        self._need((own.get("__package__") or "") if token == MAIN else "")  # it runs by  python -m
        return _Call(definitions.namespace, (token, {} if token == MAIN else attributes))

    def _variables(self, function: FunctionType, used: dict[str, object]) -> dict[str, object]:
        """Return the globals of a function that a worker needs."""
        assigned, own, lookups = (
            self._notes.assigned,
            function.__globals__,
            bytecode.lookups_of(function.__code__),
        )
        used |= {
            name: own[name] for name in sorted(lookups.names) if name in own and not name.startswith("__")
        }
        if own is _attribute(MAIN, "__dict__"):
            used.pop("__file__", None)  # a worker has its own
            named = sorted(text_lookups.names_for(function, used.values()) - used.keys())
            used |= {name: own[name] for name in named if can_send(own[name])}
            wanted = {*map(id, registries.subclasses() if lookups.subclasses else ())}
            for name, value in [*own.items()] if lookups.any_name or wanted else ():
                if (id(value) in wanted or (lookups.any_name and _is_users(name, value))) and can_send(
                    value, _SMALL_BYTES
                ):
                    used.setdefault(name, value)
        for name in used.keys() & assigned.maybe if id(function.__globals__) == assigned.namespace else ():
            if self._notes.of_initializer is not None:
                del used[name]
            elif not can_send(used[name], _SMALL_BYTES if name in assigned.surely else wire.MOST_BYTES):
                used[name] = None
        return used

    def list_objects(self) -> Seen:
        """Return the objects in the pickle that later ones may refer to."""
        return {key: one for key, one in self.memo.copy().items() if not issubclass(type(one[1]), _UNSHARED)}


class ReferringPickler(Pickler):
    """Also translates the paths of the project, and names the objects of the initializer; that is slower."""

    def persistent_id(self, value: Any) -> int | bytes | None:
        """Return a path below a worker's tree, or the number of an object in the initializer's pickle."""
        if type(value) is str:
            return to_tree(value).encode(errors="surrogatepass") if self._notes.paths.has(value) else None
        shared = self._notes.of_initializer
        return shared[id(value)][0] if shared and id(value) in shared else None


def with_registered(function: object, registered: Iterable[registries.Registered]) -> object:
    """Return what is unpickled as a function, after what the script has registered in its modules."""
    return _Call(definitions.registered, ([*map(tuple, registered)], function))


def can_send(value: object, most_bytes: int = wire.MOST_BYTES) -> bool:
    """Return whether a value can be pickled in so many bytes."""
    try:
        _Values(Writer(most_bytes)).dump(value)
    except Exception:  # noqa: BLE001 - objects pickle themselves
        return False
    return True


def is_importable(value: Any) -> bool:
    """Return whether a function or a class is found under its name."""
    found: object = sys.modules.get(str(getattr(value, "__module__", "")))
    for name in str(getattr(value, "__qualname__", getattr(value, "__name__", ""))).split("."):
        found = getattr(found, name, None)
    return found is value


def marshalled(code: CodeType) -> bytes:
    """Return the bytes of code, the same each time where that is possible."""
    try:
        return marshal.dumps(code, 2)  # later formats depend on reference counts
    except ValueError:  # from Python 3.14 on, slices are constants
        return marshal.dumps(marshal.loads(marshal.dumps(code)))  # noqa: S302 - its own bytes


def _is_users(name: str, value: object) -> bool:
    """Return whether a global is a definition or data of the script, and no import or part of a notebook."""
    is_imported = isinstance(value, ModuleType) or (callable(value) and not registries.is_of_script(value))
    return not (name.startswith("_") or name in {"In", "Out"} or is_imported)


def _is_marker(value: object) -> bool:
    """Return whether an object has nothing but its identity, as ``dataclasses.MISSING``."""
    kind = type(value)
    is_plain = (
        kind.__eq__ is object.__eq__
        and kind.__hash__ is object.__hash__
        and kind.__new__ is object.__new__
        and kind.__reduce__ is object.__reduce__
    )
    return is_plain and kind.__reduce_ex__ is object.__reduce_ex__ and object.__getstate__(value) is None


def _place_of(marker: object) -> tuple[ModuleType, str] | None:
    """Return the module and the name under which a node has such an object too."""
    own = type(marker).__module__
    return _find_anywhere(marker) if own == "builtins" else _find_in([own], marker)


@functools.lru_cache(maxsize=256)
def _find_anywhere(marker: object) -> tuple[ModuleType, str] | None:
    """Search all modules. Only this slow search is cached, because a cache keeps its keys alive."""
    return _find_in([*sys.modules], marker)


def _find_in(modules: Iterable[str], marker: object) -> tuple[ModuleType, str] | None:
    for name in modules:
        module = sys.modules.get(name)
        if name not in {MAIN, "__mp_main__"} and type(module) is ModuleType and module.__spec__ is not None:
            for key, value in [*vars(module).items()]:
                if value is marker and key != "_":
                    return module, key
    return None


def reduced_environment(value: object) -> tuple[object, ...] | None:
    """Pickle this process's environment by name: a copy would take all its secrets to the nodes."""
    if value is os.environ:
        return getattr, (os, "environ")
    if os.supports_bytes_environ and value is os.environb:
        return getattr, (os, "environb")
    return None


def _is_custom_module(value: object) -> bool:
    """Return whether a value is an imported module with a class of its own, which cloudpickle refuses."""
    if type(value) is ModuleType or not issubclass(type(value), ModuleType):
        return False
    return sys.modules.get(getattr(value, "__name__", "")) is value


def _is_local(value: Any) -> bool:
    return value.__module__ == MAIN or not is_importable(value)


def _is_taken_apart(reduced: object) -> bool:
    return isinstance(reduced, tuple) and len(reduced) == _WITH_SETTER


def _reduced_alias(alias: Any) -> tuple[object, ...]:
    signs = {typing.TypeVarTuple: "*", typing.ParamSpec: "**"}
    parameters = ", ".join(signs.get(type(one), "") + one.__name__ for one in alias.__type_params__)
    try:
        value = alias.__value__
    except NameError:  # it names what only a type checker imports
        value = Any
    arguments = (alias.__name__, parameters and f"[{parameters}]")
    return definitions.alias, arguments, (value,), None, None, definitions.set_alias


def _attribute(module: str, name: str) -> object:
    return getattr(sys.modules.get(module), name, None)


# ---- classes


def _completed_class(kind: type, reduced: tuple[Any, ...]) -> tuple[Any, ...]:
    """Return the reduction of a class that travels by value."""
    make, arguments, state, _, _, set_state = reduced
    if issubclass(kind, enum.Enum):
        members: dict[str, enum.Enum] = dict(kind.__members__)  # with its aliases
        bases = arguments[0]
        arguments = (*arguments[:3], {name: member.value for name, member in members.items()}, *arguments[4:])
        own = {
            name: {key: one for key, one in vars(member).items() if key not in _OF_MEMBERS}
            for name, member in members.items()
        }
        rest = {name: value for name, value in state[0].items() if name not in members}
        state, set_state = (set_state, (rest, state[1]), own), definitions.set_enum
    else:
        bases, body = arguments[2], {**arguments[3], "__qualname__": kind.__qualname__}
        if "__slots__" in vars(kind) and typing.NamedTuple not in bases:  # that sets them itself
            body["__slots__"] = vars(kind)["__slots__"]
        arguments = (*arguments[:3], body, *arguments[4:])
    return definitions.skeleton, (make, arguments, bases), state, None, None, set_state
