"""Checks the names and types of the arguments that programs give to the library."""

from __future__ import annotations

import functools
import inspect
import os
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final, ParamSpec, TypeVar

from swarmlet.config.parse import near_miss
from swarmlet.errors import usage_error

AnyPath = str | os.PathLike[str]

_Parameters = ParamSpec("_Parameters")
_Result = TypeVar("_Result")
#: Whether a value is right, and the words for those that are.
_Rule = tuple[Callable[[Any], bool], str]


def _of(*kinds: type) -> Callable[[Any], bool]:
    return lambda value: isinstance(value, kinds) and (bool in kinds or not isinstance(value, bool))


def _one_or_list_of(is_one: Callable[[Any], bool], is_item: Callable[[Any], bool]) -> Callable[[Any], bool]:
    def is_right(value: Any) -> bool:
        return is_one(value) or (isinstance(value, list | tuple) and all(map(is_item, value)))

    return is_right


def _is_environment(value: Any) -> bool:
    return isinstance(value, Mapping) and all(map(_of(str), (*value, *value.values())))


def _is_plan(value: Any) -> bool:
    from swarmlet.client.deploy.plan import Plan  # noqa: PLC0415 - loads the readers of files

    return isinstance(value, Plan)


_IS_PATH: Final = _of(str, os.PathLike)
#: The rule of each parameter, by its name in all methods.
_RULES: Final[dict[str, _Rule]] = {
    **dict.fromkeys(
        ("check", "ended", "follow", "prune", "pull", "spread", "together", "wait"),
        (_of(bool, int), "True or False"),
    ),
    **dict.fromkeys(("access", "context", "every", "name", "namespace", "timezone"), (_of(str), "a text")),
    **dict.fromkeys(("replica", "replicas", "tail"), (_of(int), "a whole number")),
    **dict.fromkeys(("python", "source", "target"), (_IS_PATH, "a path")),
    "command": (_one_or_list_of(_of(str), _of(str, os.PathLike, int, float)), "a text, or a list of words"),
    "environment": (_is_environment, "a dict of texts"),
    "file": (_one_or_list_of(_of(str, os.PathLike, Mapping), _IS_PATH), "a path, a list of paths, or a dict"),
    "input": (_of(bytes, bytearray, str), "bytes or a text"),
    "plan": (_is_plan, "what Swarm.plan returns"),
    "timeout": (_of(int, float), "a number of seconds"),
    "without": (_one_or_list_of(_of(str), _of(str)), "a list of keys"),
}


def check(method: str, arguments: Mapping[str, Any], known: Sequence[str]) -> None:
    """Refuse an argument that is not ``known``, or has a wrong type; no value is shown, as it may be secret.

    Raises:
        UsageError: With the nearest name, or the right type.
    """
    for name, value in arguments.items():
        if name not in known:
            hint = near_miss(name, tuple(known)) or f"it takes {', '.join(known) or 'none'}"
            raise usage_error(f"{method} has no argument {name}", hint)
        is_right, expected = _RULES[name]
        if not is_right(value):
            raise usage_error(
                f"{method} cannot take this {type(value).__name__} as {name}", f"give {expected}"
            )


def checked(method: Callable[_Parameters, _Result]) -> Callable[_Parameters, _Result]:
    """Make a method :func:`check` its arguments first, but for those of ``*`` and ``**`` parameters."""
    signature, title = inspect.signature(method), method.__qualname__.removesuffix(".__init__")
    _self, *parameters = signature.parameters.values()
    own = {one.name: one for one in parameters if one.kind not in {one.VAR_POSITIONAL, one.VAR_KEYWORD}}
    takes_more = any(one.kind is one.VAR_KEYWORD for one in parameters)

    @functools.wraps(method)
    def call(*args: _Parameters.args, **kwargs: _Parameters.kwargs) -> _Result:
        if not takes_more:
            check(title, dict.fromkeys(sorted(kwargs.keys() - own.keys())), tuple(own))
        try:
            bound = signature.bind(*args, **kwargs).arguments
        except TypeError as failure:
            raise usage_error(f"{title}: {failure}", f"help({title}) lists its arguments") from None
        given = {name: bound[name] for name in own if name in bound and bound[name] is not own[name].default}
        check(title, given, tuple(own))
        return method(*args, **kwargs)

    return call
