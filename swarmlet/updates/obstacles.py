"""Finds the reason why an agent or a coordinator takes no update at all."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Collection
from pathlib import Path
from typing import Final, NamedTuple

from swarmlet import published
from swarmlet.system import installation


class Wording(NamedTuple):
    """The prefix of a program's settings, its package, and the advice for one that is on PyPI, or not."""

    prefix: str
    package: str
    by_pip: str
    from_source: str


AGENT: Final = Wording(
    "SWARM",
    "swarmlet",
    "the agent was installed with pip; to update it, run this on the node:  {}",
    "the agent was installed from source; install the new version on the node, and restart the agent",
)
COORDINATOR: Final = Wording(
    "STRATOSWARM",
    "swarmlet[coordinator]",
    "the coordinator was installed with pip; stop it, run  {}  on its machine, and start it again",
    "the coordinator was installed from source;"
    " stop it, run  make install  in the new version's source folder, and start it again",
)


def obstacle(wording: Wording, data_dir: str | Path, keys: Collection[str], *, is_allowed: bool) -> str:
    """Return why this program takes no update, with the way out; empty when it takes them."""
    if not installation.can_update_itself():
        if not published.is_published():
            return wording.from_source
        from swarmlet.system.pip_commands import update_command  # noqa: PLC0415 - few agents come from pip

        return wording.by_pip.format(update_command(f"{wording.package}==VERSION"))
    if not is_allowed:
        return f"updates are turned off with {wording.prefix}_UPDATES=false"
    if not keys:
        return f"no trusted signing key is configured; set {wording.prefix}_UPDATE_KEYS on that machine"
    with contextlib.suppress(OSError):
        flags = os.statvfs(data_dir).f_flag
        for flag, word in ((os.ST_RDONLY, "read-only"), (os.ST_NOEXEC, "noexec")):
            if flags & flag:
                return f"the data directory {data_dir} is mounted {word}; remount it without that option"
    return ""
