"""Rebuilds the functions, classes and variables of the client's program. Its pickles call these functions.

Each exists once in the process of a session, as it does in the client. A later pickle that has it again
changes it only if it has another version, so what calls have done to it stays until the client changes its
own. A token names an object of the client, and results refer to that object by it.
"""

from __future__ import annotations

import contextlib
import enum
import functools
import os
import sys
import typing
from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping
from typing import Any, Final

MAIN: Final = "__main__"
#: The version of what the initializer has seen or made; nothing replaces it.
_FIXED: Final = b"fixed"

_copies: dict[Hashable, Any] = {}
_namespaces: dict[Hashable, dict[str, Any]] = {}
#: The version of each copy by its token, and of each variable by the id of its namespace and its name.
_versions: dict[Hashable, bytes] = {}
#: The objects of the initializer by their numbers in its pickle, and the values of globals by their names.
_of_initializer: dict[int, Any] = {}
_of_globals: dict[str, tuple[bytes, Any]] = {}
#: The worker's directory, before a function changes into another.
_directory = ["."]
#: The token of each copy, by its id.
tokens: dict[int, Hashable] = {}
#: The worker's directory as a ``Path``, once it stands for a folder of the client.
homes: list[Any] = []
#: The path in that folder of each file that has only its name here.
own_paths: dict[str, str] = {}


def use_main_module() -> None:
    """Let the client's script have this process's ``__main__``, where pickle and typing look for names."""
    _namespaces[MAIN] = vars(sys.modules[MAIN])
    _directory[0] = os.getcwd()  # noqa: PTH109 - pathlib is slow to import


def namespace(token: Hashable, attributes: dict[str, Any]) -> dict[str, Any]:
    """Return the globals of a module of the client."""
    return _namespaces.setdefault(token, attributes)


def define(token: Hashable, name: str, make: Callable[..., Any], arguments: tuple[Any, ...]) -> Any:
    """Return the copy of a function or class; ``name`` is its name in the client's script, if it has one."""
    if token not in _copies:
        made = _copies[token] = make(*arguments)
        tokens[id(made)] = token
        main = _namespaces.get(MAIN)
        if name and main is not None and _versions.get((id(main), name)) != _FIXED:
            main[name] = made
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
            registry += [one for one in added if not any(one is there for there in registry)]
        elif hasattr(registry, "dispatch"):
            for kind, variant in added.items():
                registry.register(kind, variant)
    return function


def fill(copy: Any, content: tuple[Any, Any, bytes, Mapping[str, tuple[bytes, Any]]]) -> None:
    """Give a function or class its state, and the variables that a function uses their values."""
    set_state, state, version, variables = content
    if id(copy) not in tokens or _is_new(tokens[id(copy)], version):
        set_state(copy, state)
    for name, (version, value) in variables.items():
        if _is_new((id(copy.__globals__), name), version) or name not in copy.__globals__:
            copy.__globals__[name] = value


def keep(objects: Mapping[int, Any]) -> None:
    """Keep the objects of the initializer's pickle, without the raw data from which they were made."""
    _of_initializer.update(item for item in objects.items() if type(item[1]) not in (bytes, tuple))


def shared(reference: int | tuple[str, bytes, Any]) -> Any:
    """Return the object that this process has for one of the initializer, or for the value of a global."""
    if isinstance(reference, int):
        return _of_initializer[reference]
    name, version, value = reference
    if name not in _of_globals or _of_globals[name][0] != version:
        _of_globals[name] = version, value
    return _of_globals[name][1]


def fix() -> None:
    """Keep all that is there now, whatever later pickles bring."""
    names = ((id(one), name) for one in _namespaces.values() for name in one)
    _versions.update(dict.fromkeys((*_copies, *names), _FIXED))


def _is_new(key: Hashable, version: bytes) -> bool:
    if _versions.get(key) in {version, _FIXED}:
        return False
    _versions[key] = version
    return True


def original(token: Hashable) -> Any:
    """Return the object with a token. Only the client calls this, in its own way."""
    return _copies[token]


def path_in(folder: str, rest: str) -> Any:
    """Return the path here for one in a folder of the client, which is the folder's token too."""
    from pathlib import Path  # noqa: PLC0415 - slow to import

    if folder not in _copies:
        _copies[folder] = Path(_directory[0])
        tokens[id(_copies[folder])] = folder
    homes[:] = [_copies[folder]]
    return _copies[folder] / rest


def alias(name: str, parameters: str) -> Any:
    """Return what a ``type`` statement makes; its value may refer to it, and follows by :func:`set_alias`."""
    scope: dict[str, Any] = {"__name__": MAIN}
    exec(f"type {name}{parameters} = __value__", scope)  # noqa: S102 - nothing else makes a lazy alias
    _namespaces[id(scope[name])] = scope
    return scope[name]


def set_alias(made: Any, value: tuple[Any]) -> None:
    """Give an alias its value."""
    _namespaces.pop(id(made))["__value__"] = value[0]
