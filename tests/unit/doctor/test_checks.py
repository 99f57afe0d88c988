"""The doctor's judgement, a case for each finding."""

from __future__ import annotations

import pytest

from swarmlet.agent.connection.connection_test import ReachView
from swarmlet.agent.host.mounts import Fleeting
from swarmlet.doctor import checks, facts
from swarmlet.doctor.checks import FAILED, OK, UNKNOWN, WARNING
from swarmlet.hardware.engine import EngineView, Lack
from swarmlet.model.devices import File, Found
from swarmlet.model.folders import FoundFolder, ListedFolder
from swarmlet.model.profile import Enforcement
from swarmlet.system.privilege import lacking_in_unit

FULL = Enforcement("cgroup-v2", "cgroup-v2", "cgroup-v2", "landlock", "seccomp", "user")
GOOD = facts.Facts(
    settings=facts.Settings(),
    disk=facts.Disk("/data", free_bytes=10**10, total_bytes=2 * 10**10),
    membership=facts.Membership("garden-01"),
    ports=(facts.Port("SWARM_API_PORT", 8080, chosen=False),),
    network=facts.Network(
        (
            ReachView(
                "c:7946", "10.0.0.1:7946", reached=True, rtt_ms=3.0, trusted=True, cluster="home", skew_s=0.2
            ),
        ),
        "eth0",
        1500,
    ),
    device=facts.Device(
        kind="raspberry_pi_4",
        memory_controller="v2",
        enforcement=FULL,
        low_voltage=False,
        degrees=45.0,
        most_degrees=85.0,
    ),
    engine=EngineView("docker 27.3.1 (api 1.47)", "/var/run/docker.sock", ""),
    user=facts.User(0, 1_790_000_000_000),
)


def test_a_python_that_is_closed_to_workloads_is_a_warning() -> None:
    (found,) = checks.python(_device(python_closed="/root"))
    assert found.state == WARNING
    assert "not all users can access /root" in found.found
    assert "a Python that every user can read" in found.fix
    assert not list(checks.python(GOOD))


def _seen(**fields: object) -> facts.Facts:
    view = ReachView("c:7946", "10.0.0.1:7946", **{"reached": True, **fields})  # type: ignore[arg-type]
    return GOOD._replace(network=GOOD.network._replace(reached=(view,)))


def _device(**fields: object) -> facts.Facts:
    return GOOD._replace(device=GOOD.device._replace(**fields))  # type: ignore[arg-type]


def _disk(**fields: object) -> facts.Facts:
    return GOOD._replace(disk=GOOD.disk._replace(**fields))  # type: ignore[arg-type]


def _engine(lack: Lack, reason: str) -> facts.Facts:
    return GOOD._replace(engine=EngineView(None, None, reason, lack))


def _port(**fields: object) -> facts.Facts:
    return GOOD._replace(ports=(GOOD.ports[0]._replace(**fields),))  # type: ignore[arg-type]


def test_a_device_that_is_well_has_no_finding_but_ok() -> None:
    report = checks.examine(GOOD)
    assert report.state == OK
    assert [one for one in report.findings if one.state != OK or one.fix] == []
    assert [one.check for one in report.findings] == [
        "settings", "data directory", "free space", "identity", "port 8080", "connection", "trust", "clock",
        "packet size", "container engine", "memory limits", "isolation", "power", "temperature",
    ]  # fmt: skip


def test_a_container_that_was_given_every_device_is_told_which_would_do() -> None:
    def told(**fields: object) -> str:
        found = checks.examine(_device(container=True, sees_all=True, **fields)).findings
        return next(one.fix for one in found if one.check == "device access")

    there = ("/dev/i2c-1", "/dev/ttyACM0")
    assert told(there=there).endswith("--device /dev/i2c-1 --device /dev/ttyACM0 -e SWARM_DEVICES=i2c,serial")
    lent = (("x", Found((File("/dev/x", 0o666, 0, ours=True),))),)
    assert told(there=there, lent=lent).endswith("add  --device /dev/x")
    assert told().endswith("--device /dev/i2c-1 -e SWARM_DEVICES=i2c")


CASES = {
    "a bad setting": (GOOD._replace(settings=facts.Settings(("SWARM_API_PORT=x",))), "settings", FAILED, "x"),
    "a strange setting": (
        GOOD._replace(settings=facts.Settings((), ("X is set",))),
        "settings",
        WARNING,
        "X",
    ),
    "no room to write": (
        _disk(trouble=("it is read-only", "mount it")),
        "data directory",
        FAILED,
        "read-only",
    ),
    "a layer of the container": (
        _disk(fleeting=Fleeting("it goes with the container", "-v /a:/b")),
        "data directory",
        WARNING,
        "goes with",
    ),
    "a full disk": (_disk(free_bytes=9_000_000), "free space", FAILED, "0.0 of 20.0 GB"),
    "a nearly full disk": (_disk(free_bytes=150_000_000), "free space", WARNING, "0.1 of"),
    "a small disk with room": (
        _disk(free_bytes=60_000_000, total_bytes=500_000_000),
        "free space",
        OK,
        "0.1",
    ),
    "a damaged identity": (
        GOOD._replace(membership=facts.Membership(None, ("both slots are damaged", "join"))),
        "identity",
        FAILED,
        "both slots",
    ),
    "no identity": (GOOD._replace(membership=facts.Membership()), "identity", OK, "not joined"),
    "the default port taken": (_port(holder=" by nginx (process 7)"), "port 8080", WARNING, "by nginx"),
    "a chosen port taken": (
        _port(holder=" by nginx (process 7)", chosen=True),
        "port 8080",
        FAILED,
        "by nginx",
    ),
    "our own port": (_port(ours=True), "port 8080", OK, "agent"),
    "no address": (GOOD._replace(network=facts.Network()), "cluster", UNKNOWN, "no cluster address"),
    "an unknown name": (
        _seen(reached=False, code="SWL-204", problem="no address"),
        "name",
        FAILED,
        "no address",
    ),
    "silence": (
        _seen(reached=False, code="SWL-200", problem="it did not answer"),
        "connection",
        FAILED,
        "not answer",
    ),
    "another cluster": (
        _seen(trusted=False, code="SWL-202", problem="another key"),
        "trust",
        FAILED,
        "another",
    ),
    "cannot verify the cluster without a token": (
        _seen(trusted=None, key="SHA256:ab"),
        "trust",
        UNKNOWN,
        "SHA256:ab",
    ),
    "a clock that is ahead": (_seen(trusted=True, skew_s=90.0), "clock", WARNING, "90.0 s ahead"),
    "a clock that is behind": (_seen(trusted=True, skew_s=-6.0), "clock", WARNING, "6.0 s behind"),
    "a device to use": (
        _device(lent=(("i2c", Found((File("/dev/i2c-1", 0o660, 44, ours=True),))),)),
        "device i2c",
        OK,
        "/dev/i2c-1",
    ),
    "a device that is missing": (
        _device(lent=(("i2c", Found((), "there is no /dev/i2c-*", "plug it in")),)),
        "device i2c",
        WARNING,
        "there is no",
    ),
    "a folder to use": (
        _device(folders=((ListedFolder("films", "/srv/films"), FoundFolder()),)),
        "folder films",
        OK,
        "/srv/films",
    ),
    "a folder that only the engine sees": (
        _device(folders=((ListedFolder("films", "/srv/films"), FoundFolder(unseen=True)),)),
        "folder films",
        OK,
        "the container engine uses this path",
    ),
    "a folder that SELinux keeps from containers": (
        _device(folders=((ListedFolder("films", "/srv/films"), FoundFolder(label="u:r:var_t:s0")),)),
        "folder films",
        "warning",
        "SELinux blocks containers from accessing /srv/films",
    ),
    "an engine of 32 bits on a kernel of 64": (
        GOOD._replace(engine=GOOD.engine._replace(architecture="armv7"), machine="aarch64"),
        "container images",
        "warning",
        "cannot run images for linux/arm64",
    ),
    "a folder that is missing": (
        _device(
            folders=((ListedFolder("films", "/srv/films"), FoundFolder("there is no folder", "make it")),)
        ),
        "folder films",
        WARNING,
        "there is no folder",
    ),
    "more devices than are needed": (
        _device(container=True, sees_all=True, there=("/dev/i2c-1", "/dev/ttyACM0")),
        "device access",
        WARNING,
        "all of /dev",
    ),
    "a clock at 1970": (
        GOOD._replace(network=facts.Network(), user=facts.User(0, 5_000)),
        "clock",
        WARNING,
        "never set",
    ),
    "small packets": (
        GOOD._replace(network=GOOD.network._replace(mtu=1200)),
        "packet size",
        WARNING,
        "1200 bytes on eth0",
    ),
    "no engine": (
        _engine(Lack.ABSENT, "no container engine socket found; tried: /a"),
        "container engine",
        OK,
        "only process workloads",
    ),
    "an engine that may not be used": (
        _engine(Lack.FORBIDDEN, "this user has no permission to use /a; add"),
        "container engine",
        WARNING,
        "has no permission to use",
    ),
    "an engine that the doctor may use and the agent may not": (
        _device(engine_fault=lacking_in_unit(994, "/run/docker.sock")),
        "container engine",
        WARNING,
        "user 994 has no permission to use /run/docker.sock",
    ),
    "an old engine": (
        _engine(Lack.OLD, "docker 1.11 (api 1.23) at /a is too old: API 1.30 or newer is needed"),
        "container engine",
        WARNING,
        "API 1.30 or newer",
    ),
    "Docker Desktop": (
        _device(container=True)._replace(network=GOOD.network._replace(desktop=True)),
        "host network",
        WARNING,
        "virtual machine",
    ),
    "no memory cgroup": (
        _device(memory_controller="off"),
        "memory limits",
        WARNING,
        "the kernel cannot limit",
    ),
    "an old kernel": (_device(enforcement=Enforcement()), "isolation", WARNING, "files, syscalls"),
    "a masked device tree": (_device(tree_masked=True), "device tree", WARNING, "hides the device tree"),
    "the supply voltage": (_device(low_voltage=True), "power", WARNING, "voltage is too low"),
    "nearly too hot": (_device(degrees=81.0), "temperature", WARNING, "81 C, throttles at 85 C"),
}


@pytest.mark.parametrize("name", CASES)
def test_a_finding_says_what_was_found_and_what_mends_it(name: str) -> None:
    seen, check, state, words = CASES[name]
    found = [one for one in checks.examine(seen).findings if one.check == check]
    assert [one.state for one in found] == [state]
    assert words in found[0].found
    assert bool(found[0].fix) == (state != OK)


def test_a_name_in_local_is_told_apart() -> None:
    seen = GOOD._replace(
        network=facts.Network(
            (
                ReachView(
                    "pi.local:7946", "pi.local:7946", reached=False, code="SWL-204", problem="no address"
                ),
            )
        )
    )
    [found] = [one for one in checks.examine(seen).findings if one.check == "name"]
    assert "mDNS found no device" in found.fix


def test_the_remedy_for_the_memory_cgroup_names_the_file_of_a_raspberry_pi() -> None:
    for kind, named in (("raspberry_pi_4", True), ("laptop", False)):
        seen = _device(kind=kind, memory_controller="off")
        [found] = [one for one in checks.examine(seen).findings if one.check == "memory limits"]
        assert ("/boot/firmware/cmdline.txt" in found.fix) == named


@pytest.mark.parametrize(
    ("seen", "check", "found", "fix"),
    [
        (_device(own_memory=True), "secrets", "container workloads get no secrets", "-v /dev/shm:/dev/shm"),
        (
            _device(low_voltage=True),
            "power",
            "every 10 min one service is moved to another node",
            "power supply",
        ),
        (
            _device(kind="raspberry_pi_4", memory_controller="off", kernel_words="/boot/cmdline.txt"),
            "memory limits",
            "the memory cgroup is off",
            "sudo sed -i '1 s/$/ cgroup_enable=memory cgroup_memory=1/' /boot/cmdline.txt && sudo reboot",
        ),
        (
            GOOD._replace(network=GOOD.network._replace(metered="wwan0 is a mobile connection")),
            "connection",
            "metered, because wwan0 is a mobile connection: other nodes are preferred for new workloads",
            "",
        ),
    ],
)
def test_it_says_what_the_cluster_does_and_the_one_thing_that_helps(
    seen: facts.Facts, check: str, found: str, fix: str
) -> None:
    told = [one for one in checks.examine(seen).findings if one.check == check]
    assert any(found in one.found and fix in one.fix for one in told), told


@pytest.mark.parametrize(
    ("container", "fix"), [(True, "-e SWARM_RUN_AS=none"), (False, "run the agent as root")]
)
def test_a_kernel_without_landlock_gets_advice_that_needs_no_other_kernel(container: bool, fix: str) -> None:
    def judge(files: str) -> checks.Finding:
        enforcement = Enforcement("cgroup-v2", "cgroup-v2", "cgroup-v2", files, "seccomp", "user")
        device = facts.Device(container=container, enforcement=enforcement)
        return next(checks.isolation(GOOD._replace(device=device)))

    assert judge("unenforced").fix.endswith(fix)
    assert not judge("mounts").fix
    assert not judge("own user").fix
