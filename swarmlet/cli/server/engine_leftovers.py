"""Names what an uninstalled cluster leaves in the container engine, with the commands that remove it."""

from __future__ import annotations

import os
import shlex
from collections.abc import Iterator

from swarmlet.client.docker import local_engine
from swarmlet.identity.store import look_at
from swarmlet.model import coordinator_paths
from swarmlet.model.engines import usual_sockets
from swarmlet.workloads.containers.identity import LABEL_NODE

#: What each kind is to the user, and the words of the command that removes it, in the order that works.
_KINDS = {
    "container": ("containers are still running; to remove them", "rm --force"),
    "network": ("networks were kept; to remove them", "network rm"),
    "volume": ("volumes were kept with their data; to delete them permanently", "volume rm"),
}


def leftovers(directory: str) -> Iterator[str]:
    """Yield a line for each kind of thing that the node of the cluster in ``directory`` has in an engine."""
    identity = look_at(f"{os.path.realpath(directory)}/{coordinator_paths.NODE}")
    if identity is None:
        return
    chosen = (
        os.environ.get(name, "").removeprefix("unix://") for name in ("SWARM_DOCKER_HOST", "DOCKER_HOST")
    )
    paths = (
        os.path.realpath(path) for path in (*chosen, *usual_sockets(os.getuid())) if path.startswith("/")
    )
    for path in dict.fromkeys(paths):
        found = local_engine.labelled(path, f"{LABEL_NODE}={identity.memory.node_uid}") or {}
        program = "podman" if "podman" in path else "docker"
        if program == "docker" and path != os.path.realpath("/var/run/docker.sock"):
            program += f" --host {shlex.quote(local_engine.address_of(path))}"
        for kind, names in found.items():
            if names:
                yield f"{_KINDS[kind][0]}:  {program} {_KINDS[kind][1]} {shlex.join(names)}"
        if any(found.values()):
            yield (
                "images were kept too, because other programs may use them; to list them:"
                f"  {program} image ls"
            )
