"""Finds and checks the programs of a release on this machine: in its archive, or in a folder."""

from __future__ import annotations

import contextlib
import shutil
import tarfile
import tempfile
import zlib
from collections.abc import Iterator
from pathlib import Path, PurePosixPath
from typing import Final

from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.coordinator_updates import PROGRAM
from swarmlet.model.releases import MOST_BYTES, PROCESSORS, SIGNATURE_SUFFIX
from swarmlet.model.tar_limits import BoundedTar
from swarmlet.updates.files import ProgramFile, check_content, describe

_PROGRAMS: Final = (PROGRAM, *(f"{name}-{one}" for name in (PROGRAM, "swarmlet") for one in PROCESSORS))
_NAMES: Final = frozenset(name + suffix for name in _PROGRAMS for suffix in ("", SIGNATURE_SUFFIX))


@contextlib.contextmanager
def release_in(path: Path) -> Iterator[list[ProgramFile]]:
    """Yield the coordinators and the agents of an archive or a folder, once each is checked.

    Raises:
        SwarmletError: ``SWL-748`` it is no release, ``SWL-320`` a file is not the one that was signed.
    """
    if path.is_dir():
        yield _checked(path, path)
        return
    with tempfile.TemporaryDirectory(prefix="stratoswarm-") as folder:
        _unpack(path, Path(folder))
        try:
            programs = _checked(Path(folder), path)
        except SwarmletError as failure:  # the folder means nothing to the user
            fields = {name: text.replace(f"{folder}/", f"{path}: ") for name, text in failure.fields.items()}
            raise error(failure.code, **fields) from None
        yield programs


def _unpack(path: Path, folder: Path) -> None:
    """Copy the plain files with the names of programs out of an archive, and nothing else."""
    try:
        with BoundedTar.open(path) as archive:
            for member in archive:
                name = PurePosixPath(member.name).name
                is_wanted = member.isfile() and name in _NAMES and member.size <= MOST_BYTES
                if is_wanted and (source := archive.extractfile(member)):
                    with (folder / name).open("wb") as target:
                        shutil.copyfileobj(source, target)
    except (tarfile.TarError, EOFError, zlib.error):
        raise error(
            Code.NO_RELEASE, path=str(path), detail="the file is not an archive, or is truncated"
        ) from None
    except OSError as fault:
        raise error(Code.NO_RELEASE, path=str(path), detail=(fault.strerror or str(fault)).lower()) from None


def _checked(folder: Path, shown: Path) -> list[ProgramFile]:
    # A link, as make programs leaves one, has its .sig beside the file that it leads to.
    files = (describe((folder / name).resolve()) for name in _PROGRAMS if (folder / name).is_file())
    programs = list({(file.release.program, file.release.processor): file for file in files}.values())
    for name in (PROGRAM, "swarmlet"):
        if all(file.release.program != name for file in programs):
            raise error(
                Code.NO_RELEASE,
                path=str(shown),
                detail=f"it does not contain the program {name}-PROCESSOR and its .sig file",
            )
    versions = sorted({file.release.version for file in programs})
    if len(versions) > 1:
        raise error(
            Code.NO_RELEASE, path=str(shown), detail=f"it mixes the versions {' and '.join(versions)}"
        )
    for file in programs:
        check_content(file)
    return programs
