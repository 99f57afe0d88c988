"""The real kubectl on a real cluster. ``scripts/kubectl.sh`` fetches the programs and names them."""

from __future__ import annotations

import contextlib
import json
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

import pytest

from tests.fakes.ports import free_port
from tests.integration.harness import World
from tests.integration.namespaces import Host

#: For ``parametrize``: the variables that name kubectl 1.20 and the newest.
VERSIONS = ("KUBECTL_OLD", "KUBECTL_NEW")


def program(variable: str) -> str:
    """Return the program that a variable names; skip the test without it."""
    if not os.environ.get(variable):
        pytest.skip(f'{variable} is not set: eval "$(scripts/kubectl.sh)"')
    return os.environ[variable]


class Kubectl(NamedTuple):
    """One version of kubectl with one token; calling it returns the output of a command that must work."""

    program: str
    config: Path
    more_env: tuple[tuple[str, str], ...] = ()
    host: Host | None = None

    @property
    def env(self) -> dict[str, str]:
        """An environment with a home of its own."""
        home = self.config.parent / f"home-{self.config.stem}-{abs(hash(self.program))}"
        home.mkdir(exist_ok=True)
        return {"PATH": os.environ["PATH"], "HOME": str(home), "KUBECONFIG": str(self.config)} | dict(
            self.more_env
        )

    def run(self, *words: str, stdin: str = "", timeout_s: float = 90) -> subprocess.CompletedProcess[str]:
        """Run a command to its end."""
        return subprocess.run(
            self.host.command([self.program, *words]) if self.host else [self.program, *words],
            input=stdin, capture_output=True, text=True, timeout=timeout_s, check=False, env=self.env,
        )  # fmt: skip

    def __call__(self, *words: str, stdin: str = "") -> str:
        done = self.run(*words, stdin=stdin)
        assert done.returncode == 0, f"kubectl {words} gave {done.returncode}:\n{done.stdout}\n{done.stderr}"
        return done.stdout

    def json(self, *words: str) -> Any:
        """Return the JSON of a command."""
        return json.loads(self(*words, "-o", "json"))

    @contextlib.contextmanager
    def started(self, *words: str, log: Path) -> Iterator[subprocess.Popen[bytes]]:
        """Run a command, which writes to ``log``, for the length of a ``with`` block."""
        with (
            log.open("wb") as file,
            subprocess.Popen(
                [self.program, *words], stdin=subprocess.DEVNULL, stdout=file, stderr=file, env=self.env
            ) as process,
        ):
            try:
                yield process
            finally:
                process.kill()


class KubeCluster(NamedTuple):
    """A coordinator with its port for other machines, and ready nodes."""

    world: World
    api: str

    def config(self, user: str = "", *rights: str) -> Path:
        """Return the file for an administrator with the right to exec, or for a user with these options."""
        path = self.world.directory / f"{user or 'admin'}.kubeconfig"
        if not path.exists():
            named = ("--user", user, *rights) if user else ()
            self.world.stratoswarm_ok("kubeconfig", "--file", str(path), *named)
        return path

    def kubectl(self, version: str = "KUBECTL_NEW", user: str = "", *rights: str) -> Kubectl:
        """Return one of :data:`VERSIONS`, as in ``kubectl(version, "eve", "--role", "viewer")``."""
        return Kubectl(program(version), self.config(user, *rights))


@contextlib.contextmanager
def kube_cluster(directory: Path, *nodes: str, allow: str = "", **env: str) -> Iterator[KubeCluster]:
    """Run a cluster for all tests of a file; ``env`` is for its nodes, and ``allow`` for their token."""
    if not any(map(os.environ.get, VERSIONS)):
        program(VERSIONS[-1])
    world, api = World(directory), f"127.0.0.1:{free_port()}"
    try:
        world.start_coordinator(STRATOSWARM_API=api)
        for name in nodes:
            world.device(name, token=world.token(*(("--allow", allow) if allow else ())), **env)
        for name in nodes:
            world.wait_state(name, "ready")
        yield KubeCluster(world, api)
    finally:
        world.end()
        for process in world.running:
            print(f"---- {process.log.name}\n{process.output[-6000:]}")
