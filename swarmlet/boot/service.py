"""Describes a service, whichever manager starts it. Pure."""

from __future__ import annotations

import shlex
from typing import Final, NamedTuple

AGENT: Final = "swarmlet"
CLUSTER: Final = "stratoswarm"
#: The variable that tells a program that something keeps it running.
KEPT: Final = "SWARMLET_KEPT"

_WRITTEN: Final = "# Written by:  "


class Needs(NamedTuple):
    """What a service needs beyond the least.

    Args:
        node: It runs workloads.
        containers: The agent may use Docker; ``None`` keeps what an earlier installation chose.
        root: It uses files that other users cannot read, or is a cluster whose node may use Docker.
        devices: Its workloads use files of ``/dev``.
        groups: The groups of those files.
        paths: The files and directories that it has to see.
        written: The lent folders among them, to which it may write backups.
        processor: That of a one-file program, which may be another than the system's.
    """

    node: bool = True
    containers: bool | None = None
    root: bool = False
    devices: bool = False
    groups: tuple[int, ...] = ()
    paths: tuple[str, ...] = ()
    written: tuple[str, ...] = ()
    processor: str = ""


class Service(NamedTuple):
    """A program that the machine starts at boot.

    Args:
        program: :data:`AGENT` or :data:`CLUSTER`.
        start: The words that start the installed program.
        options: Its options that are no settings, such as ``--no-node``.
        data_dir: Its data directory.
        needs: What a hardened unit has to leave open.
    """

    program: str
    start: tuple[str, ...]
    options: tuple[str, ...]
    data_dir: str
    needs: Needs = Needs()

    @property
    def command(self) -> tuple[str, ...]:
        """The whole command. An agent has joined before its service starts, so the command has no token."""
        return (*self.start, "run" if self.program == AGENT else "up", *self.options)

    @property
    def has_usual_directory(self) -> bool:
        """Whether the data directory is the one that systemd can give to a user without an account."""
        return self.data_dir == f"/var/lib/{self.program}"


def at_boot(program: str) -> str:
    """Return the command that installs the service of a program."""
    return f"{program} {'join' if program == AGENT else 'up'} --at-boot"


def heading(service: Service) -> str:
    """Return the comment by which a file is known as ours, and its options are found again."""
    return f"{_WRITTEN}{at_boot(service.program)} {shlex.join(service.options)}".rstrip() + "\n"


def options_in(program: str, text: str) -> tuple[str, ...] | None:
    """Return the options in a file's :func:`heading`; ``None`` for a file that somebody else wrote."""
    start = _WRITTEN + at_boot(program)
    for line in text.splitlines()[:2]:
        if line.startswith(start):
            try:
                return tuple(shlex.split(line.removeprefix(start)))
            except ValueError:
                return ()
    return None
