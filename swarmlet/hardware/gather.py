"""Reads a device's files into :class:`DeviceFiles`, without interpreting them."""

from __future__ import annotations

from swarmlet.hardware import (
    gpus,
    parse_board,
    parse_cpu,
    parse_devices,
    parse_memory,
    parse_sensors,
    thermal,
)
from swarmlet.hardware.default_name import Marks
from swarmlet.hardware.facts import CpuFacts, DeviceFiles, MemoryFacts, ThermalFacts
from swarmlet.hardware.power import read_supplies
from swarmlet.hardware.reader import Reader
from swarmlet.model import container as containers
from swarmlet.model.gpus import Card

_MAX_INTERFACES = 256
_MAX_PCI = 4096
_DMI = "/sys/class/dmi/id"
_DMI_NAMES = ("sys_vendor", "product_name", "board_vendor", "bios_vendor")
_DMI_SERIALS = ("product_uuid", "product_serial", "board_serial")
_TREES = ("/proc/device-tree", "/sys/firmware/devicetree/base")
#: The name of the board, on kernels with a driver for its chip; containers can read it, too.
_SOC = "/sys/devices/soc0/machine"


def gather(reader: Reader) -> DeviceFiles:
    """Read all files for a profile: some hundred small ones, in a few milliseconds."""
    mountinfo = reader.text("/proc/self/mountinfo")
    membership = reader.text("/proc/self/cgroup")
    mounts = parse_memory.parse_mounts(mountinfo)
    paths = parse_memory.parse_membership(membership)
    cpu, memory = read_cpu(reader, mounts, paths), read_memory(reader, mounts, paths)
    container = is_container(reader, mountinfo, membership)
    signs = read_signs(reader, cpu)._replace(
        container=container, part=container and is_part(reader, cpu, memory, mountinfo)
    )
    routes = reader.text("/proc/net/route"), reader.text("/proc/net/ipv6_route")
    interfaces = read_interfaces(reader)
    pci = read_pci(reader)
    return DeviceFiles(
        cpu=cpu,
        memory=memory,
        signs=signs,
        thermal=read_thermal(reader),
        pci=pci,
        nvidia=len(reader.names(gpus.NVIDIA_CARDS) or ()),
        gpus=gpus.list_accelerators(reader, pci, signs.compatible),
        route=parse_devices.default_interface(*routes),
        interfaces=interfaces,
        marks=read_marks(reader, cpu, interfaces),
        hostname=reader.text("/proc/sys/kernel/hostname"),
    )


def read_cpu(reader: Reader, mounts: tuple[parse_memory.Mount, ...], paths: dict[str, str]) -> CpuFacts:
    """Read processors and quotas."""
    quotas = []
    mount = parse_memory.cpu_mount(mounts)
    if mount is not None:
        for level in parse_memory.levels(mount, paths.get("cpu" if mount.version == 1 else "", "/")):
            if mount.version == 2:
                cores = parse_memory.parse_cpu_max(reader.text(f"{level}/cpu.max"))
            else:
                amount = reader.text(f"{level}/cpu.cfs_quota_us")
                cores = parse_memory.quota(amount, reader.text(f"{level}/cpu.cfs_period_us"))
            if cores is not None:
                quotas.append(cores)
    return CpuFacts(
        parse_cpu.parse_cpuinfo(reader.text("/proc/cpuinfo")),
        parse_cpu.parse_cpu_list(reader.text("/sys/devices/system/cpu/online")),
        parse_cpu.parse_allowed(reader.text("/proc/self/status")),
        tuple(quotas),
    )


def read_memory(reader: Reader, mounts: tuple[parse_memory.Mount, ...], paths: dict[str, str]) -> MemoryFacts:
    """Read memory and its limits."""
    limits = []
    mount = parse_memory.memory_mount(mounts)
    if mount is not None:
        name = "memory.max" if mount.version == 2 else "memory.limit_in_bytes"
        for level in parse_memory.levels(mount, paths.get("memory" if mount.version == 1 else "", "/")):
            limit = parse_memory.parse_limit(reader.text(f"{level}/{name}"))
            if limit is not None:
                limits.append(limit)
    unified = next((mount for mount in mounts if mount.version == 2), None)
    controllers = reader.text(f"{unified.point}/cgroup.controllers") if unified else None
    return MemoryFacts(
        parse_memory.parse_meminfo(reader.text("/proc/meminfo")).total,
        tuple(limits),
        parse_memory.memory_controller(mounts, controllers, reader.text("/proc/cgroups")),
    )


def is_container(reader: Reader, mountinfo: str | None = None, membership: str | None = None) -> bool:
    """Return whether the marks of container engines are present; missing arguments are read from files."""
    if mountinfo is None:
        mountinfo = reader.text("/proc/self/mountinfo")
    if membership is None:
        membership = reader.text("/proc/self/cgroup")
    return containers.is_container(
        marked=any(reader.exists(mark) for mark in containers.MARKS),
        docker=reader.exists(containers.DOCKER_MARK),
        manager=reader.text(containers.MANAGER),
        membership=membership or "",
        mountinfo=mountinfo or "",
    )


def is_part(reader: Reader, cpu: CpuFacts, memory: MemoryFacts, mountinfo: str | None) -> bool:
    """Return whether a container has only a part of its machine; containers of LXC always count as such."""
    of_lxc = containers.is_of_lxc(reader.text(containers.MANAGER), mountinfo or "")
    has_fewer_cores = cpu.allowed is not None and cpu.online is not None and not cpu.online <= cpu.allowed
    has_less_memory = any(memory.total is None or limit < memory.total for limit in memory.limits)
    return of_lxc or has_fewer_cores or has_less_memory or bool(cpu.quotas)


def read_signs(reader: Reader, cpu: CpuFacts) -> parse_board.Signs:
    """Read the signs of the kind of device, except those of a container."""
    tree = next((path for path in _TREES if reader.exists(f"{path}/model")), _TREES[0])
    dmi = tuple(text for name in _DMI_NAMES if (text := reader.text(f"{_DMI}/{name}")) is not None)
    compatible = parse_board.parse_strings(reader.text(f"{tree}/compatible"))
    names = (reader.text(f"{tree}/model"), reader.text(_SOC), cpu.info.board, cpu.info.hardware)
    last = max(cpu.online) if cpu.online else 0
    topology = "/sys/devices/system/cpu/cpu{}/topology/physical_package_id"
    supplies = read_supplies(reader)
    return parse_board.Signs(
        model=parse_board.board_model(names, compatible, dmi),
        compatible=compatible,
        form=reader.text(f"{tree}/chassis-type"),
        dmi=dmi,
        chassis=reader.text(f"{_DMI}/chassis_type"),
        cpu=cpu.info.model,
        hypervisor=cpu.info.hypervisor,
        packages=parse_board.packages(reader.text(topology.format(0)), reader.text(topology.format(last))),
        battery=parse_sensors.battery_powered(supplies),
        mains=parse_sensors.has_adapter(supplies),
        lid=parse_sensors.has_lid(reader.text("/proc/bus/input/devices")),
        cloud=parse_board.cloud_provider(
            dmi, reader.text(f"{_DMI}/chassis_asset_tag"), reader.text(f"{_DMI}/bios_version")
        ),
    )


def read_thermal(reader: Reader) -> ThermalFacts:
    """Read the sensors of the processor."""
    sensors = thermal.find_sensors(reader)
    trips = tuple(trip for sensor in sensors for trip in sensor.trips)
    return ThermalFacts(thermal.warmest(sensors), trips)


def read_pci(reader: Reader) -> tuple[parse_devices.PciDevice, ...] | None:
    """Read the PCI devices that can compute or show pictures; none on a board without a PCI bus."""
    base = "/sys/bus/pci/devices"
    names = reader.names(base)
    if names is None:
        return () if reader.exists("/sys/bus") else None
    devices = []
    for slot in names[:_MAX_PCI]:
        device_class = reader.text(f"{base}/{slot}/class")
        if parse_devices.is_of_interest(device_class):
            vendor, device = reader.text(f"{base}/{slot}/vendor"), reader.text(f"{base}/{slot}/device")
            virtual = reader.exists(f"{base}/{slot}/physfn")
            devices.append(parse_devices.PciDevice(slot, device_class, vendor, device, virtual))
    return tuple(devices)


def cards(root: str = "/") -> tuple[Card, ...]:
    """Return the graphics processors and other accelerators that workloads can use now."""
    reader = Reader(root)
    compatible = (reader.text(f"{tree}/compatible") for tree in _TREES)
    return gpus.cards(reader, read_pci(reader), parse_board.parse_strings(next(filter(None, compatible), "")))


def read_interfaces(reader: Reader) -> dict[str, parse_devices.Interface]:
    """Read the network interfaces; for virtual ones only the interfaces below them."""
    base = "/sys/class/net"
    interfaces = {}
    for name in (reader.names(base) or ())[:_MAX_INTERFACES]:
        path = f"{base}/{name}"
        names = reader.names(path) or ()
        lower = tuple(entry.removeprefix("lower_") for entry in names if entry.startswith("lower_"))
        if "device" not in names:
            interfaces[name] = parse_devices.Interface(lower=lower)
            continue
        wireless = "wireless" in names or "phy80211" in names
        interfaces[name] = parse_devices.Interface(
            speed=None if wireless else reader.text(f"{path}/speed"),
            wireless=wireless,
            physical=True,
            lower=lower,
            address=reader.text(f"{path}/address"),
            assigned=reader.text(f"{path}/addr_assign_type"),
            kind=reader.text(f"{path}/type"),
        )
    return interfaces


def read_marks(reader: Reader, cpu: CpuFacts, interfaces: dict[str, parse_devices.Interface]) -> Marks:
    """Read the identifying marks of this device."""
    serials = [reader.text(f"{tree}/serial-number") for tree in _TREES]
    serials.append(cpu.info.serial)
    serials.extend(reader.text(f"{_DMI}/{name}") for name in _DMI_SERIALS)
    return Marks(tuple(serials), parse_devices.hardware_addresses(interfaces), reader.text("/etc/machine-id"))
