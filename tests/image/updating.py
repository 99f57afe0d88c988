"""A cluster whose devices run one-file programs, and that hands out the versions which a test chooses."""

from __future__ import annotations

import contextlib
import json
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from swarmlet import __version__
from tests.fakes.releases import Signer
from tests.fakes.waiting import eventually
from tests.image import programs
from tests.integration.harness import Programs, Running, World
from tests.integration.hostile import seen_off

#: Seconds in which a node is back with one version or the other, on a busy machine.
BACK_S = 120.0


@contextlib.contextmanager
def updating() -> Iterator[Updating]:
    """Yield a world in a directory that workloads with users of their own can pass."""
    with tempfile.TemporaryDirectory(prefix="swl-") as directory, seen_off(Updating(Path(directory))) as made:
        yield made


class Updating(World):
    """Each agent runs in a session of its own, so that it can be killed with all that it started."""

    def __init__(self, directory: Path) -> None:
        super().__init__(directory)
        directory.chmod(0o755)
        self.signer = Signer()
        self.agents = directory / "agents"
        self.offer(__version__)
        self.install()

    def install(self, fault: str = "") -> None:
        """Let devices that start from now on have the program with this fault."""
        program = programs.write(self.directory / "bin/swarmlet", fault=fault)
        start = ("setsid", "env", f"SWARMLET_UNPACK_DIR={self.directory / 'bin'}", str(program))
        self.of_devices = Programs((), start)

    def start_coordinator(self, *words: str, **more: Any) -> None:
        super().start_coordinator(*words, STRATOSWARM_AGENTS_DIR=str(self.agents), **more)

    def member(self, name: str, **more: Any) -> Running:
        """Let a device join, and wait until it is ready."""
        agent = self.device(name, token=self.token(), **more)
        self.wait_state(name, "ready", BACK_S)
        return agent

    def offer(self, version: str, fault: str = "") -> None:
        """Make a version the cluster's agent."""
        programs.offer(self.agents, self.signer, version, fault)

    def update(self, *words: str, timeout_s: float = 300) -> tuple[int, str]:
        """Update nodes; return the exit code, and all that the command said."""
        done = self.stratoswarm("nodes", "update", *words, timeout_s=timeout_s)
        return done.returncode, done.stdout + done.stderr

    def runs(self, name: str, version: str) -> None:
        """Wait until a node is ready with a version."""

        def is_there() -> bool:
            node = self.node(name) or {}
            return (node.get("state"), node.get("version")) == ("ready", version)

        eventually(is_there, f"{name} running {version}", BACK_S)

    def stored(self, name: str) -> list[str]:
        """Return the versions that a device has in its data directory."""
        return sorted(path.name for path in (self.directory / name / "programs").glob("*") if path.is_dir())

    def state(self, name: str) -> dict[str, Any]:
        """Return a device's state of updates."""
        file = self.directory / name / "programs/state.json"
        return json.loads(file.read_text()) if file.exists() else {}
