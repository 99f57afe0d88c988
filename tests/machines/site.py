"""A server and a device with Debian 13 and its container engine, as their owner has them before Swarmlet."""

from __future__ import annotations

import contextlib
import shutil
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

from swarmlet import published
from tests.machines import roots
from tests.machines.machine import Done, Machine, cable

SERVER, DEVICE = "server", "shop4"
IMAGE = published.LOCAL_IMAGE
_PACKAGES = {"docker": ("docker.io", "docker-compose"), "podman": ("podman",)}
_ROOT = Path(__file__).parents[2]
#: What a machine with internet would fetch: the image ``nginx``, and packages from an index.
_INSTEAD_OF_INTERNET = """
mount -o ro /dev/vdb /media && cp -a /media/. /mnt && umount /media
printf '[global]\\nno-index = true\\nfind-links = /mnt/wheels\\n' >/etc/pip.conf
"""
_NGINX = """import -c 'CMD ["/usr/sbin/nginx", "-g", "daemon off;"]' /mnt/nginx.tar docker.io/library/nginx"""


def downloads(directory: Path, programs: Path) -> Path:
    """Return a disk with the programs, ``deploy/``, the agent's image, nginx and some wheels."""
    files, disk = directory / "files", directory / "downloads.disk"
    shutil.copytree(programs, files / "dist/programs", symlinks=True)
    shutil.copytree(_ROOT / "deploy", files / "deploy")
    shutil.copy(roots.nginx(), files / "nginx.tar")
    pip = (sys.executable, "-m", "pip", "download", "--quiet", "--only-binary=:all:", "--python-version=3.13")
    for words in (
        ("docker", "save", "--output", files / "agent.tar", IMAGE),
        (*pip, "--platform", "musllinux_1_2_x86_64", "--dest", files / "wheels", "joblib", "regex"),
        ("chmod", "-R", "a+rX", files),
        ("mke2fs", "-q", "-t", "ext4", "-d", files, disk, "400M"),
    ):
        subprocess.run(words, check=True, capture_output=True)
    return disk


class Site:
    """The two machines of one owner, who uses ``engine`` and logs in as ``user``."""

    def __init__(self, directory: Path, disk: Path, engine: str, user: str) -> None:
        self.engine, self.user = engine, user
        self._directory, self._downloads = directory, disk
        self._ends = {end.name: end for end in cable(directory, SERVER, DEVICE)}

    @contextlib.contextmanager
    def machine(self, name: str) -> Iterator[Machine]:
        """Boot a new machine. Its owner may use the engine, and has the downloads in the home."""
        drive = f"file={self._downloads},if=virtio,format=raw,readonly=on"
        with Machine(
            roots.with_engine(*_PACKAGES[self.engine]),
            self._directory / name,
            kernel=roots.kernel(13),
            lan=self._ends[name],
            options=("-m", "2048", "-drive", drive),
        ) as machine:
            machine.run(_INSTEAD_OF_INTERNET)
            machine.run(f"{self.engine} {_NGINX}")
            if self.engine == "docker":  # as Docker's manual says
                machine.run(f"usermod -aG docker {roots.USER}")
            else:  # as our manual says
                machine.run("systemctl enable --now podman.socket")
            if self.engine == "podman" and self.user != "root":  # each user of Podman has images of their own
                machine.run(f"podman {_NGINX}", user=self.user)
            machine.run("ln -s /mnt/dist /mnt/deploy .; sync", user=self.user)
            yield machine

    def type(self, machine: Machine, line: str, **how: object) -> Done:
        """Type a line as the owner, and print it with its output."""
        began = time.monotonic()
        done = machine.run(line, user=self.user, **how)
        print(f"{self.user}@{machine.lan.name}$ {line}   # {time.monotonic() - began:.0f} s\n{done.text}")
        return done
