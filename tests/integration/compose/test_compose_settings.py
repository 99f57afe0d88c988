"""What a Compose file asks of its containers happens on a real engine: files, hooks, networks and volumes."""

from __future__ import annotations

import contextlib
import json
import os
import re
import subprocess
import uuid
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import docker
import pytest

from swarmlet.workloads.containers.identity import LABEL_APP, LABEL_NAMES, LABEL_NODE
from tests.fakes.images import no_containers_left, shell_image
from tests.integration import oracle
from tests.integration.harness import World, eventually
from tests.integration.namespaces import Network

pytestmark = [pytest.mark.docker, pytest.mark.timeout(300)]

SERVE = ["sh", "-c", "echo up >/tmp/index.html; exec httpd -f -h /tmp"]


class App:
    """A project in a folder, and the node that runs it."""

    def __init__(self, world: World, engine: docker.APIClient, image: str) -> None:
        self.world, self.engine, self._image = world, engine, image
        self.name = f"app{uuid.uuid4().hex[:8]}"
        self.folder = world.directory / self.name
        self.folder.mkdir()
        self.services: list[str] = []
        self.agent = world.device("pi", token=world.token("--allow", "docker"))
        self.label = f"{LABEL_NODE}={world.wait_state('pi', 'ready')['node_uid']}"

    def write(self, services: dict[str, dict[str, Any]], **top: object) -> None:
        usual = {"image": self._image, "command": SERVE, "init": True, "restart": "always"}
        self.services = [*services]
        filled = {name: usual | keys for name, keys in services.items()}
        (self.folder / "compose.yaml").write_text(json.dumps({"services": filled, **top}))

    def deploy(self, *words: str, works: bool = True) -> str:
        done = self.world.stratoswarm("deploy", str(self.folder), *words, timeout_s=90)
        assert (done.returncode == 0) == works, done.stdout + done.stderr
        return done.stdout + done.stderr

    def allow_privileges(self) -> None:
        done = self.world.swarmlet("privileged", "on", "--data-dir", str(self.world.directory / "pi"))
        assert done.returncode == 0, done.stderr
        eventually(
            lambda: (
                "SWL"
                not in self.world.stratoswarm("deploy", str(self.folder), "--privileged", "--dry-run").stderr
            ),
            "the permission",
        )

    def running(self) -> dict[str, str]:
        listed = self.engine.containers(filters={"label": f"{LABEL_APP}={self.name}"})
        return {
            one["Labels"][LABEL_NAMES].split()[0]: one["Id"]
            for one in listed
            if one["Labels"].get(LABEL_NAMES)
        }

    def shell(self, service: str, script: str, container: str = "") -> str:
        container = container or eventually(lambda: self.running().get(service), f"{service} running")
        return (
            self.engine.exec_start(self.engine.exec_create(container, ["sh", "-c", script])).decode().strip()
        )

    def is_stored(self, text: str) -> bool:
        """Return whether a file of the coordinator has a text unencrypted."""
        return any(
            file.is_file() and text.encode() in file.read_bytes()
            for file in self.world.cluster_dir.rglob("*")
        )

    def logs(self, service: str) -> str:
        return self.world.stratoswarm("logs", f"{self.name}/{service}").stdout


@pytest.fixture
def app(world: World, engine: docker.APIClient) -> Iterator[App]:
    world.start_coordinator()
    with shell_image() as image:
        made = App(world, engine, image)
        with no_containers_left(made.label):
            yield made
            print(
                *(made.logs(name) for name in made.services), world.stratoswarm("ps", "-a").stdout, sep="\n"
            )
            world.stratoswarm("rm", made.name, "--volumes", "--yes", timeout_s=120)
            own = {"label": made.label}
            eventually(lambda: not engine.containers(all=True, filters=own), "no container of the app")
            eventually(lambda: not engine.networks(filters=own), "no network of the app")
            eventually(lambda: not engine.volumes(filters=own)["Volumes"], "no volume of the app")
            made.agent.stop()


COUNT = "echo x >>/notes; echo start $$(wc -l </notes) $$(cat /run/secrets/key /etc/conf); exec sleep 600"


@pytest.mark.core
def test_a_container_keeps_its_files_until_it_changes(app: App) -> None:
    for name in ("key", "conf"):
        (app.folder / name).write_text(name)
    web = {"command": ["sh", "-c", COUNT], "secrets": ["key"], "volumes": ["./conf:/etc/conf:ro"]}
    stepped = web | {"pre_start": [{"command": ["true"]}], "command": ["sh", "-c", COUNT]}
    services = {"web": web, "stepped": stepped, "guest": web | {"network_mode": "service:web"}}
    app.write(services, secrets={"key": {"file": "key"}})
    app.deploy()
    first = app.running()

    def wait_for_start(number: int) -> None:
        for name in services:
            eventually(lambda: f"start {number} keyconf" in app.logs(name), f"start {number} of {name}", 60)  # noqa: B023
        eventually(lambda: app.running() == first, "the same containers")

    wait_for_start(1)
    for name in ("web", "stepped"):  # the guest ends with its network
        app.engine.kill(first[name])
    wait_for_start(2)
    assert app.logs("web").count("start 1") == 1

    app.world.stratoswarm_ok("restart", f"{app.name}/web", timeout_s=120)
    app.world.stratoswarm_ok("restart", f"{app.name}/stepped", timeout_s=120)
    wait_for_start(3)

    # A new agent finds the containers that have changed hands, and after a boot starts them again.
    app.agent.stop()
    app.agent = app.world.device("pi")
    app.world.wait_state("pi", "ready")
    app.agent.kill()
    assert app.running() == first
    for container in app.engine.containers(filters={"label": app.label}):
        app.engine.kill(container["Id"])
    for network in app.engine.networks(filters={"label": app.label}):  # as  docker network prune  does
        with contextlib.suppress(docker.errors.APIError):
            app.engine.remove_network(network["Id"])
    app.agent = app.world.device("pi")
    wait_for_start(4)

    app.write(services | {"stepped": stepped | {"environment": {"A": "1"}}}, secrets={"key": {"file": "key"}})
    app.deploy()
    assert app.shell("stepped", "wc -l </notes") == "1"
    assert app.shell("web", "wc -l </notes") == "4"


def test_the_resolver_groups_time_zone_and_modes_are_those_of_the_file(app: App) -> None:
    zone = ["/etc/localtime:/etc/localtime:ro", "/etc/timezone:/etc/timezone:ro"]
    resolver = {"dns": "192.0.2.53", "dns_search": ["lan.example"], "dns_opt": ["ndots:2"]}
    config = {"source": "own", "target": "/etc/own", "uid": "1200", "gid": "1300", "mode": "0640"}
    keys = {"group_add": [44, "app"], "volumes": zone, "configs": [config], **resolver}
    app.write({"web": keys}, configs={"own": {"content": "text"}})
    assert "ignored" not in app.deploy()
    settings = app.engine.inspect_container(app.running()["web"])["HostConfig"]
    assert settings["Dns"] == ["192.0.2.53"]
    resolv = app.shell("web", "cat /etc/resolv.conf")
    assert "lan.example" in resolv
    assert "ndots:2" in resolv
    assert {"44", "1200"} <= {*app.shell("web", "id -G").split()}
    assert app.shell("web", "stat -c '%u:%g %a' /etc/own") == "1200:1300 640"
    for file in filter(os.path.isfile, ("/etc/localtime", "/etc/timezone")):
        assert app.shell("web", f"md5sum {file}") == subprocess.getoutput(f"md5sum {file}")  # noqa: S605


def test_hooks_run_with_their_own_user_and_variables(app: App) -> None:
    own = {"command": "sh -c 'chown 1200 /etc/group; echo $$(id -u) $$WORD $$PWD >/tmp/hook'", "user": "root"}
    web = {
        "user": "1200",
        "command": ["sh", "-c", "trap 'echo stops after $$(cat /tmp/last); exit' TERM; sleep 600 & wait"],
        "stop_grace_period": "1s",
        "post_start": [own | {"environment": ["WORD=hunter2-of-hook"], "working_dir": "/home"}],
        "pre_stop": [{"command": ["sh", "-c", "sleep 2; id -u >/tmp/last"]}],
    }
    app.write({"web": web})
    assert "ignored" not in app.deploy()
    assert app.shell("web", "cat /tmp/hook; stat -c %u /etc/group") == "0 hunter2-of-hook /home\n1200"
    assert not app.is_stored("hunter2")
    assert "unchanged" in app.deploy()
    app.world.stratoswarm_ok("stop", f"{app.name}/web")
    eventually(lambda: "stops after 1200" in app.logs("web"), "the signal after the hook")

    app.write({"web": {"post_start": [{"command": "false"}]}})
    assert "the post_start hook 1 failed" in app.deploy(works=False)


def test_what_loosens_the_sandbox_needs_consent_and_loosens_nothing_else(app: App) -> None:
    is_old = app.engine.version()["Version"].startswith("20.")
    if is_old and not re.search(r"CapBnd:\s+0*[137]?f+\n", Path("/proc/self/status").read_text()):
        pytest.skip("Docker 20.10 runs no privileged command on a machine that lacks a capability")
    hook = {"command": "sh -c 'grep CapEff /proc/self/status >/tmp/hook'", "privileged": True}
    app.write({"hooked": {"post_start": [hook]}, "open": {"security_opt": ["seccomp:unconfined"]}})
    refusal = app.deploy(works=False)
    assert "swarmlet privileged on" in refusal
    assert "--without post_start,security_opt" in refusal
    app.allow_privileges()
    app.deploy("--privileged")
    assert app.shell("open", "grep Seccomp: /proc/self/status").split() == ["Seccomp:", "0"]
    assert int(app.shell("hooked", "cat /tmp/hook").split()[1], 16) & 1 << 21, "SYS_ADMIN"
    assert not int(app.shell("hooked", "grep CapBnd /proc/self/status").split()[1], 16) & 1 << 21


@contextlib.contextmanager
def serve_outside(folder: Path) -> Iterator[str]:
    """Yield the address of a web server on another machine, to which this one routes."""
    if os.geteuid():
        pytest.skip("needs root")
    (folder / "index.html").write_text("outside")
    with Network() as network:
        host = network.host("outside")
        network.plug_in(str(os.getpid()), "10.77.0.99", network.prefix)
        with subprocess.Popen(host.command(["busybox", "httpd", "-f", "-h", str(folder)])) as server:
            try:
                probe = ["busybox", "wget", "-qO", os.devnull, host.address]
                eventually(lambda: not subprocess.run(probe, check=False).returncode, "the server")
                yield host.address
            finally:
                server.kill()


NETWORKS = {"front": {}, "back": {"internal": True, "ipam": {"config": [{"subnet": "10.213.77.0/24"}]}}}
JOINED = {
    "front": {"networks": ["front"]},
    "api": {"networks": {"front": {}, "back": {"aliases": ["inner"]}}},
    "db": {"networks": {"back": {"ipv4_address": "10.213.77.53"}}},
    "alone": {},
}
REACHED = {
    "front": {"front", "api", "outside"},
    "api": {"front", "api", "inner", "db", "10.213.77.53", "outside"},
    "db": {"api", "inner", "db", "10.213.77.53"},
    "alone": {"alone", "outside"},
}


def list_reached(app: App, containers: dict[str, str], outside: str) -> dict[str, set[str]]:
    hosts = {name: name for name in (*JOINED, "inner", "10.213.77.53")} | {"outside": outside}
    tries = (
        f"(timeout 3 wget -qO- http://{host}/ >/dev/null 2>&1 && echo {name}) &"
        for name, host in hosts.items()
    )
    script = f"{' '.join(tries)} wait"
    return {name: {*app.shell(name, script, container).split()} for name, container in containers.items()}


def test_networks_separate_services_as_written(app: App) -> None:
    app.write(JOINED, networks=NETWORKS)
    # Podman cannot remove the network namespaces that it made before the first  ip netns add.
    with serve_outside(app.folder) as outside:
        assert "ignored" not in app.deploy()
        first = app.running()
        assert list_reached(app, first, outside) == REACHED
        app.world.stratoswarm_ok("restart", "--app", app.name, timeout_s=90)
        assert app.running() == first
        assert list_reached(app, first, outside) == REACHED
        app.write(JOINED, networks=NETWORKS | {"back": NETWORKS["back"] | {"internal": False}})
        app.deploy()
        assert "outside" in list_reached(app, app.running(), outside)["db"]
    assert "cannot resolve" not in app.world.stratoswarm("problems").stdout


def test_docker_compose_separates_the_same_services(app: App) -> None:
    oracle.needs_compose()
    app.write(JOINED, networks=NETWORKS)
    try:
        oracle.compose(app.folder, "up", "--detach")
        theirs = oracle.containers(
            app.engine, f"com.docker.compose.project={app.name}", "com.docker.compose.service"
        )
        with serve_outside(app.folder) as outside:
            assert list_reached(app, theirs, outside) == REACHED
    finally:
        oracle.compose(app.folder, "down", "--timeout", "0")


def test_only_services_in_an_external_network_reach_its_other_apps(app: App, tmp_path: Path) -> None:
    other, proxy = f"other{app.name}", {"proxy": {"external": True}}
    app.write({"gate": {"networks": ["proxy"]}}, networks=proxy, name=other)
    app.deploy()
    for private in ({}, {"internal": True}):
        services = {"web": {"networks": ["proxy", "own"]}, "db": {"networks": ["own"]}}
        app.write(services, networks=proxy | {"own": private})
        app.deploy()
        eventually(lambda: app.shell("web", "timeout 3 wget -qO- http://gate/") == "up", "the other app")
        address = app.shell("web", "grep -w gate /etc/hosts").split()[0]
        assert app.shell("web", "wget -qO- http://db/") == "up"
        for host in ("gate", address):
            assert app.shell("db", f"timeout 3 wget -qO- http://{host}/ 2>/dev/null") == ""
    app.world.stratoswarm_ok("rm", other, "--yes")


def test_shares_and_external_volumes_are_mounted_with_consent(app: App) -> None:
    external = app.engine.create_volume(f"own-{app.name}")
    # An engine mounts every file system alike, and this one needs no server.
    share = {"driver_opts": {"type": "tmpfs", "device": "tmpfs", "o": "size=7340032"}}
    volumes = {"films": share, "old": {"external": True, "name": external["Name"]}}
    try:
        Path(external["Mountpoint"], "note").write_text("kept")
        app.write({"web": {"volumes": ["films:/films", "old:/old:ro"], "user": "1200"}}, volumes=volumes)
        refusal = app.deploy(works=False)
        assert "--privileged" in refusal
        assert "--without driver_opts,external" in refusal
        app.allow_privileges()
        app.deploy("--privileged")
        assert "size=7168k" in app.shell("web", "grep /films /proc/mounts")
        assert app.shell("web", "cat /old/note; stat -c ' %u' /old") == "kept 0"
        assert not app.is_stored("size=7340032")
        assert "unchanged" in app.deploy()
        app.world.stratoswarm_ok("rm", app.name, "--volumes", "--yes")
        assert Path(external["Mountpoint"], "note").read_text() == "kept"

        app.write(
            {"web": {"volumes": ["old:/old"], "restart": "no"}},
            volumes={"old": {"external": True, "name": f"no-{app.name}"}},
        )
        assert f"docker volume create no-{app.name}" in app.deploy("--privileged", works=False)
    finally:
        app.world.stratoswarm("rm", app.name, "--volumes", "--yes")
        eventually(lambda: not app.engine.containers(all=True, filters={"label": app.label}), "no user")
        for volume in app.engine.volumes(filters={"name": app.name})["Volumes"]:
            app.engine.remove_volume(volume["Name"])


def test_services_share_a_folder_inside_another(app: App) -> None:
    (app.folder / "data/media").mkdir(parents=True)
    (app.folder / "data/media/first").write_text("first")
    app.write({"writer": {"volumes": ["./data:/data"]}, "reader": {"volumes": ["./data/media:/m:ro"]}})
    app.deploy()
    app.shell("writer", "echo second >/data/media/second")
    assert app.shell("reader", "cat /m/first /m/second") == "firstsecond"


def test_an_app_does_not_start_empty_beside_the_files_of_its_node(app: App, tmp_path: Path) -> None:
    full, empty, missing = (tmp_path / "node" / name for name in ("full", "empty", "missing"))
    empty.mkdir(parents=True)
    app.write({"a": {"volumes": [f"{empty}:/data", f"{missing}:/more"]}, "b": {"volumes": [f"{full}:/data"]}})
    # The machine that deploys has no such folder, and the node gets the app only once it has one.
    app.agent.stop()
    app.deploy("--detach")
    full.mkdir()
    (full / "db").write_text("data")
    app.agent = app.world.device("pi")
    eventually(lambda: f"swarmlet share {full}" in app.world.stratoswarm("why", "b").stdout, "the refusal")
    eventually(lambda: app.running().keys() == {"a"}, "the other service")
    assert not missing.exists()

    done = app.world.swarmlet("share", str(full), "--data-dir", str(app.world.directory / "pi"))
    assert done.returncode == 0, done.stderr
    eventually(lambda: app.world.stratoswarm("deploy", str(app.folder)).returncode == 0, "the share", 60)
    assert app.shell("b", "cat /data/db") == "data"
