"""Reads and checks the files of programs, each with its signed description beside it. Blocks on the disk."""

from __future__ import annotations

import logging
from pathlib import Path
from typing import NamedTuple

from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model import releases
from swarmlet.model.digest import Growing
from swarmlet.model.releases import PROCESSORS, SIGNATURE_SUFFIX, Release

_log = logging.getLogger(__name__)

#: More bytes than a description has.
_MOST_DESCRIPTION = 4096


class ProgramFile(NamedTuple):
    """A program's file with its description."""

    path: Path
    release: Release


def is_signed(release: Release) -> bool:
    """Return whether the key that a release names has signed it; whom to trust is for the caller to say."""
    try:
        from swarmlet._native import verify  # noqa: PLC0415 - macOS and Windows have no native part
    except ImportError:
        from swarmlet.tokens.seed import verify  # noqa: PLC0415 - loads OpenSSL

    text = releases.signed_text(release).encode()
    return verify(bytes.fromhex(release.key), text, bytes.fromhex(release.signature))


def describe(path: Path) -> ProgramFile:
    """Return a file with the description beside it, once its signature and the file's size are checked.

    Raises:
        SwarmletError: ``SWL-320``.
    """
    beside = path.with_name(path.name + SIGNATURE_SUFFIX)
    try:
        with beside.open(encoding="ascii") as file:
            release = releases.parse(file.read(_MOST_DESCRIPTION))
        size = path.stat().st_size
    except OSError as fault:
        raise error(
            Code.PROGRAM_DAMAGED, path=str(path), detail=f"{fault.filename}: {fault.strerror}"
        ) from None
    except ValueError as fault:
        raise error(
            Code.PROGRAM_DAMAGED, path=str(path), detail=f"{beside.name} is damaged: {fault}"
        ) from None
    if not is_signed(release):
        raise error(Code.PROGRAM_DAMAGED, path=str(path), detail=f"the signature in {beside.name} is invalid")
    if size != release.size:
        raise error(
            Code.PROGRAM_DAMAGED,
            path=str(path),
            detail=f"the file has {size} bytes instead of {release.size}",
        )
    return ProgramFile(path, release)


def check_content(program: ProgramFile) -> None:
    """Check that a file has the bytes that were signed.

    Raises:
        SwarmletError: ``SWL-320``.
    """
    try:
        with program.path.open("rb") as file:
            digest = Growing().follow(file)
    except OSError as fault:
        raise error(
            Code.PROGRAM_DAMAGED, path=str(program.path), detail=fault.strerror or str(fault)
        ) from None
    if digest != program.release.sha256:
        raise error(
            Code.PROGRAM_DAMAGED, path=str(program.path), detail="the file was altered after it was signed"
        )


def agents_in(directory: Path | None) -> dict[str, ProgramFile]:
    """Return the files ``swarmlet-PROCESSOR`` of a directory by processor; damaged ones are logged."""
    if directory is None:
        return {}
    agents = {}
    for processor in PROCESSORS:
        path = directory / f"swarmlet-{processor}"
        try:
            agent = describe(path) if path.exists() else None
        except SwarmletError as failure:
            _log.warning("an agent binary is not offered to nodes: %s", failure.what)
            continue
        if agent is not None and (agent.release.program, agent.release.processor) == ("swarmlet", processor):
            agents[processor] = agent
    return agents
