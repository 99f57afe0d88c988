"""A reader of the manual, who saves a page's files and types its commands on the machines of a home."""

from __future__ import annotations

import contextlib
import os
import re
import shlex
from collections.abc import Callable
from pathlib import Path

import yaml

from tests import manual
from tests.integration import own_engines as own
from tests.integration.harness import BIN, Running, eventually
from tests.integration.home import Home

IMAGE = "busybox:1.37"
#: Commands that the reader leaves running.
_LASTING = re.compile(r"stratoswarm (up|ui)\b|swarmlet join")
#: Commands that only look, and are repeated until the cluster has caught up.
_LOOKING = re.compile(
    r"curl |kubectl get |stratoswarm (ps|apps|logs|why|problems|\w+ ls|(domains|offsite|cluster members)$)"
)
#: What the reader copies from one command's output into a later command.
_COPIED = {"TOKEN": r"swarm_join_\S+", "INVITATION": r"swarm_user_\S+"}


class Reader:
    def __init__(self, home: Home, stack: contextlib.ExitStack) -> None:
        self.home, self.stack = home, stack
        #: What stands in here for a text of the page. Output is translated back.
        self.stand_ins = {
            "192.168.1.100": home.desk.address,
            "192.168.1.101": home.host("garden").address,
            "192.168.1.102": home.host("attic").address,
            "/srv/": f"{home.directory}/srv/",
            "/tmp/trial": f"{home.directory}/trial",
        }
        #: What the page's prose lets happen, by the beginning of the command that follows.
        self.before: dict[str, Callable[[], None]] = {}
        #: The socket of each machine's container engine.
        self.engines: dict[str, str] = {}
        self.agents: dict[str, Running] = {}
        self._copied: dict[str, str] = {}
        self._image = b""

    def start_engine(self, machine: str) -> None:
        """Start Docker on a machine. All get the very same image, as from a registry."""
        own.lacking("dockerd", "busybox")
        cell = self.stack.enter_context(own.cell(self.home.host(machine), is_quiet=True))
        socket = own.dockerd(cell, bridges=True, live_restore=False)
        self.engines[machine] = str(socket)
        with contextlib.closing(own.answering(socket, cell.place / "log")) as engine:
            if self._image:
                list(engine.load_image(self._image))
            else:
                self._image = b"".join(engine.get_image(own.with_shell(cell, socket, IMAGE)))

    def join(self, node: str) -> None:
        """Add a node that the page takes for granted."""
        token = self.home.token("--allow", "docker,exec" if node in self.engines else "exec")
        self.agents[node] = self.home.device(node, token=token, **self._settings(node))
        self.home.wait_state(node, "ready")

    def follow(self, text: str) -> dict[str, str]:
        """Do what a page says, in the current folder; return the first output of each command."""
        for name, content in manual.files(text).items():
            Path(name).write_text(self._here(_impatient(content) if name == "compose.yaml" else content))
        outputs: dict[str, str] = {}
        for step in manual.steps(text):
            for start, happen in self.before.items():
                if step.command.startswith(start):
                    happen()
            outputs.setdefault(step.command, self.type(step))
        return outputs

    def type(self, step: manual.Step) -> str:
        """Type a command, and check its output. It has to fail if the page shows an error, else to work."""
        command = self._here(step.command.replace("sudo ", ""))
        runs = [self._start(step.machine, command)]

        def is_shown() -> bool:
            return manual.matches(self._as_on_page(runs[-1].output), step.shown)

        def looks_right() -> bool:
            if runs[-1].process.poll() is not None:
                runs.append(self._start(step.machine, command))
            runs[-1].process.wait(60)
            return is_shown()

        try:
            if _LASTING.match(command):
                eventually(is_shown, f"the output of {step.command}")
            elif _LOOKING.match(command):
                eventually(looks_right, f"the output of {step.command}")
            else:
                has_failed = runs[0].process.wait(120) != 0
                assert (has_failed, is_shown()) == ("error SWL-" in step.shown, True), step
        finally:
            output = self._as_on_page(runs[-1].output)
            print(f"{step.machine}$ {step.command}\n{output}", end="")
        self._copied |= {
            name: found[0] for name, form in _COPIED.items() if (found := re.search(form, output))
        }
        return output

    def _start(self, machine: str, command: str) -> Running:
        program, *arguments = shlex.split(command)
        if command.startswith("stratoswarm up"):  # a coordinator is named after its machine
            words = ["unshare", "--uts", "sh", "-c", f"hostname {machine} && exec {command}"]
        elif program in {"stratoswarm", "swarmlet"}:  # without a shell it can be forked, which is faster
            words = [f"{BIN}/{program}", *arguments]
        else:
            words = ["sh", "-c", command]
        log = f"{machine}-{len(self.home.running)}.log"
        return self.home.start(words, log, self.home.host(machine), **self._settings(machine))

    def _settings(self, machine: str) -> dict[str, str]:
        """Return what keeps the machines apart, which share one file system."""
        place = self.home.directory / machine
        (user := self.home.directory / f"{machine}-user").mkdir(exist_ok=True)
        cluster = {"desk": str(self.home.cluster_dir), "laptop": ""}.get(machine, f"{place}-cluster")
        return {
            "PATH": f"{BIN}:{os.environ['PATH']}",
            "HOME": str(user),
            "XDG_CONFIG_HOME": "",
            "KUBECONFIG": str(user / "kubeconfig"),
            "BROWSER": "true",
            "no_proxy": "*",
            "DOCKER_HOST": f"unix://{self.engines.get(machine, user / 'no-engine')}",
            "STRATOSWARM_DATA_DIR": cluster,
            "SWARM_DATA_DIR": str(place),
            "SWARM_NODE_NAME": machine,
            "SWARM_DOCKER_HOST": self.engines.get(machine, "off"),
        }

    def _here(self, text: str) -> str:
        for shown, real in (self.stand_ins | self._copied).items():
            text = text.replace(shown, real)
        return text

    def _as_on_page(self, output: str) -> str:
        for shown, real in self.stand_ins.items():
            output = output.replace(real, shown)
        return output


def _impatient(compose: str) -> str:
    """Return a Compose file whose new versions are watched for one second instead of ten."""
    project = yaml.safe_load(compose)
    for service in project["services"].values():
        service.setdefault("deploy", {})["update_config"] = {"monitor": "1s"}
    return yaml.safe_dump(project, sort_keys=False, width=200)
