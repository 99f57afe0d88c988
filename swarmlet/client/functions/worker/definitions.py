"""Rebuilds the functions, classes and variables of the client's program. Its pickles call these functions.

Each function and class exists once in the process of a session, as it does in the client. Each call gives
them the state in its own pickles, except for what belongs to the initializer. A token names an object of the
client, and results refer to that object by it.
"""

from __future__ import annotations

import contextlib
import enum
import functools
import sys
import typing
from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping
from typing import Any, Final

MAIN: Final = "__main__"

_copies: dict[Hashable, Any] = {}
_namespaces: dict[Hashable, dict[str, Any]] = {}
#: The attributes that each copy had when it was made, by its token.
_bare: dict[Hashable, frozenset[str]] = {}
#: Copies by their tokens and variables by the id of their namespace and their name: those that the
#: initializer has left, those of them that keep their state, and those that this call has got.
_initial, _lasting, filled = set[Hashable](), set[Hashable](), set[Hashable]()
#: What this call has added to lists in modules.
_appended: list[tuple[list[Any], Any]] = []
#: The objects of the initializer by their numbers in its pickle.
of_initializer: dict[int, Any] = {}
#: The token of each copy, by its id.
tokens: dict[int, Hashable] = {}


def use_main_module() -> None:
    """Let the client's script have this process's ``__main__``, where pickle and typing look for names."""
    _namespaces[MAIN] = vars(sys.modules[MAIN])


def namespace(token: Hashable, attributes: dict[str, Any]) -> dict[str, Any]:
    """Return the globals of a module of the client."""
    return _namespaces.setdefault(token, attributes)


def define(token: Hashable, name: str, make: Callable[..., Any], arguments: tuple[Any, ...]) -> Any:
    """Return the copy of a function or class; ``name`` is its name in the client's script, if it has one."""
    if token not in _copies:
        made = _copies[token] = make(*arguments)
        tokens[id(made)] = token
        _bare[token] = frozenset(vars(made))
    main = _namespaces.get(MAIN)
    if name and main is not None and (id(main), name) not in _lasting:
        main[name] = _copies[token]
    return _copies[token]


def skeleton(make: Callable[..., type], arguments: tuple[Any, ...], bases: tuple[Any, ...]) -> type:
    """Create an empty class without the script's hooks: what they have done in the client comes along."""
    parents = {kind for base in bases for kind in getattr(typing.get_origin(base) or base, "__mro__", ())}
    metaclasses = {
        kind for one in (arguments[0], *map(type, parents)) for kind in getattr(one, "__mro__", ())
    }
    hooks = [(kind, "__init_subclass__") for kind in parents]
    hooks += [(kind, name) for kind in metaclasses for name in ("__prepare__", "__new__", "__init__")]
    hooks += [
        (kind, name)
        for kind in parents
        if issubclass(kind, enum.Enum)
        for name in ("__new_member__", "__init__")
    ]
    try:
        with _without([hook for hook in hooks if id(hook[0]) in tokens]):
            return make(*arguments)
    except TypeError:  # a hook of a module needs the keywords of the class statement
        own = (hook for hook in hooks if hook[0].__module__.partition(".")[0] not in sys.stdlib_module_names)
        with _without(
            [(kind, name) for kind, name in own if name == "__init_subclass__" or id(kind) in tokens]
        ):
            return make(*arguments)


@contextlib.contextmanager
def _without(hooks: Iterable[tuple[type, str]]) -> Iterator[None]:
    removed = {(kind, name): vars(kind)[name] for kind, name in hooks if name in vars(kind)}
    for kind, name in removed:
        type.__delattr__(kind, name)
    try:
        yield
    finally:
        for (kind, name), hook in removed.items():
            type.__setattr__(kind, name, hook)


def set_enum(kind: Any, content: tuple[Any, Any, Mapping[str, Mapping[str, Any]]]) -> None:
    """Give an enumeration its state, and its members their own attributes."""
    set_state, state, members = content
    set_state(kind, state)
    for name, attributes in members.items():
        vars(kind[name]).update(attributes)


def registered(entries: Iterable[tuple[Any, tuple[str, ...], Any]], function: Any) -> Any:
    """Add what the script has registered in its modules, and return the function.

    Each entry has a module, the attributes that lead to a registry in it, and what is added to that.
    """
    for module, path, added in entries:
        registry = functools.reduce(lambda holder, name: getattr(holder, name, None), path, module)
        if isinstance(registry, dict | set):
            registry.update(added)
        elif isinstance(registry, list):
            new = [one for one in added if not any(one is there for there in registry)]
            registry += new
            _appended.extend((registry, one) for one in new)
        elif hasattr(registry, "dispatch"):
            for kind, variant in added.items():
                registry.register(kind, variant)
    return function


def fill(copy: Any, content: tuple[Any, Any, Mapping[str, Any]]) -> None:
    """Give a function or class its state, and the variables that a function uses their values."""
    set_state, state, variables = content
    if (token := tokens.get(id(copy))) is None or _is_due(token):
        for name in vars(copy).keys() - _bare[token] if token else ():
            if not name.startswith("__"):  # an earlier call may have added it
                delattr(copy, name)
        set_state(copy, state)
    for name, value in variables.items():
        if _is_due((id(copy.__globals__), name)):
            copy.__globals__[name] = value


def _is_due(key: Hashable) -> bool:
    is_due = key not in _lasting and key not in filled
    filled.add(key)
    return is_due


def keep(objects: Mapping[int, Any]) -> None:
    """Keep the objects of the initializer's pickle, without the raw data from which they were made."""
    of_initializer.update(item for item in objects.items() if type(item[1]) not in (bytes, tuple))


def initialize(initializer: Callable[[], object]) -> None:
    """Call the initializer; its functions and classes, and the globals that it assigns, then last."""
    before = {key: id(value) for key, value in _list_variables()}
    initializer()
    _initial.update(key for key, _ in _list_variables())
    _lasting.update(_copies, (key for key, value in _list_variables() if before.get(key) != id(value)))
    _appended.clear()


def _list_variables() -> list[tuple[tuple[int, str], object]]:
    return [((id(one), name), value) for one in _namespaces.values() for name, value in one.items()]


def reset() -> None:
    """Remove the variables of earlier calls, so that the next pickles bring all anew."""
    filled.clear()
    for one in _namespaces.values():
        for name in [name for name in one if not name.startswith("__") and (id(one), name) not in _initial]:
            del one[name]
    while _appended:
        registry, added = _appended.pop()
        registry[:] = [one for one in registry if one is not added]


def original(token: Hashable) -> Any:
    """Return the object with a token. Only the client calls this, in its own way."""
    return _copies[token]


def alias(name: str, parameters: str) -> Any:
    """Return what a ``type`` statement makes; its value may refer to it, and follows by :func:`set_alias`."""
    scope: dict[str, Any] = {"__name__": MAIN}
    exec(f"type {name}{parameters} = __value__", scope)  # noqa: S102 - nothing else makes a lazy alias
    _namespaces[id(scope[name])] = scope
    return scope[name]


def set_alias(made: Any, value: tuple[Any]) -> None:
    """Give an alias its value."""
    _namespaces.pop(id(made))["__value__"] = value[0]
