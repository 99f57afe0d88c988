"""A coordinator, one device with an engine of its own and a registry, in a network of their own."""

from __future__ import annotations

import contextlib
import io
import json
import re
import socket
import subprocess
from collections.abc import Iterator
from pathlib import Path

from swarmlet.client.api import Api
from swarmlet.client.uploads import bring_open
from swarmlet.model import coordinator_paths
from swarmlet.model.requests import ImageRequest
from tests.fakes.tls_registry import TlsRegistry
from tests.integration import own_engines as own
from tests.integration.harness import Running, World, eventually

_HOST = "10.9.9.9"
#: The coordinator's port.
_PORT = 7946


class MeteredDevice:
    """The device ``shop``, whose line is counted, and its cluster."""

    def __init__(self, world: World, cell: own.Cell, engine: Path, registry: TlsRegistry) -> None:
        self.coordinator = world.running[-1]
        self.world, self.cell, self.engine, self.registry = world, cell, engine, registry
        self.data_dir = world.directory / "shop"
        self.agent: Running

    def start_agent(self, *words: str) -> None:
        """Start the device's agent, and wait until it is connected."""
        command = [*self.world.of_devices.swarmlet, "join", "--data-dir", str(self.data_dir), *words]
        settings = {"SWARM_DOCKER_HOST": f"unix://{self.engine}", "SWARM_NODE_NAME": "shop"}
        self.agent = self.world.start(
            self.cell.in_network(command), "shop.log", SWARM_ALLOW_EXEC="true", **settings
        )
        eventually(lambda: "ready" in self.world.stratoswarm_ok("nodes", "ls"), "the device")

    def push(self, name: str, image: tuple[str, dict[str, bytes]]) -> str:
        """Push an image to the cluster, and return its name."""
        directory = self.world.cluster_dir.resolve()
        api = Api(coordinator_paths.admin_socket(str(directory), directory.stat().st_uid))
        for data in image[1].values():
            bring_open(api, io.BytesIO(data), name)
        api.images.push(ImageRequest(name=name, digest=image[0]))
        return name

    def deploy(self, image: str, *words: str, is_fleet: bool = True) -> subprocess.CompletedProcess[str]:
        """Deploy the app ``till``, whose service ``web`` has an image."""
        update = {"update_config": {"monitor": "0s"}}
        app = {
            "name": "till",
            "services": {"web": {"image": image, **({} if is_fleet else {"deploy": update})}},
        }
        fleet = {"x-fleet": {"where": "name==shop", "update": {"healthy_for": "0s"}}} if is_fleet else {}
        file = self.world.directory / "compose.json"
        file.write_text(json.dumps(app | fleet))
        return self.world.stratoswarm("deploy", str(file), *words, timeout_s=300)

    def update(self, image: str, *words: str, is_fleet: bool = True) -> tuple[int, str]:
        """Deploy an image; return the bytes that have arrived on the device's line, and the output."""
        before = self.count_received()
        done = self.deploy(image, *words, is_fleet=is_fleet)
        assert done.returncode == 0, done.stdout + done.stderr
        return self.count_received() - before, done.stdout + done.stderr

    def count_received(self) -> int:
        """Return the bytes of TCP that have arrived over the agent's connection."""
        words = self.cell.in_network(["ss", "-tinH", "state", "established", f"dport = :{_PORT}"])
        (count,) = re.findall(r"bytes_received:(\d+)", subprocess.check_output(words, text=True))
        return int(count)

    def hash_file(self, path: str) -> str:
        """Return the SHA-256 of a file in the running container."""
        return self.world.stratoswarm_ok("exec", "till/web", "--node", "shop", "--", "sha256sum", path)[:64]


@contextlib.contextmanager
def connect_device(
    world: World, engine: str = "dockerd", *, is_apart: bool = False
) -> Iterator[MeteredDevice]:
    """Yield a device with ``dockerd`` or ``podman``; one that ``is_apart`` cannot reach the agent."""
    with contextlib.ExitStack() as stack:
        cell = stack.enter_context(own.cell(is_quiet=True))
        home = stack.enter_context(own.cell(is_quiet=True)) if is_apart else cell
        path = own.dockerd(home, bridges=True) if engine == "dockerd" else own.podman(home)
        subprocess.run(cell.in_network(["ip", "address", "add", f"{_HOST}/32", "dev", "lo"]), check=True)
        registry = TlsRegistry(cell.new_socket(socket.SOCK_STREAM), _HOST, world.directory)
        stack.enter_context(registry.serving())
        words = [*world.of_cluster.stratoswarm, "up", "--no-node", "--data-dir", str(world.cluster_dir)]
        settings = {"SSL_CERT_FILE": str(registry.certificate), "STRATOSWARM_FETCH_IMAGES": "true"}
        up = world.start(cell.in_network(words), "up.log", no_proxy="*", **settings)
        eventually(lambda: "the cluster is up" in up.output, "the cluster")
        own.answering(path, home.place / "log").close()
        device = MeteredDevice(world, cell, path, registry)
        device.start_agent("--token", world.token("--allow", "docker"))
        yield device
