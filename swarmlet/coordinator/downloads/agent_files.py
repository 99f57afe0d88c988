"""Keeps the agents that devices may download, and the script that names them."""

from __future__ import annotations

import asyncio
import functools
import logging
from collections.abc import Mapping
from importlib import resources
from pathlib import Path
from typing import Final, NamedTuple

from swarmlet import published
from swarmlet.errors import SwarmletError
from swarmlet.model.releases import PROCESSORS, SIGNATURE_SUFFIX
from swarmlet.updates.files import ProgramFile, agents_in, check_content

_AGENTS_LINE: Final = "  # @AGENTS@\n"

#: Inode, size and time of change of each file that may be an agent or its signature.
_Stamps = tuple[tuple[int, int, int] | None, ...]

logger = logging.getLogger("swarmlet.coordinator.downloads.shelf")


class Offer(NamedTuple):
    """The agents by processor, and the script that fetches one of them."""

    agents: Mapping[str, ProgramFile]
    script: bytes


def script_for(agents: Mapping[str, ProgramFile], pin: str) -> bytes:
    """Return ``join.sh`` with the size and the digest of each agent, and the pin of the port's key."""
    cases = "".join(
        f"  {processor}) version={release.version} size={release.size} sha256={release.sha256} ;;\n"
        for processor, (_, release) in sorted(agents.items())
    )
    template = (resources.files(__package__) / "static" / "join.sh").read_text(encoding="ascii")
    filled = template.replace(_AGENTS_LINE, cases).replace("@DOWNLOADS@", published.DOWNLOADS)
    return filled.replace("@PIN@", pin).encode()


class AgentFiles:
    """Checks the files of a directory once after each change, so that no request causes work or a log line.

    Args:
        directory: The directory with the agents, if there is one.
    """

    def __init__(self, directory: Path | None) -> None:
        self._directory = directory
        self._lock = asyncio.Lock()
        self._checked: _Stamps = ()
        self._offer: Offer | None = None

    async def offer(self, pin: str) -> Offer | None:
        """Return what devices can download now; ``None`` without any agent."""
        if self._directory is None:
            return None
        async with self._lock:
            stamps = _stamps(self._directory)
            if stamps != self._checked:
                self._offer = await asyncio.to_thread(_offer_of, self._directory, pin)
                self._checked = stamps
            return self._offer


def signing_keys(directory: Path | None) -> tuple[str, ...]:
    """Return the keys that signed the agents of a directory; they are checked once after each change."""
    return () if directory is None else _signing_keys(directory, _stamps(directory))


@functools.lru_cache(maxsize=1)
def _signing_keys(directory: Path, _unchanged: _Stamps) -> tuple[str, ...]:
    return tuple(sorted({agent.release.key for agent in agents_in(directory).values()}))


def _stamps(directory: Path) -> _Stamps:
    return tuple(map(_stamp, _paths(directory))) if _stamp(directory) else ()


@functools.lru_cache(maxsize=1)
def _paths(directory: Path) -> tuple[Path, ...]:
    names = (f"swarmlet-{name}{suffix}" for name in PROCESSORS for suffix in ("", SIGNATURE_SUFFIX))
    return tuple(directory / name for name in names)


def _stamp(path: Path) -> tuple[int, int, int] | None:
    try:
        status = path.stat()
    except OSError:
        return None
    return status.st_ino, status.st_size, status.st_ctime_ns


def _offer_of(directory: Path, pin: str) -> Offer | None:
    agents = {processor: agent for processor, agent in agents_in(directory).items() if _is_whole(agent)}
    return Offer(agents, script_for(agents, pin)) if agents else None


def _is_whole(agent: ProgramFile) -> bool:
    try:
        check_content(agent)
    except SwarmletError as failure:
        logger.warning("an agent binary is not offered for download: %s", failure.what)
        return False
    return True
