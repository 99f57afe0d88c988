"""Runs pip to choose and download packages for the Python of another machine; nothing is built.

The pip of this machine runs, so that its settings apply: further indexes, certificates, constraints.
"""

from __future__ import annotations

import functools
import re
import shutil
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Final, NamedTuple

from swarmlet.errors import Code, error
from swarmlet.model.interpreter import Interpreter, is_requirements_file, machine, platforms, version

#: Runs pip with the node's system, machine and version, on which the markers of requirements depend: pip asks
#: its own interpreter for them.
_AS_THERE: Final = """
import platform, runpy, sys
version, machine = sys.argv[1:3]
del sys.argv[1:3]
platform.machine = lambda: machine
platform.python_version = lambda: version + ".0"
platform.python_version_tuple = lambda: (*version.split("."), "0")
if sys.platform != "linux":
    from pip._vendor.packaging import markers
    own = markers.default_environment
    linux = dict(os_name="posix", platform_system="Linux", sys_platform="linux")
    markers.default_environment = lambda: {**own(), **linux}
runpy.run_module("pip", run_name="__main__", alter_sys=True)
"""
_MISSING: Final = re.compile(
    r"^ERROR: No matching distribution found for (.+?)(?: \(from .*\))?$", re.MULTILINE
)
_OTHERS: Final = re.compile(r"\(from versions: (.+)\)$", re.MULTILINE)
_ERROR: Final = re.compile(r"^ERROR: (.+)$", re.MULTILINE)
#: Messages of pip while an index does not answer.
_SILENT: Final = ("Retrying (", "ConnectionError", "NewConnectionError", "SSLError", "ProxyError")
#: The index with packages that PyPI lacks, for systems of 32 bits on Raspberry Pis.
PIWHEELS: Final = "https://www.piwheels.org/simple"
_THERE_TOO: Final = "--extra-index-url="
#: Versions of a package that an error names.
_VERSIONS: Final = 4


class Fault(NamedTuple):
    """Why a download has failed.

    Attributes:
        text: The reason, for people.
        lacking: The requirement that has no wheel for these nodes, if that is the reason.
        is_unanswered: Whether an index did not answer.
    """

    text: str
    lacking: str = ""
    is_unanswered: bool = False


@functools.cache
def find() -> str:
    """Return an interpreter of this machine that has pip.

    Raises:
        SwarmletError: ``SWL-406`` when none has.
    """
    for interpreter in filter(None, (sys.executable, shutil.which("python3"))):
        check = subprocess.run([interpreter, "-c", "import pip"], capture_output=True, check=False)
        if check.returncode == 0:
            return interpreter
    detail = "requirements need pip on this machine, and it is not there"
    raise error(
        Code.NO_PACKAGES, detail=detail, hint="apt install python3-pip, or  python3 -m ensurepip --user"
    )


def download(
    pip: str, interpreter: Interpreter, requirements: Sequence[str], folder: Path, into: Path
) -> Fault | None:
    """Download the wheels of ``requirements`` for an interpreter; return the reason of a failure, or nothing.

    Wheels for Raspberry Pis that this machine's indexes lack are searched in :data:`PIWHEELS`, too.

    Args:
        pip: An interpreter that has pip.
        interpreter: The interpreter of the nodes.
        requirements: Requirements, or names of requirements files.
        folder: The base of those names, and of relative paths in the files.
        into: An empty directory for the wheels.
    """
    fault = _download(pip, interpreter, requirements, folder, into)
    if not (fault and fault.lacking and has_own_index(interpreter.platform)):
        return fault
    further = _download(pip, interpreter, requirements, folder, into, _THERE_TOO + PIWHEELS)
    if further and further.is_unanswered:
        return fault._replace(text=f"{fault.text}, and {PIWHEELS} did not answer")
    return further


def _download(
    pip: str, interpreter: Interpreter, requirements: Sequence[str], folder: Path, into: Path, *options: str
) -> Fault | None:
    command = [
        pip,
        "-c",
        _AS_THERE,
        version(interpreter),
        machine(interpreter),
        *words(interpreter, requirements, into, *options),
    ]
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True, errors="replace", check=False)
    if done.returncode:
        return why(done.stderr)
    others = [file.name for file in into.iterdir() if file.suffix != ".whl"]
    return Fault(f"{others[0]} is source code, and nodes build nothing") if others else None


def words(interpreter: Interpreter, requirements: Sequence[str], into: Path, *options: str) -> list[str]:
    """Return the arguments of pip, ``options`` among them. Pure."""
    kinds = [word for name in platforms(interpreter) for word in ("--platform", name)]
    files = [word for name in requirements if is_requirements_file(name) for word in ("--requirement", name)]
    packages = [name for name in requirements if not is_requirements_file(name)]
    return [
        "download", "--only-binary=:all:", "--disable-pip-version-check", "--no-input", "--progress-bar=off",
        "--implementation=cp", f"--python-version={version(interpreter)}", f"--abi={interpreter.abi}", *kinds,
        f"--dest={into}", *options, *files, "--", *packages,
    ]  # fmt: skip


def has_own_index(platform: str) -> bool:
    """Return whether :data:`PIWHEELS` is for this platform. Pure."""
    return platform.startswith("manylinux") and platform.endswith(("armv6l", "armv7l"))


def why(output: str) -> Fault:
    """Return in a few words why pip failed. Pure."""
    missing = _MISSING.search(output)
    if missing is None:
        errors = _ERROR.findall(output) or output.strip().splitlines()[-1:] or ["pip failed and said nothing"]
        return Fault(errors[0])
    if any(sign in output for sign in _SILENT):
        return Fault(f"{missing[1]} was not found, and an index did not answer", is_unanswered=True)
    versions = _OTHERS.search(output)
    available = [] if versions is None or versions[1] == "none" else versions[1].split(", ")
    others = f", only of the versions {', '.join(available[-_VERSIONS:])}" if available else ""
    return Fault(f"there is no wheel of {missing[1]}{others}", missing[1])
