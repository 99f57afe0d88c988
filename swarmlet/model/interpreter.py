"""The Python interpreter of a node, in the terms that wheels are named with (PEP 425, 600 and 656). Pure.

Packages are chosen for an interpreter on an administrator's machine, and used on nodes that have this
interpreter or a compatible one.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from typing import Final, NamedTuple, TypeVar

import msgspec

from swarmlet.model.text import printable

#: Nodes send these names, and they become arguments of a program: no other text is accepted.
_ABI: Final = r"cp3([0-9]{1,3})t?\Z"
_PLATFORM: Final = r"(many|musl)linux_([0-9]{1,3})_([0-9]{1,3})_([a-z0-9_]{1,16})\Z"
_GLIBC: Final = r"glibc ([0-9]{1,3})\.([0-9]{1,3})"
#: The musl of Alpine 3.13 to today; no older system has a Python that an agent runs on.
_MUSL: Final = (1, 2)
#: Older names of platforms, by their glibc.
_OLD_NAMES: Final = {17: "manylinux2014", 12: "manylinux2010", 5: "manylinux1"}
#: The oldest glibc that wheels are made for.
_OLDEST: Final = {"x86_64": 5, "i686": 5}
_OLDEST_ELSEWHERE: Final = 17
#: Programs of 32 bits on a kernel of 64.
_NARROW: Final = {"aarch64": "armv7l", "armv8l": "armv7l", "x86_64": "i686"}

#: The advice for a node whose Python is closed to workloads.
OPENED: Final = "start the node's agent with a Python that every user can read, or use a container"


class Interpreter(msgspec.Struct, frozen=True, gc=False):
    """A Python as wheels name it.

    Attributes:
        abi: Such as ``cp312``.
        platform: Such as ``musllinux_1_2_armv7l``; empty for packages that run on every platform.
    """

    abi: str
    platform: str = ""


class _Platform(NamedTuple):
    library: str
    version: tuple[int, int]
    machine: str


class Made(msgspec.Struct, frozen=True, gc=False):
    """A value that was made for an interpreter."""

    interpreter: Interpreter


_Made = TypeVar("_Made", bound=Made)


def name(version: tuple[int, int], abiflags: str, libc: str, machine: str, pointer_bits: int) -> Interpreter:
    """Return the names of an interpreter.

    Args:
        version: The version of the language.
        abiflags: The value of ``sys.abiflags``: ``t`` for an interpreter without a global lock.
        libc: The value of ``CS_GNU_LIBC_VERSION``; empty where it is missing, which means musl.
        machine: The output of ``uname -m``.
        pointer_bits: The pointer size of the program.
    """
    if pointer_bits == 32:
        machine = _NARROW.get(machine, machine)
    glibc = re.match(_GLIBC, libc)
    prefix, major, minor = ("many", int(glibc[1]), int(glibc[2])) if glibc else ("musl", *_MUSL)
    threads = "t" if "t" in abiflags else ""
    return Interpreter(f"cp{version[0]}{version[1]}{threads}", f"{prefix}linux_{major}_{minor}_{machine}")


def is_known(interpreter: Interpreter | None) -> bool:
    """Return whether wheels can be searched for with the names that a node sent."""
    return (
        interpreter is not None
        and re.match(_ABI, interpreter.abi) is not None
        and _parsed(interpreter) is not None
    )


def _parsed(interpreter: Interpreter) -> _Platform | None:
    match = re.match(_PLATFORM, interpreter.platform)
    return None if match is None else _Platform(match[1], (int(match[2]), int(match[3])), match[4])


def version(interpreter: Interpreter) -> str:
    """Return the version of the language, such as ``3.12``."""
    match = re.match(_ABI, interpreter.abi)
    return f"3.{match[1]}" if match else "3"


def machine(interpreter: Interpreter) -> str:
    """Return the output of ``uname -m`` on machines that run this interpreter."""
    platform = _parsed(interpreter)
    return "" if platform is None else platform.machine


def platforms(interpreter: Interpreter) -> Iterator[str]:
    """Yield the platforms whose wheels an interpreter can use, the newest first.

    The name ``linux`` does not include the C library. Such wheels in package indexes are made with glibc.
    """
    platform = _parsed(interpreter)
    if platform is None:
        return
    (major, minor), machine = platform.version, platform.machine
    oldest = _OLDEST.get(machine, _OLDEST_ELSEWHERE) if platform.library == "many" else 1
    for number in range(minor, oldest - 1, -1):
        yield f"{platform.library}linux_{major}_{number}_{machine}"
        if platform.library == "many" and number in _OLD_NAMES:
            yield f"{_OLD_NAMES[number]}_{machine}"
    if platform.library == "many":
        yield f"linux_{machine}"


def fits(made_for: Interpreter, mine: Interpreter | None) -> bool:
    """Return whether packages for one interpreter run on another."""
    if mine is None or made_for.abi != mine.abi:
        return False
    if not made_for.platform:
        return True
    required, own = _parsed(made_for), _parsed(mine)
    if required is None or own is None:
        return False
    return required._replace(version=own.version) == own and required.version <= own.version


def choose(bundles: Iterable[_Made], mine: Interpreter | None) -> _Made | None:
    """Return the most suitable of several equal bundles for an interpreter, or ``None``."""
    fitting = [candidate for candidate in bundles if fits(candidate.interpreter, mine)]
    return max(fitting, key=lambda candidate: _rank(candidate.interpreter), default=None)


def choose_build(bundles: Iterable[_Made], glibc: str) -> _Made | None:
    """Return the most suitable of several bundles with a build for a machine's ``glibc``, or ``None``."""
    fitting = [candidate for candidate in bundles if build_runs(candidate.interpreter, glibc)]
    return max(fitting, key=lambda candidate: _rank(candidate.interpreter), default=None)


def build_runs(build: Interpreter, glibc: str) -> bool:
    """Return whether a standalone build runs on a machine whose glibc is the platform ``glibc``."""
    return bool(build.platform) and fits(build, Interpreter(build.abi, glibc))


def _rank(interpreter: Interpreter) -> tuple[int, int]:
    platform = _parsed(interpreter)
    return (0, 0) if platform is None else platform.version


def words(interpreter: Interpreter | None) -> str:
    """Return the description of an interpreter, such as ``Python 3.12 on armv7l with musl``."""
    if interpreter is None:
        return "an unknown Python version"
    platform = _parsed(interpreter)
    if platform is None:
        return f"Python {version(interpreter)}"
    return f"Python {version(interpreter)} on {platform.machine} with {library(interpreter.platform)}"


def library(platform: str) -> str:
    """Return the C library of a platform, such as ``glibc 2.36``; empty for another text."""
    parsed = _parsed(Interpreter("", platform))
    if parsed is None:
        return ""
    return "musl" if parsed.library == "musl" else f"glibc {parsed.version[0]}.{parsed.version[1]}"


def explained(place: str) -> str:
    """Return the message that ``place`` keeps workloads from a node's Python, with the advice."""
    return (
        f"Python cannot be used by workloads, because {printable(place, 200)} is not accessible to every"
        f" user: {OPENED}"
    )


def is_requirements_file(requirement: str) -> bool:
    """Return whether a requirement is the name of a requirements file."""
    return (
        requirement.lower().endswith((".txt", ".in")) and "==" not in requirement and "@" not in requirement
    )
