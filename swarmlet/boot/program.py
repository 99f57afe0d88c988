"""Installs a one-file program where a service can start it, and removes it with its unpacked copies."""

from __future__ import annotations

import contextlib
import os
import shlex
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from swarmlet.boot import python_agent
from swarmlet.boot.changes import Changes, remove, remove_if_empty
from swarmlet.boot.manager import attempt, complaint
from swarmlet.boot.optional_files import text_of
from swarmlet.boot.service import AGENT, CLUSTER
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.system import installation


class Place(NamedTuple):
    """A directory for commands, and one for ``stratoswarm`` with the agents that it hands out."""

    commands: Path
    library: Path

    def file(self, name: str) -> Path:
        """Return the real file of a program."""
        return (self.commands if name == AGENT else self.library) / name


def places(home: str | None) -> list[Place]:
    """Return the places of a user's programs, best first; the later ones are for a read-only root."""
    prefixes = ("/usr/local", "/opt", "/var/local") if home is None else (f"{home}/.local",)
    return [Place(Path(prefix, "bin"), Path(prefix, "lib", CLUSTER)) for prefix in prefixes]


def install(program: str, home: str | None, variables: dict[str, str], changes: Changes) -> tuple[str, ...]:
    """Return the words that start ``program`` from a place that lasts; copy a one-file program there.

    Args:
        program: The program that the service runs.
        home: The user's home; ``None`` for root.
        variables: The launcher's environment.
        changes: Gets what is written.

    Raises:
        SwarmletError: ``SWL-333``; no place takes the program, or lets it run.
    """
    words = installation.installed_command(program)
    if installation.is_python_agent():
        beside = (place for place in places(home) if Path(sys.prefix).is_relative_to(place.commands.parent))
        python_agent.link_command(next(beside, places(home)[0]).commands, changes)
    if not installation.is_one_file():
        return words
    source, name = Path(words[0]), CLUSTER if len(installation.command(AGENT)) > 1 else AGENT
    if source in (place.file(name) for place in (*places(home), *places(None))):  # root's is for all users
        return words
    refusals = []
    for place in places(home):
        before = changes.count
        try:
            _copy(source, name, place, changes)
            tried = attempt(str(place.file(name)), "--version", variables=variables)
            if not tried.returncode:
                return (str(place.file(name)), *words[1:])
            refusals.append(f"{place.file(name)} failed to run ({complaint(tried)})")
        except SwarmletError as failure:
            refusals.append(f"{failure.fields['what']}: {failure.fields['detail']}")
        changes.undo(before)
    raise error(Code.NOT_INSTALLED, what=name, detail="; ".join(refusals))


def _copy(source: Path, name: str, place: Place, changes: Changes) -> None:
    file = place.file(name)
    changes.write(file, source.read_bytes(), 0o755)
    if name == AGENT:
        return
    if (signature := Path(f"{source}.sig")).is_file():
        changes.write(Path(f"{file}.sig"), signature.read_bytes())
    for signature in sorted(source.parent.glob(f"{AGENT}-*.sig")):
        if (agent := signature.with_suffix("")).is_file():
            changes.write(place.library / agent.name, agent.read_bytes(), 0o755)
            changes.write(place.library / signature.name, signature.read_bytes())
    changes.link(place.commands / CLUSTER, file)
    if not (place.commands / AGENT).exists():
        changes.write(place.commands / AGENT, _agent_command(place), 0o755)


def _agent_command(place: Place) -> str:
    return f'#!/bin/sh\nexec {shlex.quote(str(place.file(CLUSTER)))} {installation.AS_SWARMLET} "$@"\n'


def uninstall_agent(home: str | None, changes: Changes) -> list[Path]:
    """Remove a user's one-file ``swarmlet``, or the command of the Python agent; return the removed files.

    Where ``stratoswarm`` is installed, the command ``swarmlet`` starts that from then on.
    """
    removed = []
    for place in places(home):
        file = place.file(AGENT)
        if python_agent.unlink_command(file) or (_is_program(file) and remove(file)):
            removed.append(file)
            if place.file(CLUSTER).exists():
                changes.write(file, _agent_command(place), 0o755)
    return removed


def uninstall_cluster(home: str | None) -> list[Path]:
    """Remove a user's one-file ``stratoswarm``, the agents beside it and its commands; return what went."""
    removed = []
    for place in places(home):
        file, link, agent = place.file(CLUSTER), place.commands / CLUSTER, place.commands / AGENT
        commands = [link] if link.is_symlink() and link.readlink() == file else []
        commands += [agent] if text_of(agent) == _agent_command(place) else []
        removed += [command for command in commands if remove(command)]
        signatures = sorted(place.library.glob(f"{AGENT}-*.sig"))
        files = [*(one.with_suffix("") for one in signatures), *signatures, Path(f"{file}.sig"), file]
        if gone := [one for one in files if remove(one)]:
            remove_if_empty(place.library)
            removed += gone if place.library.exists() else [place.library]
    return removed


def has_agent(home: str | None) -> bool:
    """Return whether a one-file ``swarmlet`` is installed for this user or for all."""
    return any(_is_program(place.file(AGENT)) for place in (*places(home), *places(None)))


def _is_program(file: Path) -> bool:
    """Return whether a file is a one-file program: pip writes scripts, and ``deploy/install.sh`` links."""
    return not file.is_symlink() and text_of(file).startswith("\x7fELF")


def remove_unpacked(home: str | None, name: str = AGENT) -> list[Path]:
    """Remove this user's unpacked copies of a program, and return them; nothing can be imported then."""
    copies = [copy for copy in _unpacked(home, name) if (copy / "origin").is_symlink()]
    removed = [copy for copy in copies if copy.lstat().st_uid == os.geteuid() and remove(copy)]
    for copy in removed:
        remove_if_empty(copy.parent)
    return removed


def remove_python_agents(home: str | None) -> list[Path]:
    """Remove a user's Python agents that nothing uses, and return them; nothing can be imported then."""
    return [removed for place in places(home) for removed in python_agent.remove_unused(place.commands)]


def remove_own_copy() -> None:
    """Remove the unpacked copy from which this one-file program runs, if it is this user's."""
    copy = Path(sys.base_prefix)
    with contextlib.suppress(OSError, SwarmletError):
        if (copy / "origin").is_symlink() and copy.lstat().st_uid == os.geteuid():
            remove(copy)
            remove_if_empty(copy.parent)


def _unpacked(home: str | None, name: str) -> Iterator[Path]:
    """Yield the directories that look like versions, in the places of ``image/launcher/places.c``."""
    own = (
        ["/usr/local/lib/swarmlet", "/var/cache/swarmlet"]
        if home is None
        else [f"{home}/.local/share/swarmlet"]
    )
    own += [f"{temporary}/swarmlet-{os.geteuid()}" for temporary in ("/var/tmp", "/tmp")]  # noqa: S108
    if installation.is_one_file():
        own.append(str(Path(sys.base_prefix).parent))
    for place in dict.fromkeys(own):
        yield from sorted(Path(place).glob(f"{name}-*"))
