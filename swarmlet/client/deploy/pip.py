"""Runs pip to choose and download packages for the Python of another machine.

The pip of this machine runs, so that its settings apply: further indexes, certificates, constraints.
"""

from __future__ import annotations

import functools
import html
import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path
from typing import Final, NamedTuple

from swarmlet.errors import Code, error
from swarmlet.manifests.deploy_file.requirements import Locked
from swarmlet.model.interpreter import Interpreter, is_requirements_file, machine, platforms, version

#: Runs pip with the node's system, machine and version, on which the markers of requirements depend: pip asks
#: its own interpreter for them.
_AS_THERE: Final = """
import platform, runpy, sys
version, machine = sys.argv[1:3]
del sys.argv[1:3]
platform.machine = lambda: machine
platform.python_version = lambda: version
platform.python_version_tuple = lambda: tuple(version.split("."))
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
_UNFIT: Final = re.compile(r"^ERROR: (\S+\.whl) is not a supported wheel", re.MULTILINE)
_OTHER_HASH: Final = re.compile(r"DO NOT MATCH THE HASHES.*\n +(\S+)")
_OTHERS: Final = re.compile(r"\(from versions: (.+)\)$", re.MULTILINE)
_ERROR: Final = re.compile(r"^ERROR: (.+)$", re.MULTILINE)
#: Messages of pip while an index does not answer.
_SILENT: Final = ("Retrying (", "ConnectionError", "NewConnectionError", "SSLError", "ProxyError")
#: The index with packages that PyPI lacks, for systems of 32 bits on Raspberry Pis.
PIWHEELS: Final = "https://www.piwheels.org/simple"
_QUIET: Final = ("--disable-pip-version-check", "--no-input", "--progress-bar=off")
_THERE_TOO: Final = "--extra-index-url="
#: A line of a requirements file that names a path of this machine.
_LOCAL: Final = re.compile(r"^[^#\s]\S*\s*@\s*file://(/[^\s#;]*)")
#: Versions of a package that an error names.
_VERSIONS: Final = 4


class Target(NamedTuple):
    """An interpreter, and the third number of its version."""

    interpreter: Interpreter
    patch: int = 0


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
    detail = "installing requirements needs pip on this machine, but pip is not installed"
    raise error(
        Code.NO_PACKAGES, detail=detail, hint="apt install python3-pip, or  python3 -m ensurepip --user"
    )


def download(
    target: Target, requirements: Sequence[str], folder: Path, into: Path, *options: str
) -> Fault | None:
    """Download the wheels of ``requirements`` for an interpreter; return the reason of a failure, or nothing.

    Wheels for Raspberry Pis that this machine's indexes lack are searched in :data:`PIWHEELS`, too.

    Args:
        target: The interpreter of the nodes.
        requirements: Requirements, or names of requirements files.
        folder: The base of those names, and of relative paths in the files.
        into: An empty directory for the wheels.
        options: Further options of pip.
    """
    if fault := _missing_path(requirements, folder):
        return fault
    fault = _download(target, requirements, folder, into, *options)
    if not (fault and fault.lacking and has_own_index(target.interpreter.platform)):
        return fault
    further = _download(target, requirements, folder, into, *options, _THERE_TOO + PIWHEELS)
    if further and further.is_unanswered:
        return fault._replace(text=f"{fault.text}, and {PIWHEELS} did not respond")
    return further


def download_locked(target: Target, locked: Sequence[Locked], into: Path) -> Fault | None:
    """Download the very files that a lock names: from their URLs, or else from this machine's indexes."""
    with tempfile.TemporaryDirectory(prefix="stratoswarm-") as own:
        page, listed = Path(own, "locked.html"), Path(own, "locked.txt")
        links = (f'<a href="{html.escape(url)}">wheel</a>' for one in locked for url in one.wheels)
        page.write_text("<!DOCTYPE html>\n" + "\n".join(links), encoding="utf-8")
        has_hashes = all("#" in url for one in locked for url in one.wheels)
        lines = (" ".join([one.line, *(_hash_options(one) if has_hashes else ())]) for one in locked)
        listed.write_text("\n".join(lines), encoding="utf-8")
        options = ("--no-deps", "--no-index", f"--find-links={page.as_uri()}")
        fault = _download(target, [listed.name], Path(own), into, *options)
        if fault is None or fault.lacking or not has_hashes:
            return fault
        return _download(target, [listed.name], Path(own), into, "--no-deps") and fault


def _hash_options(package: Locked) -> list[str]:
    hashes = [url.rpartition("#")[2].replace("=", ":") for url in package.wheels] or [f"sha256:{0:064}"]
    return [f"--hash={one}" for one in hashes]


def download_for_here(requirement: str, into: Path) -> Path | None:
    """Return the wheel that this machine's indexes have of a package for this Python, if they have one."""
    options = ("--only-binary=:all:", "--no-deps", f"--dest={into}", "--", requirement)
    return (
        None if _run(["-m", "pip", "download", *_QUIET, *options], into).returncode else next(into.iterdir())
    )


def build_command(source: str, into: Path) -> list[str]:
    """Return the command that builds the wheel of a repository or an archive of sources."""
    return [find(), "-m", "pip", "wheel", *_QUIET, "--no-deps", f"--wheel-dir={into}", "--", source]


def is_file_in(requirement: str, folder: Path) -> bool:
    """Return whether a requirement names a requirements file: by its suffix, or as a file in ``folder``."""
    is_package = requirement.lower().endswith((".whl", ".zip", ".gz", ".tgz", ".bz2", ".xz", ".tar", ".py"))
    is_there = bool(Path(requirement).suffix) and os.path.isfile(folder / requirement)  # noqa: PTH113 - never fails
    return is_requirements_file(requirement) or (is_there and not is_package)


def _missing_path(requirements: Sequence[str], folder: Path) -> Fault | None:
    """Return the fault of a line with a path that is not here, as ``pip freeze`` writes under conda."""
    from urllib.request import url2pathname  # noqa: PLC0415 - slow to import

    for name in (one for one in requirements if is_file_in(one, folder) and (folder / one).is_file()):
        with (folder / name).open(encoding="utf-8", errors="replace") as file:
            for number, line in enumerate(file, 1):
                found = None if ";" in line or "${" in line else _LOCAL.match(line)
                if found and not os.path.exists(url2pathname(found[1])):  # noqa: PTH110 - never fails
                    way = "pip list --format=freeze  prints versions instead of such paths"
                    return Fault(f"{name}, line {number}: {found[1]} is not on this machine;  {way}")
    return None


def _download(
    target: Target, requirements: Sequence[str], folder: Path, into: Path, *options: str
) -> Fault | None:
    files = [name for name in requirements if is_file_in(name, folder)]
    packages = [name for name in requirements if name not in files]
    there = (_release(target), machine(target.interpreter))
    done = _run(["-c", _AS_THERE, *there, *words(target, packages, files, into, *options)], folder)
    if done.returncode:
        return why(done.stderr)
    others = [file.name for file in into.iterdir() if file.suffix != ".whl"]
    return (
        Fault(f"{others[0]} is a source distribution, but nodes can install only wheels") if others else None
    )


def _run(arguments: Sequence[str], folder: Path) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [find(), *arguments], cwd=folder, capture_output=True, text=True,
        errors="replace", check=False,
    )  # fmt: skip


def _release(target: Target) -> str:
    return f"{version(target.interpreter)}.{target.patch}"


def words(
    target: Target, packages: Sequence[str], files: Sequence[str], into: Path, *options: str
) -> list[str]:
    """Return the arguments of pip for packages and requirements files, ``options`` among them. Pure."""
    kinds = [word for name in platforms(target.interpreter) for word in ("--platform", name)]
    listed = [word for name in files for word in ("--requirement", name)]
    return [
        "download", "--only-binary=:all:", *_QUIET, "--implementation=cp", f"--abi={target.interpreter.abi}",
        f"--python-version={_release(target)}", *kinds, f"--dest={into}", *options, *listed, "--", *packages,
    ]  # fmt: skip


def has_own_index(platform: str) -> bool:
    """Return whether :data:`PIWHEELS` is for this platform. Pure."""
    return platform.startswith("manylinux") and platform.endswith(("armv6l", "armv7l"))


def why(output: str) -> Fault:
    """Return in a few words why pip failed. Pure."""
    missing = _MISSING.search(output)
    if changed := _OTHER_HASH.search(output):
        return Fault(f"the file of {changed[1]} does not match its pinned hash")
    if unfit := _UNFIT.search(output):
        return Fault(f"the wheel {unfit[1]} is not suitable", unfit[1].partition("-")[0])
    if missing is None:
        errors = [one for one in _ERROR.findall(output) if one != "Exception:"]  # a traceback follows that
        errors = errors or output.strip().splitlines()[-1:] or ["pip failed without an error message"]
        return Fault(errors[0])
    if any(sign in output for sign in _SILENT):
        return Fault(f"{missing[1]} was not found, and a package index did not respond", is_unanswered=True)
    versions = _OTHERS.search(output)
    available = [] if versions is None or versions[1] == "none" else versions[1].split(", ")
    others = f", only of the versions {', '.join(available[-_VERSIONS:])}" if available else ""
    return Fault(f"there is no wheel of {missing[1]}{others}", missing[1])
