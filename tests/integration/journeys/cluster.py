"""The cluster of one journey: ``right`` and ``left`` run the app, ``gate`` has the proxy and the backups."""

from __future__ import annotations

import contextlib
import http.client
import os
import subprocess
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

from tests.fakes.receivers import receiver
from tests.integration import own_engines as own
from tests.integration import released
from tests.integration.asking import requested
from tests.integration.data.offsite import Estate
from tests.integration.harness import TODAY, Programs, Running, eventually
from tests.integration.home import Home, socket_on
from tests.integration.internet import caddy
from tests.integration.journeys import app
from tests.integration.journeys.plan import RESTORES, Journey
from tests.integration.namespaces import Network

_ROLES = {"admin": ["admin"], "operator": ["operator"], "restricted": ["operator", "--on", "room=lab"]}
#: Seconds after which a command hangs.
_HANGS_S = 240


class Done(NamedTuple):
    code: int | None  # none for a command that hangs
    output: str


def programs_under_test() -> Programs:
    """Return today's programs, or those in the folder ``JOURNEY_PROGRAMS``."""
    if folder := os.environ.get("JOURNEY_PROGRAMS"):
        return Programs((f"{folder}/stratoswarm",), (f"{folder}/swarmlet",))
    return TODAY


class Cluster:
    def __init__(self, journey: Journey, home: Home, stack: contextlib.ExitStack) -> None:
        self.journey, self.home, self._stack = journey, home, stack
        self.agents: dict[str, Running] = {}
        self.cells: dict[str, own.Cell] = {}
        #: The path that a Compose file mounts before any node shares it.
        self.later = home.directory / "later"
        self._settings: dict[str, dict[str, str]] = {}
        self._use(released.programs() if journey.event == "upgrade" else programs_under_test())
        home.start_cluster()
        self.received = self._receiver()
        if journey.user in _ROLES or journey.front == "kubectl":
            self.admin("cluster", "api", "on")
        if journey.user in _ROLES:
            invitation = home.stratoswarm_ok("users", "invite", "ana", "-q", "--role", *_ROLES[journey.user])
            assert self.command("login", invitation.strip()).code == 0
        if journey.front == "kubectl":
            assert self.command("kubeconfig").code == 0
        assert requested(home.cluster_dir, "PUT", "/v1/receivers/phone", {"url": self._url}, 60)[0] == "taken"
        (secret := home.directory / "secret").write_text(app.SECRET)
        self.admin("secret", "set", app.SECRET_NAME, "--file", str(secret))
        (home.directory / "start.py").write_text(app.SCRIPT)
        if journey.has_domain or journey.action in RESTORES:
            self._add_gate()

    def _add_gate(self) -> None:
        settings = {"SWARM_READABLE_DIRS": str(Path(caddy()).parent), **self._sharing("backups")}
        if self.journey.action == "restore-offsite":
            self._estate = Estate(self.home, self._stack)
            self._estate.start_s3()
            self._join("gate", "ports,docker,root", SWARM_DOCKER_HOST=self._estate.engine("gate"), **settings)
        else:
            self._join("gate", "ports", **settings)
        if self.journey.has_domain:
            front = "--behind", self.home.desk.address, "--private", "example.com"
            self.admin(
                "domains", "on", "gate", "--program", caddy(), *front * (self.journey.reach != "domain")
            )

    def copy_offsite(self) -> None:
        """Turn the off-site copies on, and wait for the first one."""
        done = self._estate.turn_on()
        assert done.returncode == 0, done.stderr
        self._estate.until_copied()

    def _use(self, programs: Programs) -> None:
        self.home.of_cluster = self.home.of_devices = programs

    def _receiver(self) -> list:
        def start():
            self.home.desk.enter()
            return self._stack.enter_context(receiver())

        with ThreadPoolExecutor(1) as thread:  # only this thread enters, and it ends
            server = thread.submit(start).result()
        self._url = f"json://{server.address}"
        return server.received

    def _sharing(self, name: str) -> dict[str, str]:
        (folder := self.home.directory / name).mkdir()
        folder.chmod(0o777)
        return {"SWARM_FOLDERS": f"{name}={folder}"}

    def add_node(self, name: str) -> None:
        """Join a node for the app, with an engine of its own if the app needs one."""
        settings = self._sharing("shared") if name == "right" and self.journey.data == "host-folder" else {}
        if self.journey.has_containers:
            cell = self.cells[name] = self._stack.enter_context(own.cell(self.home.host(name), is_quiet=True))
            socket = own.dockerd(cell, bridges=True, live_restore=False)
            self._give_image(name, socket)
            settings["SWARM_DOCKER_HOST"] = str(socket)
        self._join(name, "docker", **settings)
        self.admin("nodes", "label", name, "room=lab")

    def _give_image(self, name: str, socket: Path) -> None:
        """Give all engines the very same image, as a registry would."""
        if name == "right":
            own.with_shell(self.cells[name], socket, app.IMAGE)
            return
        with self.engine("right") as first, self.engine(name) as second:
            list(second.load_image(b"".join(first.get_image(app.IMAGE))))

    def _join(self, name: str, allow: str, **settings: str) -> None:
        shares = "SWARM_FOLDERS" in settings or self.journey.action == "use-shared"
        token = self.home.token("--allow", allow + ",device" * shares)
        shared = settings.pop("SWARM_FOLDERS", "")
        self._settings[name] = {"SWARM_DOCKER_HOST": "off", **settings}
        self.agents[name] = self.home.device(name, token=token, **self._settings[name])
        self.home.wait_state(name, "ready", 90)
        if shared:
            self._as_owner(name, "share", shared)
        if self.journey.work == "privileged":
            self._as_owner(name, "privileged", "on")

    def share_later(self, node: str) -> Path:
        self._as_owner(node, "share", str(self.later))
        return self.later

    def _as_owner(self, node: str, *words: str) -> None:
        done = self.home.swarmlet(*words, "--data-dir", str(self.home.directory / node))
        assert done.returncode == 0, done.stderr

    # ---- commands

    def admin(self, *words: str) -> str:
        """Run a command of the administrator, which has to work."""
        done = self.command(*words, is_admin=True)
        assert done.code == 0, (words, done)
        return done.output

    def command(self, *words: str, is_admin: bool = False) -> Done:
        """Run a command as the user of the journey."""
        words += ("--privileged",) * (words[0] == "deploy" and self.journey.work == "privileged")
        return self._run([*self.home.of_cluster.stratoswarm, *words], is_admin=is_admin)

    def script(self, *words: str) -> Done:
        """Take a step by the journey's front end that is not the command line."""
        module = "tests.integration.journeys.front_ends"
        is_released = self.home.of_cluster != programs_under_test()
        # The library has to be of the coordinator's version.
        python = released.python() if is_released else (sys.executable,)
        return self._run([*python, "-m", module, self.journey.front, *words], is_admin=False)

    def kubectl(self, *words: str) -> Done:
        return self._run([os.environ["KUBECTL_NEW"], "--namespace", app.NAME, *words], is_admin=False)

    def _run(self, words: list[str], *, is_admin: bool) -> Done:
        home, is_local = self.home, is_admin or self.journey.user not in _ROLES
        (place := home.directory / ("root" if is_local else "ana")).mkdir(exist_ok=True)
        env = {
            "HOME": str(place),
            "XDG_CONFIG_HOME": "",
            "KUBECONFIG": str(place / "kubeconfig"),
            "STRATOSWARM_DATA_DIR": str(home.cluster_dir) if is_local else "",
        }
        running = home.start(words, f"command-{len(home.running):03}.log", home.desk, **env)
        with contextlib.suppress(subprocess.TimeoutExpired):
            running.process.wait(_HANGS_S)
        return Done(running.process.poll(), running.output)

    def connect(self) -> http.client.HTTPConnection:
        """Return a visitor's connection to the app."""
        home, is_domain = self.home, self.journey.has_domain
        address = (home.host("gate").address, 80) if is_domain else (home.desk.address, app.PORT)
        client = http.client.HTTPConnection(*address)
        client.sock = socket_on(home.desk)
        try:
            client.sock.settimeout(3)
            client.sock.connect(address)
        except OSError:
            client.close()
            raise
        return client

    def engine(self, name: str):
        cell = self.cells[name]
        return contextlib.closing(own.answering(cell.place / "docker.sock", cell.place / "log"))

    # ---- events

    def suffer(self, event: str) -> None:
        """Let an event happen, to ``right`` where it concerns one node."""
        match event:
            case "agent-killed":
                self.agents["right"].kill()
                self._start_again("right")
            case "engine-restarted":
                own.restart_dockerd(self.cells["right"], bridges=True, live_restore=False)
            case "pruned":
                for name in self.cells:
                    self._prune(name)
            case "node-lost":
                self.home.host("right").unplug()
                self.agents.pop("right").kill()
                if cell := self.cells.pop("right", None):
                    cell.end()
            case "coordinator-restarted" | "upgrade":
                self.home.coordinator.stop()
                self._use(programs_under_test())
                self.home.start_cluster()
                for name in self.agents if event == "upgrade" else ():
                    self.agents[name].stop()
                    self._start_again(name)

    def _prune(self, name: str) -> None:
        # Afterwards another network takes the addresses that have become free.
        script = "docker rm -f $(docker ps -aq); docker network prune -f && docker network create other"
        env = {"PATH": os.environ["PATH"], "DOCKER_HOST": f"unix://{self.cells[name].place}/docker.sock"}
        subprocess.run(["sh", "-c", script], env=env, check=True, capture_output=True)

    def _start_again(self, name: str) -> None:
        self.agents[name] = self.home.device(name, **self._settings[name])
        eventually(lambda: "accepting work" in self.agents[name].output, f"{name} working", 90)


@contextlib.contextmanager
def cluster_for(journey: Journey, directory: Path) -> Iterator[Cluster]:
    with Network() as network, contextlib.ExitStack() as stack:
        home = Home(directory, network)
        try:
            yield Cluster(journey, home, stack)
        finally:
            home.end()
