"""The ``# /// script`` block of a Python script (PEP 723), and the versions that it allows. Pure."""

from __future__ import annotations

import itertools
import operator
import re
from collections.abc import Callable
from typing import Final, NamedTuple

#: Bytes of a script that are searched for the block.
MOST_SCRIPT_BYTES: Final = 1024 * 1024

_START: Final = "# /// script"
_LIKE_START: Final = re.compile(r"#\s*///\s*script\s*", re.IGNORECASE)
_LIKE_END: Final = re.compile(r"#\s*///\s*")
_OTHER_KEY: Final = re.compile(r"^(?!dependencies\b|requires-python\b|tool\b)([\w-]+) *=", re.MULTILINE)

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
    """What the block of a script says.

    Attributes:
        dependencies: The packages that the script imports.
        requires_python: The versions that may run it; empty for any.
        for_uv: The keys of its table ``tool.uv``.
    """

    dependencies: tuple[str, ...]
    requires_python: str
    for_uv: tuple[str, ...] = ()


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
        raise ValueError(f"the  # /// script  block is not valid TOML: {fault}") from None
    dependencies, versions = fields.get("dependencies", []), fields.get("requires-python", "")
    if not isinstance(dependencies, list) or not all(isinstance(one, str) and one for one in dependencies):
        raise ValueError('the script\'s dependencies must be a list such as ["numpy==2.3.0"]')
    clauses = _clauses(versions) if isinstance(versions, str) else [""]
    if len(clauses) > _MOST_CLAUSES or not all(map(_CLAUSE.fullmatch, clauses)):
        raise ValueError('the script\'s requires-python must be a range such as ">=3.12"')
    tool = fields.get("tool")
    for_uv = tool.get("uv") if isinstance(tool, dict) else None
    return ScriptMetadata(tuple(dependencies), versions, tuple(for_uv) if isinstance(for_uv, dict) else ())


def oversight(text: str) -> str:
    """Return why a script's block, or a key of it, does not count though it was meant to; else nothing."""
    lines = _lines(text)
    start = next((number for number, line in enumerate(lines) if _LIKE_START.fullmatch(line)), None)
    if start is None:
        return ""
    if (block := _block(text)) is not None:
        found = _OTHER_KEY.search(block.partition("\n[")[0])
        if found is None or block.startswith("["):
            return ""
        line = lines.index(_START) + 2 + block.count("\n", 0, found.start())
        return (
            f"line {line}: {found[1][:40]} is ignored: list the packages in the script block as  "
            "dependencies = [...]"
        )
    if lines[start] != _START:
        return f"line {start + 1}: the script block is ignored: this line must be exactly '{_START}'"
    end = next((at for at in range(start + 1, len(lines)) if not _is_comment(lines[at])), len(lines))
    near = next(
        (at for at in range(start + 1, end + 1) if lines[at:] and _LIKE_END.fullmatch(lines[at])), None
    )
    if near is not None:
        return f"line {near + 1}: the script block is ignored: this line must be exactly '# ///'"
    return (
        f"line {end + 1}: the script block is ignored: each line must start with '# ' or be '#', and the "
        "last line must be '# ///'"
    )


def _lines(text: str) -> list[str]:
    return text.removeprefix("\ufeff").replace("\r\n", "\n").split("\n")


def _is_comment(line: str) -> bool:
    return line == "#" or line.startswith("# ")


def _block(text: str) -> str | None:
    """Return the block without its comment signs; as PEP 723 says, one that is not closed is none."""
    lines = _lines(text)
    if _START not in lines:
        return None
    comments = [line[2:] for line in itertools.takewhile(_is_comment, lines[lines.index(_START) + 1 :])]
    ends = [number for number, line in enumerate(comments) if line == "///"]
    return "\n".join(comments[: ends[-1]]) if ends else None


def allows(requires_python: str, version: str, patch: int | None = None) -> bool:
    """Return whether a range allows a release of a minor version such as ``3.12``; any without ``patch``."""
    clauses = [match for clause in _clauses(requires_python) if (match := _CLAUSE.fullmatch(clause))]
    patches = range(_PATCHES) if patch is None else [patch]
    releases = ((*map(int, version.split(".")), one) for one in patches)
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
