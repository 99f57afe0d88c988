"""Fills in variables as Compose does: ``$NAME``, ``${NAME:-default}`` and the like. Pure.

``config/variables.py`` reads files of variables; what their values may refer to is filled in here too.
"""

from __future__ import annotations

import re
from collections import ChainMap
from collections.abc import Collection, Iterator, Mapping
from typing import Final

from swarmlet.config.variables import variables_of
from swarmlet.manifests.budget import MOST_DEPTH, Budget, TooLargeError

_SIGN: Final = re.compile(r"\$(?:(\$)|([A-Za-z_]\w*)|\{([A-Za-z_]\w*)(:?[-?+]|\}))", re.ASCII)
_BRACE: Final = re.compile(r"\$\{|\}")
#: The name of a value that single marks keep as it is.
_LITERAL: Final = re.compile(r"^[^\S\n]*+(?:export\s+)?([\w.-]+)\s*[=:]\s*'", re.MULTILINE)
#: Stands for the ``$`` of a variable that each device of a fleet fills in; no real value can have it.
LATER: Final = "\0"


class NotSetError(ValueError):
    """A variable that has to be set is not, or the text names none; the message says which."""

    def __init__(self, message: str, name: str = "", reason: str = "") -> None:
        super().__init__(f"{message}: {reason}" if reason else message)
        self.name, self.reason = name, reason


def filled(
    text: str, variables: Mapping[str, str], unset: set[str] | None = None, budget: Budget | None = None
) -> str:
    """Return ``text`` with the values of the variables in it.

    Args:
        text: As it was written; ``$$`` stands for one ``$``, as does one that begins no variable (``$2a``).
        variables: By name. One whose value is from :func:`defer` stays in the text, with its default.
        unset: Gets the names that have neither a value nor a default, for which nothing is put in.
        budget: Counts the text with the others of its project.

    Raises:
        NotSetError: A variable that has to be set is not, or a brace behind ``$`` names none.
        TooLargeError: The text grows too long, or its defaults lie too deep in each other.
    """
    if "$" not in text:
        return text
    unset, budget = set() if unset is None else unset, budget or Budget()
    budget.spend(values=text.count("$"))
    parts, at = list[str](), 0
    while (begin := text.find("$", at)) >= 0:
        parts.append(text[at:begin])
        match = _SIGN.match(text, begin)
        if match is None and text.startswith("${", begin):
            raise NotSetError(
                "${  is not followed by a variable name; to write these characters literally, use  $${"
            )
        if match is None:
            parts.append("$")
            at = begin + 1
            continue
        name, at = match[2] or match[3], match.end()
        if match[1]:
            parts.append("$")
        elif match[2] or match[4] == "}":
            unset.update(() if name in variables else {name})
            parts.append(variables.get(name, ""))
        else:
            end = _end(text, at)
            if variables.get(name) == defer(name):
                parts.append(defer(name, match[4] + filled(text[at:end], variables, unset, budget)))
            else:
                word = _chosen(name, match[4], text[at:end], variables)
                parts.append(variables[name] if word is None else filled(word, variables, unset, budget))
            at = end + 1
    parts.append(text[at:])
    budget.spend_text(sum(map(len, parts)))
    return "".join(parts)


def defer(name: str, default: str = "") -> str:
    """Return what stands in a text for a variable that is filled in later, such as ``STORE`` with ``:-1``.

    Raises:
        NotSetError: The default has a brace that would end it.
    """
    if default.count("}") > default.count(LATER):
        raise NotSetError(f"the default of {name} cannot contain  }}")
    return f"{LATER}{{{name}{default}}}"


def list_mentioned(text: str, variables: Collection[str]) -> Iterator[str]:
    """Yield those of a fleet's variables that a text refers to. Devices fill in such a text."""
    return (name for name in re.findall(r"\$\{?(\w+)", text) if name in variables)


def _chosen(name: str, sign: str, alternative: str, variables: Mapping[str, str]) -> str | None:
    """Return the word for ``${NAME:-word}``, ``${NAME?word}`` or ``${NAME+word}``; ``None`` for the value."""
    is_there = bool(variables.get(name)) if ":" in sign else name in variables
    if "+" in sign:
        return alternative if is_there else ""
    if is_there:
        return None
    if "?" in sign:
        raise NotSetError(f"the variable {name} must be set", name, alternative[:200])
    return alternative


def _end(text: str, at: int) -> int:
    """Return where the brace closes that was opened before ``at``."""
    depth = 1
    for match in _BRACE.finditer(text, at):
        depth += 1 if match[0] == "${" else -1
        if not depth:
            return match.start()
        if depth > MOST_DEPTH:
            raise TooLargeError(
                f"variable defaults are nested more than {MOST_DEPTH} levels deep: use fewer levels"
            )
    raise NotSetError("a brace after  $  is not closed")


def variables_in(
    text: str, context: Mapping[str, str], unset: set[str] | None = None, budget: Budget | None = None
) -> dict[str, str]:
    """Return what a file of variables sets, as Compose reads it.

    Args:
        text: The file.
        context: Variables that it may refer to.
        unset: Gets the names of variables that it refers to and nobody sets.
        budget: Counts its values with the other texts of its project.

    Raises:
        UnclearError: A line is none.
        TooLargeError: Its values grow too long.
    """
    variables: dict[str, str] = {}
    known, budget = ChainMap(dict(context), variables), budget or Budget()
    literal = set(_LITERAL.findall(text))
    for name, value in variables_of(text, context, of_compose=True).items():
        try:
            is_literal = name in literal or value == context.get(name)
            variables[name] = value if is_literal else filled(value, known, unset, budget)
        except NotSetError:
            variables[name] = value  # a password may have a  $  in it
        except TooLargeError as error:
            raise TooLargeError(f"{name[:63]}: {error}") from None
    return variables


def raw_variables(text: str, context: Mapping[str, str]) -> dict[str, str]:
    """Return what a file with ``format: raw`` sets: all behind the first ``=`` is the value."""
    lines = (line.lstrip().partition("=") for line in text.split("\n"))
    return {
        name: value if equals else context[name]
        for name, equals, value in lines
        if name and not name.startswith("#") and (equals or name in context)
    }
