"""Reads what a wheel is for from its name, and which modules it has."""

from __future__ import annotations

import re
import zipfile
from collections.abc import Iterable
from pathlib import Path
from typing import NamedTuple

from swarmlet.model.interpreter import Interpreter, platforms


class WheelName(NamedTuple):
    """The package of a wheel in normal form, its version, and its tags, such as ``py3-none-any``."""

    name: str
    version: str
    tags: frozenset[str]


def normal_name(requirement: str) -> str:
    """Return the name with which a requirement begins, in normal form (PEP 503). Pure."""
    return re.sub(r"[-_.]+", "-", re.split(r"[^\w.-]", requirement.strip(), maxsplit=1)[0]).lower()


def name_of(file: str) -> WheelName:
    """Return the parts of a wheel's file name. Pure."""
    name, version, *rest = file.removesuffix(".whl").split("-")
    return WheelName(normal_name(name), version, expanded(["-".join(rest[-3:])]))


def expanded(tags: Iterable[str]) -> frozenset[str]:
    """Return each tag that some tags stand for, such as ``py2.py3-none-any``. Pure."""
    triples = ([part.split(".") for part in tag.split("-")] for tag in tags if tag.count("-") == 2)
    return frozenset(
        f"{a}-{b}-{c}" for first, second, third in triples for a in first for b in second for c in third
    )


def requirement_of(wheel: Path, replaced: str) -> str:
    """Return the requirement for a wheel, with the extras and the marker of the replaced one. Pure."""
    before, sign, marker = replaced.partition(";")
    extras = "".join(re.findall(r"\[.*\]", before))
    return f"{name_of(wheel.name).name}{extras} @ {wheel.as_uri()} {sign}{marker}".strip()


def fits(file: str, interpreter: Interpreter) -> bool:
    """Return whether an interpreter can use a wheel, as far as its platform and its ABI tell. Pure."""
    known = {"any", *platforms(interpreter)}
    tags = (tag.split("-") for tag in name_of(file).tags)
    return any(abi in {"none", "abi3", interpreter.abi} and platform in known for _, abi, platform in tags)


def modules_in(wheel: Path) -> set[str]:
    """Return the top-level modules of a wheel; nothing for one that is damaged, which its node reports."""
    try:
        with zipfile.ZipFile(wheel) as archive:
            paths = [name.split("/") for name in archive.namelist()]
    except zipfile.BadZipFile:
        return set()
    return {parts[2 if parts[0].endswith(".data") and parts[2:] else 0].partition(".")[0] for parts in paths}
