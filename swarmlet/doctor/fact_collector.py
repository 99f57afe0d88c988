"""Collects facts for the doctor: files, the agent, the engine's socket, the cluster's addresses.

This module changes nothing and raises nothing for missing parts. It may block for up to a second at a time;
the doctor's process runs nothing else.
"""
# ruff: noqa: PTH112 - pathlib costs milliseconds at every start

from __future__ import annotations

import contextlib
import os
import socket

from swarmlet import _native
from swarmlet.agent import app
from swarmlet.agent.connection import connection_test
from swarmlet.agent.host.durability import how_fleeting
from swarmlet.boot import account, systemd
from swarmlet.clock import SystemClock
from swarmlet.config import devices, node_settings, sharing
from swarmlet.config.folders import find_folder
from swarmlet.config.node_settings import Config
from swarmlet.config.resolve import Resolution
from swarmlet.doctor import facts, firewall
from swarmlet.errors import SwarmletError
from swarmlet.hardware import engine, gather, parse_sensors, probe, thermal
from swarmlet.hardware.facts import DeviceFiles
from swarmlet.hardware.kind import judge
from swarmlet.hardware.reader import Reader
from swarmlet.hardware.readings import Sensors
from swarmlet.identity.store import look_at
from swarmlet.mesh.gossip import LOW_DATA, NOT_GRANTED
from swarmlet.model.address import parse_address
from swarmlet.model.devices import names
from swarmlet.model.folders import FoundFolder, ListedFolder
from swarmlet.model.mounts import mount_of, parse_mounts
from swarmlet.report.status import StatusView
from swarmlet.system import interpreter
from swarmlet.system.capabilities import lack_of
from swarmlet.system.path_access import in_its_place, nearest
from swarmlet.system.port_holders import holder_of, list_open_ports

_CAP_SYS_ADMIN = 1 << 21
_CLOCK = SystemClock()
#: Engines give this device only to containers that have all of /dev.
_OF_MACHINES = "/dev/kmsg"
#: The packet size of a connected socket's route (ip(7), ipv6(7)); the socket module names neither option.
_MTU_OPTION = {socket.AF_INET: (socket.IPPROTO_IP, 14), socket.AF_INET6: (socket.IPPROTO_IPV6, 24)}


async def gather_facts(config: Config, settings: Resolution, token: _native.Token | None) -> facts.Facts:
    """Return all facts for the doctor's checks.

    Args:
        config: The settings for the checks.
        settings: The sources of the settings, including invalid ones.
        token: A join token, if there is one: it has the cluster's addresses and key.
    """
    reader = Reader()
    device_facts = gather.gather(reader)
    agent = await _agent(config)
    found = engine.find_engine(config.docker_host, engine.PATIENCE_S)
    return facts.Facts(
        settings=facts.Settings(tuple(map(str, settings.problems)), settings.warnings),
        disk=_disk(config.data_dir),
        membership=_membership(config.data_dir),
        ports=tuple(_ports(config, settings, agent)),
        network=(await _network(config, token, reader, device_facts.route))._replace(gossip=_gossip(agent)),
        device=_device(reader, device_facts, agent)._replace(
            sees_all=device_facts.signs.container and reader.exists(_OF_MACHINES),
            own_memory=device_facts.signs.container and _has_own_memory(reader),
            lent=tuple((name, devices.find_files(config.devices, name)) for name in names(config.devices)),
            folders=_folders(config, reader, found),
            there=devices.there(),
            python_closed=interpreter.closed_at(),
            start_fault="" if agent is None else agent.start_fault,
            engine_fault=(agent and agent.engine_fault) or engine.missing_socket(config.docker_host),
            lack=None if agent is None else lack_of(agent.pid),
            nameless=agent is not None and _are_nameless(reader, agent.pid),
        ),
        engine=found,
        engine_disks=Sensors(nearest(config.data_dir)).read_other_disks(engine.find_folders(found)),
        firewall=_firewall(reader),
        machine=os.uname().machine,
        user=facts.User(os.geteuid(), _CLOCK.wall_ms()),
    )


def _firewall(reader: Reader) -> facts.Firewall:
    if not (published := tuple(list_open_ports())):
        return facts.Firewall()
    has_ufw = "ENABLED=yes" in (reader.text("/etc/ufw/ufw.conf") or "")
    program = "ufw" if has_ufw else "firewalld" if reader.exists("/run/firewalld") else ""
    rules = firewall.read_rules()
    if rules is None or program not in rules:  # both name their chains after themselves
        return facts.Firewall(published, None, program)
    blocked = tuple(firewall.blocked_ports(rules, published))
    return facts.Firewall(published, blocked, program)


def _folders(
    config: Config, reader: Reader, found: engine.EngineView
) -> tuple[tuple[ListedFolder, FoundFolder], ...]:
    folders = [(folder, find_folder(folder, config.data_dir)) for folder in sharing.in_effect(config).folders]
    is_enforced = (reader.text("/sys/fs/selinux/enforce") or "").strip() == "1"
    if folders and is_enforced and engine.uses_selinux(found):
        return tuple((folder, seen._replace(label=_label(folder.path))) for folder, seen in folders)
    return tuple(folders)


def _label(path: str) -> str:
    try:
        return os.getxattr(path, "security.selinux").rstrip(b"\0").decode(errors="replace")
    except OSError:
        return ""


async def _agent(config: Config) -> StatusView | None:
    with contextlib.suppress(SwarmletError):
        return await app.status(config)
    return None


def _are_nameless(reader: Reader, pid: int) -> bool:
    """Return whether an agent's processes have users that a system with systemd cannot look up."""
    if not systemd.is_running() or account.knows_systemds_users():
        return False
    status = reader.text(f"/proc/{pid}/status") or ""
    uid = status.partition("\nUid:\t")[2].partition("\t")[0]
    if uid == "0":  # with the right to mount it gives each process an /etc/passwd of its own
        return not int(status.partition("\nCapEff:\t")[2][:16] or "0", 16) & _CAP_SYS_ADMIN
    return uid != "" and f":x:{uid}:" not in (reader.text("/etc/passwd") or "")


def _gossip(agent: StatusView | None) -> str | None:
    """Return why UDP does not reach the agent; ``None`` if it has no access to the mesh."""
    gossip = None if agent is None else agent.gossip
    return None if gossip is None or gossip.trouble in {NOT_GRANTED, LOW_DATA} else gossip.trouble


def _disk(path: str) -> facts.Disk:
    exists = os.path.isdir(path)
    place = nearest(path)
    sample = Sensors(place).read_disk()
    trouble = None
    if obstacle := in_its_place(path):
        trouble = (obstacle, "move that file away, or set SWARM_DATA_DIR")
    elif sample.disk_read_only:
        trouble = (
            f"{place} is on a read-only file system",
            "mount the file system read-write, or set SWARM_DATA_DIR",
        )
    elif not os.access(place, os.W_OK | os.X_OK, effective_ids=True):
        owner = f"{os.geteuid()}:{os.getegid()}"
        trouble = (f"{place} cannot be written by user {os.geteuid()}", f"sudo chown {owner} {place}")
    sizes = sample.disk_free, sample.disk_total
    return facts.Disk(path, exists, trouble, how_fleeting(path), *sizes, noexec=sample.disk_noexec)


def _membership(path: str) -> facts.Membership:
    if not os.path.isdir(path):
        return facts.Membership()
    try:
        credentials = look_at(path)
    except SwarmletError as failure:
        return facts.Membership(trouble=(failure.what, failure.next))
    return facts.Membership(credentials.memory.name if credentials else None)


def _ports(config: Config, settings: Resolution, agent: StatusView | None) -> list[facts.Port]:
    numbers = {"api_port": config.api_port, "metrics_port": config.metrics_port}
    own = {agent.api_port, agent.metrics_port} if agent else set()
    if agent and settings.origins["api_port"].kind == "default":  # it may have moved
        numbers["api_port"] = agent.api_port
    return [
        facts.Port(
            setting=f"{node_settings.PREFIX}{field.upper()}",
            number=number,
            chosen=settings.origins[field].kind != "default",
            holder=None if number in own or _is_free(number) else holder_of(number, "127.0.0.1"),
            ours=number in own,
        )
        for field, number in numbers.items()
        if number
    ]


def _is_free(port: int) -> bool:
    with socket.socket(socket.AF_INET, socket.SOCK_STREAM) as sock:
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            sock.bind(("127.0.0.1", port))
        except OSError:
            return False
        return True


async def _network(
    config: Config, token: _native.Token | None, reader: Reader, route: str | None
) -> facts.Network:
    reached: tuple[connection_test.ReachView, ...] = ()
    with contextlib.suppress(SwarmletError):  # no address is known
        reached = await connection_test.test_connection(config, connection_test.cluster_facts(config, token))
    release = reader.text("/proc/sys/kernel/osrelease") or ""
    address = next((view.tried for view in reached if view.reached), None)
    return facts.Network(
        reached=reached,
        interface=route,
        mtu=(_route_mtu(address) if address else None) or _link_mtu(reader, route),
        desktop="linuxkit" in release,
        metered=Sensors("/", reader=reader, metered=config.is_metered).read_metered(),
    )


def _route_mtu(address: str) -> int | None:
    """Return the kernel's packet size for an address; connecting a datagram socket sends nothing."""
    target = parse_address(address)
    family = socket.AF_INET6 if ":" in target.host else socket.AF_INET
    with contextlib.suppress(OSError), socket.socket(family, socket.SOCK_DGRAM) as sock:
        sock.connect((target.host, target.port))
        return sock.getsockopt(*_MTU_OPTION[family])
    return None


def _link_mtu(reader: Reader, route: str | None) -> int | None:
    text = reader.text(f"/sys/class/net/{route}/mtu") if route else None
    return int(text) if text and text.isascii() and text.isdigit() and len(text) < 8 else None


def _has_own_memory(reader: Reader) -> bool:
    """Return whether an engine made this container's ``/dev/shm``, which engines name ``shm``."""
    mount = mount_of(parse_mounts(reader.text("/proc/self/mountinfo") or ""), "/dev/shm")  # noqa: S108 - asked for
    return mount is not None and mount.source == "shm"


#: The path since Raspberry Pi OS 12, and the earlier one, where an unused file may still exist.
_KERNEL_WORDS = ("/boot/firmware/cmdline.txt", "/boot/cmdline.txt")


def _device(reader: Reader, device_facts: DeviceFiles, agent: StatusView | None) -> facts.Device:
    # The agent's unit may have more, or fewer, permissions than the terminal of the doctor.
    enforcement = agent.enforcement if agent is not None else None
    machine = os.uname().machine
    arm = machine.startswith(("arm", "aarch64"))
    kind = judge(device_facts.signs).name
    container = device_facts.signs.container
    masked = arm and container and not (device_facts.signs.model or device_facts.signs.dmi)
    return facts.Device(
        kind=kind,
        container=container,
        tree_masked=masked,
        memory_controller=device_facts.memory.controller,
        kernel_words=next((path for path in _KERNEL_WORDS if reader.exists(path)), ""),
        enforcement=enforcement or probe.enforcement(),
        low_voltage=thermal.low_voltage(reader),
        degrees=device_facts.thermal.degrees,
        most_degrees=parse_sensors.throttle_point(device_facts.thermal.trips, kind),
    )
