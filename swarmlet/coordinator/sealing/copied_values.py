"""Finds the values of sealed variables in the commands of a workload, and takes them out. Pure.

Manifests copy a variable into arguments by ``$(NAME)``, Compose files by ``${NAME}``, and people by hand. So
copies are found by their text. A stored specification has a mark with the variable's name in place of each.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Mapping
from typing import Any, Final, TypeVar

import msgspec
from msgspec.structs import replace

from swarmlet.model.steps import all_env
from swarmlet.model.text import HIDDEN
from swarmlet.model.workload import WorkloadSpec

#: Shorter values are not looked for: nearly every command has a 1 or an "on".
SHORTEST: Final = 4
#: Shorter values count only between other signs than letters and digits.
_ANYWHERE: Final = 6
#: The fields with words of commands and checks, and those that lead to them.
_WORDS: Final = ("command", "entrypoint", "http", "service")
_PARTS: Final = ("container", "health", "ready", "before", "backup", "post_start", "pre_stop")
#: No command that runs has a zero byte. The scheduler tells a path from a program's name by its slashes, so a
#: mark begins with a slash, or has one, if its value does.
_MARK: Final = re.compile(r"(?:/\0\^|\0[/=])([^\0]+)\0")

_Part = TypeVar("_Part", bound=msgspec.Struct)


def marked(spec: WorkloadSpec) -> WorkloadSpec:
    """Return a specification with marks in place of the copies of its variables."""
    copied = copied_values(spec)
    marks = {value: _mark(name, value) for name, value in sorted(all_env(spec).items()) if value in copied}
    return _with_words(spec, lambda word: _replaced(word, marks)) if marks else spec


def filled(spec: WorkloadSpec) -> WorkloadSpec:
    """Return a specification with the values of its variables in place of the marks."""
    env = all_env(spec)
    return _with_words(spec, lambda word: _MARK.sub(lambda match: env.get(match[1], match[0]), word))


def masked(spec: WorkloadSpec) -> WorkloadSpec:
    """Return a specification with ``(sealed)`` in place of each word that has a copy or a mark."""
    return _with_words(marked(spec), without_marks)


def without_marks(word: str) -> str:
    """Return a word of a stored specification as people read it.

    A word is hidden whole: else somebody who may add a variable could try letter after letter on the rest.
    """
    return HIDDEN if _MARK.search(word) else word


def has_copy(word: str, values: Iterable[str]) -> bool:
    """Return whether a word has a copy of any of some values."""
    found = (value for value in values if len(value) >= SHORTEST and value in word)
    return any(len(value) >= _ANYWHERE or re.search(_pattern(value), word) for value in found)


def copied_values(spec: WorkloadSpec) -> set[str]:
    """Return the values of the variables of which commands have a copy."""
    env, words = all_env(spec), list[str]()

    def note(word: str) -> str:
        words.append(word)
        return word

    if env:
        _with_words(spec, note)
    text = "\0".join(words)
    return {value for value in env.values() if has_copy(text, [value])}


def without_copies(text: str, spec: WorkloadSpec) -> str:
    """Return a sentence of a node without the values that it quotes from commands, also if it cut one."""
    values = copied_values(spec) if text else set()
    for value in values if "..." in text else ():
        starts = (value[:end] for end in range(min(len(value), len(text)), SHORTEST - 1, -1))
        if start := next((start for start in starts if f"{start}..." in text), None):
            text = text.replace(f"{start}...", f"{HIDDEN}...")
    return _replaced(text, dict.fromkeys(values, HIDDEN))


def _mark(name: str, value: str) -> str:
    start = "/\0^" if value.startswith("/") else "\0/" if "/" in value else "\0="
    return f"{start}{name}\0"


def _pattern(value: str) -> str:
    return re.escape(value) if len(value) >= _ANYWHERE else rf"(?<![^\W_]){re.escape(value)}(?![^\W_])"


def _replaced(word: str, replacements: Mapping[str, str]) -> str:
    found = sorted((value for value in replacements if value in word), key=len, reverse=True)
    pattern = "|".join(map(_pattern, found))
    return re.sub(pattern, lambda match: replacements[match[0]], word) if found else word


def _with_words(part: _Part, change: Callable[[str], str]) -> _Part:
    """Return a specification, or a part of it, with each word changed; itself if none differs."""

    def changed(value: Any) -> Any:
        if isinstance(value, tuple):
            return tuple(map(changed, value))
        if isinstance(value, msgspec.Struct):
            return _with_words(value, change)
        return change(value) if isinstance(value, str) else value

    # ``service`` of a workload is its name, and that of a check a word.
    names = (name for name in (*_WORDS, *_PARTS) if name != "service" or not isinstance(part, WorkloadSpec))
    old = {name: value for name in names if (value := getattr(part, name, None))}
    new = {name: changed(value) for name, value in old.items()}
    return part if new == old else replace(part, **new)
