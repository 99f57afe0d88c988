"""The ``# /// script`` block of a Python script (PEP 723), and the versions that it allows. Pure."""

from __future__ import annotations

import operator
import re
from collections.abc import Callable
from typing import Final, NamedTuple

#: Bytes of a script that are searched for the block.
MOST_SCRIPT_BYTES: Final = 1024 * 1024

_Version = tuple[int, ...]
_CLAUSE: Final = re.compile(r"(~=|===?|!=|<=|>=|<|>)\s*(\d{1,4}(?:\.\d{1,4}){0,2})(\.\*|(?:a|b|rc)\d+)?")
_ORDERS: Final[dict[str, Callable[[_Version, _Version], bool]]] = {
    "==": operator.eq, "===": operator.eq, "!=": operator.ne,
    "<=": operator.le, ">=": operator.ge, "<": operator.lt, ">": operator.gt,
}  # fmt: skip
#: More patch releases than any minor version has had.
_PATCHES: Final = 40
_MOST_CLAUSES: Final = 32


class ScriptMetadata(NamedTuple):
    """The packages that a script imports, and its ``requires-python``; empty for any version."""

    dependencies: tuple[str, ...]
    requires_python: str


def metadata(text: str) -> ScriptMetadata | None:
    """Return the metadata of a script; ``None`` if it has no block.

    Raises:
        ValueError: The block is faulty, with the reason.
    """
    block = _block(text)
    if block is None:
        return None
    import tomllib  # noqa: PLC0415 - few scripts have a block

    try:
        fields = tomllib.loads(block)
    except (tomllib.TOMLDecodeError, RecursionError) as fault:
        raise ValueError(f"its  # /// script  block is no TOML: {fault}") from None
    dependencies, versions = fields.get("dependencies", []), fields.get("requires-python", "")
    if not isinstance(dependencies, list) or not all(isinstance(one, str) and one for one in dependencies):
        raise ValueError('its dependencies have to be a list such as ["numpy==2.3.0"]')
    clauses = _clauses(versions) if isinstance(versions, str) else [""]
    if len(clauses) > _MOST_CLAUSES or not all(map(_CLAUSE.fullmatch, clauses)):
        raise ValueError('its requires-python has to be a range such as ">=3.12"')
    return ScriptMetadata(tuple(dependencies), versions)


def _block(text: str) -> str | None:
    """Return the block without its comment signs; as PEP 723 says, one that is not closed is none."""
    lines = text.removeprefix("\ufeff").replace("\r\n", "\n").split("\n")
    if "# /// script" not in lines:
        return None
    comments = []
    for line in lines[lines.index("# /// script") + 1 :]:
        if line != "#" and not line.startswith("# "):
            break
        comments.append(line[2:])
    ends = [number for number, line in enumerate(comments) if line == "///"]
    return "\n".join(comments[: ends[-1]]) if ends else None


def allows(requires_python: str, version: str) -> bool:
    """Return whether a range allows some release of a minor version such as ``3.12``."""
    clauses = [match for clause in _clauses(requires_python) if (match := _CLAUSE.fullmatch(clause))]
    releases = ((*map(int, version.split(".")), patch) for patch in range(_PATCHES))
    return any(all(_holds(clause, release) for clause in clauses) for release in releases)


def _clauses(requires_python: str) -> list[str]:
    return [clause.strip() for clause in requires_python.split(",") if clause.strip()]


def _holds(clause: re.Match[str], release: _Version) -> bool:
    sign, named = clause[1], tuple(map(int, clause[2].split(".")))
    if sign == "~=":
        return release >= named and release[: len(named) - 1] == named[:-1]
    if clause[3] == ".*":
        return _ORDERS[sign](release[: len(named)], named)
    return _ORDERS[sign](release, (*named, 0, 0)[:3])
