"""Reads the values of an object by their types, and collects remarks about them by path. Pure."""

from __future__ import annotations

import difflib
import enum
import math
import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any, Final, NamedTuple

from swarmlet.manifests.budget import MOST_FAULTS
from swarmlet.manifests.document import join
from swarmlet.manifests.values import TRUTH
from swarmlet.model.warning_classes import Harmless, WarningText

_QUANTITY: Final = re.compile(
    r"\+?([0-9]{1,20}\.?[0-9]{0,20}|\.[0-9]{1,20})(?:[eE]([+-]?[0-9]{1,2})|(\w{0,2}))\Z"
)
_UNITS: Final[Mapping[str, float]] = {
    "": 1,
    "m": 1e-3,
    **{unit: 1000**power for power, unit in enumerate("kMGTP", 1)},
    **{f"{unit}i": 1024**power for power, unit in enumerate("KMGTP", 1)},
}
_WHOLE: Final = re.compile(r"(-?[1-9][0-9]{0,17})\Z|0o?([0-7]{0,18})\Z")


def _is_of_volumes(field_name: str) -> bool:
    return field_name.startswith(("volume", "subPath", "persistentVolume"))


def suggestion(word: str, known: Iterable[str], likeness: float = 0.75) -> str:
    """Return the question whether a word is a mistyped one of ``known``; empty if none is like it."""
    by_lower = {name.lower(): name for name in known}
    near = difflib.get_close_matches(word[:60].lower(), by_lower, n=1, cutoff=likeness)
    return f"did you mean {by_lower[near[0]]}?" if near else ""


class Topic(enum.Enum):
    """What a remark is about, where code treats it differently."""

    OTHER = enum.auto()
    NO_PODS_YET = enum.auto()  # kubectl may send the pods of a Service after it
    OLD_POD_FIRST = enum.auto()  # repeated at each change of a pod, since each costs requests
    UNSHARED_CLAIM = enum.auto()  # two mounts of one claim would not see the same files


class Remark(NamedTuple):
    """A sentence about the value at a path; ``without`` is the word that leaves a refused one out."""

    path: str
    text: str
    without: str = ""
    has_data: bool = False
    is_typo: bool = False
    topic: Topic = Topic.OTHER
    row: Harmless = Harmless.STATE

    @property
    def notice(self) -> WarningText:
        """The path and the sentence, as a warning."""
        return self.row.note(str(self))

    @property
    def offered(self) -> str:
        """The word for ``--without`` that an answer suggests; none for data or a mistyped name."""
        return "" if self.has_data or self.is_typo else self.without

    def __str__(self) -> str:
        """Return the path and the sentence."""
        return f"{self.path}: {self.text}" if self.path else self.text


class Wait(NamedTuple):
    """A value that names something ``missing``, for which the cluster's ``secret`` may stand in."""

    path: str
    missing: str
    secret: str = ""

    @property
    def needed(self) -> str:
        """What would end the wait."""
        return self.missing + (f", or for the secret {self.secret}" if self.secret else "")

    @property
    def text(self) -> str:
        """The sentence about the value."""
        return f"waits for {self.needed}"

    def __str__(self) -> str:
        """Return the path and the sentence."""
        return f"{self.path}: {self.text}"


@dataclass
class Remarks:
    """The remarks about one object: ``waits`` name other objects that are missing."""

    refusals: list[Remark] = field(default_factory=list)
    warnings: list[Remark] = field(default_factory=list)
    waits: list[Wait] = field(default_factory=list)


class Effect(enum.Enum):
    """The handling of a field or a kind."""

    KEPT = enum.auto()
    SILENT = enum.auto()  # left out, which changes nothing here
    WARNED = enum.auto()  # left out, with a warning
    REFUSED = enum.auto()


class Row(NamedTuple):
    """The handling of a field or a kind; ``text`` says what it becomes, or why it is left out or refused.

    A field that is warned of gets no warning with the values in ``holds``, which say what happens anyway.
    """

    effect: Effect
    text: str = ""
    holds: tuple[str, ...] = ()
    is_typo: bool = False

    def holds_for(self, value: object) -> bool:
        """Return whether a value, or each value of a list or a map, is one of ``holds``."""
        values = [*value.values()] if isinstance(value, Mapping) else value
        return all(str(item) in self.holds for item in (values if isinstance(values, list) else [values]))


class Part(NamedTuple):
    """A value of an object. A value of the wrong type is refused when it is read, and reads as empty."""

    value: Any
    path: str
    remarks: Remarks

    def __bool__(self) -> bool:
        """Return whether the value is there, and is no empty text, list or map."""
        return self.value not in (None, "", [], {})

    @property
    def is_given(self) -> bool:
        """Whether the value is there, even if it is empty."""
        return self.value is not None

    def at(self, *names: str) -> Part:
        """Return the value below this map, by way of further maps."""
        part = self
        for name in names:
            part = Part(part._map().get(name), join(part.path, name), self.remarks)
        return part

    def entries(self) -> dict[str, Part]:
        """Return the values of a map by name."""
        return {str(name): self.at(name) for name in self._map()}

    def items(self) -> list[Part]:
        """Return the values of a list."""
        if self.is_given and not isinstance(self.value, list):
            self.refuse("the value must be a list, whose entries begin with a hyphen")
            return []
        return [Part(item, join(self.path, at), self.remarks) for at, item in enumerate(self.value or ())]

    def text(self, default: str = "") -> str:
        """Return a text."""
        if isinstance(self.value, list | Mapping):
            self.refuse("expected a single value, not a list or a mapping")
            return default
        if isinstance(self.value, bool):
            return str(self.value).lower()
        return str(self.value) if self else default

    def texts(self) -> list[str]:
        """Return a list of texts."""
        return [item.text() for item in self.items()]

    def labels(self) -> dict[str, str]:
        """Return a map of texts."""
        return {name: entry.text() for name, entry in self.entries().items()}

    def whole(self, default: int = 0) -> int:
        """Return a whole number; one that begins with 0 is octal."""
        text = self.text()
        match = _WHOLE.match(text)
        if match is None:
            if text:
                self.refuse(f"{text[:40]!r} is not a whole number such as 3")
            return default
        return int(match[1]) if match[1] else int(match[2] or "0", 8)

    def flag(self) -> bool:
        """Return a truth value, false by default."""
        text = self.text("false")
        if text.lower() not in TRUTH:
            self.refuse(f"{text[:40]!r} is neither true nor false")
        return TRUTH.get(text.lower(), False)

    def choice(self, *known: str) -> str:
        """Return one of some words, by default the first."""
        text = self.text(known[0])
        if text not in known:
            self.refuse(f"unknown value {text[:40]!r}; the valid values are {', '.join(known)}")
        return text if text in known else known[0]

    def quantity(self) -> float:
        """Return an amount such as ``500m`` or ``1Gi``, 0 by default."""
        text = self.text("0")
        match = _QUANTITY.match(text)
        if match is None or (match[3] or "") not in _UNITS:
            self.refuse(f"{text[:40]!r} is not an amount such as 500m, 2 or 256Mi")
            return 0
        return float(match[1]) * 10.0 ** int(match[2] or 0) * _UNITS[match[3] or ""]

    def megabytes(self) -> int:
        """Return an amount of bytes in whole megabytes, rounded up."""
        return math.ceil(self.quantity() / 10**6)

    def required(self) -> Part:
        """Return this value; refuse it if it is missing."""
        if not self:
            self.refuse("this field is required")
        return self

    def quiet(self) -> Part:
        """Return this value without effect on the remarks."""
        return self._replace(remarks=Remarks())

    def refuse(self, text: str, without: str = "", *, has_data: bool = False, is_typo: bool = False) -> None:
        """Refuse the value; with ``has_data`` or ``is_typo`` nobody is advised to leave it out."""
        self.remarks.refusals.append(Remark(self.path, text, without, has_data, is_typo))

    def refuse_unshared(self, text: str) -> None:
        """Refuse a mount that would not see what other mounts of its claim write."""
        self.remarks.refusals.append(Remark(self.path, text, topic=Topic.UNSHARED_CLAIM))

    def warn(self, row: Harmless, text: str, topic: Topic = Topic.OTHER) -> None:
        """Warn of a difference that needs no option; ``row`` is its class in the table of warnings."""
        self.remarks.warnings.append(Remark(self.path, text, topic=topic, row=row))

    def wait(self, missing: str, secret: str = "") -> None:
        """Note that the value names another object, which is missing."""
        self.remarks.waits.append(Wait(self.path, missing, secret))

    def check(self, table: Mapping[str, Row]) -> Part:
        """Return this map, after the warnings and refusals that ``table`` has for its fields."""
        for name, entry in self._set_entries():
            row = table.get(name)
            if row is None and len(self.remarks.refusals) >= MOST_FAULTS - 1:
                self.refuse("too many unknown fields")
                break
            if row is None:
                near = suggestion(name, table)
                text = f"unknown field; {near or 'check its indentation, or remove it'}"
                entry.refuse(text, name, has_data=_is_of_volumes(name), is_typo=bool(near))
            elif row.effect is Effect.REFUSED:
                entry.refuse(row.text, name, has_data=_is_of_volumes(name))
            elif row.effect is Effect.WARNED and not row.holds_for(entry.value):
                entry.warn(Harmless.DETAIL, f"is ignored: {row.text}")
        return self

    def check_known(self, table: Mapping[str, Row]) -> None:
        """Add the remarks that ``table`` has for the fields of this map, and take all other fields."""
        self._replace(value={name: self.at(name).value for name in table}).check(table)

    def _set_entries(self) -> Iterator[tuple[str, Part]]:
        """Yield the entries of a map that ask for something."""
        for name in self._map():
            entry = self.at(name)
            if entry and entry.value is not False and entry.value != "false":
                yield str(name), entry

    def _map(self) -> Mapping[str, Any]:
        if isinstance(self.value, Mapping):
            return self.value
        if self:
            self.refuse("the value must be a mapping of names and values")
        return {}


def part_of(value: Any) -> Part:
    """Return the top of an object, with no remarks yet."""
    return Part(value, "", Remarks())
