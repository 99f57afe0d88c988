"""Gives the user of the agent's unit an account on a system that cannot look up systemd's own users.

Processes run as that user, and ssh, git and ``whoami`` refuse one without a name. A unit with
``DynamicUser=`` takes an account of its user's name where there is one (systemd.exec(5)).
"""

from __future__ import annotations

import re
from pathlib import Path
from typing import Final

from swarmlet.boot.changes import Changes
from swarmlet.boot.manager import attempt
from swarmlet.boot.optional_files import text_of
from swarmlet.boot.service import AGENT

#: The comment of the account, by which it is known as ours.
_MARK: Final = "Swarmlet at boot"
_SOURCES: Final = Path("/etc/nsswitch.conf")
_ACCOUNTS: Final = Path("/etc/passwd")


def knows_systemds_users() -> bool:
    """Return whether programs of this system find the users that systemd and the agent make up."""
    return re.search(r"(?m)^passwd:[^#\n]*\bsystemd\b", text_of(_SOURCES)) is not None


def add(changes: Changes) -> None:
    """Create the account where it is needed and missing; the agent also runs without it."""
    if knows_systemds_users():
        return
    options = ("--system", "--user-group", "--no-create-home", "--home-dir", "/", "--shell", "/bin/false")
    if attempt("useradd", *options, "--comment", _MARK, AGENT).returncode == 0:
        changes.on_failure(remove)


def remove() -> None:
    """Remove the account, if :func:`add` created it."""
    if re.search(rf"(?m)^{AGENT}:.*:{_MARK}:", text_of(_ACCOUNTS)):
        attempt("userdel", AGENT)
