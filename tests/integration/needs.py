"""Looks whether the stand-ins of a deployed Compose project have what its real programs need."""

from __future__ import annotations

import contextlib
import socket
import urllib.request
from collections.abc import Callable, Collection, Iterator, Mapping
from functools import partial
from pathlib import Path
from shlex import quote
from typing import Any

import docker

from swarmlet.model.names import to_node_name
from swarmlet.workloads.containers.identity import LABEL_APP, LABEL_NAMES
from tests.integration import oracle, stand_ins
from tests.integration.harness import World, eventually
from tests.integration.stand_ins import PROBE, SHELL, Services, files_of

#: The address that ``scripts/engines.sh`` gives its namespace.
_MACHINE = "192.0.2.2"
#: Parts of a device, which hold no data of a service.
_OF_DEVICE = (
    "/dev", "/etc/localtime", "/etc/timezone", "/lib/modules", "/proc", "/run", "/sys", "/var/lib/docker",
    "/var/run",
)  # fmt: skip


def comes_true(condition: Callable[[], object], deadline_s: float) -> bool:
    with contextlib.suppress(AssertionError):
        return bool(eventually(condition, deadline_s=deadline_s))
    return False


class Application:
    """A project in a cluster that has nothing else. Its methods yield the needs that are not met.

    What the file itself shows is always looked at: names, ports, users, files, data and order. ``needs`` adds
    what only the programs know.
    """

    def __init__(
        self, world: World, engine: docker.APIClient, folder: Path, services: Services, needs: Collection[str]
    ) -> None:
        self._world, self._engine, self._folder, self._needs = world, engine, folder, needs
        self._jobs = {
            name
            for service in services.values()
            for name, wait in service.get("depends_on", {}).items()
            if wait["condition"] == "service_completed_successfully"
        }
        self._services = {
            name: service
            for name, service in services.items()
            if name not in self._jobs and service.get("deploy", {}).get("replicas") != 0
        }
        self._ids: dict[str, str] = {}

    def unmet(self, deploy_again: Callable[[], object]) -> Iterator[str]:
        if not self._runs():
            yield f"start: {self._world.stratoswarm('ps', '-a').stdout}"
            return
        for name, service in self._services.items():
            yield from self._fails(name, dict(self._checks(service)))
            yield from self._starts(name, service)
            yield from self._ports(name, service)
        yield from self._commands()
        yield from self._data()
        if "inbox" in self._needs:
            yield from self._inbox(deploy_again)

    def differences(self, without: Collection[str]) -> Iterator[str]:
        """Let Compose create the containers too, and yield how those that run differ from them in silence."""
        project = stand_ins.configuration(self._folder)
        ours = {
            name: self._engine.inspect_container(self._ids[name])
            for name in self._services.keys() & self._ids.keys()
        }
        specs = {name: self._world.workload(to_node_name(name) or "")["spec"] for name in ours}
        if any(network.get("ipam") for network in project.get("networks", {}).values()):
            self._world.stratoswarm_ok("stop", "--app", project["name"])  # Compose needs the same subnets
            assert comes_true(lambda: not self._engine.networks(filters={"label": LABEL_APP}), 90)
        for kind, create in (
            ("networks", self._engine.create_network),
            ("volumes", self._engine.create_volume),
        ):
            for part in project.get(kind, {}).values():
                if part.get("external"):
                    create(part["name"])
        oracle.compose(self._folder, "create")
        label = f"com.docker.compose.project={project['name']}"
        theirs = oracle.containers(self._engine, label, "com.docker.compose.service")
        notices = oracle.converted(min(self._folder.glob("*compose.y*ml"))).lost
        for name in sorted(ours):
            expected = oracle.of_compose(self._engine.inspect_container(theirs[name]))
            actual = oracle.of_ours(ours[name], specs[name])
            yield from oracle.untold(name, expected, actual, notices, without)

    def domains(self, urls: Collection[str]) -> Iterator[str]:
        """Let each service answer at port 80, and yield the addresses that lead to none."""
        for name in self._services if self._runs() else ():
            self._run(name, "echo page >/tmp/index.html; /bin/busybox httpd -h /tmp")

        def answers(url: str) -> bool:
            request = urllib.request.Request(f"http://{_MACHINE}", headers={"Host": url.split("/")[2]})
            with contextlib.suppress(OSError), urllib.request.urlopen(request, timeout=15) as page:  # noqa: S310
                return page.read() == b"page\n"
            return False

        yield from (f"domain {url}" for url in urls if not comes_true(partial(answers, url), 30))

    def _runs(self, but: Collection[str] = ()) -> bool:
        """Wait until all services run, from other starts than ``but``; let the jobs succeed."""

        def all_run() -> bool:
            listed = self._engine.containers(filters={"label": LABEL_NAMES})
            ids = {one["Labels"][LABEL_NAMES].partition(" ")[0]: one["Id"] for one in listed}
            found = ((name, ids.get(to_node_name(name))) for name in (*self._services, *self._jobs))
            self._ids = {name: one for name, one in found if one and not (but and self._start_of(one) in but)}
            for job in self._jobs & self._ids.keys():
                with contextlib.suppress(docker.errors.APIError):
                    if "sleep" in self._run(job, "ps"):
                        self._engine.kill(self._ids[job], "TERM")
            return self._services.keys() <= self._ids.keys()

        return comes_true(all_run, 90)

    def _start_of(self, container: str) -> str:
        with contextlib.suppress(docker.errors.NotFound):
            return str(self._engine.inspect_container(container)["State"]["StartedAt"])
        return ""

    def _run(self, name: str, script: str) -> str:
        return str(
            self._engine.exec_start(self._engine.exec_create(self._ids[name], [*SHELL, script])).decode()
        )

    def _fails(self, name: str, checks: Mapping[str, str]) -> list[str]:
        """Return the needs whose commands fail in a service."""
        lines = (
            f"({command}) >/dev/null 2>&1 || echo {quote(need)} in {name}" for need, command in checks.items()
        )
        return self._run(name, "\n".join(lines)).splitlines() if checks else []

    def _checks(self, service: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
        """Yield needs, each with the command that shows it."""
        for name, other in self._services.items():
            for network in service.get("networks", {}).keys() & other.get("networks", {}).keys():
                aliases = (other["networks"][network] or {}).get("aliases", ())
                for host in filter(
                    None, (name, other.get("container_name"), other.get("hostname"), *aliases)
                ):
                    yield f"names {host}", f"nslookup -type=a {host}."
        for file, target in files_of(self._folder, service):
            yield f"files {target}", f"[ $(wc -c <{quote(target)}) = {file.stat().st_size} ]"
        for secret in service.get("secrets", ()):
            yield (
                f"secrets {secret['source']}",
                f"cd /run/secrets; grep . {secret.get('target', secret['source'])}",
            )
        user = service.get("user", "").partition(":")[0] or "0"
        yield "username", f"[ $(id -u) = {user} ] || [ $(id -un) = {user} ]"
        if "hostname" in service:
            yield "hostname", f"[ $(hostname) = {service['hostname']} ]"
        if not service.get("cap_drop"):
            yield "setcap", "/cap/busybox true"
            if user in {"0", "root"} and not service.get("read_only"):
                yield "writes", "touch /written"
                yield "root", "chown app /written && su app -c true"
        yield from self._host_checks(service)

    def _host_checks(self, service: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
        if "netadmin" in self._needs and "NET_ADMIN" in service.get("cap_add", ()):
            yield "netadmin", "ip link set lo up mtu 65536"
        if "never:privileged" in self._needs and service.get("privileged"):
            yield "privileged", "mount -t tmpfs none /dev/shm && umount /dev/shm"
        for mount in service.get("volumes", ()) if "never:socket" in self._needs else ():
            if mount.get("source", "").endswith("docker.sock"):
                yield "socket", f"[ -S {quote(mount['target'])} ]"
        for device in service.get("devices", ()) if "device" in self._needs else ():
            yield "device", f"[ -e {quote(device['target'])} ]"
        if "hostnet" in self._needs and service.get("network_mode") == "host":
            yield "hostnet", f"[ $(readlink /proc/self/ns/net) = '{Path('/proc/self/ns/net').readlink()}' ]"

    def _starts(self, name: str, service: Mapping[str, Any]) -> Iterator[str]:
        container = self._engine.inspect_container(self._ids[name])
        for key, field in (("entrypoint", "Entrypoint"), ("command", "Cmd")):
            if (
                service.get(key)
                and [word.replace("$$", "$") for word in service[key]] != container["Config"][field]
            ):
                yield f"{key} in {name}"
        for variable, value in service.get("environment", {}).items():
            if (
                value is not None
                and f"{variable}={value.replace('$$', '$')}" not in container["Config"]["Env"]
            ):
                yield f"variable {variable} in {name}"
        for other in service.get("depends_on", {}).keys() & self._services.keys():
            if (
                self._engine.inspect_container(self._ids[other])["State"]["StartedAt"]
                > container["State"]["StartedAt"]
            ):
                yield f"order {other} in {name}"

    def _ports(self, name: str, service: Mapping[str, Any]) -> Iterator[str]:
        ports = [port for port in service.get("ports", ()) if port.get("published")]
        if not ports or service.get("network_mode") == "host":
            return
        servers = {"tcp": "nc -ll -p {} -e /bin/busybox cat", "udp": PROBE + " echo {}"}
        self._run(
            name,
            "".join({servers[port["protocol"]].format(port["target"]) + " &>/dev/null & " for port in ports}),
        )
        for port in ports:
            if not comes_true(lambda: _echoes(port), 15):  # noqa: B023
                yield f"port {port['published']}/{port['protocol']} in {name}"
                return
        if "clientip" in self._needs:
            with socket.create_connection((_MACHINE, int(ports[0]["published"])), 5) as client:
                client.sendall(b"?")
                client.recv(1)
                yield from self._fails(name, {"clientip": f"netstat -tn | grep {_MACHINE}:"})

    def _commands(self) -> Iterator[str]:
        name = to_node_name(next(iter(self._services))) or ""
        if {"exec", "first"} & {*self._needs}:
            # Docker lists a container just before its node reports it, and until then exec is refused.
            comes_true(lambda: self._world.workload(name).get("running"), 30)
            done = self._world.stratoswarm("exec", name, "--", *SHELL, "true")
            if done.returncode:
                yield f"exec in {name}: {done.stderr}"
        if "run" in self._needs:
            words = ("run", "--like", f"{self._app()}/{name}", "--entrypoint", SHELL[0], "--", "echo", "once")
            if "once" not in self._world.stratoswarm(*words).stdout:
                yield "run"

    def _app(self) -> str:
        return str(self._world.ask("/v1/workloads")["items"][0]["spec"]["app"])

    def _folders(self, name: str) -> list[Mapping[str, Any]]:
        """Return the volumes and folders of a service, with those that it has from others."""
        service = self._services.get(name, {})
        others = [
            mount
            for other in service.get("volumes_from", ())
            for mount in self._folders(other.partition(":")[0])
        ]
        return others + [
            mount
            for mount in service.get("volumes", ())
            if mount.get("source", "/") != "/"
            and not mount["source"].startswith(_OF_DEVICE)
            and not Path(mount["source"]).is_file()
        ]

    def _data(self) -> Iterator[str]:
        """Write into each folder, restart the application, and look for it wherever the folder is mounted."""
        written = set()
        for name in self._services:
            mounts = [mount for mount in self._folders(name) if not mount.get("read_only")]
            written |= {mount["source"] for mount in mounts}
            yield from self._fails(
                name,
                {f"data {one['target']}": f"mktemp {quote(one['target'])}/kept.XXXXXX" for one in mounts},
            )
        if not written:
            return
        # Ending a container costs no wait for an update to prove itself.
        modes = {
            name: self._world.workload(to_node_name(name) or "")["spec"]["mode"] for name in self._services
        }
        ended = [self._ids[name] for name, mode in modes.items() if self._folders(name) and mode != "batch"]
        starts = [*map(self._start_of, ended), ""]
        for container in ended:
            with contextlib.suppress(docker.errors.APIError):
                self._engine.kill(container)
        if not self._runs(but=starts):
            yield f"restart: {self._world.stratoswarm('ps', '-a').stdout}"
            return
        for name in self._services:
            yield from self._fails(
                name,
                {f"shared {mount['target']}": self._has_all(mount) for mount in self._folders(name)},
            )

    def _has_all(self, mount: Mapping[str, Any]) -> str:
        """Return the command that finds a file of each writer in a folder."""
        mounts = (one for name in self._services for one in self._folders(name))
        writers = sum(one["source"] == mount["source"] and not one.get("read_only") for one in mounts)
        return f"[ $(ls {quote(mount['target'])}/kept.* | wc -l) -ge {writers} ]"

    def _inbox(self, deploy_again: Callable[[], object]) -> Iterator[str]:
        """Put a file into the first folder of the project that a service mounts, and deploy again."""
        name, mount = next(
            (name, mount)
            for name in self._services
            for mount in self._folders(name)
            if Path(mount["source"]).is_relative_to(self._folder)
        )
        Path(mount["source"]).mkdir(parents=True, exist_ok=True)
        Path(mount["source"], "later").write_text("later")
        deploy_again()

        def has_arrived() -> bool:
            with contextlib.suppress(docker.errors.APIError):
                return self._runs() and self._run(name, f"cat {mount['target']}/later") == "later"
            return False

        if not comes_true(has_arrived, 60):
            yield "inbox"


def _echoes(port: Mapping[str, Any]) -> bool:
    """Return whether a published port leads to its stand-in."""
    address = port["host_ip"] if port.get("host_ip", "").startswith("127.") else _MACHINE
    kind = socket.SOCK_DGRAM if port["protocol"] == "udp" else socket.SOCK_STREAM
    with socket.socket(type=kind) as client, contextlib.suppress(OSError):
        client.settimeout(1)
        client.connect((address, int(port["published"].partition("-")[0])))
        client.sendall(b"hello")
        return b"hello" in client.recv(100)
    return False
