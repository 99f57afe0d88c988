"""Finds the agents that the cluster gives to nodes, and copies them into its content. Blocks on the disk."""

from __future__ import annotations

from collections.abc import Iterable
from functools import partial
from pathlib import Path
from typing import Final

from swarmlet.coordinator.content_store import Content
from swarmlet.errors import Code, error
from swarmlet.model.releases import is_higher
from swarmlet.updates.files import ProgramFile, agents_in, check_content

_PIECE: Final = 1 << 20


def newest_agents(directory: Path | None) -> tuple[ProgramFile, ...]:
    """Return the agents of the highest version in a directory, one for each processor."""
    agents = agents_in(directory).values()
    versions = {agent.release.version for agent in agents}
    return tuple(
        agent for agent in agents if not any(is_higher(other, agent.release.version) for other in versions)
    )


def offer(content: Content, programs: Iterable[ProgramFile]) -> None:
    """Copy files into the content, where nodes ask for them by their digests.

    Raises:
        SwarmletError: ``SWL-320`` for a file that was altered; else as :meth:`Content.add`.
    """
    for program in programs:
        check_content(program)
        release = program.release
        held, is_whole = content.progress_of(release.sha256)
        if is_whole:
            continue
        try:
            with program.path.open("rb") as file:
                file.seek(held)
                content.add(release.sha256, held, release.size, iter(partial(file.read, _PIECE), b""))
        except OSError as fault:
            raise error(
                Code.PROGRAM_DAMAGED, path=str(program.path), detail=fault.strerror or str(fault)
            ) from None
