"""Real processes: a coordinator and devices, started as a user starts them, ended by their process id."""

from __future__ import annotations

import contextlib
import json
import os
import signal
import subprocess
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple, TypeVar

from swarmlet.workloads.persistence.shared_output import Surviving
from tests.fakes.ports import free_port
from tests.fakes.waiting import DEADLINE_S, eventually
from tests.integration.asking import ask
from tests.integration.namespaces import Host
from tests.launching import client as launching

T = TypeVar("T")
BIN = Path(sys.executable).parent


class Programs(NamedTuple):
    """The words that start each program of one version."""

    stratoswarm: tuple[str, ...]
    swarmlet: tuple[str, ...]


TODAY = Programs((str(BIN / "stratoswarm"),), (str(BIN / "swarmlet"),))


class Running:
    """A process with its output in files; with ``forks``, by way of :mod:`tests.launching`."""

    def __init__(
        self,
        words: Sequence[str],
        log: Path,
        env: Mapping[str, str],
        host: Host | None,
        *,
        forks: bool = True,
    ) -> None:
        self.log = log
        whole = {**os.environ, "PYTHONFAULTHANDLER": "1", **env}
        network = getattr(host, "namespace", None)
        with log.open("ab") as out:
            can_fork = forks and (host is None or network is not None)
            forked = launching.start(words, out, out, whole, network=network) if can_fork else None
            command = list(words) if host is None else host.command(words)
            self.process = forked or subprocess.Popen(
                command, stdout=out, stderr=out, stdin=subprocess.DEVNULL, env=whole
            )

    @property
    def output(self) -> str:
        """Everything it wrote so far."""
        return self.log.read_text(errors="replace")

    def kill(self) -> None:
        """End it as a power cut would."""
        self.process.kill()
        self.process.wait(timeout=10)

    def stop(self, timeout_s: float = 20) -> int:
        """Ask it to end and return its exit code; one that does not end says where it hangs."""
        if self.process.poll() is None:
            self.process.send_signal(signal.SIGTERM)
        try:
            return self.process.wait(timeout=timeout_s)
        except subprocess.TimeoutExpired:
            self.process.send_signal(signal.SIGABRT)
            self.process.wait(timeout=10)
            raise AssertionError(f"it did not end in {timeout_s} s:\n{self.output[-6000:]}") from None


class World:
    """A coordinator, its devices and everything they started; all of it ends with the test."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.cluster_dir = directory / "cluster"
        self.running: list[Running] = []
        self.coordinator: Running | None = None
        self.port = 0
        #: Whether programs are forked, or started by the installed commands as users start them.
        self.forks = True
        #: What starts the programs: today's, unless a test has other versions.
        self.of_cluster = TODAY
        self.of_devices = TODAY

    def start(self, words: Sequence[str], log: str, host: Host | None = None, **env: str) -> Running:
        """Start a process of this world."""
        started = Running(words, self.directory / log, {"NO_COLOR": "1", **env}, host, forks=self.forks)
        self.running.append(started)
        return started

    def start_coordinator(
        self, *words: str, host: Host | None = None, bind: str = "127.0.0.1", **env: str
    ) -> None:
        """Start (or start again) the coordinator and wait until it answers."""
        if not (self.cluster_dir / "cluster.db").exists():
            self.stratoswarm_ok("cluster", "init", "--data-dir", str(self.cluster_dir), admin=False)
        if not self.port:
            self.port = free_port()
        self.coordinator = self.start(
            [
                *self.of_cluster.stratoswarm, "cluster", "start", "--data-dir", str(self.cluster_dir),
                "--bind", bind, "--port", str(self.port), "--advertise", f"{bind}:{self.port}", *words,
            ],
            "coordinator.log",
            host,
            **env,
        )  # fmt: skip
        coordinator = self.coordinator

        def answers() -> bool:
            if coordinator.process.poll() is not None:
                raise AssertionError(f"the coordinator ended:\n{coordinator.output}")
            return "cluster_id" in (self.ask("/v1/cluster") or {})

        eventually(answers, "the coordinator answering")

    def stratoswarm(
        self, *words: str, admin: bool = True, timeout_s: float = 60, **env: str
    ) -> subprocess.CompletedProcess[str]:
        """Run an administrator's command to its end."""
        place = ["--data-dir", str(self.cluster_dir)] if admin else []
        before, dashes, after = _split(words)
        return self._run([*self.of_cluster.stratoswarm, *before, *place, *dashes, *after], env, timeout_s)

    def stratoswarm_ok(self, *words: str, admin: bool = True, **limit: float) -> str:
        """Run an administrator's command that must work; return its standard output."""
        done = self.stratoswarm(*words, admin=admin, **limit)
        assert done.returncode == 0, f"{words} gave {done.returncode}:\n{done.stdout}\n{done.stderr}"
        return done.stdout

    def view(self, *words: str) -> Any:
        """Return a command's JSON."""
        return json.loads(self.stratoswarm_ok(*words, "-o", "json"))

    def ask(self, path: str) -> Any:
        """Return the JSON of a route of the admin API, or ``None`` when no coordinator answers."""
        return ask(self.cluster_dir, path)

    def workload(self, name: str) -> dict[str, Any]:
        """Return a workload's view; empty when there is none."""
        return self.ask(f"/v1/workloads/{name}") or {}

    def token(self, *words: str) -> str:
        """Mint a token and return its text."""
        return self.stratoswarm_ok("cluster", "create-join-token", "-q", *words).strip()

    def swarmlet(self, *words: str, timeout_s: float = 60, **env: str) -> subprocess.CompletedProcess[str]:
        """Run a device's command to its end."""
        return self._run([*self.of_devices.swarmlet, *words], {"NO_COLOR": "1", **env}, timeout_s)

    def _run(
        self, words: Sequence[str], env: Mapping[str, str], timeout_s: float
    ) -> subprocess.CompletedProcess[str]:
        whole = {**os.environ, **env}
        done = launching.run(words, whole, timeout_s) if self.forks else None
        return done or subprocess.run(
            words, capture_output=True, text=True, timeout=timeout_s, check=False, env=whole
        )

    def device(
        self, name: str, *words: str, token: str | None = None, host: Host | None = None, **env: str
    ) -> Running:
        """Start an agent in its own data directory, named ``name``."""
        file = self.directory / f"{name}.token"
        if token is not None:
            file.write_text(token)
            file.chmod(0o600)
        started = ["join", "--token-file", str(file)] if token is not None else ["run"]
        return self.start(
            [*self.of_devices.swarmlet, *started, "--data-dir", str(self.directory / name), *words],
            f"{name}.log",
            host,
            **{"SWARM_NODE_NAME": name, "SWARM_API_PORT": str(free_port()), **env},
        )

    def node(self, name: str) -> dict[str, Any] | None:
        """Return a node's view, or ``None``."""
        listed = self.ask("/v1/nodes?all=true")
        return next((one for one in listed["items"] if one["name"] == name), None) if listed else None

    def wait_state(self, name: str, state: str, deadline_s: float = DEADLINE_S) -> dict[str, Any]:
        """Wait until a node is in a state.

        A node is still listed as ready just after its agent exits. To restart an agent, wait for "suspect"
        in between, or the old agent's "ready" can be mistaken for the new one's.
        """

        def reached() -> dict[str, Any] | None:
            node = self.node(name)
            return node if node is not None and node["state"] == state else None

        return eventually(reached, f"{name} being {state}", deadline_s)

    def end(self) -> None:
        """End every process this world started, newest first."""
        for one in reversed(self.running):
            if one.process.poll() is None:
                one.process.send_signal(signal.SIGTERM)
        for one in reversed(self.running):
            try:
                one.process.wait(timeout=12)
            except subprocess.TimeoutExpired:
                one.kill()
        for data in self.directory.iterdir():
            Surviving(data / "output").clear()  # of agents that were killed


def _split(words: Sequence[str]) -> tuple[list[str], list[str], list[str]]:
    if "--" not in words:
        return list(words), [], []
    at = list(words).index("--")
    return list(words[:at]), ["--"], list(words[at + 1 :])


#: A program that leaves eight orphans behind and then ignores that it is asked to end.
ORPHANS = """
import os, signal, time
signal.signal(signal.SIGTERM, signal.SIG_IGN)
for _ in range(8):
    if os.fork() == 0:
        os.setsid()
        if os.fork() == 0:
            time.sleep(0.2)
        os._exit(0)
for _ in range(8):
    os.wait()
print("all are on their own", flush=True)
time.sleep(600)
"""


def children(pid: int) -> list[str]:
    """Return the state of every process but the guard whose parent this is, whichever thread that was."""
    states = []
    for stat in Path("/proc").glob("[0-9]*/stat"):
        with contextlib.suppress(OSError):
            before, _, after = stat.read_text().rpartition(")")
            state, parent = after.split()[:2]
            if parent == str(pid) and not before.endswith("(swarmlet-guard"):
                states.append(state)
    return states
