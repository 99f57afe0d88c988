"""The facts that ``fact_collector.py`` collects and ``checks.py`` judges. ``None`` means unknown."""

from __future__ import annotations

from typing import NamedTuple

from swarmlet.agent.connection.connection_test import ReachView
from swarmlet.agent.host.mounts import Fleeting
from swarmlet.hardware.engine import EngineView
from swarmlet.model.devices import Found
from swarmlet.model.folders import FoundFolder, ListedFolder
from swarmlet.model.health import Space
from swarmlet.model.profile import Enforcement
from swarmlet.system.capabilities import Lack


class Settings(NamedTuple):
    """Settings with problems or warnings, a line each; all other settings are valid."""

    problems: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()


class Disk(NamedTuple):
    """The data directory. ``trouble`` says why it cannot be used, with the fix."""

    path: str
    exists: bool = True
    trouble: tuple[str, str] | None = None
    fleeting: Fleeting | None = None  # the reason why files in it would not last
    free_bytes: int | None = None
    total_bytes: int | None = None
    noexec: bool = False


class Membership(NamedTuple):
    """The identity on disk. ``name`` is ``None`` without one; ``trouble`` says why it cannot be read."""

    name: str | None = None
    trouble: tuple[str, str] | None = None


class Port(NamedTuple):
    """A local port of the agent. ``holder`` names the program that uses it; ``None`` if it is free."""

    setting: str
    number: int
    chosen: bool
    holder: str | None = None
    ours: bool = False


class Network(NamedTuple):
    """The connection to the cluster. ``reached`` is empty when no address is known."""

    reached: tuple[ReachView, ...] = ()
    interface: str | None = None
    mtu: int | None = None
    desktop: bool = False  # the engine runs in its own virtual machine (Docker Desktop)
    gossip: str | None = None  # why UDP does not reach the running agent; empty when it does
    metered: str = ""  # the reason why the connection counts as metered, if it does


class Device(NamedTuple):
    """The device; temperatures in degrees Celsius. Only a Raspberry Pi reports its voltage."""

    kind: str | None = None
    container: bool = False
    tree_masked: bool = False
    memory_controller: str | None = None
    kernel_words: str = ""  # the file with the kernel's command line on a Raspberry Pi
    enforcement: Enforcement = Enforcement()
    low_voltage: bool | None = None
    degrees: float | None = None
    most_degrees: float | None = None
    sees_all: bool = False  # a container that has all of /dev
    own_memory: bool = False  # a container with its own /dev/shm, in which no engine finds secrets
    lent: tuple[tuple[str, Found], ...] = ()  # the devices that its owner lends to workloads, by name
    folders: tuple[tuple[ListedFolder, FoundFolder], ...] = ()  # the folders that its owner lends
    there: tuple[str, ...] = ()  # the known devices of this machine, by path
    python_closed: str = ""  # the path that keeps workloads from this program's Python
    start_fault: str = ""  # why the running agent lately could not start work
    engine_fault: str = ""  # why the agent cannot use the container engine, with the fix
    lack: Lack | None = None  # the rights that the running agent lacks
    nameless: bool = False  # processes get users whose names no program can look up


class User(NamedTuple):
    """The user who runs the doctor. ``wall_ms`` is this machine's Unix time."""

    uid: int
    wall_ms: int


class Firewall(NamedTuple):
    """The TCP ports that other machines must reach; ``blocked`` is ``None`` if its rules cannot be read."""

    published: tuple[int, ...] = ()
    blocked: tuple[int, ...] | None = ()
    program: str = ""  # ufw or firewalld, if one of them manages the rules


class Facts(NamedTuple):
    """All facts for the doctor's checks."""

    settings: Settings
    disk: Disk
    membership: Membership
    ports: tuple[Port, ...]
    network: Network
    device: Device
    engine: EngineView
    user: User
    machine: str = ""  # the kernel's processor, as ``uname -m`` names it
    firewall: Firewall = Firewall()
    engine_disks: tuple[Space, ...] = ()  # those with images or volumes, except that of the data directory
