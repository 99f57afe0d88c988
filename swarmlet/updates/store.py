"""Stores the versions of a program that came as updates, in ``programs/`` of its data directory. Blocks.

::

    state.json               ``state.py``; replaced as a whole
    VERSION/PROGRAM          the file, with PROGRAM.sig beside it
    VERSION/PROGRAM-.../     what that file has unpacked (``image/launcher/places.c``,
                             ``wheels/agent/unpack.py``)

A version counts only once the state names it, so a power cut leaves at most files that the next update
removes.
"""

from __future__ import annotations

import contextlib
import fcntl
import logging
import os
import shutil
import subprocess
from collections.abc import Collection, Iterator
from pathlib import Path

import msgspec

from swarmlet import decoding
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model import coordinator_paths, releases
from swarmlet.model.releases import SIGNATURE_SUFFIX, Release
from swarmlet.system import installation
from swarmlet.system.private_files import save, sync
from swarmlet.updates import files, state
from swarmlet.updates.files import ProgramFile
from swarmlet.updates.state import State, Trial

_log = logging.getLogger(__name__)

_STATE = "state.json"
#: Seconds in which a version has to unpack itself and tell its name, on the card of a small device.
_UNPACK_S = 300.0


class ProgramStore:
    """The updates of ``program``, which is ``swarmlet`` or ``stratoswarm``."""

    def __init__(self, data_dir: str | Path, program: str) -> None:
        self.directory = Path(data_dir, coordinator_paths.PROGRAMS).absolute()
        self.program = program

    def is_own(self) -> bool:
        """Return whether the directory exists and belongs to this user: no other user's program is run."""
        try:
            return self.directory.lstat().st_uid == os.geteuid()
        except OSError:
            return False

    def load(self) -> State:
        """Return the state; an empty one when there is none, or it is damaged."""
        try:
            return decoding.from_json((self.directory / _STATE).read_bytes(), State)
        except FileNotFoundError:
            return State()
        except (OSError, ValueError) as fault:
            _log.warning(
                "cannot read the list of updates, so the originally installed version runs: %s", fault
            )
            return State()

    def save(self, new: State) -> None:
        """Replace the state, completely or not at all.

        Raises:
            OSError: It is unchanged.
        """
        save(self.directory / _STATE, msgspec.json.encode(new))
        sync(self.directory)

    def ask_for(self, trial: Trial) -> None:
        """Let the next start try a version that is here.

        Raises:
            SwarmletError: ``SWL-322``.
        """
        with self._all_or_nothing(trial.version):
            self.save(State(kept=self.load().kept, trial=trial))

    @contextlib.contextmanager
    def locked(self) -> Iterator[bool]:
        """Try to lock the directory for a block, as a trial does; yield whether that worked."""
        directory = os.open(self.directory, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        try:
            try:
                fcntl.flock(directory, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                yield False
            else:
                yield True
        finally:
            os.close(directory)

    def verified(self, version: str, keys: Collection[str]) -> ProgramFile:
        """Return the file of a version, once its signature by one of ``keys`` and its content are checked.

        Raises:
            SwarmletError: ``SWL-320``.
        """
        program = files.describe(self.directory / version / self.program)
        release = program.release
        if release.key not in keys or (release.program, release.version) != (self.program, version):
            raise error(
                Code.PROGRAM_DAMAGED,
                path=str(program.path),
                detail="the file is not signed for this version with a trusted key",
            )
        files.check_content(program)
        return program

    def has(self, release: Release) -> bool:
        """Return whether the file of a release is here."""
        with contextlib.suppress(SwarmletError):
            return self.verified(release.version, {release.key}).release == release
        return False

    def add(self, release: Release, source: Path) -> None:
        """Copy the file of a release here, in the place of all versions that the state does not name.

        Raises:
            SwarmletError: ``SWL-322``; nothing of it is left.
        """
        self.sweep()
        path = self.directory / release.version / self.program
        with self._all_or_nothing(release.version):
            self.remove(release.version)
            for directory in (self.directory, path.parent):
                directory.mkdir(exist_ok=True)
                directory.chmod(0o711)  # workloads with users of their own run its interpreter
            shutil.copyfile(source, path)
            path.chmod(0o700)
            sync(path)
            save(path.with_name(path.name + SIGNATURE_SUFFIX), releases.text_of(release).encode())
            for directory in (path.parent, self.directory, self.directory.parent):
                sync(directory)

    def add_beside(self, release: Release, source: Path) -> None:
        """Copy an agent beside the coordinator of its version, which hands it out.

        Raises:
            SwarmletError: ``SWL-322``; nothing of the version is left.
        """
        path = self.directory / release.version / f"{release.program}-{release.processor}"
        with self._all_or_nothing(release.version):
            shutil.copyfile(source, path)
            sync(path)
            save(path.with_name(path.name + SIGNATURE_SUFFIX), releases.text_of(release).encode())
            sync(path.parent)

    def unpack(self, version: str) -> None:
        """Start a version once, so that it unpacks itself and shows that it runs on this device.

        Raises:
            SwarmletError: ``SWL-322``; nothing of it is left.
        """
        with self._all_or_nothing(version):
            if os.statvfs(self.directory).f_flag & os.ST_NOEXEC:
                raise _UnfitError("the directory is mounted noexec")
            try:
                ended = subprocess.run(
                    [self.directory / version / self.program, "--version"],
                    env=installation.environment_of_update(self.program),
                    stdin=subprocess.DEVNULL,
                    capture_output=True,
                    text=True,
                    errors="replace",
                    timeout=_UNPACK_S,
                    check=False,
                )
            except subprocess.TimeoutExpired:
                raise _UnfitError(f"the new version did not start within {_UNPACK_S:g} s") from None
            if ended.returncode:
                last_line = ended.stderr.strip().rpartition("\n")[2].partition(".  next: ")[0][:300]
                raise _UnfitError(last_line or ending_of(ended.returncode))
            if ended.stdout.split() != [self.program, version]:
                raise _UnfitError(f"the program reports its version as {ended.stdout.strip()[:40]!r}")

    def sweep(self) -> None:
        """Remove the versions that the state does not name."""
        needed = state.needed(self.load())
        with contextlib.suppress(FileNotFoundError):
            for entry in self.directory.iterdir():
                if entry.is_dir() and entry.name not in needed:
                    self.remove(entry.name)

    def remove(self, version: str) -> None:
        """Remove the files of a version, as far as that is possible."""
        shutil.rmtree(self.directory / version, ignore_errors=True)

    def not_installed(self, version: str, fault: Exception) -> SwarmletError:
        """Return the error for a version that ``fault`` keeps from this directory."""
        detail = fault.strerror.lower() if isinstance(fault, OSError) and fault.strerror else str(fault)
        return error(Code.UPDATE_NOT_INSTALLED, version=version, path=str(self.directory), detail=detail)

    @contextlib.contextmanager
    def _all_or_nothing(self, version: str) -> Iterator[None]:
        try:
            yield
        except (OSError, _UnfitError) as fault:
            self.remove(version)
            raise self.not_installed(version, fault) from None


class _UnfitError(Exception):
    """A version does not run here; the message says why."""


def ending_of(code: int) -> str:
    """Return how a program ended, from a code that is negative for a signal."""
    return (
        f"the new version was killed by signal {-code}"
        if code < 0
        else f"the new version exited with code {code}"
    )
