"""The README from a clone, on two machines with Debian 13: ``make proof ONLY=install``.

Neither machine has internet. The first one gets Rust's crates and PyPI's wheels on a disk instead.
"""

from __future__ import annotations

import re
import shutil
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests import readme
from tests.integration.commands.test_today import BUILD, PAGE, WEB
from tests.machines import roots
from tests.machines.machine import Machine, cable
from tests.tiers.changes import ROOT, tracked

pytestmark = [pytest.mark.proof("install"), pytest.mark.timeout(7200)]

(PACKAGES,) = re.findall(r"apt-get install ([\w -]+)", readme.README)
DOCKER = ("docker.io", "docker-compose")
COMPOSE = f"""{WEB}\
    deploy: {{placement: {{constraints: ["node.hostname == garden"]}}}}
    volumes: ["data:/data"]
volumes: {{data: {{}}}}
"""
OFFLINE = """
mount -o ro /dev/vdb /mnt
printf '[global]\\nno-index = true\\nfind-links = /mnt/wheels\\n' >/etc/pip.conf
"""
NGINX = """docker import -c 'CMD ["/usr/sbin/nginx", "-g", "daemon off;"]' /mnt/nginx.tar nginx"""


@pytest.fixture(scope="module")
def disk(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A disk with the checkout, and with everything that its build downloads."""
    folder = tmp_path_factory.mktemp("disk")
    files = folder / "files"
    for path in tracked():
        (files / "swarmlet" / path).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(ROOT / path, files / "swarmlet" / path, follow_symlinks=False)
    shutil.copy(roots.nginx(), files / "nginx.tar")
    pip = [
        sys.executable,
        "-m",
        "pip",
        "download",
        "--quiet",
        "--only-binary=:all:",
        f"--dest={files}/wheels",
    ]
    locked = ["--no-deps", f"--constraint={ROOT}/requirements.lock"]
    tools = re.findall(r"\w+==[\d.]+", (ROOT / "scripts/wheel.sh").read_text())
    for words in (
        ["cargo", "vendor", "--quiet", "--locked", files / "cargo/registry/src/vendor"],
        [
            *pip,
            "--python-version=3.13",
            "--no-deps",
            "pip",
            *tools,
            f"--requirement={ROOT}/requirements.lock",
        ],
        *([*pip, *locked, f"--python-version=3.{minor}", "msgspec"] for minor in range(11, 16)),
        [*pip, *locked, "--python-version=3.11", "zeroconf", "charset-normalizer"],
        ["chmod", "-R", "a+rX", files],
        ["mke2fs", "-q", "-t", "ext4", "-d", files, folder / "disk", "2G"],
    ):
        subprocess.run(words, cwd=ROOT, check=True, stdout=subprocess.DEVNULL)
    return folder / "disk"


@pytest.fixture
def machines(disk: Path, tmp_path: Path) -> Iterator[tuple[Machine, Machine]]:
    """A server with the README's packages and with Docker for ``build:``, and a device with Docker."""
    drive = ("-drive", f"file={disk},if=virtio,format=raw,readonly=on")
    systems = roots.with_engine(*DOCKER, *PACKAGES.split()), roots.with_engine(*DOCKER)
    sizes = ("-m", "4096", "-smp", "2"), ("-m", "2048")
    server, device = (
        Machine(system, tmp_path / end.name, kernel=roots.kernel(13), lan=end, options=(*size, *drive))
        for system, size, end in zip(systems, sizes, cable(tmp_path, "server", "garden"), strict=True)
    )
    with server, device:
        server.run(OFFLINE)
        sources = '[source.crates-io]\nreplace-with = "disk"\n[source.disk]\ndirectory = "{}"\n'
        config = sources.format("/mnt/cargo/registry/src/vendor")
        server.run(
            "cp -a /mnt/swarmlet .; mkdir .cargo; cat >.cargo/config.toml", user=roots.USER, stdin=config
        )
        server.run(f"{NGINX} && usermod -aG docker {roots.USER}")
        device.run(f"mount -o ro /dev/vdb /mnt && {NGINX}")
        yield server, device


def typed(machine: Machine, line: str, **how: object) -> str:
    began = time.monotonic()
    done = machine.run(line, user=roots.USER, **how)
    print(f"{machine.lan.name}$ {line[:200]}   # {time.monotonic() - began:.0f} s\n{done.text}")
    return done.text


def test_the_readme_leads_from_a_clone_to_an_app_on_a_second_machine(machines) -> None:
    server, device = machines
    install, up = (
        next(line for line in readme.commands() if words in line) for words in ("make install", "up --at")
    )
    assert "hands out an agent to x86_64" in typed(server, f"cd swarmlet && {install}", seconds=5400)
    said = typed(server, up, terminal=True)
    assert "allows containers" in said
    joined = typed(device, "sh", stdin=re.search(r"(?m)^\(curl .*\| sh$", said)[0])
    assert "accepting work as garden" in joined
    assert "cannot run containers" not in typed(server, "stratoswarm nodes ls")

    for name, text in {"compose.yaml": COMPOSE, **BUILD}.items():
        server.run(f"mkdir -p shop; cat >shop/{name}", user=roots.USER, stdin=text)
    assert "web runs: replica 0 on garden" in typed(server, "cd shop && stratoswarm deploy")
    typed(server, PAGE)
    device.run("docker exec $(docker ps -q --filter name=web) /usr/bin/busybox touch /data/kept; sync")

    for machine in machines:
        machine.cut_power()
    for machine in reversed(machines):
        machine.boot()
    server.until(PAGE, 600, user=roots.USER)
    device.run("docker exec $(docker ps -q --filter name=web) /usr/bin/busybox ls /data/kept")

    # The same command again keeps the node, and uninstalling leaves nothing of the agent.
    again = server.run("stratoswarm cluster create-join-token -o curl 2>/dev/null", user=roots.USER).text
    assert "is garden of the cluster stratoswarm already" in typed(device, "sh", stdin=again)
    typed(server, "stratoswarm stop --app shop")
    typed(device, "sudo swarmlet leave --uninstall")
    assert device.run("find /usr/local -name '*swarmlet*'").text == ""

    # A token without containers: the join, the list and the refusal lead to the fix.
    joined = typed(device, "sh", stdin=again)
    (grant,), (on_node,) = (
        re.findall(start, joined) for start in ("stratoswarm nodes grant .*", "sudo swarmlet join .*")
    )
    for line in ("nodes ls", "run --dry-run --constraint name==garden nginx"):
        told = typed(server, f"stratoswarm {line}", check=False)
        assert grant in told
        assert on_node in told
    assert on_node in typed(server, grant)
    typed(device, on_node)
    server.until(
        "stratoswarm run --attach --constraint name==garden nginx -- /usr/sbin/nginx -v | grep version",
        user=roots.USER,
    )
