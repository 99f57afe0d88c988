"""A cluster at its default settings, two one-file agents and a laptop, each behind a router of its own.

The nodes and the laptop reach the coordinator, and neither each other nor the internet.
"""

from __future__ import annotations

import contextlib
import os
import subprocess
import textwrap
from collections.abc import Iterator, Mapping
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.fleet import pythons
from tests.image import programs
from tests.integration.harness import Programs, Running
from tests.integration.home import Home
from tests.integration.hostile import seen_off
from tests.integration.namespaces import Host, Network

NODES = ("left", "right")


class Fleet(Home):
    """The cluster with its nodes :data:`NODES`, and the laptop on which clients run."""

    def __init__(self, directory: Path, network: Network) -> None:
        super().__init__(directory, network)
        #: The router of each machine; unplug it to cut the machine off.
        self.routers = {name: network.host(f"r{name}") for name in (*NODES, "laptop")}
        self.hosts = {name: network.behind_nat(router, name) for name, router in self.routers.items()}
        self.laptop = self.hosts["laptop"]
        #: The agent of each node.
        self.agents: dict[str, Running] = {}
        #: The line of access of an operator who may not exec.
        self.access = ""
        self._clients: dict[str, dict[str, str]] = {}
        self._unpack_dir = ""

    def begin(self, unpack_dir: str) -> None:
        """Start the cluster and its nodes."""
        self._unpack_dir = unpack_dir
        agent = programs.write(self.directory / "programs/swarmlet")
        self.of_devices = Programs(self.of_cluster.stratoswarm, (str(agent),))
        self.up("--no-node", "--api", "0.0.0.0")  # noqa: S104 - in a namespace
        for name in NODES:
            self.start_agent(name, self.token())
        for name in NODES:
            self.wait_state(name, "ready")
        self.access = self.access_of("ana")

    def start_agent(self, name: str, token: str | None = None) -> None:
        """Start the agent of a node; without a token, start it again."""
        host = self.hosts[name]
        self.agents[name] = self.device(name, token=token, host=host, SWARMLET_UNPACK_DIR=self._unpack_dir)

    def access_of(self, user: str, *options: str) -> str:
        """Return the line of access of a new operator; ``options`` are those of ``users token``."""
        return self.stratoswarm_ok("users", "token", user, "--role", "operator", "--access", *options).strip()

    def client(self, version: str, folder: Path) -> Client:
        """Return a user of the laptop with a Python, who works in ``folder``."""
        if version not in self._clients:
            self._clients[version] = self._install(version)
        return Client(self.laptop, folder, {**self._clients[version], "STRATOSWARM_ACCESS": self.access})

    def active_workloads(self) -> list[str]:
        """Return the names of the workloads that have not ended."""
        return [item["name"] for item in self.ask("/v1/workloads")["items"]]

    def replica_processes(self) -> list[int]:
        """Return the processes that work in a replica's directory, whatever the cluster says of them."""
        places = tuple(f"{self.directory / name}/" for name in NODES)
        found = []
        for process in Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):
                place = str((process / "cwd").readlink())
                if place.startswith(places) and "/work/" in place.removeprefix(str(self.directory)):
                    found.append(int(process.name))
        return found

    def _install(self, version: str) -> dict[str, str]:
        """Install a client with a build of its Python for nodes; return its environment."""
        python, home = pythons.fetch(version), self.directory / f"user-{version}"
        interpreter = pythons.install_client(python, home / "venv")
        data = str(home / "data")
        added = self.stratoswarm("python", "add", str(python.archive), admin=False, XDG_DATA_HOME=data)
        assert added.returncode == 0, added.stderr
        return {
            "PATH": f"{interpreter.parent}:{os.environ['PATH']}",
            "HOME": str(home),
            "XDG_DATA_HOME": data,
            "LANG": "C.UTF-8",
            "PYTHONUNBUFFERED": "1",
            "PIP_CONFIG_FILE": os.devnull,
            "PIP_NO_INDEX": "1",
            "PIP_FIND_LINKS": f"{python.wheels} {home}",
        }


class Client:
    """Runs programs on the laptop.

    Attributes:
        folder: The directory of the programs.
        env: Their whole environment. Its ``HOME`` is also searched for wheels.
    """

    def __init__(self, host: Host, folder: Path, env: Mapping[str, str]) -> None:
        self._host = host
        self.folder = folder
        self.env = dict(env)

    def write(self, name: str, text: str) -> Path:
        """Write a file into the folder, without the indentation that its lines share."""
        path = self.folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(textwrap.dedent(text))
        return path

    @contextlib.contextmanager
    def start(self, program: str | Path, *words: str, **env: str) -> Iterator[subprocess.Popen[str]]:
        """Start a file, or a text as ``main.py``, with pipes; kill it at the end of the block."""
        file = program if isinstance(program, Path) else self.write("main.py", program)
        command, pipe = self._host.command(["python", str(file), *words]), subprocess.PIPE
        with subprocess.Popen(
            command, cwd=self.folder, env=self.env | env, stdin=pipe, stdout=pipe, stderr=pipe, text=True
        ) as process:
            try:
                yield process
            finally:
                process.kill()

    def run(
        self, program: str | Path, *words: str, timeout_s: float = 300, **env: str
    ) -> subprocess.CompletedProcess[str]:
        """Run a program to its end."""
        with self.start(program, *words, **env) as process:
            try:
                stdout, stderr = process.communicate(timeout=timeout_s)
            except subprocess.TimeoutExpired:
                process.kill()
                raise AssertionError("it did not end:\n" + "\n".join(process.communicate())) from None
        return subprocess.CompletedProcess(process.args, process.returncode, stdout, stderr)

    def output(self, program: str | Path, *words: str, timeout_s: float = 300, **env: str) -> str:
        """Run a program that must succeed; return its standard output."""
        done = self.run(program, *words, timeout_s=timeout_s, **env)
        assert done.returncode == 0, f"it gave {done.returncode}:\n{done.stdout}\n{done.stderr}"
        print(done.stderr, end="")
        return done.stdout


@contextlib.contextmanager
def fleet_in(directory: Path) -> Iterator[Fleet]:
    """Yield a fleet whose nodes are ready. It needs root, nft and the image of this machine."""
    with (
        TemporaryDirectory(prefix="swarmlet-unpacked-") as unpack_dir,
        Network() as network,
        seen_off(Fleet(directory, network)) as fleet,
    ):
        Path(unpack_dir).chmod(0o755)  # workloads read it, and pytest's directories are private
        fleet.begin(unpack_dir)
        yield fleet
