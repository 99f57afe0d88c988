"""Checks the names and types of the arguments that programs give to the library."""

from __future__ import annotations

import functools
import inspect
import math
import os
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, Final, ParamSpec, TypeVar

from swarmlet.client.exceptions import ArgumentError
from swarmlet.client.python_wording import python_errors
from swarmlet.config.parse import near_miss
from swarmlet.errors import Code, usage_error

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


def _is_variables(value: Any) -> bool:
    return isinstance(value, Mapping) and _is_environment({k: v for k, v in value.items() if v is not None})


def _is_words(words: tuple[Any, ...]) -> bool:
    return bool(words) and all(map(_of(str), words))


def _is_path(value: Any) -> bool:
    return isinstance(value, str | os.PathLike) and "\0" not in os.fsdecode(value)


def _is_files(value: Any) -> bool:
    return isinstance(value, Mapping) or _one_or_list_of(_is_path, _is_path)(value)


def _is_seconds(value: Any) -> bool:
    return _of(int, float)(value) and not math.isnan(value)


def _is_iterable(value: Any) -> bool:
    return isinstance(value, Iterable) or hasattr(value, "__getitem__")


def _is_ports(value: Any) -> bool:
    return isinstance(value, range) and bool(value) and all(0 < value[end] < 65536 for end in (0, -1))


def _is_plan(value: Any) -> bool:
    from swarmlet.client.deploy.plan import Plan  # noqa: PLC0415 - loads the readers of files

    return isinstance(value, Plan)


#: The rule of each parameter, by its name in all methods.
_RULES: Final[dict[str, _Rule]] = {
    **dict.fromkeys(
        ("check", "ended", "follow", "in_place", "prune", "pull", "spread", "together", "wait"),
        (_of(bool, int), "True or False"),
    ),
    **dict.fromkeys(
        ("build", "no_adopt", "no_backup", "privileged", "use_shared"), (_of(bool, int), "True or False")
    ),
    **dict.fromkeys(("access", "context", "every", "name", "namespace", "timezone"), (_of(str), "a string")),
    **dict.fromkeys(("app", "folder", "node", "project_name", "to"), (_of(str), "a string")),
    **dict.fromkeys(("dry_run", "partial", "replace", "volumes"), (_of(bool, int), "True or False")),
    **dict.fromkeys(("apps", "clean", "only"), (_one_or_list_of(_of(str), _of(str)), "a list of names")),
    **dict.fromkeys(("replica", "replicas", "tail"), (_of(int), "a whole number")),
    **dict.fromkeys(("backup", "python", "source", "target"), (_is_path, "a path")),
    **dict.fromkeys(("canary", "where"), (_one_or_list_of(_of(str), _of(str)), "a list of conditions")),
    **dict.fromkeys(("keep", "revision"), (_of(int), "a whole number")),
    "previous": (_of(bool, int), "True or False"),
    "service": (_of(str), "a string"),
    "env": (_is_environment, "a dict of strings"),
    "variables": (_is_variables, "a dict of strings, with None for each variable to remove"),
    "command": (_one_or_list_of(_of(str), _of(str, os.PathLike, int, float)), "a string, or a list of words"),
    "environment": (_is_environment, "a dict of strings"),
    "file": (_is_files, "a path, a list of paths, or a dict"),
    "function": (callable, "a function"),
    "initializer": (callable, "a function without arguments"),
    "inputs": (_is_iterable, "a list or another iterable"),
    **dict.fromkeys(
        ("ordered", "progress", "repeat_slow", "return_exceptions"), (_of(bool, int), "True or False")
    ),
    "requirements": (_one_or_list_of(_is_path, _is_path), "a list of packages, or a requirements file"),
    "results": (lambda value: value in ("pickle", "json"), '"pickle" or "json"'),
    "retries": (lambda value: _of(int)(value) and value >= 0, "a whole number, 0 or more"),
    "workers": (lambda value: _of(int)(value) and value >= 1, "a whole number, 1 or more"),
    "input": (_of(bytes, bytearray, str), "bytes or a string"),
    "overwrite": (_one_or_list_of(_of(str), _of(str)), "a list of volumes"),
    "plan": (_is_plan, "the result of Swarm.plan"),
    "dashboard": (_of(bool, int), "True or False"),
    "memory": (_of(str), 'a size such as "2g"'),
    "n_workers": (lambda value: _of(int)(value) and value >= 0, "a whole number, 0 or more"),
    "ports": (_is_ports, "a range of ports, such as range(20000, 20100)"),
    "swarm": (lambda value: hasattr(value, "api"), "a Swarm"),
    "threads": (lambda value: _of(int)(value) and value >= 1, "a whole number, 1 or more"),
    "timeout": (_is_seconds, "a number of seconds"),
    "without": (_one_or_list_of(_of(str), _of(str)), "a list of keys"),
    "no_copy": (_one_or_list_of(_of(str), _of(str)), "a list of paths"),
    "words": (_is_words, 'each word of the command as a separate string, as in exec("ls", "-l")'),
}
#: The keywords that ``**options`` stands for. The loader checks those of ``**fields``.
_OPTIONS: Final = (
    "prune", "without", "namespace", "together", "spread", "pull", "every", "timezone", "environment",
    "in_place", "overwrite", "privileged", "build", "use_shared", "no_copy", "no_adopt", "no_backup",
    "project_name", "canary",
)  # fmt: skip


def wrong_value(detail: str, hint: str) -> ArgumentError:
    """Return ``SWL-400`` for the value of an argument."""
    return ArgumentError(Code.USAGE, detail=detail, hint=hint)


def _check(method: str, arguments: Mapping[str, Any], known: Sequence[str]) -> None:
    """Refuse an argument that is not ``known``, or has a wrong type; no value is shown, as it may be secret.

    Raises:
        UsageError: With the nearest name, or the right type.
    """
    for name, value in arguments.items():
        if name not in known:
            hint = near_miss(name, tuple(known)) or f"the valid arguments are: {', '.join(known) or 'none'}"
            raise usage_error(f"{method} has no argument {name}", hint)
        is_right, expected = _RULES[name]
        if not is_right(value):
            wrong = "these command arguments" if name == "words" else f"this {type(value).__name__} as {name}"
            wrong = f"results={value!r:.40}" if name == "results" else wrong  # other values may be secret
            raise wrong_value(f"{method} does not accept {wrong}", f"pass {expected}")


def checked(method: Callable[_Parameters, _Result]) -> Callable[_Parameters, _Result]:
    """Make a method check its arguments first, and word its errors for programs.

    A keyword of a ``**`` parameter that is ``None`` counts as not given.
    """
    signature, title = inspect.signature(method), method.__qualname__.removesuffix(".__init__")
    title = title.replace("Functions.", "Swarm.")
    _self, *parameters = signature.parameters.values()
    own = {one.name: one for one in parameters if one.kind is not one.VAR_KEYWORD}
    if lacking := own.keys() - _RULES.keys():
        raise TypeError(f"{title} has parameters without a rule: {sorted(lacking)}")
    known = (*own, *(_OPTIONS if "options" in signature.parameters else ()))

    @functools.wraps(method)
    def call(*args: _Parameters.args, **kwargs: _Parameters.kwargs) -> _Result:
        if "fields" not in signature.parameters:
            _check(title, dict.fromkeys(sorted(kwargs.keys() - known)), known)
        set_keywords = {name: value for name, value in kwargs.items() if name in own or value is not None}
        try:
            bound = signature.bind(*args, **set_keywords)
        except TypeError as failure:
            raise usage_error(f"{title}: {failure}", f"help({title}) lists its arguments") from None
        bound.apply_defaults()
        values = bound.arguments
        _check(title, {name: values[name] for name in own if values[name] is not own[name].default}, known)
        _check(title, values.get("options", {}), _OPTIONS)
        with python_errors():
            return method(*bound.args, **bound.kwargs)

    return call


def as_lines(requirements: AnyPath | Sequence[AnyPath] | None) -> tuple[str, ...] | None:
    """Return the argument ``requirements`` as texts."""
    listed = [requirements] if isinstance(requirements, str | os.PathLike) else requirements
    return None if listed is None else tuple(os.fspath(line) for line in listed)
