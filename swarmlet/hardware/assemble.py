"""Makes the hardware profile from facts. Pure: unknown values stay ``None``, and nothing is guessed."""

from __future__ import annotations

import msgspec

from swarmlet.hardware import default_name, parse_cpu, parse_devices, parse_sensors
from swarmlet.hardware.facts import DeviceFiles, Host
from swarmlet.hardware.gpus import described, without_engine
from swarmlet.hardware.kind import DeviceKind, judge
from swarmlet.model.classification import classify
from swarmlet.model.cloud import Cloud
from swarmlet.model.profile import Capabilities, Enforcement, Hardware, Profile, Thermal

_GIGA = 10**9


def assemble(facts: DeviceFiles, host: Host, node_name: str | None, enforcement: Enforcement) -> Profile:
    """Return the profile of a device.

    Args:
        facts: The contents of its files.
        host: The values that only the running system has.
        node_name: The name its owner chose, if any.
        enforcement: The limits that the kernel can enforce on workloads.
    """
    if facts.signs.container and host.engine is None:
        facts = facts._replace(gpus=tuple(map(without_engine, facts.gpus)))
    kind = judge(facts.signs)
    hardware = judge_hardware(facts, host, kind)
    capabilities = judge_capabilities(facts, kind.name)
    mark = default_name.fingerprint(facts.marks)
    name = node_name or default_name.default_name(
        facts.hostname, kind.name, mark, container=facts.signs.container
    )
    return Profile(
        node_id=name,
        hardware=hardware,
        capabilities=capabilities,
        classification=classify(hardware, capabilities),
        fingerprint=mark,
        container_engine=host.engine,
        enforcement=enforcement,
        python=None if host.python_closed else host.python,
        python_patch=host.python_patch or msgspec.UNSET,
        python_closed=host.python_closed or msgspec.UNSET,
        glibc=host.glibc or msgspec.UNSET,
        gpus=described(facts.gpus, host.gpus or ()) or msgspec.UNSET,
        cloud=Cloud(facts.signs.cloud) if facts.signs.cloud else msgspec.UNSET,
    )


def judge_hardware(facts: DeviceFiles, host: Host, kind: DeviceKind) -> Hardware:
    """Return processor, memory and storage that workloads can see."""
    cpu = facts.cpu
    quota = min(cpu.quotas, default=None)
    sizes = [size for size in (facts.memory.total, *facts.memory.limits) if size is not None]
    return Hardware(
        cpu_model=cpu.info.model,
        cpu_cores=parse_cpu.usable_cores(
            cpu.online, cpu.allowed, cpu.info.processors, quota, container=facts.signs.container
        ),
        memory_gb=gigabytes(min(sizes, default=None), 2),
        storage_gb=gigabytes(host.storage_bytes, 1),
        architecture=parse_cpu.architecture(host.machine, host.pointer_bits),
        device_type=kind.name,
        device_type_reason=kind.reason or None,
    )


def judge_capabilities(facts: DeviceFiles, kind: str | None) -> Capabilities:
    """Return the device's features beside computing."""
    usable = sum(found.card is not None for found in facts.gpus)
    return Capabilities(
        gpu_count=None if facts.pci is None and not facts.gpus else usable,
        network_bandwidth_mbps=parse_devices.bandwidth(facts.route, facts.interfaces),
        battery_powered=facts.signs.battery,
        thermal_constraints=Thermal(
            max_temp_celsius=parse_sensors.throttle_point(facts.thermal.trips, kind),
            current_temp_celsius=facts.thermal.degrees,
        ),
    )


def gigabytes(size: int | None, places: int) -> float | None:
    """Return bytes as decimal gigabytes, rounded down so that the value never exceeds the real size."""
    if size is None:
        return None
    scale: int = 10**places
    return size * scale // _GIGA / scale
