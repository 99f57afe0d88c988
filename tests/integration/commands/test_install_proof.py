"""The README from a clone, on two machines with Debian 13: ``make proof ONLY=install``.

Neither machine has internet. The first one gets this machine's Rust, the crates and PyPI's wheels in a
folder instead, and builds before it boots, because an emulated compiler would take an hour.
"""

from __future__ import annotations

import re
import subprocess
import sys
import time
from pathlib import Path

import pytest

from tests import readme
from tests.integration.commands.test_today import BUILD, PAGE, WEB
from tests.machines import roots
from tests.machines.machine import Machine, cable
from tests.tiers.changes import ROOT, copy_checkout

pytestmark = [pytest.mark.proof("install"), pytest.mark.timeout(7200)]

(PACKAGES,) = re.findall(r"apt-get install ([\w -]+)", readme.README)
UP = next(line for line in readme.commands() if "up --at-boot" in line)
DOCKER = ("docker.io", "docker-compose")
COMPOSE = f"""{WEB}\
    deploy: {{placement: {{constraints: ["node.hostname == garden"]}}}}
    volumes: ["data:/data"]
volumes: {{data: {{}}}}
"""
#: Stands for  git clone,  and points pip and cargo to the files in place of the internet.
CLONE = """
cp -a /mnt/swarmlet . && mkdir -p .cargo .config/pip
printf '[global]\\nno-index = true\\nfind-links = /mnt/wheels\\n' >.config/pip/pip.conf
printf '[source]\\ncrates-io.replace-with = "mnt"\\nmnt.directory = "/mnt/crates"\\n' >.cargo/config.toml
"""
NGINX = """docker import -c 'CMD ["/usr/sbin/nginx", "-g", "daemon off;"]' /nginx.tar nginx"""


@pytest.fixture(scope="module")
def files(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A folder with the checkout, and with everything that its builds download."""
    files = tmp_path_factory.mktemp("files")
    copy_checkout(files / "swarmlet")
    pip = [sys.executable, "-m", "pip", "download", "--quiet", "--only-binary=:all:", "--no-deps"]
    pip += [f"--dest={files}/wheels", "--constraint=requirements.lock"]
    tools = re.findall(r"\w+==[\d.]+", (ROOT / "scripts/wheel.sh").read_text())
    rust = subprocess.check_output(["rustc", "--print", "sysroot"], text=True).strip()
    for words in (
        ["cp", "-a", rust, files / "rust"],
        ["cargo", "vendor", "--quiet", "--locked", files / "crates"],
        [*pip, "--python-version=3.13", "pip", *tools, "--requirement=requirements.lock"],
        *([*pip, f"--python-version=3.{minor}", "msgspec"] for minor in range(11, 16)),
        [*pip, "--python-version=3.11", "zeroconf", "charset-normalizer"],
        ["chmod", "-R", "a+rX", files],
    ):
        subprocess.run(words, cwd=ROOT, check=True, stdout=subprocess.DEVNULL)
    return files


@pytest.fixture
def machines(files: Path, tmp_path: Path) -> tuple[Machine, Machine]:
    """A server with the README's packages and a clone, and a device. Both have Docker, and are still off."""
    systems = roots.with_engine(*DOCKER, *PACKAGES.split()), roots.with_engine(*DOCKER)
    server, device = (
        Machine(system, tmp_path / end.name, kernel=roots.kernel(13), lan=end, options=("-m", "2048"))
        for system, end in zip(systems, cable(tmp_path, "server", "garden"), strict=True)
    )
    assert server.run_unbooted(CLONE, files, user=roots.USER) == (0, "")
    return server, device


def made(server: Machine, files: Path, target: str) -> str:
    """Type the README's line for a target of make."""
    (line,), began = (
        {line for line in readme.commands() if line.startswith(f"make {target}")},
        time.monotonic(),
    )
    done = server.run_unbooted(f"cd swarmlet && PATH=/mnt/rust/bin:$PATH && {line}", files, user=roots.USER)
    print(f"server$ {line}   # {time.monotonic() - began:.0f} s\n{done.text[-20_000:]}")
    assert done.code == 0
    return done.text


def typed(machine: Machine, line: str, **how: object) -> str:
    began = time.monotonic()
    done = machine.run(line, user=roots.USER, **how)
    print(f"{machine.lan.name}$ {line[:200]}   # {time.monotonic() - began:.0f} s\n{done.text}")
    return done.text


def test_the_demo_and_the_quick_tests_pass_for_a_user(machines, files: Path) -> None:
    made(machines[0], files, "demo")
    assert " passed" in made(machines[0], files, "test")


def test_the_readme_leads_from_a_clone_to_an_app_on_a_second_machine(machines, files: Path) -> None:
    server, device = machines
    assert "hands out an agent to x86_64" in made(server, files, "install")
    with server, device:
        for machine in machines:
            machine.put(roots.nginx(), "/nginx.tar")
            machine.run(f"{NGINX} && usermod -aG docker {roots.USER}")
        joins_and_deploys(server, device)
        survives_a_power_cut(server, device)
        command = server.run(
            "stratoswarm cluster create-join-token -o curl 2>/dev/null", user=roots.USER
        ).text
        stays_the_same_and_leaves_nothing(server, device, command)
        is_led_to_containers(server, device, command)


def joins_and_deploys(server: Machine, device: Machine) -> None:
    said = typed(server, UP, terminal=True)
    assert "allows containers" in said
    joined = typed(device, "sh", stdin=re.search(r"(?m)^\(curl .*\| sh$", said)[0])
    assert "accepting work as garden" in joined
    assert "cannot run containers" not in typed(server, "stratoswarm nodes ls")

    for name, text in {"compose.yaml": COMPOSE, **BUILD}.items():
        server.run(f"mkdir -p shop; cat >shop/{name}", user=roots.USER, stdin=text)
    assert "web runs: replica 0 on garden" in typed(server, "cd shop && stratoswarm deploy")
    typed(server, PAGE)
    device.run("docker exec $(docker ps -q --filter name=web) /usr/bin/busybox touch /data/kept; sync")


def survives_a_power_cut(server: Machine, device: Machine) -> None:
    for machine in (server, device):
        machine.cut_power()
    for machine in (device, server):
        machine.boot()
    server.until(PAGE, 600, user=roots.USER)
    device.run("docker exec $(docker ps -q --filter name=web) /usr/bin/busybox ls /data/kept")


def stays_the_same_and_leaves_nothing(server: Machine, device: Machine, command: str) -> None:
    assert "is already garden of the cluster stratoswarm" in typed(device, "sh", stdin=command)
    typed(server, "stratoswarm stop --app shop")
    typed(device, "sudo swarmlet leave --uninstall")
    assert device.run("find /usr/local -name '*swarmlet*'").text == ""


def is_led_to_containers(server: Machine, device: Machine, command: str) -> None:
    """Join with a token without containers; the join, the list and a refusal name the fix."""
    joined = typed(device, "sh", stdin=command)
    (grant,), (on_node,) = (
        re.findall(start, joined) for start in ("stratoswarm nodes grant .*", "sudo swarmlet join .*")
    )
    for line in ("nodes ls", "run --dry-run --constraint name==garden nginx"):
        told = typed(server, f"stratoswarm {line}", check=False)
        assert grant in told
        assert on_node in told
    assert on_node in typed(server, grant)
    typed(device, on_node)
    version = "stratoswarm run --attach --constraint name==garden nginx -- /usr/sbin/nginx -v"
    assert "nginx version" in typed(server, version)
