"""``make demo``: a short story of a cluster with two devices, told by the commands that a user types.

Everything runs on this machine, on loopback and in a temporary directory, and is removed at the end.
"""

from __future__ import annotations

import contextlib
import io
import json
import os
import shlex
import shutil
import socket
import subprocess
import sys
import tarfile
import tempfile
import textwrap
import time
from collections.abc import Callable, Iterator
from http.client import HTTPConnection, HTTPException
from pathlib import Path
from typing import Any

BIN = Path(sys.executable).parent
WAIT_S = 90
DEVICES = ("garden-pi", "kitchen-pi")
IMAGE = "swarmlet-demo:local"
PROGRAM = '#include <stdio.h>\nint main(void) { return puts("hello from a container") < 0; }\n'
SERVER = "echo served by $SWARM_NODE_NAME >index.html; exec python3 -m http.server $SWARM_PORT"


class LeftOutError(Exception):
    """This machine lacks what a step needs; the text says what."""


class Demo:
    """One run: it ends every process that it starts."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self._started: list[subprocess.Popen[bytes]] = []
        self._steps = 0
        # Settings of the user's own cluster must not lead the demo there.
        kept = {
            name: text for name, text in os.environ.items() if not name.startswith(("SWARM_", "STRATOSWARM_"))
        }
        self._env = kept | {
            "STRATOSWARM_DATA_DIR": str(directory / "cluster"),
            "STRATOSWARM_BIND": "127.0.0.1",
            "STRATOSWARM_PORT": (port := str(free_port())),
            "STRATOSWARM_ADVERTISE": f"127.0.0.1:{port}",
            "STRATOSWARM_ANNOUNCE": "false",
            "SWARM_API_PORT": "0",
        }

    def step(self, text: str) -> None:
        """Begin the next step of the story."""
        self._steps += 1
        print(f"\n{textwrap.fill(f'{self._steps}. {text}', 100, subsequent_indent='   ')}\n", flush=True)

    def run(self, *words: str) -> subprocess.CompletedProcess[str]:
        """Run a command of ``stratoswarm`` that must work."""
        command = [str(BIN / "stratoswarm"), *words]
        done = subprocess.run(
            command, capture_output=True, text=True, env=self._env, stdin=subprocess.DEVNULL, timeout=WAIT_S,
            check=False,
        )  # fmt: skip
        if done.returncode:
            show(done.stdout + done.stderr)
            raise SystemExit(f"demo: stratoswarm {shlex.join(words)} ended with exit code {done.returncode}")
        return done

    def view(self, *words: str) -> Any:
        """Return the JSON of a command."""
        return json.loads(self.run(*words, "-o", "json").stdout)

    def type(self, *words: str, remarks: bool = False) -> None:
        """Show a command and its result; with ``remarks`` its last remark instead."""
        show(f"$ stratoswarm {shlex.join(words)}")
        done = self.run(*words)
        show(done.stderr.strip().rpartition("\n")[2] if remarks else done.stdout)

    def start(self, name: str, words: list[str], until: str, **env: str) -> list[str]:
        """Start the program of a machine, and return its lines once one of them has the text ``until``."""
        log = self.directory / f"{name}.log"
        with log.open("wb") as out:
            process = subprocess.Popen(
                [str(BIN / words[0]), *words[1:]], stdout=out, stderr=out, stdin=subprocess.DEVNULL,
                env=self._env | {"SWARM_NODE_NAME": name, **env},
            )  # fmt: skip
        self._started.append(process)
        wait(
            lambda: until in log.read_text(errors="replace") or process.poll() is not None, f"{name} starting"
        )
        if process.poll() is not None:
            show(log.read_text(errors="replace"))
            raise SystemExit(f"demo: {name} ended with exit code {process.returncode}")
        return log.read_text(errors="replace").splitlines()

    def end(self) -> None:
        """End what was started, newest first."""
        for process in reversed(self._started):
            process.terminate()
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(timeout=30)
            process.kill()


def show(text: str) -> None:
    """Print a command or its output, indented."""
    if text.strip():
        print(textwrap.indent(text.rstrip(), "   "), flush=True)


def wait(is_done: Callable[[], object], what: str) -> None:
    """Wait until something is so."""
    until = time.monotonic() + WAIT_S
    while not is_done():
        if time.monotonic() > until:
            raise SystemExit(f"demo: {what} took more than {WAIT_S} s")
        time.sleep(0.1)


def start_cluster(demo: Demo) -> None:
    """Start the cluster."""
    demo.step("One command starts a cluster. This machine, called desk here, is its first node.")
    show("$ stratoswarm up --name demo")
    lines = demo.start("desk", ["stratoswarm", "up", "--name", "demo"], "next: stratoswarm nodes ls, or")
    show(next(line for line in lines if line.startswith("the cluster is up")))


def join_devices(demo: Demo) -> None:
    """Let two devices join."""
    demo.step("Devices join with a token. Two programs on this machine stand in for two Raspberry Pis.")
    show("$ stratoswarm cluster create-join-token --uses 2 -q > token")
    token = demo.directory / "token"
    token.touch(mode=0o600)
    token.write_text(demo.run("cluster", "create-join-token", "--uses", "2", "-q").stdout)
    for name in DEVICES:
        show(f"{name}$ swarmlet join --token-file token")
        words = ["swarmlet", "join", "--token-file", str(token)]
        lines = demo.start(name, words, "[6/6]", SWARM_DATA_DIR=str(demo.directory / name))
        show(next(" ".join(line.split()) for line in lines if line.startswith("[6/6]")))
    print()
    demo.type("nodes", "ls")


def run_tasks(demo: Demo) -> None:
    """Run a command on each node."""
    demo.step("Run a command three times. The cluster chooses the nodes, and brings their output back.")
    demo.type(
        "run", "--attach", "--name", "hi", "--replicas", "3", "--", "sh", "-c", "echo I am $SWARM_NODE_NAME"
    )


def move_service(demo: Demo) -> None:
    """Publish a web server, and take its node out of service."""
    if shutil.which("python3", path="/usr/local/bin:/usr/bin") is None:
        raise LeftOutError("a web server that moves to another node, because the system has no python3")
    port = free_port()
    demo.step("Run a web server. It gets a port of the cluster's machine, whichever node it runs on.")
    file = demo.directory / "web.yaml"
    file.write_text(
        f"workloads:\n  web:\n    command: sh -c '{SERVER}'\n    ports: [{{publish: {port}}}]\n"
        "    constraints: [name!=desk]\n    update: {healthy_for: 1s}\n"
    )
    show(f"$ cat web.yaml\n{file.read_text()}")
    with contextlib.chdir(demo.directory):
        demo.type("deploy", file.name, remarks=True)
    node = fetch(port).split()[-1]
    demo.step(f"{node} has to be switched off. Its work moves to another node, and keeps its address.")
    demo.type("nodes", "drain", node, remarks=True)
    fetch(port, other_than=node)
    wait(lambda: demo.view("inspect", "web")["running"] == 1, "the end of the old web server")
    print()
    demo.type("ps")


def fetch(port: int, other_than: str = "\0") -> str:
    """Show and return the web server's page, once a node serves it whose name is not ``other_than``."""
    page = ""

    def is_served() -> bool:
        nonlocal page
        with (
            contextlib.suppress(OSError, HTTPException),
            contextlib.closing(HTTPConnection("127.0.0.1", port, 10)) as server,
        ):
            server.request("GET", "/")
            page = server.getresponse().read().decode()
        return page.startswith("served by") and other_than not in page

    wait(is_served, "the answer of the web server")
    show(f"$ curl http://127.0.0.1:{port}\n{page}")
    return page


def run_container(demo: Demo) -> None:
    """Run a container on the node of ``up``."""
    with demo_image(demo.directory):
        demo.step("Containers run on the nodes that allow them, and have Docker or Podman.")
        demo.type("run", "--attach", IMAGE)


@contextlib.contextmanager
def demo_image(directory: Path) -> Iterator[None]:
    """Give Docker an image of one program for the length of a block; no registry is asked."""
    if not works("docker", "version"):
        raise LeftOutError("a container, because no Docker answers this user")
    if not works(
        "cc", "-static", "-Os", "-o", str(directory / "hello"), "-x", "c", "-", data=PROGRAM.encode()
    ):
        raise LeftOutError("a container, because its program needs a C compiler that links statically")
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as tar:
        tar.add(directory / "hello", arcname="hello")
    if not works("docker", "import", "--change", 'ENTRYPOINT ["/hello"]', "-", IMAGE, data=packed.getvalue()):
        raise LeftOutError("a container, because Docker did not import its image")
    try:
        yield
    finally:
        works("docker", "rmi", "-f", IMAGE)


def works(*words: str, data: bytes = b"") -> bool:
    """Return whether a program is there and ends well."""
    try:
        return (
            subprocess.run(words, input=data, capture_output=True, timeout=WAIT_S, check=False).returncode
            == 0
        )
    except (OSError, subprocess.TimeoutExpired):
        return False


def free_port() -> int:
    """Return a TCP port of loopback that was free a moment ago."""
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return int(probe.getsockname()[1])


def tell(demo: Demo) -> list[str]:
    """Tell the story; return the steps that this machine cannot show."""
    print("Swarmlet joins devices to a cluster, and runs your programs on them.")
    print("This demo needs no network, and keeps its files in a temporary directory.")
    left_out = []
    for step in (start_cluster, join_devices, run_tasks, move_service, run_container):
        try:
            step(demo)
        except LeftOutError as lack:
            left_out.append(str(lack))
    return left_out


def main() -> int:
    """Run the demo and clean up, also when it fails or is interrupted."""
    with tempfile.TemporaryDirectory(prefix="swarmlet-demo-") as place:
        demo = Demo(Path(place))
        try:
            left_out = tell(demo)
        except KeyboardInterrupt:
            return 130
        finally:
            demo.end()
    print("\nThat was the demo. Its cluster is stopped and removed.")
    for step in left_out:
        print(f"Left out: {step}.")
    print(f"For a cluster of your own:  {os.path.relpath(BIN / 'stratoswarm')} up")
    return 0


if __name__ == "__main__":
    sys.exit(main())
