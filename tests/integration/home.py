"""A cluster as the README starts it: ``stratoswarm up`` on one machine, ``swarmlet join`` on others.

Each machine is a network namespace, so every default port is free. The programs get no setting but a data
directory and a device's name, which the machines of one test would otherwise share.
"""

from __future__ import annotations

import contextlib
import http.client
import json
import os
import signal
import socket
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from swarmlet.cli.server.up_record import Record
from tests.fakes.ports import free_port
from tests.integration.harness import Running, World, eventually
from tests.integration.hostile import seen_off
from tests.integration.namespaces import Host, Network


class Home(World):
    """The machine of ``up``, and a machine for each device; without ``network`` they share this one."""

    def __init__(self, directory: Path, network: Network | None) -> None:
        super().__init__(directory)
        self.network = network
        self._hosts: dict[str, Host] = {}
        self.desk = self.host("desk")

    @property
    def own_node(self) -> str:
        """The name of the node of ``up``."""
        done = self.swarmlet("status", "--data-dir", str(self.cluster_dir / "node"), "-o", "json")
        return str(json.loads(done.stdout)["node"])

    def host(self, name: str) -> Host | None:
        """Return the machine with a name."""
        if self.network is not None and name not in self._hosts:
            self._hosts[name] = self.network.host(name)
        return self._hosts.get(name)

    def behind_router(self, name: str, *others: str) -> Host:
        """Make the machine with a name one that has a router of its own, or shares it with ``others``."""
        router = self.host(f"r{name}")
        hosts = self.network.behind(router, [name, *others])
        self.network.masquerade(router)
        self._hosts |= dict(zip((name, *others), hosts, strict=True))
        return self._hosts[name]

    def start_cluster(self, **env: str) -> Running:
        """Start the coordinator alone, or start it again, and wait until it answers."""
        place = "--data-dir", str(self.cluster_dir)
        if self.coordinator is None:
            self.stratoswarm_ok("cluster", "init", *place, admin=False)
        command = [*self.of_cluster.stratoswarm, "cluster", "start", *place]
        self.coordinator = self.start(command, "coordinator.log", self.desk, **env)
        eventually(lambda: self.ask("/v1/cluster"), "the coordinator answering")
        return self.coordinator

    def deploy(self, document: object, *words: str, code: int = 0) -> str:
        """Deploy a file with this content; return all that the command said."""
        (file := self.directory / "deployed.yaml").write_text(json.dumps(document))
        done = self.stratoswarm("deploy", str(file), *words, timeout_s=120)
        assert done.returncode == code, done.stdout + done.stderr
        return done.stdout + done.stderr

    def until_why(self, name: str, text: str) -> str:
        """Return what ``why`` says of a workload, once that has a text."""
        said = [""]
        try:
            eventually(lambda: said.append(self.stratoswarm("why", name).stdout) or text in said[-1], text)
        finally:
            print(said[-1])
        return said[-1]

    def up(self, *words: str, **env: str) -> Running:
        """Run ``stratoswarm up``, and wait until it says that the cluster is up."""
        if self.desk is None:  # the default ports may be taken here
            self.port = self.port or free_port()
            words = (*words, "--bind", "127.0.0.1", "--port", str(self.port))
            env = {"SWARM_API_PORT": "0", **env}
        command = [*self.of_cluster.stratoswarm, "up", "--data-dir", str(self.cluster_dir), *words]
        up = self.coordinator = self.start(command, f"up-{len(self.running)}.log", self.desk, **env)
        eventually(lambda: "the cluster is up" in up.output or up.process.poll() is not None, "the cluster")
        assert up.process.poll() is None, up.output
        return up

    def cut_power(self) -> None:
        """Kill ``up`` with its coordinator and its node."""
        processes = Record(str(self.cluster_dir))._read()
        for process in processes:
            with contextlib.suppress(ProcessLookupError):
                os.kill(process.pid, signal.SIGKILL)
        assert self.coordinator is not None
        self.coordinator.process.wait(10)
        eventually(lambda: not any(process.alive for process in processes), "the end of all that up kept")

    def device(
        self, name: str, *words: str, token: str | None = None, host: Host | None = None, **env: str
    ) -> Running:
        """Start an agent on the machine with its name, unless ``host`` is another one."""
        if self.desk is not None:
            host, env = host or self.host(name), {"SWARM_API_PORT": "", **env}
        return super().device(name, *words, token=token, host=host, **env)

    def swarmlet(self, *words: str, timeout_s: float = 60, **env: str) -> subprocess.CompletedProcess[str]:
        """Run a device's command on the machine of its data directory, else on that of ``up``."""
        host = self._hosts.get(Path(words[-1]).name, self.desk)
        command = [*self.of_devices.swarmlet, *words]
        return self._run(host.command(command) if host else command, {"NO_COLOR": "1", **env}, timeout_s)

    def get(self, host: Host | None, address: str, port: int, path: str = "/") -> str:
        """Return the page that a program on ``host`` gets from an address; nothing if none answers."""
        with socket_on(host) as connection, contextlib.suppress(OSError, http.client.HTTPException):
            connection.settimeout(10)
            connection.connect((address, port))
            client = http.client.HTTPConnection(address, port)
            client.sock = connection
            client.request("GET", path)
            with client.getresponse() as answer:
                return answer.read().decode()
        return ""


def socket_on(
    host: Host | None, kind: int = socket.SOCK_STREAM, family: int = socket.AF_INET
) -> socket.socket:
    """Return a new socket of a machine."""

    def made() -> socket.socket:
        if host is not None:
            host.enter()
        return socket.socket(family, kind)

    with ThreadPoolExecutor(1) as thread:  # only this thread enters, and it ends
        return thread.submit(made).result()


@contextlib.contextmanager
def home_in(directory: Path) -> Iterator[Home]:
    """Yield a home in which nothing runs yet. Network namespaces need root."""
    namespaces = Network() if os.geteuid() == 0 else contextlib.nullcontext()
    with namespaces as network, seen_off(Home(directory, network)) as made:
        yield made
