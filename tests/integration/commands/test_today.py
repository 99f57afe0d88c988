"""The README on Debian 13, with Docker and with Podman, as root and with ``sudo``: ``make proof ONLY=today``.

The machines get the one-file programs of ``dist/programs``, and no setting.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from tests import readme
from tests.machines import roots
from tests.machines.machine import Machine
from tests.machines.site import DEVICE, IMAGE, SERVER, Site, downloads

pytestmark = [
    pytest.mark.proof("today"),
    pytest.mark.timeout(5400),
]

INSTALL = "sudo dist/programs/stratoswarm up --at-boot"
#: Built here, and at the port that most Compose files publish.
WEB = 'services:\n  web:\n    build: .\n    ports: ["8080:80"]\n    restart: unless-stopped\n'
#: The Compose files of the main job, which chooses its node, and of the README's application, which has data.
PROJECTS = {
    "shop": WEB + '    deploy: {placement: {constraints: ["node.hostname == ${NODE}"]}}\n',
    "nextcloud": WEB + '    volumes: ["data:/data"]\nvolumes: {data: {}}\n',
}
BUILD = {
    "Dockerfile": "FROM nginx\nCOPY index.html /var/www/html/\n",
    "index.html": "built from the folder\n",
}
SCRIPT = """\
import joblib, regex
print("sum", sum(joblib.Parallel(n_jobs=2)(joblib.delayed(abs)(-number) for number in range(5))))
"""
PAGE = "curl -fsS -m 20 http://127.0.0.1:8080 | grep 'built from the folder'"


class Cluster:
    """The cluster of a site, on its server; ``line`` is the one line that ``up`` printed."""

    def __init__(self, site: Site, server: Machine) -> None:
        self.site, self.server = site, server
        for folder, project in PROJECTS.items():
            for name, text in {"docker-compose.yml": project, **BUILD}.items():
                server.run(f"mkdir -p {folder}; cat >{folder}/{name}", user=site.user, stdin=text)
        server.run("cat >sum.py", user=site.user, stdin=SCRIPT)
        server.run("cat >own.sh; chmod +x own.sh", user=site.user, stdin="#!/bin/sh\necho its own program\n")
        self.said = self.type(INSTALL, terminal=True)
        self.line = re.search(r"(?m)^\(curl .*\| sh$", self.said)[0]

    def type(self, line: str, **how: object) -> str:
        return self.site.type(self.server, line, **how).text

    def until(self, line: str) -> str:
        return self.server.until(line, 600, user=self.site.user).text

    def form(self, *options: str) -> str:
        """Return what ``create-join-token`` prints to paste on a device."""
        command = f"stratoswarm cluster create-join-token {' '.join(options)} 2>/dev/null"
        return self.server.run(command, user=self.site.user).text

    def wait_for(self, node: str) -> None:
        self.until(f"stratoswarm nodes ls | grep '^{node} .* ready'")

    def forget(self, node: str) -> None:
        """Remove a node whose machine is gone, so that the next one gets its name."""
        self.type(f"stratoswarm nodes rm --leave-volumes {node}", check=False)

    def output_of(self, node: str, words: str) -> str:
        return self.type(f"stratoswarm run --attach --timeout 10m --constraint name=={node} {words}")

    def runs_processes(self, node: str) -> None:
        assert re.search(r"uid=[1-9]", self.output_of(node, "-- id"))
        assert "its own program" in self.output_of(node, "--source own.sh")
        assert "sum 10" in self.output_of(node, "--python sum.py --requirements joblib --requirements regex")

    def runs_containers(self, node: str) -> None:
        assert "nginx version" in self.output_of(node, "nginx -- /usr/sbin/nginx -v")
        assert f"web runs: replica 0 on {node}" in self.type(f"NODE={node} stratoswarm deploy shop")
        self.type(PAGE)

    def stop(self, application: str = "shop") -> None:
        self.type(f"stratoswarm stop --app {application}")


@pytest.fixture(scope="module")
def disk(tmp_path_factory) -> Path:
    assert not roots.lacking(), f"virtual machines need {roots.lacking()}"
    programs = Path(__file__).parents[3] / "dist/programs"
    assert (programs / "stratoswarm").exists(), "first: make programs PROCESSORS=here"
    return downloads(tmp_path_factory.mktemp("downloads"), programs)


@pytest.fixture(scope="module", params=["docker-ana", "podman-root", "docker-root", "podman-ana"])
def cluster(request, tmp_path_factory, disk) -> Iterator[Cluster]:
    site = Site(tmp_path_factory.mktemp("site"), disk, *request.param.split("-"))
    with site.machine(SERVER) as server:
        yield Cluster(site, server)


@pytest.fixture
def device(cluster) -> Iterator[Machine]:
    with cluster.site.machine(DEVICE) as machine:
        yield machine
        print(machine.run("journalctl -b -u swarmlet -o cat | tail -n 30", check=False).text)
    cluster.forget(DEVICE)


# ---- each way to install, and the power cut


def paste(cluster: Cluster, device: Machine, text: str) -> None:
    cluster.site.type(device, "sh", stdin=text)


def by_line(cluster: Cluster, device: Machine) -> None:
    paste(cluster, device, cluster.line)


def by_plain_line(cluster: Cluster, device: Machine) -> None:
    paste(cluster, device, cluster.form("--output curl"))


def by_line_with_docker(cluster: Cluster, device: Machine) -> None:
    paste(cluster, device, cluster.form("--allow docker --output curl"))


def by_units(cluster: Cluster, device: Machine, *allow: str) -> None:
    """Install the files of ``deploy/`` as ``install.sh`` does, with the one-file agent in pip's place."""
    device.run("umask 077; mkdir /etc/swarmlet; cat >/etc/swarmlet/token", stdin=cluster.form("-q", *allow))
    units, agent = "/etc/systemd/system", "/usr/local/lib/swarmlet/bin/swarmlet"
    steps = [
        f"install -D dist/programs/swarmlet {agent}",
        f"{agent} --version",
        f"ln -s {agent} /usr/local/bin",
        f"cp deploy/swarmlet.service {units}",
        *([f"install -D -m 644 -t {units}/swarmlet.service.d deploy/containers.conf"] if allow else []),
        "systemctl enable --now swarmlet",
        "sync",
    ]
    cluster.site.type(device, " && ".join(f"sudo {step}" for step in steps))


def by_units_with_docker(cluster: Cluster, device: Machine) -> None:
    by_units(cluster, device, "--allow docker")


def by_image(cluster: Cluster, device: Machine) -> None:
    text = cluster.form("--allow docker --output docker")
    cluster.site.type(device, f"sudo {cluster.site.engine} load --input /mnt/agent.tar")
    assert IMAGE in text
    if cluster.site.engine == "podman":  # as deploy/README.md says
        cluster.site.type(device, "sudo systemctl enable podman-restart")
        text = text.replace("docker run -d --restart unless-stopped", "podman run -d --restart always")
        text = text.replace("-v /var/run/docker.sock:", "-v /run/podman/podman.sock:")
        device.run("mkdir /opt/swarmlet")
    paste(cluster, device, text)


# The line of ``up`` is good for an hour, so it comes first.
@pytest.mark.parametrize("install", [by_line, by_plain_line, by_units, by_units_with_docker, by_image])
def test_a_device_runs_work_before_and_after_a_power_cut(cluster, device, install: Callable[..., None]):
    has_containers = install not in {by_plain_line, by_units}
    install(cluster, device)
    cluster.wait_for(DEVICE)
    cluster.runs_processes(DEVICE)
    if has_containers:
        cluster.runs_containers(DEVICE)
    else:
        refused = cluster.type(f"stratoswarm run --dry-run --constraint name=={DEVICE} nginx", check=False)
        assert "stratoswarm nodes grant" in refused
    device.power_cycle()
    cluster.runs_processes(DEVICE)
    if has_containers:
        cluster.until(PAGE)
        cluster.stop()
        cluster.runs_containers(DEVICE)
        cluster.stop()
    elif install is by_plain_line:
        gets_containers_later(cluster, device)


def gets_containers_later(cluster: Cluster, device: Machine) -> None:
    """Type what ``why`` and ``doctor`` advise; a process keeps the files of its volume and its directory."""
    script = (
        "for file in data/starts starts; do echo x >>$file; done; echo $(cat data/starts starts); sleep 1d"
    )
    there = f"--constraint name=={DEVICE}"
    cluster.type(f"stratoswarm run --name keeper --restart always -v data:data {there} -- sh -c '{script}'")
    cluster.type(f"stratoswarm run --detach --name waiter {there} nginx -- /usr/sbin/nginx -v")
    cluster.type(
        re.search(rf"stratoswarm nodes grant {DEVICE} --allow \S+", cluster.type("stratoswarm why waiter"))[0]
    )
    fix = re.search("sudo swarmlet join .*", cluster.site.type(device, "sudo swarmlet status").text)[0]
    assert fix in cluster.site.type(device, "sudo swarmlet doctor").text
    cluster.site.type(device, fix)
    cluster.until("stratoswarm logs keeper | grep 'x x x x'")
    cluster.until("stratoswarm logs waiter | grep 'nginx version'")
    cluster.runs_processes(DEVICE)
    cluster.type("stratoswarm stop keeper && stratoswarm volume rm --yes data")


def test_the_main_job_runs_on_both_nodes_before_and_after_a_power_cut(cluster, device):
    assert cluster.said.strip().endswith("systemd keeps stratoswarm running, and starts it at every boot")
    by_line_with_docker(cluster, device)
    for node in (SERVER, DEVICE):
        cluster.wait_for(node)
        cluster.runs_processes(node)
    cluster.runs_containers(SERVER)
    cluster.stop()
    cluster.runs_containers(DEVICE)

    for machine in (cluster.server, device):
        machine.cut_power()
    for machine in (device, cluster.server):
        machine.boot()
    cluster.until(PAGE)
    for node in (DEVICE, SERVER):
        cluster.stop()
        cluster.wait_for(node)
        cluster.runs_processes(node)
        cluster.runs_containers(node)
    cluster.stop()
    for machine in (cluster.server, device):
        assert "\n0 failed, " in cluster.site.type(machine, "sudo swarmlet doctor").text


# ---- every command of the README


def follows(cluster: Cluster, _device: Machine, line: str) -> None:
    """Type a command that goes on until Ctrl+C."""
    cluster.type(f"timeout 45 {line}; [ $? = 124 -o $? = 0 ]")


def starts_web(cluster: Cluster, _device: Machine, line: str) -> None:
    """``run`` waits for 30 s, and without KVM an engine can take a minute to start a container."""
    cluster.type(line.replace(" run ", " run --timeout 5m "))
    cluster.until("stratoswarm ps | grep -E '^web +running +2/2 '")


def adopts(cluster: Cluster, _device: Machine, line: str) -> None:
    if cluster.site.engine == "docker":  # the project runs by  docker compose
        cluster.stop("nextcloud")
        cluster.type("stratoswarm volume rm --yes data")
        cluster.type("cd nextcloud && docker compose up -d")
        cluster.type(line)
        cluster.type(PAGE)


def rolls_back(cluster: Cluster, _device: Machine, line: str) -> None:
    cluster.type("echo a mistake >nextcloud/index.html && stratoswarm deploy nextcloud")
    cluster.type("curl -fsS -m 20 http://127.0.0.1:8080 | grep 'a mistake'")
    cluster.type(line)
    cluster.type(PAGE)


def renames(cluster: Cluster, _device: Machine, line: str) -> None:
    cluster.type(line)
    cluster.type(f"stratoswarm nodes rename {line.rsplit(maxsplit=1)[-1]} {DEVICE}")


def discovers(cluster: Cluster, device: Machine, line: str) -> None:
    by_line_with_docker(cluster, device)  # brings the agent
    cluster.site.type(device, "sudo swarmlet leave")
    assert "192.0.2.10" in cluster.site.type(device, line).text


def joins_by_file(cluster: Cluster, device: Machine, line: str) -> None:
    device.run("umask 077; cat >FILE", user=cluster.site.user, stdin=cluster.form("-q"))
    cluster.site.type(device, line)
    cluster.wait_for(DEVICE)
    cluster.site.type(device, "sudo swarmlet leave")


def asks(cluster: Cluster, device: Machine, line: str) -> None:
    cluster.site.type(device, f"setsid {line} >said 2>&1 </dev/null &")
    device.until("grep 'pairing code' said", user=cluster.site.user)


def approves(cluster: Cluster, device: Machine, line: str) -> None:
    code = re.search(r"pairing code: (\S+)", device.run("cat said", user=cluster.site.user).text)[1]
    cluster.type(f"{line.rpartition(' ')[0]} {code}")
    cluster.wait_for(DEVICE)


#: The commands that need more than to be typed on the server, by a pattern.
SPECIAL = {
    r" -f\b": follows,
    r"run --name web": starts_web,
    r"--adopt": adopts,
    r"rollback": rolls_back,
    r"nodes rename": renames,
    r"^swarmlet discover$": discovers,
    r"--token-file FILE": joins_by_file,
    r"^swarmlet discover-and-join$": asks,
    r"nodes approve": approves,
}
#: The commands of the joining guide that find, approve and rename the device.
FROM_THE_GUIDE = r"discover|nodes (pending|approve|rename)"


def test_every_command_of_the_readme_works(cluster, device):
    page = "stratoswarm ui --port 8099 >said & until curl -fso /dev/null 127.0.0.1:8099; do sleep 2; done"
    cluster.type(f"{page}; kill $!")
    guide = readme.commands((readme.ROOT / "docs/guides/joining.md").read_text())
    lines = [line for line in guide if re.search(FROM_THE_GUIDE, line)] + readme.commands()
    assert not [pattern for pattern in SPECIAL if not any(re.search(pattern, line) for line in lines)]
    for line in lines:
        special = [step for pattern, step in SPECIAL.items() if re.search(pattern, line)]
        if special:
            special[0](cluster, device, line)
        elif not line.removeprefix("sudo ").startswith("make "):  # those made the programs
            cluster.type(line)
    cluster.stop("nextcloud")
