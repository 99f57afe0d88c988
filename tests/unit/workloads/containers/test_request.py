"""What an engine is asked for: nothing a workload says gives it more than its due (W1, W4)."""

from __future__ import annotations

import asyncio
import re
from pathlib import Path
from typing import Any

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from swarmlet.model.spec import (
    MOST_PIDS,
    ContainerOptions,
    HealthCheck,
    Isolation,
    Network,
    Port,
    PortProtocol,
    Ulimit,
    dropped_capabilities,
)
from swarmlet.model.workload import Kind, OnPartition, Resources, RestartPolicy, WorkloadSpec
from swarmlet.workloads.containers import features, identity, request
from swarmlet.workloads.containers.end_watcher import _container_of
from swarmlet.workloads.containers.images.user_and_paths import (
    Folder,
    Image,
    Places,
    as_asked,
    unseen,
    with_root,
)
from swarmlet.workloads.containers.stream import EngineStreamError, open_stream, read_output
from swarmlet.workloads.driver_protocol import Job, Node, bad_environment, is_safe_name, variables
from swarmlet.workloads.resources.grants import Grant, HostPath
from tests.unit.workloads.samples import assignment

NODE = Node("c" * 32, "11111111-2222-3333-4444-555555555555", "node-1")
FACTS = features.EngineFeatures(cpus=2, init=True, memory=True, swap=True, cpu=True, pids=True, bridge=True)

#: Every key that a create request may have; anything else is a hole until someone argued for it here.
BODY_KEYS = {
    "Image", "Cmd", "Env", "User", "Labels", "Tty", "OpenStdin", "AttachStdin", "AttachStdout",
    "AttachStderr", "HostConfig", "StopSignal",
}  # fmt: skip
HOST_KEYS = {
    "Privileged", "CapDrop", "SecurityOpt", "ReadonlyRootfs", "Tmpfs", "IpcMode", "NetworkMode",
    "PublishAllPorts", "Init", "OomScoreAdj", "LogConfig", "RestartPolicy", "AutoRemove", "PidsLimit",
    "Memory", "MemorySwap", "NanoCpus", "Sysctls", "CapAdd",
}  # fmt: skip


def body(
    bounds: Resources = Resources(),  # noqa: B008
    user: str = "",
    facts: features.EngineFeatures = FACTS,
    **spec: Any,
) -> Any:
    job = Job(assignment(image="img", **spec), bounds)
    return request.create_body(job, NODE, facts, unseen(user))


words = st.text(max_size=30)
specs = st.fixed_dictionaries(
    {
        "command": st.lists(words, max_size=4).map(tuple),
        "env": st.dictionaries(words, words, max_size=4),
        "title": words,
        "port": st.one_of(st.none(), st.integers(1, 65535)),
        "scratch": st.lists(words, max_size=3).map(tuple),
        "stop_signal": st.one_of(st.none(), words),
    }
)
bounds = st.builds(
    Resources,
    cpu=st.one_of(st.none(), st.floats(0.01, 10**4)),
    memory_mb=st.one_of(st.none(), st.integers(1, 10**9)),
)


@given(spec=specs, bounds=bounds, user=words)
def test_no_spec_reaches_beyond_the_listed_fields(spec: dict[str, Any], bounds: Resources, user: str) -> None:
    made = body(bounds, user, **spec)
    assert set(made) <= BODY_KEYS
    host = made["HostConfig"]
    assert set(host) <= HOST_KEYS
    assert host["Privileged"] is False
    assert host["CapDrop"] == ["ALL"]
    assert host["CapAdd"] == ["NET_BIND_SERVICE"]
    assert host["ReadonlyRootfs"] is False
    assert host["NetworkMode"] in {"bridge", "none"}
    assert made["Labels"][identity.LABEL_NODE] == NODE.node_uid
    assert re.fullmatch(r"(root|[+-]?0+)?", made["User"].partition(":")[0]) is None
    assert re.fullmatch(r"swarmlet-[a-zA-Z0-9_.-]+", identity.name_of(assignment(image="img", **spec), NODE))


def test_strict_isolation_adds_no_capability_and_runs_nothing_from_memory() -> None:
    host = body(isolation=Isolation.STRICT)["HostConfig"]
    assert "CapAdd" not in host
    assert host["ReadonlyRootfs"] is True
    assert all("noexec" in options.split(",") for options in host["Tmpfs"].values())


def test_a_container_writes_to_its_own_disk_unless_its_workload_says_read_only() -> None:
    places = Places("5:5", "5:5", ("/run/lock", "/var/log/web"), ("/run", "/run/lock"))
    for read_only, memory in (
        (False, {"/run", "/run/lock"}),
        (True, {"/run", "/run/lock", "/tmp", "/var/log/web"}),
    ):
        spec = assignment(image="img", container=ContainerOptions(read_only=read_only), scratch=("/x",))
        host = request.create_body(Job(spec, Resources()), NODE, FACTS, places)["HostConfig"]
        assert host["ReadonlyRootfs"] is read_only
        assert set(host["Tmpfs"]) == memory | {"/x"}


def test_a_volume_keeps_its_owner_where_the_image_would_give_the_directory_away() -> None:
    places = Places(given=(Folder("/data", 0o755), Folder("/data/deep", 0o755), Folder("/database", 0o755)))
    grant = Grant(places=(HostPath("volume", "/data/", writable=True),))
    spec = assignment(image="img").spec
    assert request.own_folders(spec, places, grant) == (Folder("/database", 0o755),)
    closed = assignment(image="img", container=ContainerOptions(read_only=True)).spec
    assert request.own_folders(closed, places, grant) == ()


@pytest.mark.parametrize(("target", "left"), [("/var/run", []), ("/var/run/db", ["/run"]), ("/run", [])])
def test_a_folder_of_the_node_keeps_its_owner_also_behind_the_link_to_run(
    target: str, left: list[str]
) -> None:
    places = Places(given=(Folder("/run", 0o1777), Folder("/run/db", 0o755)))
    grant = Grant(places=(HostPath("/srv/sockets", target, writable=True),))
    assert [one.path for one in request.own_folders(assignment(image="img").spec, places, grant)] == left


@pytest.mark.parametrize(
    ("spec", "allowed", "held", "user", "lacks"),
    [
        ({}, True, False, "0", False),
        ({}, False, False, "65534:65534", True),
        ({}, True, True, "65534:65534", False),
        ({"isolation": Isolation.STRICT}, True, False, "65534:65534", False),
        ({"user": "root"}, True, True, "0", False),
        ({"user": "0:5"}, True, False, "0:5", False),
    ],
)
def test_a_container_begins_as_root_where_it_has_to_and_may(
    spec: dict[str, Any], allowed: bool, held: bool, user: str, lacks: bool
) -> None:
    work = assignment(image="img", **spec)
    image = as_asked(Image("", "SIGTERM"), work.spec)
    places = with_root(work.spec, image, unseen(image.user), allowed=allowed, held=held)
    made = request.create_body(Job(work, Resources()), NODE, FACTS, places)
    assert made["User"] == user
    assert made["Labels"].get(identity.LABEL_LACKS) == ("root" if lacks else None)
    granted = made["HostConfig"].get("CapAdd", [])
    assert (len(granted) == 9) is places.is_root is (user[0] == "0")
    assert not {"SYS_ADMIN", "NET_RAW", "MKNOD", "SETPCAP", "DAC_READ_SEARCH"} & {*granted}
    assert made["HostConfig"]["SecurityOpt"] == ["no-new-privileges:true"]
    assert ("/run" in made["HostConfig"]["Tmpfs"]) is not places.is_root


def test_an_image_with_a_user_or_a_volume_of_somebody_needs_no_root() -> None:
    work = assignment(image="img").spec
    for places in (Places("5", "5:5"), Places("999:999", "999:999")):
        assert with_root(work, Image("", "SIGTERM"), places, allowed=True, held=False) == places


def test_an_engine_that_maps_users_gives_containers_another_root() -> None:
    for info in ({"Rootless": True}, {"SecurityOptions": ["name=seccomp,profile=default", "name=userns"]}):
        assert features.read_facts(info).maps_root
    assert not features.read_facts({"SecurityOptions": ["name=seccomp,profile=userns"]}).maps_root


def test_a_container_gets_as_much_of_the_network_as_it_asks_for() -> None:
    def host(podman: bool = False, **spec: Any) -> dict[str, Any]:
        return body(facts=FACTS._replace(podman=podman), **spec)["HostConfig"]

    assert host(network=Network.HOST)["NetworkMode"] == "host"
    # An engine refuses settings of a network that is not the container's own.
    assert "Sysctls" not in host(podman=True, network=Network.HOST)
    options = ContainerOptions(net_admin=True, sysctls={"net.ipv4.ip_forward": "1"})
    made = host(podman=True, container=options)
    assert made["CapAdd"] == ["NET_BIND_SERVICE", "NET_ADMIN", "NET_RAW"]
    assert made["Sysctls"].keys() == {
        "net.ipv4.ip_forward",
        "net.ipv4.ping_group_range",
        "net.ipv4.ip_unprivileged_port_start",
    }


def test_a_container_does_without_the_capabilities_that_it_drops() -> None:
    def added(*dropped: str) -> list[str]:
        return body(container=ContainerOptions(net_admin=True, cap_drop=dropped))["HostConfig"]["CapAdd"]

    assert (added("NET_RAW"), added("ALL")) == (["NET_BIND_SERVICE", "NET_ADMIN"], [])
    assert added(*dropped_capabilities(["all"], ["CAP_NET_RAW"])) == ["NET_RAW"]


@pytest.mark.parametrize(("soft", "hard", "begins"), [(1, 2, 1), (3, 2, 2), (-1, 2, 2), (3, -1, 3)])
def test_a_soft_limit_is_never_above_its_hard_one(soft: int, hard: int, begins: int) -> None:
    options = ContainerOptions(ulimits={Ulimit.CORE: hard}, soft_ulimits={Ulimit.CORE: soft})
    assert body(container=options)["HostConfig"]["Ulimits"] == [
        {"Name": "core", "Soft": begins, "Hard": hard}
    ]


def test_processes_have_limits_where_the_engine_can_set_them() -> None:
    options = ContainerOptions(ulimits={Ulimit.NOFILE: 262144})
    made = body(container=options)["HostConfig"]
    assert made["Ulimits"] == [{"Name": "nofile", "Soft": 262144, "Hard": 262144}]
    assert "Ulimits" not in body(facts=FACTS._replace(maps_root=True), container=options)["HostConfig"]


def test_limits_are_asked_for_as_the_engine_can() -> None:
    host = body(Resources(cpu=1.5, memory_mb=64))["HostConfig"]
    assert (host["Memory"], host["MemorySwap"], host["NanoCpus"]) == (64_000_000, 64_000_000, 1_500_000_000)
    assert body(Resources(cpu=64))["HostConfig"]["NanoCpus"] == 2_000_000_000
    weak = FACTS._replace(memory=False, swap=False, cpu=False, pids=False, init=False, bridge=False)
    host = body(Resources(cpu=1.5, memory_mb=64), facts=weak)["HostConfig"]
    assert not {"Memory", "MemorySwap", "NanoCpus", "PidsLimit"} & set(host)
    assert host["NetworkMode"] == "none"
    assert features.note(Resources(cpu=1, memory_mb=1), weak).startswith("the memory and CPU limit")
    assert features.note(Resources(), weak) == ""
    assert features.note(Resources(cpu=1, memory_mb=1), FACTS) == ""


def test_no_program_meets_the_limit_of_processes_and_no_fork_bomb_takes_all_of_a_small_device() -> None:
    def pids(memory_gb: float = 0, **spec: Any) -> int:
        known = features.read_facts({"PidsLimit": True, "MemTotal": int(memory_gb * 2**30)})
        return int(body(facts=known, **spec)["HostConfig"]["PidsLimit"])

    assert (pids(), pids(16), pids(isolation=Isolation.STRICT)) == (4096, 4096, 256)
    assert pids(container=ContainerOptions(pids=100)) == 100
    for memory_gb, most in ((0.5, 1024), (1, 2048), (4, 8192), (64, 8192)):
        assert pids(memory_gb) == min(most, 4096)
        assert pids(memory_gb, container=ContainerOptions(pids=MOST_PIDS)) == most


def test_a_workload_cannot_forge_who_it_is() -> None:
    env = body(env={"SWARM_EPOCH": "99", "A": "1"}, epoch=3)["Env"]
    assert "SWARM_EPOCH=3" in env
    assert "SWARM_EPOCH=99" not in env
    assert variables(assignment(), NODE)["SWARM_NODE_NAME"] == "node-1"


def test_what_is_offered_gives_way_to_a_workloads_own() -> None:
    own = body(env={"SWARM_COUNT": "own"}, port=80, replica=4, replicas=7)["Env"]
    assert {"SWARM_INDEX=4", "SWARM_COUNT=own", "SWARM_PORT=80"} <= set(own)
    assert len({one.partition("=")[0] for one in own}) == len(own)
    assert not [one for one in body()["Env"] if one.startswith("SWARM_PORT")]


def test_scratch_is_in_memory_beside_what_everybody_has_and_each_place_is_there_once() -> None:
    made = body(scratch=("/var/cache/web/", "//tmp"), stop_signal="QUIT")
    assert made["StopSignal"] == "QUIT"
    assert sorted(made["HostConfig"]["Tmpfs"]) == ["/run", "/tmp", "/var/cache/web"]
    assert sorted(body()["HostConfig"]["Tmpfs"]) == ["/run"]
    assert "StopSignal" not in body()


def test_scratch_gets_a_larger_size_and_the_other_places_keep_theirs() -> None:
    made = body(scratch=("/cache",), container=ContainerOptions(scratch_mb=500))["HostConfig"]["Tmpfs"]
    assert ("size=500000000" in made["/cache"], f"size={request.RUN_BYTES}" in made["/run"]) == (True, True)


def test_the_user_and_the_signal_that_are_asked_for_replace_those_of_the_image() -> None:
    image = Image("root", "SIGTERM")
    asked = as_asked(image, assignment(image="img", user="1000:5", stop_signal="INT").spec)
    assert (asked.user, asked.stop_signal) == ("1000:5", "INT")
    assert as_asked(image, assignment(image="img").spec) == image


@pytest.mark.parametrize(
    ("inspected", "address"),
    [
        ({"HostConfig": {"NetworkMode": "host"}, "NetworkSettings": {"IPAddress": ""}}, "127.0.0.1"),
        ({"NetworkSettings": {"IPAddress": "172.17.0.2"}}, "172.17.0.2"),
        ({"NetworkSettings": {"Networks": {"podman": {"IPAddress": "10.88.0.3"}}}}, "10.88.0.3"),
        ({"NetworkSettings": {"IPAddress": "", "Networks": {"none": {"IPAddress": ""}}}}, None),
        ({}, None),
    ],
)
def test_a_container_is_reached_at_its_own_address(inspected: dict[str, Any], address: str | None) -> None:
    assert request.read_address(inspected) == address


def test_health_is_asked_at_a_port_only_where_containers_can_be_reached() -> None:
    networks = {"Plugins": {"Network": ["bridge"]}}
    for info, reached in (
        (networks, True),
        ({**networks, "Rootless": False, "SecurityOptions": ["name=seccomp,profile=default"]}, True),
        ({**networks, "Rootless": True}, False),
        ({**networks, "SecurityOptions": ["name=seccomp", "name=rootless"]}, False),
        ({}, False),
    ):
        facts = features.read_facts(info)
        for check, fits in (
            (HealthCheck(tcp=True), reached), (HealthCheck(command=("true",)), True), (None, True),
            (HealthCheck(http="/"), bool(info)),
        ):  # fmt: skip
            spec = assignment(image="img", port=80, health=check).spec
            assert (features.out_of_reach(spec, facts) is None) is fits


def test_only_an_engine_whose_containers_are_not_reached_forwards_their_ports_and_only_from_loopback() -> (
    None
):
    def opened(facts: features.EngineFeatures, **more: Any) -> Any:
        check, ports = HealthCheck(http="/", port=81), (Port(82, host=8082),)
        published = (Port(53, protocol=PortProtocol.UDP), Port(80), Port(82))
        plain = assignment(image="img", port=80, health=check, ports=ports, **more)
        job = Job(msgspec.structs.replace(plain, published=published), Resources())
        return request.create_body(job, NODE, facts, unseen(""))["HostConfig"]["PortBindings"]

    asked, rootless = {"82/tcp": [{"HostPort": "8082"}]}, FACTS._replace(reached=False)
    free = [{"HostIp": "127.0.0.1", "HostPort": ""}]
    assert opened(rootless) == asked | {"53/udp": free, "80/tcp": free, "81/tcp": free}
    assert opened(FACTS) == opened(rootless, network=Network.HOST) == asked


def test_specs_are_told_apart_and_order_does_not_matter() -> None:
    one = assignment(image="img", env={"A": "1", "B": "2"}).spec
    same = assignment(image="img", env={"B": "2", "A": "1"}).spec
    other = assignment(image="img", env={"A": "1", "B": "3"}).spec
    assert identity.spec_hash(one) == identity.spec_hash(same) != identity.spec_hash(other)


def test_only_the_very_same_assignment_is_adopted() -> None:
    own = assignment("w.0.2", 2, image="img")
    found = identity.Found("id", "w.0.2", "2", identity.spec_hash(own.spec), "running")
    assert identity.matches(found, own)
    assert identity.matches(found._replace(state="exited"), own)
    assert identity.matches(found._replace(state="stopped"), own)
    assert not identity.runs(found._replace(state="stopped"), own)
    for change in ({"epoch": "1"}, {"spec_hash": "x"}, {"state": "created"}, {"assignment_id": "w.0.1"}):
        assert not identity.matches(found._replace(**change), own)


def test_facts_are_read_from_what_an_engine_says_and_absence_is_no() -> None:
    said = {"NCPU": 4, "InitBinary": "tini", "MemoryLimit": False, "Plugins": {"Network": ["bridge", "host"]}}
    facts = features.read_facts({**said, "Architecture": "aarch64"})
    assert facts == features.EngineFeatures(
        cpus=4,
        init=True,
        memory=False,
        swap=False,
        cpu=True,
        pids=False,
        bridge=True,
        processor="arm64",
        kernel="arm64",
    )
    assert features.read_facts({}).bridge is False
    assert features.read_facts({}).init is False


def test_podman_is_asked_for_an_init_though_it_names_none() -> None:
    assert features.read_facts({"InitBinary": ""}, podman=True).init is True


def test_limits_that_a_rootless_podman_would_ignore_are_told_as_not_enforced() -> None:
    said = {"MemoryLimit": True, "CpuCfsQuota": True, "PidsLimit": True, "Rootless": True}
    old, new = ({**said, "CgroupVersion": version} for version in ("1", "2"))
    bounds = Resources(cpu=1, memory_mb=64)
    assert features.note(bounds, features.read_facts(old, podman=True)).startswith("the memory and CPU limit")
    assert features.note(bounds, features.read_facts(new, podman=True)) == ""


@pytest.mark.parametrize(
    ("refusal", "left"),
    [
        ('exec: "docker-init": executable file not found in $PATH', {"init"}),
        ("container-init binary not found on the host: stat /usr/libexec/podman/catatonit", {"init"}),
        ("500 openat etc/localtime: path escapes from parent", {"follows_links"}),
        ("500 mkdirat var/run: file exists", {"follows_links"}),
        ("crun: the requested cgroup controller `cpu` is not available: OCI runtime error", {"cpu"}),
        ("crun: the requested cgroup controller `pids` is not available: OCI runtime error", {"pids"}),
        (
            "runc: openat2 /sys/fs/cgroup/user.slice/x/memory.max: no such file or directory",
            {"memory", "swap"},
        ),
    ],
)
def test_what_an_engine_turns_out_to_lack_is_asked_for_no_more(refusal: str, left: set[str]) -> None:
    less = features.without(FACTS, refusal)
    assert less is not None
    names = ("init", "memory", "swap", "cpu", "pids", "follows_links")
    assert {name for name in names if not getattr(less, name)} == left
    assert features.without(less, refusal) is None
    assert features.without(FACTS, "Conflict. The container name is already in use") is None


@pytest.mark.parametrize("user", ["", "1234:77", "nginx"])
def test_podman_is_asked_for_scratch_space_in_its_own_words(user: str) -> None:
    """It refuses whatever it does not know, and ``uid=`` is among that; ``U`` gives the mount to the user."""
    podman = FACTS._replace(podman=True)
    for options in body(user=user, facts=podman)["HostConfig"]["Tmpfs"].values():
        known = r"rw|exec|nosuid|nodev|mode=1777|size=\d+|U"
        assert all(re.fullmatch(known, option) for option in options.split(","))
        assert options.endswith(",U")
    assert "uid=65534,gid=65534" in body()["HostConfig"]["Tmpfs"]["/run"]


def test_no_limit_is_smaller_than_a_kernel_takes() -> None:
    assert body(Resources(cpu=0.005))["HostConfig"]["NanoCpus"] == 10_000_000


@pytest.mark.parametrize("name", ["w.0.1", "8a5e.0.12", "A_b-c.9"])
def test_names_for_directories_and_labels(name: str) -> None:
    assert is_safe_name(name)


@pytest.mark.parametrize("name", ["", ".", "..", "a/b", "../a", "a..b", "-a", "a\n", "a" * 129, "ä"])
def test_names_that_are_none(name: str) -> None:
    assert not is_safe_name(name)


def test_an_environment_that_is_none_is_refused() -> None:
    assert bad_environment({"A": "1"}) is None
    for env in ({"": "x"}, {"A=B": "x"}, {"A\0": "x"}, {"A": "\0"}):
        assert bad_environment(env)


@given(st.binary(max_size=200) | st.binary(max_size=8).map(b'{"Actor": "%b"}'.__mod__))
def test_no_line_of_events_breaks_the_watcher(line: bytes) -> None:
    assert isinstance(_container_of(line), str)
    assert _container_of(b'{"Actor": {"ID": "abc"}}') == "abc"


# ---- streams, against an engine of our own making


async def served(path: Path, answer: bytes, *, hang: bool = False) -> asyncio.Server:
    async def speak(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            await reader.readuntil(b"\r\n\r\n")
            writer.write(answer)
            if hang:
                await reader.read()
        finally:
            writer.close()

    return await asyncio.start_unix_server(speak, str(path))


async def outputs(path: Path, answer: bytes) -> list[tuple[int, bytes]]:
    async with await served(path, answer), open_stream(str(path), "/logs") as reader:
        return [part async for part in read_output(reader)]


OK = b"HTTP/1.0 200 OK\r\nContent-Type: x\r\n\r\n"


def test_output_frames_are_taken_apart(tmp_path: Path) -> None:
    frames = b"\x01\0\0\0\0\0\0\x03abc" + b"\x02\0\0\0\0\0\0\x02de" + b"\x01\0\0\0\0\0\0\0"
    assert asyncio.run(outputs(tmp_path / "s", OK + frames)) == [(1, b"abc"), (2, b"de")]


@pytest.mark.parametrize("cut", range(1, 12))
def test_output_that_breaks_off_ends_quietly(tmp_path: Path, cut: int) -> None:
    frames = b"\x01\0\0\0\0\0\0\x03abc"
    found = asyncio.run(outputs(tmp_path / "s", OK + frames[:cut]))
    assert b"".join(data for _, data in found) == frames[8:cut]


def test_a_frame_that_claims_four_gigabytes_costs_nothing(tmp_path: Path) -> None:
    found = asyncio.run(outputs(tmp_path / "s", OK + b"\x01\0\0\0\xff\xff\xff\xff" + b"x" * 100_000))
    assert sum(len(data) for _, data in found) == 100_000
    assert max(len(data) for _, data in found) <= 32 * 1024


@pytest.mark.parametrize(
    ("answer", "said"),
    [
        (b'HTTP/1.0 404 Not Found\r\n\r\n{"message":"no such container"}', "404 .*no such container"),
        (b"hello\r\n\r\n", "not from a container engine"),
        (b"HTTP/1.0 2000 OK\r\n\r\n", "not from a container engine"),
        (b"HTTP/1.0 500 Oops\r\n\r\n", "500 the engine gave no reason"),
        (b"", "the engine closed the connection"),
        (b"x" * 600_000, "."),
    ],
)
def test_an_answer_that_is_no_stream_says_what_it_was(tmp_path: Path, answer: bytes, said: str) -> None:
    with pytest.raises(EngineStreamError, match=said):
        asyncio.run(outputs(tmp_path / "s", answer))


def test_no_engine_is_an_error_at_once(tmp_path: Path) -> None:
    async def scene() -> None:
        async with open_stream(str(tmp_path / "none"), "/events"):
            pass

    with pytest.raises(EngineStreamError):
        asyncio.run(scene())


def test_a_silent_engine_is_given_up(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("swarmlet.workloads.containers.stream.HEAD_S", 0.05)

    async def scene() -> None:
        async with (
            await served(tmp_path / "s", b"HTTP/1.0 200", hang=True),
            open_stream(str(tmp_path / "s"), "/"),
        ):
            pass

    with pytest.raises(EngineStreamError, match="the engine did not respond in time"):
        asyncio.run(scene())


# ---- what an upgrade adopts

SPECS = {
    "002b17986e5a9bccb79d8402423e0fbe": WorkloadSpec(name="web", kind=Kind.CONTAINER, image="nginx:1"),
    "e14a966c2a6e00884148dc36bccd911c": WorkloadSpec(
        name="db",
        kind=Kind.CONTAINER,
        command=("run", "--fast"),
        image="store:5",
        env={"B": "2", "A": "ä"},
        replicas=3,
        resources=Resources(0.5, 128),
        restart=RestartPolicy.ALWAYS,
        on_partition=OnPartition.STOP,
        node_type="raspberry_pi",
        constraints=("room==attic",),
        stop_grace_s=2.5,
    ),
    "0c4c6b91ea6e67b8b9e750a9485371e3": WorkloadSpec(
        name="", kind=Kind.PROCESS, command=("/bin/true",), resources=Resources(memory_mb=1)
    ),
}


class LaterResources(Resources, frozen=True):
    """Resources of a later release."""

    quanta: int = 0


class LaterSpec(WorkloadSpec, frozen=True):
    """A specification of a later release."""

    orbits: tuple[int, ...] = ()
    moons: dict[str, str] = msgspec.field(default_factory=dict)


def later(spec: WorkloadSpec, quanta: int = 0, **fields: Any) -> LaterSpec:
    known = {name: getattr(spec, name) for name in WorkloadSpec.__struct_fields__}
    limits = {name: getattr(spec.resources, name) for name in Resources.__struct_fields__}
    return LaterSpec(**{**known, "resources": LaterResources(**limits, quanta=quanta), **fields})


def test_a_container_of_a_compose_file_is_known_after_an_update() -> None:
    """All of them say whether they have an init, and the fields beside that grow with releases."""
    options = ContainerOptions(init=False)
    spec = WorkloadSpec(name="web", kind=Kind.CONTAINER, image="nginx:1", container=options)
    assert identity.spec_hash(spec) == "694c644fb683b928610cc07d28a77dfc"


@pytest.mark.parametrize("known", SPECS)
def test_a_container_of_the_first_release_is_known_by_every_later_one(known: str) -> None:
    """The hash is on running containers, and one that differs starts them anew."""
    spec = SPECS[known]
    assert identity.spec_hash(spec) == known
    assert identity.spec_hash(later(spec)) == known, "one more field at its default changes nothing"
    assert (
        len({known, *(identity.spec_hash(one) for one in (later(spec, 1), later(spec, orbits=(80,))))}) == 3
    )


def test_only_what_may_not_outlive_the_lease_says_so_to_the_guard() -> None:
    keep, stop = (assignment(image="img", on_partition=one) for one in (OnPartition.KEEP, OnPartition.STOP))
    assert identity.LABEL_ON_PARTITION not in identity.labels(keep, NODE)
    assert identity.labels(stop, NODE)[identity.LABEL_ON_PARTITION] == "stop"


def test_a_container_that_the_guard_does_not_know_is_not_taken_for_a_start() -> None:
    """Agents of the first release gave it no label for that."""
    stop = assignment(image="img", on_partition=OnPartition.STOP)
    own = identity.labels(stop, NODE)
    listed = {"Id": "c", "State": "running", "Labels": own}
    assert identity.may_stay(identity.read_found(listed), stop)
    first = {name: value for name, value in own.items() if name != identity.LABEL_ON_PARTITION}
    assert not identity.may_stay(identity.read_found({**listed, "Labels": first}), stop)


def test_the_input_of_a_container_is_open_only_if_its_workload_asks() -> None:
    assert body()["OpenStdin"] is False
    assert body(container=ContainerOptions(stdin=True))["OpenStdin"] is True
