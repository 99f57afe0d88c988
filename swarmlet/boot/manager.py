"""What every service manager does for one program of one user, and how its commands are run."""

from __future__ import annotations

import abc
import shutil
import subprocess
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from swarmlet.boot.changes import Changes
from swarmlet.boot.optional_files import text_of
from swarmlet.boot.service import Needs, Service, options_in
from swarmlet.config import service_settings
from swarmlet.config.load import foreign_variable
from swarmlet.errors import Code, SwarmletError, error

_PATH: Final = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
#: Seconds for a manager's command; systemd gives a unit 300 to start.
_COMMAND_S: Final = 330


class Manager(abc.ABC):
    """The service of ``program`` for the user with this ``home``; ``None`` stands for root."""

    #: The manager, for people.
    name: str

    def __init__(self, program: str, home: str | None) -> None:
        self.program = program
        self.home = home
        self.settings = Path(service_settings.path(program, home))

    @property
    @abc.abstractmethod
    def file(self) -> Path:
        """The file that describes the service."""

    @property
    @abc.abstractmethod
    def log_command(self) -> str:
        """The command that shows the service's log."""

    @property
    def options(self) -> tuple[str, ...] | None:
        """The options of the service, if ``--at-boot`` wrote it."""
        return options_in(self.program, text_of(self.file))

    @property
    def is_known(self) -> bool:
        """Whether the service is installed, in a way that Swarmlet knows."""
        return self.options is not None

    def hides(self, needs: Needs) -> str:  # noqa: ARG002 - only systemd hides anything
        """Return what the service cannot see although it ``needs`` it, in words; else nothing."""
        return ""

    @abc.abstractmethod
    def prepare(self, changes: Changes) -> None:
        """Make sure that this manager will start a service of this user at boot.

        Raises:
            SwarmletError: ``SWL-330`` it will not, ``SWL-333`` its files cannot be written.
        """

    @abc.abstractmethod
    def install(self, service: Service, changes: Changes) -> None:
        """Write the service and have it started at boot; change only what differs."""

    @abc.abstractmethod
    def uninstall(self) -> None:
        """Remove the stopped service, and all that it left but its settings and data."""

    @abc.abstractmethod
    def starts_at_boot(self) -> bool:
        """Return whether the next boot starts the service."""

    @abc.abstractmethod
    def is_running(self) -> bool:
        """Return whether the manager keeps the program running now."""

    @abc.abstractmethod
    def start(self) -> None:
        """Start the stopped service, and do not wait for it."""

    @abc.abstractmethod
    def stop(self) -> None:
        """Stop the service if it runs, and wait for its end."""

    @abc.abstractmethod
    def exit_code(self) -> int | None:
        """Return how the program ended since :meth:`start`; ``None`` while it did not."""

    @abc.abstractmethod
    def output(self) -> str:
        """Return what the program wrote since :meth:`start`, as far as this user may read it."""


def find_command(name: str) -> str | None:
    """Return the file of a command, also of one that is on root's path alone."""
    return shutil.which(name, path=f"{foreign_variable('PATH') or _PATH}:{_PATH}")


def attempt(
    *words: str, text: str = "", variables: Mapping[str, str] | None = None
) -> subprocess.CompletedProcess[str]:
    """Run a command with ``text`` as its input; a missing or hanging command fails like any other."""
    try:
        return subprocess.run(
            [find_command(words[0]) or words[0], *words[1:]],
            input=text,
            env={"PATH": _PATH, "LC_ALL": "C", **(variables or {})},
            capture_output=True,
            encoding="utf-8",
            errors="surrogateescape",
            timeout=_COMMAND_S,
            check=False,
        )
    except OSError as fault:
        return subprocess.CompletedProcess(words, 127, "", (fault.strerror or str(fault)).lower())
    except subprocess.TimeoutExpired:
        return subprocess.CompletedProcess(
            words, 124, "", f"the command did not finish within {_COMMAND_S} s"
        )


def run(*words: str, text: str = "", variables: Mapping[str, str] | None = None) -> None:
    """Run a command that has to work.

    Raises:
        SwarmletError: ``SWL-335``.
    """
    done = attempt(*words, text=text, variables=variables)
    if done.returncode:
        raise error(Code.SERVICE_MANAGER_REFUSED, command=" ".join(words), detail=complaint(done))


def complaint(done: subprocess.CompletedProcess[str]) -> str:
    """Return why a command failed, in one line."""
    return " ".join((done.stderr or done.stdout).split()).rstrip(".") or f"exit code {done.returncode}"


def check_writable(path: Path, changes: Changes) -> None:
    """Write a small file beside ``path`` and remove it again; raises as :meth:`Changes.write`."""
    before = changes.count
    try:
        changes.write(path.with_name(f".{path.name}.check"), bytes(8192))
    except SwarmletError as failure:
        raise error(failure.code, what=str(path), detail=failure.fields["detail"]) from None
    finally:
        changes.undo(before)
