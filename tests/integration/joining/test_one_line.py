"""A device that has nothing fetches its agent from the cluster's port with one line (D1, D4).

The agent here is a script that notes how it was started.
"""

from __future__ import annotations

import os
import random
import shutil
import socket
import ssl
import subprocess
import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

import pytest
import yaml

from swarmlet.coordinator.downloads.server import MOST_CONNECTIONS
from tests.fakes.ports import free_port
from tests.fakes.releases import Signer
from tests.fakes.strangers import dial, tls_client
from tests.fakes.waiting import eventually
from tests.integration.harness import World
from tests.readme import example, shows

pytestmark = pytest.mark.skipif(not shutil.which("curl"), reason="needs curl")

#: The programs that the line and the script need beside curl or wget.
TOOLS = ("sh", "cat", "chmod", "df", "grep", "id", "mktemp", "rm", "sha256sum", "sleep", "uname", "wc")


def agent(processor: str) -> bytes:
    script = f"""#!/bin/sh
echo {processor} "$@" >"$NOTES/started"
cat /proc/[0-9]*/cmdline /proc/[0-9]*/environ >"$NOTES/processes" 2>/dev/null
cat >"$NOTES/token"
exit "${{AGENT_EXIT:-0}}"
"""
    return script.encode() + random.Random(1).randbytes(200_000)


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[World]:
    world = World(tmp_path_factory.mktemp("line"))
    for processor in ("x86_64", "armv7"):
        Signer().agent(world.directory / "agents", agent(processor), "0.2.0", processor)
    try:
        start(world)
        yield world
    finally:
        world.end()


def start(world: World, **env: str) -> None:
    world.start_coordinator(STRATOSWARM_AGENTS_DIR=str(world.directory / "agents"), **env)


@pytest.fixture(scope="module")
def made(cluster: World) -> dict:
    return cluster.view("cluster", "create-join-token")


class Device:
    """A shell that has only some programs, and directories of its own."""

    def __init__(self, directory: Path) -> None:
        self.notes, self.bin, self.temporary = directory, directory / "bin", directory / "tmp"
        self.bin.mkdir()
        self.temporary.mkdir()
        self.give(*TOOLS)
        self.machine("x86_64")
        self.fake("id", "echo 0")

    def give(self, *names: str, of: str | None = None) -> None:
        for name in names:
            program = shutil.which(of or name) or pytest.skip(f"needs {of or name}")
            (self.bin / name).unlink(missing_ok=True)
            (self.bin / name).symlink_to(program)

    def fake(self, name: str, body: str) -> None:
        (self.bin / name).unlink(missing_ok=True)
        (self.bin / name).write_text(f"#!/bin/sh\n{body}\n")
        (self.bin / name).chmod(0o755)

    def machine(self, name: str) -> None:
        self.fake("uname", f'[ "$1" = -s ] && echo Linux || echo {name}')

    def paste(self, line: str, *before: str, **env: str) -> subprocess.CompletedProcess[str]:
        whole = {"PATH": str(self.bin), "TMPDIR": str(self.temporary), "NOTES": str(self.notes), **env}
        done = subprocess.run(
            [*before, self.bin / "sh"], input=line, env=whole, capture_output=True, text=True, check=False,
            timeout=60, start_new_session=True,
        )  # fmt: skip
        assert not list(self.temporary.iterdir()), "something was left behind"
        return done

    @property
    def started(self) -> str | None:
        note = self.notes / "started"
        return note.read_text().strip() if note.exists() else None


@pytest.fixture
def device(tmp_path: Path) -> Device:
    return Device(tmp_path)


@contextmanager
def between(port: int, change: Callable[[int, bytes], bytes | None]) -> Iterator[str]:
    """Relay connections; ``change`` gets the count of earlier bytes and the next ones, and may end it."""

    def pump(source: socket.socket, sink: socket.socket, edit: Callable[[int, bytes], bytes | None]) -> None:
        count = 0
        with suppress(OSError):
            while (data := source.recv(4096)) and (edited := edit(count, data)):
                sink.sendall(edited)
                count += len(data)
        with suppress(OSError):
            sink.shutdown(socket.SHUT_RDWR)

    def serve() -> None:
        with suppress(OSError):
            while True:
                with listener.accept()[0] as near, dial(f"127.0.0.1:{port}") as far:
                    up = threading.Thread(target=pump, args=(near, far, lambda _, data: data))
                    up.start()
                    pump(far, near, change)
                    up.join()

    with socket.create_server(("127.0.0.1", 0)) as listener:
        thread = threading.Thread(target=serve)
        thread.start()
        try:
            yield f"127.0.0.1:{listener.getsockname()[1]}"
        finally:
            listener.shutdown(socket.SHUT_RDWR)
            thread.join()


def fetch(cluster: World, request: bytes) -> bytes:
    with tls_client().wrap_socket(dial(f"127.0.0.1:{cluster.port}")) as peer, suppress(OSError):
        peer.sendall(request)
        return b"".join(iter(lambda: peer.recv(65536), b""))
    return b""


@pytest.mark.parametrize(("fetcher", "busybox"), [("curl", False), ("wget", False), ("wget", True)])
@pytest.mark.core
def test_the_line_starts_the_agent_with_a_token_that_no_process_shows(
    cluster: World, made: dict, device: Device, fetcher: str, busybox: bool
) -> None:
    device.give(fetcher)
    if busybox:
        device.give("sh", "wget", "df", "grep", "mktemp", "sha256sum", "wc", of="busybox")
        device.give("openssl")
    proxy = f"http://127.0.0.1:{free_port()}"
    done = device.paste(made["lines"][fetcher], token="exported", https_proxy=proxy, http_proxy=proxy)
    assert done.returncode == 0, done.stderr
    assert device.started == f"x86_64 join --at-boot --token-file - --cluster 127.0.0.1:{cluster.port}"
    assert (device.notes / "token").read_text() == made["token"] + "\n"
    assert cluster.coordinator is not None
    for text in ((device.notes / "processes").read_text("latin-1"), done.stderr, cluster.coordinator.output):
        assert made["token"][-40:] not in text


@pytest.mark.parametrize(
    ("machine", "said"),
    [
        ("armv7l", ""),
        ("armv8l", ""),
        ("armv6l", "ARMv6"),
        ("riscv64", "riscv64"),
        ("aarch64", "make install PROCESSORS=arm64"),
    ],
)
def test_the_processor_chooses_the_file(made: dict, device: Device, machine: str, said: str) -> None:
    device.give("curl")
    device.machine(machine)
    done = device.paste(made["lines"]["curl"])
    assert (done.returncode, (device.started or "")[:5]) == ((1, "") if said else (0, "armv7"))
    assert said in done.stderr


@pytest.mark.parametrize(
    ("machine", "bits", "chosen"),
    [
        ("aarch64", ("getconf", "32"), "armv7"),
        ("aarch64", ("od", "   1"), "armv7"),
        ("aarch64", ("getconf", "64"), ""),  # this cluster has no agent for arm64
        ("aarch64", ("od", "   2"), ""),
        ("x86_64", ("getconf", "32"), "x86_64"),
    ],
)
def test_a_32_bit_system_on_a_64_bit_kernel_gets_a_32_bit_agent_if_there_is_one(
    made: dict, device: Device, machine: str, bits: tuple[str, str], chosen: str
) -> None:
    device.give("curl")
    device.machine(machine)
    device.fake(bits[0], f"echo '{bits[1]}'")
    device.paste(made["lines"]["curl"])
    assert (device.started or "").partition(" ")[0] == chosen


@pytest.mark.parametrize("allowed", [True, False])
def test_a_user_becomes_root_where_that_is_allowed(made: dict, device: Device, allowed: bool) -> None:
    device.give("curl")
    device.fake("id", "echo 1000")
    device.fake("sudo", f'echo "$@" >>"$NOTES/sudo"; [ "$1" = -n ] && exit {int(not allowed)}; exec "$@"')
    done = device.paste(made["lines"]["curl"], AGENT_EXIT="4")
    asked = (device.notes / "sudo").read_text()
    assert done.returncode == 4
    assert ("join --at-boot" in asked, "without root" in done.stderr) == (allowed, not allowed)
    assert "swarm_join" not in asked


@pytest.mark.parametrize("fetcher", ["curl", "wget"])
def test_a_download_goes_on_where_a_bad_line_cut_it(
    cluster: World, made: dict, device: Device, fetcher: str
) -> None:
    device.give(fetcher)
    device.fake("sleep", ":")
    with between(cluster.port, lambda count, data: data if count < 70_000 else None) as address:
        done = device.paste(made["lines"][fetcher].replace(f"127.0.0.1:{cluster.port}", address))
    assert done.returncode == 0, done.stderr
    assert done.stderr.count("the download stopped") >= 2


@pytest.mark.parametrize("fetcher", ["curl", "wget"])
def test_another_server_gets_no_token_and_runs_nothing(
    cluster: World, made: dict, device: Device, world: World, fetcher: str
) -> None:
    Signer().agent(world.directory / "agents", agent("x86_64"), "0.2.0")
    start(world)
    device.give(fetcher)
    done = device.paste(made["lines"][fetcher].replace(f":{cluster.port}", f":{world.port}"))
    assert (done.returncode, device.started) == (3, None)
    assert ("pinned" if fetcher == "curl" else "install script does not match") in done.stderr


def test_an_altered_download_does_not_run(made: dict, device: Device) -> None:
    curl = shutil.which("curl")
    device.fake(
        "curl", f'case "$*" in *join.sh) exec {curl} "$@";; esac; {curl} "$@" | {shutil.which("tr")} 6 7'
    )
    done = device.paste(made["lines"]["curl"])
    assert (done.returncode, device.started) == (1, None)
    assert "altered" in done.stderr


def test_no_part_of_the_script_does_anything(cluster: World, device: Device) -> None:
    script = fetch(cluster, b"GET /join.sh HTTP/1.1\r\n\r\n").partition(b"\r\n\r\n")[2].decode()
    device.fake("uname", ': >"$NOTES/started"')
    for length in range(0, len(script), 97):
        assert device.paste(script[:length] + "exit 3\n").stdout == ""
    assert device.started is None
    if shutil.which("shellcheck"):
        subprocess.run(["shellcheck", "-"], input=script, text=True, check=True)


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root to mount")
def test_full_and_noexec_and_read_only_places_are_passed_over(made: dict, device: Device) -> None:
    device.give("curl", "mount")
    os.chdir(device.notes)  # the test's own directories may be below what is mounted over
    paths = {"PATH": "bin", "NOTES": ".", "TMPDIR": ""}
    mounts = "".join(
        f"mount -t tmpfs -o {options} none {place} || exit 99\n"
        for place, options in (
            ("/var/tmp", "size=100k"),
            ("/dev/shm", "ro"),
            ("/run", "ro"),
            ("/tmp", "noexec"),
        )
    )
    unshare = (str(shutil.which("unshare")), "--mount")
    try:
        refused = device.paste(mounts + made["lines"]["curl"], *unshare, **paths)
        done = device.paste(mounts + made["lines"]["curl"], *unshare, **paths, HOME="tmp")
    finally:
        os.chdir(Path(__file__).parents[3])
    if refused.returncode == 99 or "unshare" in refused.stderr:
        pytest.skip("cannot mount here")
    assert "/tmp is mounted noexec, /var/tmp is full, /dev/shm cannot be written" in refused.stderr
    assert (refused.returncode, done.returncode) == (1, 0)


def test_a_line_tries_each_address_and_outlives_a_restart(world: World, device: Device) -> None:
    Signer().agent(world.directory / "agents", agent("x86_64"), "0.2.0")
    second = free_port()
    start(world)
    addresses = ("--endpoint", f"127.0.0.1:{free_port()}", "--endpoint", f"127.0.0.1:{second}")
    lines = world.view("cluster", "create-join-token", *addresses)["lines"]
    assert world.coordinator is not None
    world.coordinator.kill()
    start(world, STRATOSWARM_SECOND_PORT=str(second))
    for fetcher, line in lines.items():
        device.give(fetcher)
        assert device.paste(line).returncode == 0
        assert (device.started or "").endswith(f":{second}")


def test_cloud_init_runs_the_line(cluster: World, device: Device) -> None:
    data = yaml.safe_load(cluster.stratoswarm_ok("cluster", "create-join-token", "-o", "cloud-init"))
    device.give("curl")
    assert "packages" not in data
    assert device.paste("sync() { :; }; touch() { :; }\n" + data["runcmd"][-1]).returncode == 0
    assert device.started is not None


def test_a_coordinator_without_whole_agents_prints_no_line(world: World) -> None:
    Signer().agent(world.directory / "agents", b"right", "0.2.0")
    (world.directory / "agents/swarmlet-x86_64").write_bytes(b"wrong")
    start(world)
    shown = world.stratoswarm("cluster", "create-join-token")
    assert "curl" not in shown.stderr
    assert "STRATOSWARM_AGENTS_DIR" in shown.stderr
    assert "SWL-737" in world.stratoswarm("cluster", "create-join-token", "-o", "curl").stderr
    assert [token["state"] for token in world.ask("/v1/tokens")["items"]] == ["revoked", "usable"]
    for _ in range(3):
        assert fetch(world, b"GET /swarmlet-x86_64 HTTP/1.1\r\n\r\n").startswith(b"HTTP/1.1 404")
    assert world.coordinator is not None
    assert world.coordinator.output.count("altered") == 1

    Signer().agent(world.directory / "agents", b"right", "0.2.0")
    line, _ = example("(curl")
    assert shows(world.stratoswarm("cluster", "create-join-token").stderr, line)


def test_a_hundred_devices_behind_one_address_download_at_once(cluster: World, tmp_path: Path) -> None:
    curl = ["curl", "-fsSk", "--noproxy", "*", "--parallel", "--parallel-immediate", "--parallel-max", "100"]
    url = f"https://127.0.0.1:{cluster.port}/swarmlet-x86_64"
    downloads = [word for number in range(100) for word in ("-o", str(number), url)]
    again = ("--retry", "3", "--retry-all-errors")  # as the script does, for a machine that is busy
    subprocess.run([*curl, *again, "--range", "190000-", *downloads], cwd=tmp_path, check=True, timeout=120)
    assert [file.read_bytes() for file in tmp_path.iterdir()] == [agent("x86_64")[190_000:]] * 100


def test_a_source_that_holds_every_place_keeps_out_neither_devices_nor_nodes(
    cluster: World, made: dict, device: Device
) -> None:
    hello = (Path(__file__).parents[3] / "fuzz/corpus/hello/https").read_bytes()
    device.give("curl")
    with ExitStack() as held:
        for _ in range(2 * MOST_CONNECTIONS):
            peer = socket.create_connection(("127.0.0.1", cluster.port), source_address=("127.0.0.9", 0))
            held.enter_context(peer).sendall(hello)
        eventually(lambda: (view := cluster.ask("/v1/cluster")) and view["stats"]["downloads_crowded_out"])
        assert device.paste(made["lines"]["curl"]).returncode == 0
        cluster.device("node", token=cluster.token())
        cluster.wait_state("node", "ready")


def test_an_endless_request_and_broken_tls_get_nothing(cluster: World) -> None:
    assert fetch(cluster, b"GET /" + b"a" * 100_000) == b""
    with dial(f"127.0.0.1:{cluster.port}") as plain, pytest.raises((ssl.SSLError, ConnectionError)):
        tls_client(verify_mode=ssl.CERT_REQUIRED).wrap_socket(plain)
    assert fetch(cluster, b"GET /../token.key HTTP/1.1\r\n\r\n").startswith(b"HTTP/1.1 404")
