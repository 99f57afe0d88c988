"""Rebuilds the functions, classes and variables of the client's program. Its pickles call these functions.

Each exists once in the process of a session, as it does in the client. A later pickle that has it again
changes it only if it has another version, so what calls have done to it stays until the client changes its
own. A token names an object of the client, and results refer to that object by it.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Hashable, Mapping
from typing import Any, Final

MAIN: Final = "__main__"
#: The version of what the initializer has seen or made; nothing replaces it.
_FIXED: Final = b"fixed"

_copies: dict[Hashable, Any] = {}
_namespaces: dict[Hashable, dict[str, Any]] = {}
#: The version of each copy by its token, and of each variable by the id of its namespace and its name.
_versions: dict[Hashable, bytes] = {}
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
        main = _namespaces.get(MAIN)
        if name and main is not None and _versions.get((id(main), name)) != _FIXED:
            main[name] = made
    return _copies[token]


def fill(copy: Any, content: tuple[Any, Any, bytes, Mapping[str, tuple[bytes, Any]]]) -> None:
    """Give a function or class its state, and the variables that a function uses their values."""
    set_state, state, version, variables = content
    if id(copy) not in tokens or _is_new(tokens[id(copy)], version):
        set_state(copy, state)
    for name, (version, value) in variables.items():
        if _is_new((id(copy.__globals__), name), version) or name not in copy.__globals__:
            copy.__globals__[name] = value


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


def alias(name: str, parameters: str) -> Any:
    """Return what a ``type`` statement makes; its value may refer to it, and follows by :func:`set_alias`."""
    scope: dict[str, Any] = {"__name__": MAIN}
    exec(f"type {name}{parameters} = __value__", scope)  # noqa: S102 - nothing else makes a lazy alias
    _namespaces[id(scope[name])] = scope
    return scope[name]


def set_alias(made: Any, value: tuple[Any]) -> None:
    """Give an alias its value."""
    _namespaces.pop(id(made))["__value__"] = value[0]
