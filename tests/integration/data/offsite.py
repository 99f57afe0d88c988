"""A home whose nodes have engines of their own, and a machine elsewhere with SeaweedFS as S3."""

from __future__ import annotations

import contextlib
import io
import json
import os
import random
import re
import shutil
import subprocess
import tarfile
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from swarmlet.model.offsite_workload import IMAGE
from tests.fakes.images import shell_tar
from tests.fakes.receivers import receiver
from tests.integration import own_engines as own
from tests.integration.asking import requested
from tests.integration.harness import Programs, Running, eventually
from tests.integration.home import Home, home_in

KEYS = {"AWS_ACCESS_KEY_ID": "home", "AWS_SECRET_ACCESS_KEY": "key-of-the-'bucket"}


def tools() -> Path:
    """Return the folder with restic and SeaweedFS; skip the test without it."""
    if not os.environ.get("RESTIC_TOOLS"):
        pytest.skip('RESTIC_TOOLS is not set: eval "$(scripts/restic.sh)"')
    return Path(os.environ["RESTIC_TOOLS"])


def restic_tar() -> bytes:
    """Return a root file system like that of restic's image: busybox, restic, and ssh if there is one."""
    buffer = io.BytesIO(shell_tar())
    programs = [str(tools() / "restic"), *filter(None, [shutil.which("ssh")])]
    listed = subprocess.run(["ldd", *programs], capture_output=True, text=True, check=False).stdout
    with tarfile.open(fileobj=buffer, mode="a", dereference=True) as tar:
        for program in programs:
            tar.add(program, f"bin/{Path(program).name}")
        for library in sorted({*re.findall(r"(/\S+) \(0x", listed)}):
            tar.add(library, os.path.normpath(library))
    return buffer.getvalue()


class Estate:
    """The machines of a test."""

    def __init__(self, home: Home, stack: contextlib.ExitStack) -> None:
        self.home, self._stack = home, stack
        self.agents: dict[str, Running] = {}
        self._settings: dict[str, dict[str, str]] = {}
        self.cells: dict[str, own.Cell] = {}
        self.cloud, self.bucket = home.host("cloud"), home.directory / "bucket"
        self.url = f"s3:http://{self.cloud.address}:8333/home"
        self.sheet, self.env_file = home.directory / "recovery.txt", home.directory / "s3.env"
        self.env_file.write_text("".join(f'{name}="{value}"\n' for name, value in KEYS.items()))
        #: Images that each engine gets, as what ``docker save`` wrote.
        self.images: list[Path] = []

    def start_s3(self) -> Running:
        self.bucket.mkdir(exist_ok=True)
        keys = dict(zip(("accessKey", "secretKey"), KEYS.values(), strict=True))
        identity = {"name": "home", "credentials": [keys], "actions": ["Admin", "Read", "Write", "List"]}
        (config := self.home.directory / "s3.json").write_text(json.dumps({"identities": [identity]}))
        words = [f"{tools()}/weed", "server", f"-dir={self.bucket}", f"-ip={self.cloud.address}", "-s3"]
        words += [f"-s3.config={config}", "-master.volumeSizeLimitMB=500", "-volume.max=50"]
        words += ["-master.telemetry=false", "-volume.preStopSeconds=0"]
        # It names its sockets in /tmp after its ports, so two servers must not have the same.
        first = random.randrange(20000, 22000, 3)
        words += (f"-{part}.port={first + at}" for at, part in enumerate(("master", "volume", "filer")))
        server = self.home.start(words, "s3.log", self.cloud)
        eventually(lambda: self.home.get(self.home.desk, self.cloud.address, 8333), "S3 answering", 90)
        return server

    def engine(self, name: str) -> str:
        """Start an engine with the images on a machine, and return its socket."""
        cell = self.cells[name] = self._stack.enter_context(own.cell(self.home.host(name), is_quiet=True))
        socket = own.dockerd(cell, bridges=True, live_restore=False)
        with contextlib.closing(own.answering(socket, cell.place / "log")) as client:
            client.timeout = 600
            if not (
                saved := self.home.directory / "restic.tar"
            ).exists():  # all get the same, as from a registry
                client.import_image_from_data(restic_tar(), *IMAGE.split(":"), changes=["ENV PATH=/bin"])
                saved.write_bytes(b"".join(client.get_image(IMAGE)))
            for image in (saved, *self.images):
                with image.open("rb") as file:
                    list(client.load_image(file))
        return str(socket)

    def join(self, name: str, *, behind_router: bool = False, **settings: str) -> None:
        if behind_router:
            self.home.behind_router(name)
        token = self.home.token("--allow", "docker,root,device")
        self._settings[name] = {"SWARM_DOCKER_HOST": self.engine(name), **settings}
        self.agents[name] = self.home.device(name, token=token, **self._settings[name])
        self.home.wait_state(name, "ready", 90)

    def destroy(self, name: str) -> None:
        """Let a node vanish with all its disks."""
        self.home.host(name).unplug()
        self.agents.pop(name).kill()
        self.cells[name].end()
        shutil.rmtree(self.home.directory / name)

    def cut_power(self, name: str) -> None:
        """Kill a node's agent and its containers, and start the agent again."""
        self.agents[name].kill()
        place = self.cells[name].place
        with contextlib.closing(own.answering(place / "docker.sock", place / "log")) as client:
            for container in client.containers():
                client.kill(container)
        self.agents[name] = self.home.device(name, **self._settings[name])

    def notifications(self) -> list:
        """Add a receiver, and return the list of the messages that it gets."""

        def start():
            self.home.desk.enter()
            return self._stack.enter_context(receiver())

        with ThreadPoolExecutor(1) as thread:  # only this thread enters, and it ends
            server = thread.submit(start).result()
        body = {"url": f"json://{server.address}"}
        assert requested(self.home.cluster_dir, "PUT", "/v1/receivers/phone", body, 60)[0] == "taken"
        return server.received

    def shell(self, script: str) -> None:
        """Run a script with restic."""
        env = {"PATH": f"{tools()}:{os.environ['PATH']}", "HOME": str(self.home.directory)}
        subprocess.run(self.home.desk.command(["sh", "-ec", script]), env=env, check=True, timeout=300)

    def offsite(self, *words: str) -> subprocess.CompletedProcess[str]:
        return self.home.stratoswarm("offsite", *words, timeout_s=240)

    def turn_on(self, *more: str, url: str = "") -> subprocess.CompletedProcess[str]:
        return self.offsite(
            "on", url or self.url, "--env-file", str(self.env_file), "--sheet", str(self.sheet), *more
        )

    def until_copied(self, after_ms: int = 0) -> dict:
        """Wait until all backups made so far are off site, in a copy that ended after a time."""

        def copied() -> dict | None:
            view = self.home.ask("/v1/offsite")
            assert not view["failure"], self.home.stratoswarm("logs", "offsite").stdout
            return view if (view["copied_ms"] or 0) > after_ms and not view["is_running"] else None

        return eventually(copied, "an off-site copy", 180)

    def has_in_bucket(self, text: str) -> bool:
        return any(text.encode() in path.read_bytes() for path in self.bucket.rglob("*") if path.is_file())

    def follow_sheet(self, apps: list[str]) -> Home:
        """Type the commands of the recovery sheet on a new machine, and return the cluster there."""
        (place := self.home.directory / "anew").mkdir()
        shutil.copy(self.sheet, place / "recovery.txt")
        typed = [
            line.replace("APP", app).replace("NODE", "anew")
            for line in re.findall(r"^#      (.*)", self.sheet.read_text(), re.MULTILINE)
            for app in (apps if "APP" in line else [""])
        ]
        new = Home(place, None)
        env = {
            "PATH": f"{tools()}:{Path(self.home.of_cluster.stratoswarm[0]).parent}:{os.environ['PATH']}",
            "HOME": str(place), "STRATOSWARM_DATA_DIR": str(new.cluster_dir),
            "SWARM_DOCKER_HOST": self.engine("anew"), "SWARM_NODE_NAME": "anew",
        }  # fmt: skip
        self._stack.callback(new.stratoswarm, "down")
        words = self.home.host("anew").command(["sh", "-ex", "-c", "\n".join(typed)])
        with (log := place / "typed.log").open("w") as file:
            done = subprocess.run(
                words, cwd=place, env=env, stdout=file, stderr=file, timeout=600, check=False
            )
        assert done.returncode == 0, log.read_text()
        print(log.read_text())
        return new


@contextlib.contextmanager
def estate_in(directory: Path, programs: Programs | None = None) -> Iterator[Estate]:
    own.lacking("dockerd")
    tools()
    with home_in(directory) as home, contextlib.ExitStack() as stack:
        if programs:
            home.forks, home.of_cluster, home.of_devices = False, programs, programs
        home.start_cluster()
        yield Estate(home, stack)


@contextlib.contextmanager
def sftp_server(estate: Estate, place: Path) -> Iterator[Path]:
    """Serve SFTP on the machine elsewhere, and yield the key for it."""
    for name in ("host", "user"):
        if not (place / name).exists():
            subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", place / name], check=True)
    Path("/run/sshd").mkdir(exist_ok=True)
    (place / "sshd.conf").write_text(
        f"HostKey {place}/host\nAuthorizedKeysFile {place}/user.pub\nStrictModes no\nPidFile none\n"
        "Subsystem sftp internal-sftp\nForceCommand internal-sftp\nUsePAM yes\n"
    )
    words = ["/usr/sbin/sshd", "-De", "-f", f"{place}/sshd.conf"]
    server = estate.home.start(words, f"sshd-{len(estate.home.running)}.log", estate.cloud)
    eventually(lambda: "listening" in server.output, "the server of SFTP")
    yield place / "user"
    server.kill()
