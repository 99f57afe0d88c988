"""Makes sure that nodes get the packages that this program runs with, and no others of their names.

A pure package is packed from its installed files, so no index is asked for it. A compiled one comes from
pip's indexes, as nodes may need another build of it, and is compared with the installed one.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from pathlib import Path
from typing import Final, NamedTuple

from swarmlet.client.deploy import pip, wheel_files
from swarmlet.client.environment import installed, package_cache
from swarmlet.client.environment.installed_files import Files
from swarmlet.client.uploads import Uploads
from swarmlet.model.interpreter import Interpreter

#: The local part of a version that only names the hardware of a build, as PyTorch's do.
_HARDWARE: Final = re.compile(r"\+(cpu|cu\d+|rocm|xpu)")
#: A range of versions of Python that depends on more than the minor version.
_BY_PATCH: Final = re.compile(r"3\.\d+\.[1-9]")


class Split(NamedTuple):
    """The requirements for pip, and the wheels of this machine that go to all nodes as they are."""

    for_pip: tuple[str, ...]
    wheels: tuple[Path, ...]


class OwnPackages:
    """The installed packages, as ``deploy/packages.py`` asks for them."""

    def __init__(self, uploads: Uploads) -> None:
        self._uploads = uploads
        #: Why nodes may get other code than the installed one, by the names of the packages.
        self.doubts: dict[str, str] = {}
        self._files: dict[str, Files | None] = {}
        self._verdicts: dict[str, bool] = {}

    def split(self, requirements: Sequence[str], *, is_locked: bool, is_same_python: bool) -> Split:
        """Replace pure packages by their wheels, and keep those from pip whose needs are all known.

        Args:
            requirements: Lines of a requirements file.
            is_locked: Whether they name all that they need, whatever is installed.
            is_same_python: Whether the nodes will run this minor version, for which the needs are read.
        """
        lines = {wheel_files.normal_name(line): line for line in requirements if self._of(line)}
        wheels = {
            name: wheel
            for name, line in lines.items()
            if (files := self._of(line)) and files.is_pure and (wheel := self.wheel_of(line))
        }
        needs = {name: set() if is_locked else installed.needs(line) for name, line in lines.items()}
        plain = {name for name in wheels if needs[name] <= lines.keys() and not depends_on_patch(lines[name])}
        if not is_locked and (len(lines) < len(requirements) or not is_same_python):
            plain = set()
        pending = [*(lines.keys() - plain)]
        while pending:  # pip would take from an index what it is not given
            needed = needs[pending.pop()] & plain
            plain -= needed
            pending += needed
        by_wheel = {
            lines[name]: wheel_files.requirement_of(wheel, lines[name]) for name, wheel in wheels.items()
        }
        plain_lines = {lines[name] for name in plain}
        for_pip = (by_wheel.get(line, line) for line in requirements if line not in plain_lines)
        return Split(tuple(for_pip), tuple(wheels[name] for name in sorted(plain)))

    def stamps(self, requirements: Sequence[str]) -> list[str]:
        """Return digests of what is installed of some requirements."""
        return [files.stamp() for line in requirements if (files := self._of(line))]

    def wheel_of(self, requirement: str) -> Path | None:
        """Return a wheel of the installed package that satisfies a requirement, if one can be made."""
        files = self._of(requirement)
        if files is None or not (name := files.file_name()):
            return None
        if files.is_pure and (kept := package_cache.wheel(files.stamp(), name, files.pack)):
            return kept
        files.pack(wheel := self._uploads.temporary_folder() / name)
        return wheel

    def differs_from(self, wheel: Path, nodes: Sequence[Interpreter], *, is_locked: bool) -> bool:
        """Return whether the installed package of that name and version has to take a wheel's place."""
        if wheel.name not in self._verdicts:
            self._verdicts[wheel.name] = self._differs(wheel, nodes, is_locked=is_locked)
        return self._verdicts[wheel.name]

    def _differs(self, wheel: Path, nodes: Sequence[Interpreter], *, is_locked: bool) -> bool:
        name, version, tags = wheel_files.name_of(wheel.name)
        pin = f"{name}=={version.partition('+')[0]}"
        if (files := self._of(pin)) is None:
            return False
        is_other_build = files.version != version and bool(_HARDWARE.search(files.version))
        if is_other_build and not is_locked:
            self.doubts[name] = (
                f"{name} has version {files.version} here, but pip's indexes have {version} for the nodes"
            )
        if is_other_build or not files.is_of_wheel:
            same, different = files.likeness(wheel)
            return not is_locked and len(different) > same
        if files.is_pure or tags & files.tags:
            return not files.is_exactly(wheel)
        # Compiled files of two builds cannot be compared, so nodes get this build wherever they all can.
        if files.tags and all(wheel_files.fits(files.file_name(), node) for node in nodes):
            return True
        return not is_locked and not self._is_same_release(files, pin, wheel)

    def _is_same_release(self, files: Files, pin: str, wheel: Path) -> bool:
        """Return whether a wheel is the installed package for another platform; note if that is uncertain."""
        name, version, _ = wheel_files.name_of(wheel.name)
        same, different = files.likeness(wheel)
        if files.version != version or len(different) > same or not files.has_description_of(wheel):
            return False
        here = None if files.is_built_here else pip.download_for_here(pin, self._uploads.temporary_folder())
        if here is not None and wheel_files.name_of(here.name).tags & files.tags:
            return files.is_exactly(here)
        if files.is_direct or different or not same:
            return False
        self.doubts[name] = (
            f"your build of {name} does not run on all nodes, and its compiled code cannot be compared with"
            f" that of {wheel.name} in pip's index"
        )
        return True

    def _of(self, requirement: str) -> Files | None:
        if requirement not in self._files:
            found = installed.satisfying(requirement)
            self._files[requirement] = None if found is None else Files(found)
        return self._files[requirement]


def depends_on_patch(line: str) -> bool:
    """Return whether an installed requirement may rule out some nodes with this minor version of Python."""
    found = installed.satisfying(line)
    return bool(found and _BY_PATCH.search(" ".join(found.metadata.get_all("Requires-Python", []))))
