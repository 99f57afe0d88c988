"""The doctor's checks: one pure function each, in the order of the report.

A finding is *failed* when the device cannot join or run workloads because of it, a *warning* when the device
works worse than it should, *unknown* when the check was impossible. Every finding but ``ok`` names its fix.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator

import msgspec

from swarmlet.agent.connection.connection_test import ReachView
from swarmlet.doctor.facts import Facts, Port
from swarmlet.errors import Code, error
from swarmlet.hardware.engine import Lack, narrow_system
from swarmlet.model.devices import name_of
from swarmlet.model.engines import UPDATE_ENGINE, untested
from swarmlet.model.folders import why_denied
from swarmlet.model.health import Sample, is_hot
from swarmlet.model.interpreter import OPENED
from swarmlet.model.names import few
from swarmlet.model.node_conditions import MEANINGS, Ailment
from swarmlet.model.responses import View
from swarmlet.report.readings import judge

OK, WARNING, FAILED, UNKNOWN = "ok", "warning", "failed", "unknown"
_RANK = {OK: 0, UNKNOWN: 1, WARNING: 2, FAILED: 3}

#: IPv6's smallest link (RFC 8200, section 5); gossip packets of 1,200 bytes and TLS records fit into it.
SMALLEST_MTU = 1280
#: A clock with this error causes wrong times in logs and wrong checks of other programs' certificates;
#: joining works nevertheless.
SKEW_S = 5.0
#: 2024-01-01: a clock with an earlier time was never set.
LONG_AGO_MS = 1_704_067_200_000
_CODE_NO_NAME = Code.NAME_UNRESOLVED
#: The most devices that an advice lists.
_DEVICES_SHOWN = 6
_OPEN_PORT = {
    "ufw": "sudo ufw allow {port}/tcp",
    "firewalld": "sudo firewall-cmd --permanent --add-port={port}/tcp && sudo firewall-cmd --reload",
}


class Finding(msgspec.Struct, frozen=True, kw_only=True):
    """The result of one check, with the solution of a problem."""

    check: str
    state: str
    found: str
    fix: str = ""


class Report(View, frozen=True, kw_only=True):
    """All findings; ``state`` is the worst of them."""

    state: str
    findings: tuple[Finding, ...]


def examine(facts: Facts) -> Report:
    """Return the findings of every applicable check."""
    findings = tuple(finding for check in CHECKS for finding in check(facts))
    return Report(
        state=max((finding.state for finding in findings), key=_RANK.__getitem__), findings=findings
    )


def settings(facts: Facts) -> Iterator[Finding]:
    """Check that all settings are usable."""
    problems, warnings = facts.settings
    if problems:
        yield _finding("settings", FAILED, "; ".join(problems), "swarmlet config show --origin")
    elif warnings:
        yield _finding("settings", WARNING, "; ".join(warnings), "swarmlet config show --origin")
    else:
        yield _finding("settings", OK, "all settings are valid")


def data_directory(facts: Facts) -> Iterator[Finding]:
    """Check that the identity can be saved, and that it lasts."""
    disk = facts.disk
    if disk.trouble:
        yield _finding("data directory", FAILED, *disk.trouble)
    elif disk.fleeting:
        yield _finding("data directory", WARNING, disk.fleeting.why, disk.fleeting.fix)
    else:
        state = "is on persistent storage" if disk.exists else "will be created when the device joins"
        yield _finding("data directory", OK, f"{disk.path} {state}")


def starts(facts: Facts) -> Iterator[Finding]:
    """Report faults of this device that keep work from starting."""
    if facts.disk.noexec:
        why = f"{facts.disk.path} is mounted noexec: uploaded programs cannot run"
        yield _finding("programs", WARNING, why, MEANINGS[Ailment.NOEXEC].help)
    if lack := facts.device.lack:
        yield _finding("work", FAILED, *lack)
    elif fault := facts.device.start_fault:
        fix = "fix the error; the node gets new workloads again after a successful start, or after 10 minutes"
        yield _finding("work", WARNING, f"a workload failed to start: {fault}", fix)
    if facts.device.nameless:
        why = "process workloads run as users without names, but ssh and git need a user name"
        yield _finding("user names", WARNING, why, "sudo apt-get install libnss-systemd")


def free_space(facts: Facts) -> Iterator[Finding]:
    """Check that there is space for workloads on the disks of the data directory and of the engine."""
    own = facts.disk.path, facts.disk.free_bytes, facts.disk.total_bytes
    for path, free, total in (own, *facts.engine_disks):
        if free is None or total is None:
            continue
        text = f"{free / 1e9:.1f} of {total / 1e9:.1f} GB free at {path}"
        fix = f"free some space: du -xh --max-depth=2 {path} | sort -h | tail; docker image prune"
        ailments = judge(Sample(disk_free=free, disk_total=total)).ailments
        if not ailments:
            yield _finding("free space", OK, text)
        else:
            yield _finding("free space", FAILED if Ailment.FULL in ailments else WARNING, text, fix)


def identity(facts: Facts) -> Iterator[Finding]:
    """Report whether this device is a member."""
    if facts.membership.trouble:
        yield _finding("identity", FAILED, *facts.membership.trouble)
    elif facts.membership.name is None:
        yield _finding("identity", OK, "none yet: this device has not joined a cluster")
    else:
        yield _finding("identity", OK, f"joined as the node {facts.membership.name}")


def ports(facts: Facts) -> Iterator[Finding]:
    """Check that the local ports are free, or used by this device's agent."""
    for port in facts.ports:
        yield _port(port)


def _port(port: Port) -> Finding:
    name = f"port {port.number}"
    if port.ours:
        return _finding(name, OK, "in use by this node's agent")
    if port.holder is None:
        return _finding(name, OK, "free")
    in_use = f"in use{port.holder}"
    if port.chosen:
        return _finding(
            name, FAILED, in_use, f"set {port.setting} to a free port, or stop the program that uses it"
        )
    moved = f"{in_use}; the agent will pick another port and log it"
    return _finding(name, WARNING, moved, f"set {port.setting} to a port of your choice")


def firewall(facts: Facts) -> Iterator[Finding]:
    """Check that nodes and visitors reach their ports: unlike Docker's, they obey the machine's firewall."""
    published, blocked, program = facts.firewall
    if blocked:
        found = (
            f"no firewall rule allows incoming connections to the TCP ports {few([*map(str, blocked)], 8)}"
        )
        fix = _OPEN_PORT.get(program, "add a rule that accepts TCP port {port} to the input chain").format(
            port=blocked[0]
        )
        yield _finding(
            "firewall", WARNING, found, fix + (", and the same for the other ports" if blocked[1:] else "")
        )
    elif blocked is None and program:
        fix = "sudo swarmlet doctor" if facts.user.uid else "install nftables, and run this command again"
        yield _finding("firewall", UNKNOWN, f"{program} is on, but its rules could not be read", fix)
    elif published and blocked is not None:
        yield _finding("firewall", OK, "no rule on this machine blocks a port of the cluster")


def cluster(facts: Facts) -> Iterator[Finding]:
    """Check that the cluster answers: name, TCP and TLS, key, clock."""
    if not facts.network.reached:
        text = "no cluster address to check: pass --cluster or a token, or join a cluster first"
        yield _finding("cluster", UNKNOWN, text, "swarmlet doctor --cluster HOST:PORT --token-file FILE")
    for view in facts.network.reached:
        yield from _reached(view)


def _reached(view: ReachView) -> Iterator[Finding]:
    address = view.tried if view.tried.startswith(view.address) else f"{view.address} ({view.tried})"
    if view.code == _CODE_NO_NAME:
        yield _finding("name", FAILED, str(view.problem), _name_fix(view.address))
        return
    if not view.reached:
        fix = (
            "check the address, that the coordinator is running,"
            f" and that firewalls allow TCP to {view.tried}"
        )
        yield _finding("connection", FAILED, str(view.problem), fix)
        return
    duration = "" if view.rtt_ms is None else f", {view.rtt_ms:.0f} ms"
    yield _finding("connection", OK, f"connected to {address} with TLS 1.3{duration}")
    if view.trusted is False:
        yield _finding("trust", FAILED, str(view.problem), error(view.code or Code.PIN_MISMATCH).next)
    elif view.trusted is None:
        fix = (
            "pass the join token (--token-file FILE),"
            " or compare this key with the output of  stratoswarm cluster status"
        )
        yield _finding(
            "trust", UNKNOWN, f"cannot verify the cluster without a token; its key is {view.key}", fix
        )
    else:
        key = "" if view.key is None else f" {view.key}"
        yield _finding("trust", OK, f"cluster {view.cluster}, verified by its key{key}")
    if view.skew_s is not None:
        yield _skew(view.skew_s)


def _name_fix(address: str) -> str:
    if address.rpartition(":")[0].rstrip(".").endswith(".local"):
        return (
            "mDNS found no device with that name on this network:"
            " check the name, or use the IP address instead"
        )
    return "check /etc/resolv.conf and the name, or use the IP address instead"


def _skew(seconds: float) -> Finding:
    text = f"{abs(seconds):.1f} s {'ahead of' if seconds > 0 else 'behind'} the coordinator"
    if abs(seconds) < SKEW_S:
        return _finding("clock", OK, text)
    return _finding("clock", WARNING, f"{text}; joining works anyway", _SET_CLOCK)


_SET_CLOCK = "set the clock, for example with  systemctl enable --now systemd-timesyncd"


def clock(facts: Facts) -> Iterator[Finding]:
    """Check that the clock was ever set."""
    if any(view.skew_s is not None for view in facts.network.reached):
        return  # the time was compared with the coordinator's
    if facts.user.wall_ms < LONG_AGO_MS:
        text = "the clock was never set; joining works anyway, but logs show wrong times"
        yield _finding("clock", WARNING, text, _SET_CLOCK)


def mtu(facts: Facts) -> Iterator[Finding]:
    """Check that packets of the usual size fit."""
    network = facts.network
    if network.mtu is None:
        return
    text = f"{network.mtu} bytes" + (f" on {network.interface}" if network.interface else "")
    if network.mtu < SMALLEST_MTU:
        fix = (
            f"raise the MTU to at least {SMALLEST_MTU}:"
            f" ip link set dev {network.interface or 'DEVICE'} mtu 1280"
        )
        yield _finding("packet size", WARNING, f"{text}: connections may stall", fix)
    else:
        yield _finding("packet size", OK, text)


def metered(facts: Facts) -> Iterator[Finding]:
    """Report a connection that costs money by the amount of data."""
    if facts.network.metered:
        rule = MEANINGS[Ailment.METERED].rule
        yield _finding("connection", OK, f"metered, because {facts.network.metered}: {rule}")


def gossip(facts: Facts) -> Iterator[Finding]:
    """Check that members reach the running agent by UDP."""
    trouble = facts.network.gossip
    if trouble is None:
        return
    if trouble:
        fix = "allow UDP on SWARM_DISCOVERY_PORT, or ignore this: the node works without UDP"
        yield _finding("gossip", WARNING, f"other nodes cannot reach this node by UDP: {trouble}", fix)
    else:
        yield _finding("gossip", OK, "other nodes can reach this node by UDP")


def engine(facts: Facts) -> Iterator[Finding]:
    """Check that container workloads can run."""
    view = facts.engine
    if facts.device.engine_fault:  # the doctor may have another user, and other settings
        why, _, fix = facts.device.engine_fault.partition(".  fix: ")
        yield _finding("container engine", WARNING, why, fix or _engine_fix(None, in_container=False))
        return
    if view.version is None:
        is_broken = view.lack not in (Lack.OFF, Lack.ABSENT)
        fix = _engine_fix(view.lack, in_container=facts.device.container)
        text = f"{view.reason}; only process workloads can run here"
        yield _finding("container engine", WARNING if is_broken else OK, text, fix if is_broken else "")
        return
    yield _finding(
        "container engine",
        OK,
        "; ".join(filter(None, (f"{view.version} at {view.path}", untested(view.version)))),
    )
    if narrow := narrow_system(view, facts.machine):
        yield _finding("container images", WARNING, *narrow)


def _engine_fix(lack: Lack | None, *, in_container: bool) -> str:
    if lack is Lack.OLD:
        return UPDATE_ENGINE
    if lack is Lack.FORBIDDEN:
        if in_container:
            return (
                "start the container as root (without --user):"
                " the agent then joins the socket's group and drops root"
            )
        return "sudo usermod -aG docker $USER, then log in again; or run as root"
    return (
        "check the engine with  systemctl status docker  (or podman);"
        " or set SWARM_DOCKER_HOST to the engine's socket, or to off"
    )


def desktop(facts: Facts) -> Iterator[Finding]:
    """Check that the host's network is that of the machine."""
    if facts.network.desktop and facts.device.container:
        text = (
            "on Docker Desktop, --network host is the network of Docker's virtual machine,"
            " not of this machine"
        )
        yield _finding("host network", WARNING, text, "omit --network host, or install the agent with pip")


def python(facts: Facts) -> Iterator[Finding]:
    """Check that workloads that are Python can run."""
    if path := facts.device.python_closed:
        text = f"workloads cannot use this Python, because not all users can access {path}"
        yield _finding("python", WARNING, text, OPENED)


def memory_limits(facts: Facts) -> Iterator[Finding]:
    """Check that the kernel can limit the memory of workloads."""
    controller = facts.device.memory_controller
    if controller is None:
        return
    if controller != "off":
        yield _finding("memory limits", OK, f"the memory cgroup is on ({controller})")
        return
    text = "the memory cgroup is off: the kernel cannot limit the memory of workloads"
    fix = "add  cgroup_enable=memory cgroup_memory=1  to the kernel's command line and reboot"
    if (facts.device.kind or "").startswith("raspberry_pi"):
        fix = (
            "add  cgroup_enable=memory cgroup_memory=1  to the end of the only line in"
            " /boot/firmware/cmdline.txt (before Raspberry Pi OS 12: /boot/cmdline.txt) and reboot"
        )
        if path := facts.device.kernel_words:
            fix = f"sudo sed -i '1 s/$/ cgroup_enable=memory cgroup_memory=1/' {path} && sudo reboot"
    yield _finding("memory limits", WARNING, text, fix)


def isolation(facts: Facts) -> Iterator[Finding]:
    """Report the limits that this kernel enforces on workloads."""
    by_name = msgspec.structs.asdict(facts.device.enforcement)
    del by_name["network"]  # most devices get no credentials from a cloud
    missing = [name for name, how in by_name.items() if how == "unenforced"]
    if not missing:
        yield _finding("isolation", OK, ", ".join(f"{name}: {how}" for name, how in by_name.items()))
        return
    text = f"these restrictions are not enforced on workloads: {', '.join(missing)}"
    fixes = dict.fromkeys(_isolation_fix(name, facts) for name in missing)
    yield _finding("isolation", WARNING, text, "; ".join(fixes))


def _isolation_fix(name: str, facts: Facts) -> str:
    if name == "files":
        how = (
            "start the container with  -e SWARM_RUN_AS=none"
            if facts.device.container
            else "run the agent as root"
        )
        return f"files: this kernel has no Landlock; to give each process its own user instead, {how}"
    if name == "syscalls":
        return "syscalls: use a kernel with CONFIG_SECCOMP_FILTER"
    if name == "engine":
        return (
            "engine: remove the agent's user from the container engine's group, or set SWARM_DOCKER_HOST=off"
        )
    if facts.device.container:
        return (
            "cgroups: an agent in a container cannot set them;"
            " install the agent with pip and systemd (deploy/README.md)"
        )
    if facts.user.uid:
        return "cgroups: run the agent as a systemd service, or as root"
    return "cgroups: mount them (mount -t cgroup2 none /sys/fs/cgroup)"


def device_tree(facts: Facts) -> Iterator[Finding]:
    """Check that a container can read the model of its board."""
    if facts.device.tree_masked:
        text = "the container hides the device tree, so the board model may not be detected"
        fix = "start the container with --security-opt systempaths=unconfined"
        yield _finding("device tree", WARNING, text, fix)


def devices(facts: Facts) -> Iterator[Finding]:
    """Check that workloads can use the lent devices, and that the agent has no others."""
    device = facts.device
    for name, lookup in device.lent:
        if lookup.files:
            yield _finding(f"device {name}", OK, " ".join(file.path for file in lookup.files))
        else:
            yield _finding(f"device {name}", WARNING, lookup.trouble, lookup.fix)
    if device.sees_all:
        paths = [file.path for _, result in device.lent for file in result.files] or list(device.there)
        options = " ".join(f"--device {path}" for path in paths[:_DEVICES_SHOWN])
        lends = "" if device.lent else f" -e SWARM_DEVICES={','.join(_named(paths)) or 'i2c'}"
        text = (
            "the agent's container has access to all of /dev;"
            " with --privileged it can also use every disk of the machine"
        )
        fix = (
            "start the container without --privileged and without mounting /dev,"
            f" and add  {options or '--device /dev/i2c-1'}{lends}"
        )
        if device.lent and not any(result.files for _, result in device.lent):
            fix = (
                "start the container without --privileged and without mounting /dev,"
                " and pass each device as shown above"
            )
        yield _finding("device access", WARNING, text, fix)


def folders(facts: Facts) -> Iterator[Finding]:
    """Check that containers can use the lent folders."""
    for folder, found in facts.device.folders:
        name = f"folder {folder.name}"
        if found.trouble:
            yield _finding(name, WARNING, found.trouble, found.fix)
        elif closed := why_denied(folder, found.label):
            yield _finding(name, WARNING, *closed)
        elif found.unseen:
            yield _finding(
                name,
                OK,
                f"{folder.path} (not checked:"
                " the container engine uses this path, but this program cannot access it)",
            )
        else:
            yield _finding(name, OK, folder.path)


def secrets(facts: Facts) -> Iterator[Finding]:
    """Check that the engine finds the secrets that this agent opens for containers."""
    if facts.device.own_memory and facts.engine.version is not None:
        text = "the engine cannot access this container's /dev/shm: container workloads get no secrets"
        fix = "start the agent with  -v /dev/shm:/dev/shm, or ignore this if no container needs secrets"
        yield _finding("secrets", WARNING, text, fix)


def _named(paths: Iterable[str]) -> list[str]:
    return sorted({name for path in paths if (name := name_of(path))})


def power(facts: Facts) -> Iterator[Finding]:
    """Check that a Raspberry Pi gets enough power."""
    low = facts.device.low_voltage
    if low is None:
        return
    if low:
        low_now = MEANINGS[Ailment.VOLTAGE]
        yield _finding("power", WARNING, f"the supply voltage is too low: {low_now.rule}", low_now.help)
    else:
        yield _finding("power", OK, "the supply voltage is sufficient")


def temperature(facts: Facts) -> Iterator[Finding]:
    """Check that the processor is not about to slow down."""
    degrees, most = facts.device.degrees, facts.device.most_degrees
    if degrees is None:
        return
    text = f"{degrees:.0f} C" + (f", throttles at {most:.0f} C" if most is not None else "")
    if is_hot(degrees, most):
        rule = MEANINGS[Ailment.HOT].rule
        yield _finding(
            "temperature", WARNING, f"{text}: {rule}", "add a heat sink or a fan, or run fewer workloads"
        )
    else:
        yield _finding("temperature", OK, text)


def _finding(check: str, state: str, found: str, fix: str = "") -> Finding:
    return Finding(check=check, state=state, found=found, fix=fix)


CHECKS: tuple[Callable[[Facts], Iterator[Finding]], ...] = (
    settings, data_directory, free_space, starts, identity, ports, firewall, cluster, clock, mtu, metered,
    gossip, desktop, engine, python, memory_limits, isolation, device_tree, devices, folders, secrets, power,
    temperature,
)  # fmt: skip
