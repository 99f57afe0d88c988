"""Fills the variables of a Compose file into its values, and lists those that are missing. Pure."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final

from swarmlet.manifests.budget import Budget, TooLargeError
from swarmlet.manifests.document import Fault, Value
from swarmlet.manifests.losses import Loss, classify
from swarmlet.manifests.variables import LATER, NotSetError, filled
from swarmlet.model.names import few
from swarmlet.model.warning_classes import Harmless

_FILE: Final = ".env"
#: Most missing variables that one message names.
_NAMED: Final = 12
#: Paths of values, each with the text of a value that has lost a part which it needs.
_BROKEN: Final = (
    (re.compile(r"services\..+\.image"), re.compile(r"\A[:/]|[:@]\Z")),
    (re.compile(r"services\..+\.volumes\[\d+\]"), re.compile(r"\A:")),
)
#: The only values that the devices of a fleet fill in, and how one of their variables stands in a text.
_OF_DEVICES: Final = re.compile(r"services\.[^\[]+\.environment[.\[].*", re.DOTALL)
_DEFERRED: Final = re.compile(rf"{LATER}\{{(\w+)[^}}]*\}}")


class Missing:
    """Reports missing variables: those that have to be set at their places, all others at once."""

    def __init__(self, lost: list[Loss], faults: list[Fault], advice: str = "") -> None:
        """Report to two lists.

        Args:
            lost: Gets values that lack something.
            faults: Gets values that need something.
            advice: What makes the missing ``.env``; empty where there is one.
        """
        self._lost, self._faults, self._advice = lost, faults, advice
        self._unset = dict[str, Value]()
        self._reasons = dict[str, str]()
        self._is_needed = False

    def unset(self, value: Value, name: str) -> None:
        """Add a variable for which nothing is put in."""
        self._unset.setdefault(name, value)

    def needed(self, value: Value, name: str, text: str, reason: str = "") -> None:
        """Add a variable, or ``.env`` itself, without which the file cannot be deployed.

        ``reason`` is what the file's author says of it, as in ``${NAME:?reason}``.
        """
        if self._advice and name:
            self._reasons.update({name: f"{name} ({reason})"} if reason else {})
            self._unset.setdefault(name, value)
            self._is_needed = True
        else:
            self._faults.append(value.fault(text))

    def report(self) -> None:
        """Add one sentence for all variables that are not set."""
        if not self._unset:
            return
        first = min(self._unset.values(), key=lambda value: value.line)
        names = few([self._reasons.get(name, name) for name in sorted(self._unset.keys() - {_FILE})], _NAMED)
        if not self._advice:
            alone, several = (
                "uses an empty value for {}, which is not set",
                "and other fields use empty values for variables that are not set: {}",
            )
            notice = alone if len(self._unset) == 1 else several
            self._lost.append(classify(Harmless.AS_ORIGINAL, first.fault(notice.format(names))))
            return
        sets = f", so these variables are not set: {names}" if names else ""
        fault = first.fault(f"there is no {_FILE} next to the Compose file{sets};  {self._advice}")
        if self._is_needed:
            self._faults.append(fault)
        else:
            self._lost.append(classify(Harmless.AS_ORIGINAL, fault))


def describe_misplaced(text: str) -> str:
    """Return the fault of a text outside of ``environment`` that has a variable of a fleet's devices."""
    name = "".join(_DEFERRED.findall(text)[:1])
    return (
        f"each device has its own {name}, which works only under  environment;  a command can read it from"
        f' there, as in  sh -c "run $${name}"'
    )


def fill(value: Value, variables: Mapping[str, str], missing: Missing, budget: Budget) -> Value:
    """Return a value with its variables filled in, and nothing where it needs one that is missing.

    Raises:
        TooLargeError: Its texts grow too long.
    """
    if isinstance(value.content, dict):
        return value._replace(
            content={name: fill(entry, variables, missing, budget) for name, entry in value.content.items()}
        )
    if isinstance(value.content, list):
        return value._replace(content=[fill(entry, variables, missing, budget) for entry in value.content])
    if value.content is None or "$" not in value.content:
        return value
    unset: set[str] = set()
    try:
        text = filled(value.content, variables, unset, budget)
    except TooLargeError as error:
        raise error.at(value.line, value.path) from None
    except NotSetError as fault:
        missing.needed(value, fault.name, str(fault), fault.reason)
        return value._replace(content=None)
    if _DEFERRED.search(text) and not _OF_DEVICES.fullmatch(value.path):
        missing.needed(value, "", describe_misplaced(text))
        text = _DEFERRED.sub("1", text)  # with something in the gap, no second fault follows from the first
    is_broken = any(path.fullmatch(value.path) and part.search(text) for path, part in _BROKEN)
    if unset and is_broken:
        for name in sorted(unset):
            missing.needed(
                value, name, f"needs {name}, which is not set: add a line  {name}=VALUE  to {_FILE}"
            )
        # The file is refused. With a word in the gap, no second fault follows from the first.
        return value._replace(
            content=filled(value.content, {**variables, **dict.fromkeys(unset, "unset")}, None, budget)
        )
    for name in sorted(unset):
        missing.unset(value, name)
    # In a variable it stays a text, also if it looks like a number.
    return value._replace(content=text, quoted=value.quoted or ".environment." in value.path)
