"""A cluster of two nodes behind routers: ``left`` with Docker, ``right`` with rootless Podman.

Neither agent is in the network of its engine.
"""

from __future__ import annotations

import contextlib
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

from tests.fakes.images import shell_image
from tests.integration import own_engines as own
from tests.integration.home import Home, home_in
from tests.integration.hostile import as_stranger


@contextlib.contextmanager
def two_engines(
    directory: Path,
    of_right: dict[str, str] | None = None,
    allow: str = "docker,exec,ports",
    **of_coordinator: str,
) -> Iterator[Home]:
    """Yield the cluster; both engines have a shell as its ``image``, and ``left`` is that agent.

    ``on_right`` runs a command of ``swarmlet`` as the owner of that node.
    """
    own.lacking("podman", "busybox", "catatonit", "nft", "newuidmap")
    with own.cell() as cell, shell_image() as image, home_in(directory) as home:
        podman = own.podman(cell, rootless=True)
        home.start_cluster(**of_coordinator)
        home.image = own.with_shell(cell, podman, image)
        home.load_probe = lambda: own.loaded(cell, podman, directory)
        home.left = home.device("left", token=home.token("--allow", allow), host=home.behind_router("left"))
        (token := cell.place / "home/token").write_text(home.token("--allow", allow))
        token.chmod(0o600)
        os.chown(token, own.UID, own.UID)
        places = "--token-file", str(token), "--data-dir", f"{cell.place}/home/a"
        join = as_stranger([*home.of_devices.swarmlet, "join", *places], own.UID)
        settings = {"SWARM_NODE_NAME": "right", "SWARM_DOCKER_HOST": str(podman), **(of_right or {})}
        home.start(join, "right.log", home.behind_router("right"), **settings)
        home.on_right = lambda *words: subprocess.run(
            as_stranger([*home.of_devices.swarmlet, *words, *places[2:]], own.UID), check=False
        )
        for name in ("left", "right"):
            home.wait_state(name, "ready")
        try:
            yield home
        finally:
            home.swarmlet("leave", "--force", "--data-dir", str(home.directory / "left"))


def inside(home: Home, name: str, script: str) -> str:
    """Return what a script prints in a workload."""
    done = home.stratoswarm("exec", name, "--", "sh", "-c", script)
    return (done.stdout + done.stderr).strip()


def until_answer(home: Home, name: str, address: str, answer: str) -> None:
    """Wait until a workload gets a text from an address."""
    fetch = f"wget -qO- {address} 2>&1"
    script = f"for _ in $(seq 100); do {fetch} | grep '{answer}' && exit; sleep .2; done; {fetch}"
    assert answer in inside(home, name, script), home.stratoswarm("why", name).stdout
