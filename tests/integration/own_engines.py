"""Container engines that a test starts for itself: sockets, data and namespaces of their own.

An engine changes the machine's network when it starts and leaves processes when it ends: Docker deletes
``docker0`` when it is told to use no bridge. So each runs in a :class:`Cell`, and all it did ends with that.
Needs root. Under ``scripts/engines.sh`` they are the engines that it has unpacked.
"""

from __future__ import annotations

import contextlib
import ctypes
import json
import os
import resource
import secrets
import shlex
import shutil
import socket
import subprocess
import tempfile
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import docker
import pytest

from tests.fakes.images import build_program, image_tar, shell_tar
from tests.integration.namespaces import Host

START_S = 60.0
#: Who a rootless engine runs as, and the users it may give to containers. The kernel gives each user 200
#: keys, of which every container takes one, so no two runs or workers share a user.
UID = 20_000 + secrets.randbelow(20_000)
_USERS = "rootless:200000:65536\n"
#: A ``/usr`` with today's engines.
_USR = os.environ.get("ENGINES_USR")


class Cell:
    """Namespaces of processes, mounts and networks: whatever runs there ends with it."""

    def __init__(self, place: Path, host: Host | None = None) -> None:
        """Keep what is made in ``place``; with a ``host``, share its network."""
        self.place = place
        network = ["nsenter", f"--net=/var/run/netns/{host.namespace}"] if host else ["unshare", "--net"]
        # Podman searches dpkg's lists for seconds, and they know nothing of these programs.
        programs = f"mount --bind {_USR} /usr && mount -t tmpfs none /var/lib/dpkg || exit; " if _USR else ""
        # Podman's DNS server would fail on the networks that an ended cell has left in its configuration.
        names = "mkdir -p /run/containers && mount -t tmpfs none /run/containers || exit; "
        self._outer = subprocess.Popen(
            [*network, "unshare", "--pid", "--fork", "--kill-child", "--mount-proc", "--mount", "--",
             "sh", "-c", f"{programs}{names}ip link set lo up; echo up; while :; do sleep 1; done"],
            stdout=subprocess.PIPE, text=True,
        )  # fmt: skip
        assert self._outer.stdout is not None
        assert self._outer.stdout.readline() == "up\n"
        children = Path(f"/proc/{self._outer.pid}/task/{self._outer.pid}/children")
        self.first = children.read_text().split()[0]

    def start(self, command: str) -> None:
        """Run a shell command in it, in the background; what it says is in ``log``."""
        with (self.place / "log").open("a") as log:
            words = [
                "nsenter",
                "-t",
                self.first,
                "--pid",
                "--mount",
                "--net",
                "--",
                "sh",
                "-c",
                f"{command} &",
            ]
            subprocess.run(
                words, check=True, stdin=subprocess.DEVNULL, stdout=log, stderr=log, timeout=START_S
            )

    def in_network(self, words: Sequence[str]) -> tuple[str, ...]:
        """Return ``words`` made to run in its network."""
        return ("nsenter", "-t", self.first, "--net", "--", *words)

    def new_socket(self, kind: int) -> socket.socket:
        """Return a new socket of its network."""

        def made() -> socket.socket:
            with Path(f"/proc/{self.first}/ns/net").open("rb") as network:
                assert ctypes.CDLL(None).setns(network.fileno(), 0) == 0
            return socket.socket(socket.AF_INET, kind)

        with ThreadPoolExecutor(1) as thread:  # only this thread enters, and it ends
            return thread.submit(made).result()

    def end(self) -> None:
        """End all that runs there."""
        self._outer.kill()
        self._outer.wait(START_S)
        assert self._outer.stdout is not None
        self._outer.stdout.close()


@contextlib.contextmanager
def cell(host: Host | None = None, *, is_quiet: bool = False) -> Iterator[Cell]:
    """A cell, and a directory with a short name: sockets below it have long ones."""
    place = Path(tempfile.mkdtemp(prefix="swl-", dir="/tmp"))
    place.chmod(0o755)
    made = Cell(place, host)
    try:
        yield made
    finally:
        made.end()
        with contextlib.suppress(FileNotFoundError):  # for a test that fails
            print("" if is_quiet else f"---- the engine's log\n{(place / 'log').read_text()[-3000:]}", end="")
        shutil.rmtree(place, ignore_errors=True)


def answering(path: Path, log: Path) -> docker.APIClient:
    """Return a client of the engine at ``path`` once that answers."""
    until = time.monotonic() + START_S
    while time.monotonic() < until:
        with socket.socket(socket.AF_UNIX) as knock, contextlib.suppress(OSError):
            knock.connect(str(path))
            return docker.APIClient(base_url=f"unix://{path}", version="1.41", timeout=60)
        time.sleep(0.1)
    raise AssertionError(f"the engine did not start: {log.read_text()[-2000:]}")


def loaded(made: Cell, path: Path, program: Path) -> str:
    """Give an engine the image whose entry point is the program of ``fakes/images.py``; return its name."""
    with contextlib.closing(answering(path, made.place / "log")) as client:
        entry = ['ENTRYPOINT ["/probe"]', 'VOLUME ["/data"]']
        data = image_tar(build_program(program), {"/var/cache/nginx": 101, "/data": 998})
        client.import_image_from_data(data, repository="probe", tag="latest", changes=entry)
    return "probe"


def with_shell(made: Cell, path: Path, name: str = "shell") -> str:
    """Give an engine an image with a shell; return its name."""
    with contextlib.closing(answering(path, made.place / "log")) as client:
        client.import_image_from_data(shell_tar(), "shell", "latest", changes=["ENV PATH=/bin"])
        client.tag("shell", *name.split(":"))  # Podman imports no tags
    return name


def lacking(*programs: str) -> None:
    """Skip the test when one of ``programs`` is not installed."""
    if os.geteuid() != 0:
        pytest.skip("starts an engine of its own, which takes root")
    for program in programs:
        if shutil.which(program) is None:
            pytest.skip(f"{program} is not installed")


def podman(made: Cell, *, rootless: bool = False) -> Path:
    """Start Podman's service in a cell and return its socket."""
    place = made.place
    limits = {"nofile": resource.RLIMIT_NOFILE, "nproc": resource.RLIMIT_NPROC}
    most = {name: min(32768, resource.getrlimit(limit)[1] % (1 << 63)) for name, limit in limits.items()}
    (place / "containers.conf").write_text(
        f"[containers]\ndefault_ulimits = {[f'{name}={most[name]}:{most[name]}' for name in most]}\n"
        f'[engine]\nevents_logger = "file"\ncgroup_manager = "cgroupfs"\nruntime = "{_runtime()}"\n'
        # Otherwise all cells share 2,048 locks in /dev/shm, and each keeps those of what it leaves behind.
        'lock_type = "file"\n'
        f'[network]\nnetwork_config_dir = "{place}/home/networks"\n'
    )
    env = f"env CONTAINERS_CONF={place}/containers.conf XDG_RUNTIME_DIR={place}/run HOME={place}/home"
    env += f" TMPDIR={place}/tmp"  # it leaves what tests import, by default in /var/tmp
    (place / "tmp").mkdir()
    (place / "tmp").chmod(0o1777)
    (place / "run").mkdir(mode=0o700)
    (place / "home").mkdir()
    where = place / "podman.sock"
    service = f"system service --time 0 unix://{where}"
    if rootless:
        where = place / "run" / "podman.sock"
        service = f"system service --time 0 unix://{where}"
        made.start(_become(place) + f"exec {env} setpriv --reuid {UID} --regid {UID} --clear-groups "
                   f"podman {service}")  # fmt: skip
    else:
        made.start(f"exec {env} podman --root {place}/root --runroot {place}/r --tmpdir {place}/t {service}")
    return where


def _become(place: Path) -> str:
    """Return the commands that make a user with users of its own, in this cell alone."""
    for name, more in {
        "passwd": f"rootless:x:{UID}:{UID}::{place}/home:/bin/sh\n", "group": f"rootless:x:{UID}:\n",
    }.items():  # fmt: skip
        (place / name).write_text(Path("/etc", name).read_text() + more)
    for name in ("subuid", "subgid"):
        (place / name).write_text(_USERS)
        Path("/etc", name).touch()
    for name in ("run", "home"):
        os.chown(place / name, UID, UID)
    binds = "".join(
        f"mount --bind {shlex.quote(str(place / name))} /etc/{name}; "
        for name in ("passwd", "group", "subuid", "subgid")
    )
    tun = place / "tun"  # which many machines keep to root
    return (
        binds + f"mknod {tun} c 10 200; chmod 666 {tun}; mount --bind {tun} /dev/net/tun; cd {place}/home; "
    )


def _runtime() -> str:
    """Return a runtime that works with this machine's control groups; crun refuses the hybrid form."""
    return "runc" if shutil.which("runc") else "crun"


def stop_dockerd(made: Cell) -> None:
    """End the Docker engine of a cell."""
    pid = made.place / "docker.pid"
    made.start(f"kill $(cat {pid})")
    until = time.monotonic() + START_S
    while pid.exists():
        assert time.monotonic() < until, "the engine does not end"
        time.sleep(0.1)


def restart_dockerd(made: Cell, **options: bool) -> None:
    """End the Docker engine of a cell, and start it again a little later."""
    stop_dockerd(made)
    time.sleep(1.5)
    answering(dockerd(made, **options), made.place / "log").close()


def dockerd(made: Cell, *, forwards: bool = False, bridges: bool = False, live_restore: bool = True) -> Path:
    """Start a Docker engine in a cell and return its socket."""
    place = made.place
    store = {"features": {"containerd-snapshotter": True}} if _USR else {"storage-driver": "vfs"}
    (place / "daemon.json").write_text(json.dumps(store))
    without = f"--bridge none --iptables=false --ip-forward={str(forwards).lower()} --ip-masq=false"
    made.start(
        f"exec dockerd --config-file {place}/daemon.json -H unix://{place}/docker.sock "
        f"--data-root {place}/data --exec-root {place}/exec --pidfile {place}/docker.pid "
        f"--live-restore={str(live_restore).lower()} {'' if bridges else without}"
    )
    return place / "docker.sock"
