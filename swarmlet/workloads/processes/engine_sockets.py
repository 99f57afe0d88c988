"""Names the sockets of container engines that an agent's user may get, also after a process has started.

A process of an agent that is not root keeps the agent's groups, so its sandbox has to keep it from them.
"""

from __future__ import annotations

import os
import re
from collections.abc import Collection
from pathlib import Path


def sockets_for(docker_host: str, groups: str, gids: Collection[int]) -> tuple[str, ...]:
    """Return the socket of ``SWARM_DOCKER_HOST``, and Docker's for a member of its group. Pure.

    Args:
        docker_host: That setting.
        groups: The text of ``/etc/group``.
        gids: The agent's groups.
    """
    docker = re.search(r"(?m)^docker:[^:\n]*:(\d+):", groups)
    named = () if docker_host in {"auto", "off"} else (docker_host,)
    return (*named, "/run/docker.sock") if docker and int(docker[1]) in gids else named


def own_sockets(docker_host: str) -> tuple[str, ...]:
    """Return :func:`sockets_for` this process."""
    try:
        groups = Path("/etc/group").read_text(errors="replace")
    except OSError:
        groups = ""
    return sockets_for(docker_host, groups, (os.getegid(), *os.getgroups()))
