"""Installs and removes the units with which systemd starts the root helper for the agent's service.

The helper gives ``nodes shell`` and ``nodes reboot`` their way out of that service's sandbox. Only root can
write these units, so they are a consent that neither an agent nor a coordinator can give itself.
"""

from __future__ import annotations

import contextlib
import grp
import os
import re
import shlex
import stat
from collections.abc import Iterable
from pathlib import Path
from typing import Final

from swarmlet.boot.changes import Changes, remove
from swarmlet.boot.manager import attempt, run
from swarmlet.boot.optional_files import text_of
from swarmlet.boot.service import AGENT
from swarmlet.model.root_messages import AS_HELPER, SOCKET

SOCKET_FILE: Final = Path("/etc/systemd/system/swarmlet-root.socket")
SERVICE_FILE: Final = Path("/etc/systemd/system/swarmlet-root@.service")
_HEADING: Final = "# Written by:  swarmlet privileged on\n# To remove it:  swarmlet privileged off\n"
#: Groups of administrators: Debian lets ``staff`` write to ``/usr/local``.
_TRUSTED_GROUPS: Final = frozenset({"root", "staff"})

SOCKET_UNIT: Final = f"""\
{_HEADING}[Unit]
Description=Root access to this device for administrators of its Swarmlet cluster

[Socket]
ListenStream={SOCKET}
Accept=yes
# The agent's user exists only while the agent runs, and workloads share it. So the helper checks the process.
SocketMode=0666
RemoveOnStop=yes
# Otherwise any user could turn this socket off by connecting many times.
TriggerLimitIntervalSec=0

[Install]
WantedBy=sockets.target
"""


def build_service_unit(start: str) -> str:
    """Return the helper's unit; ``start`` has the words that start the program, quoted as in a unit."""
    return f"""\
{_HEADING}[Unit]
Description=Root shell or reboot for an administrator of the Swarmlet cluster
CollectMode=inactive-or-failed

[Service]
# It refuses every caller except the main process of {AGENT}.service.
ExecStart={start} {AS_HELPER} {AGENT}.service
StandardInput=socket
StandardOutput=journal
StandardError=journal
SyslogIdentifier=swarmlet-root
# As after ssh, a program that was started with nohup or tmux outlives its shell.
KillMode=process
"""


def find_start(agent_unit: str) -> str:
    """Return the words with which the agent's unit starts the program; empty if it has no such line."""
    words = re.search(r'(?m)^ExecStart=((?:"(?:[^"\\\n]|\\.)*"|[^"\n])+?) (?:run|join)(?: |$)', agent_unit)
    return words[1] if words else ""


def list_programs(start: str) -> list[str]:
    """Return the files among the words that start a program, which are quoted as in a unit."""
    return [word.replace("%%", "%").replace("$$", "$") for word in shlex.split(start) if word.startswith("/")]


def find_changeable(paths: Iterable[str]) -> Path | None:
    """Return the first of these paths, or a directory above one, that a user other than root can change."""
    for path in (form for given in paths for form in (Path(given), Path(given).resolve())):
        for part in (*reversed(path.parents), path):
            try:
                status = part.stat()
            except OSError:
                return part
            is_shared = status.st_mode & stat.S_IWGRP and not _is_trusted(status.st_gid)
            if status.st_uid or status.st_mode & stat.S_IWOTH or is_shared:
                return part
    return None


def _is_trusted(gid: int) -> bool:
    with contextlib.suppress(KeyError):
        return grp.getgrgid(gid).gr_name in _TRUSTED_GROUPS
    return False


def is_installed() -> bool:
    """Return whether one of the helper's units exists."""
    return os.path.lexists(SOCKET_FILE) or os.path.lexists(SERVICE_FILE)


def install(start: str, changes: Changes) -> None:
    """Write the units for the program that ``start`` names, and listen from now on and after each boot.

    Raises:
        SwarmletError: ``SWL-333`` a unit cannot be written, ``SWL-335`` systemd refuses it.
    """
    is_new = text_of(SOCKET_FILE) != SOCKET_UNIT
    changes.on_failure(lambda: run("systemctl", "daemon-reload"))
    changes.write(SERVICE_FILE, build_service_unit(start))
    changes.write(SOCKET_FILE, SOCKET_UNIT)
    run("systemctl", "daemon-reload")
    if is_new:
        changes.on_failure(lambda: run("systemctl", "disable", "--now", SOCKET_FILE.name))
    run("systemctl", "enable", "--now", SOCKET_FILE.name)


def uninstall() -> None:
    """Stop listening, and remove the units. Open shells stay, since this may run in one: the agent ends them.

    Raises:
        SwarmletError: ``SWL-335`` systemd refuses, ``SWL-337`` a unit cannot be removed.
    """
    if not is_installed():
        return
    attempt("systemctl", "disable", "--now", SOCKET_FILE.name)  # a power cut may have left only one unit
    for path in (Path(SOCKET), SOCKET_FILE, SERVICE_FILE):
        remove(path)
    os.sync()
    run("systemctl", "daemon-reload")
