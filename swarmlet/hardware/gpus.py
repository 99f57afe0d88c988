"""Lists the accelerators of a device, with their models and device files.

NVIDIA's driver lists its cards in /proc, all others are in /sys. A card without a driver is listed too, with
the missing part: users look for it when they ask where their workloads can run.
"""

from __future__ import annotations

import re
from typing import Final, NamedTuple

from swarmlet.hardware.parse_devices import PciDevice, accelerators, is_nvidia
from swarmlet.hardware.reader import MOST_NAMES, Reader
from swarmlet.model.gpus import AMD, NVIDIA, OTHER, TEGRA, Card, Gpu

#: The directory with one entry for each card of NVIDIA's driver.
NVIDIA_CARDS: Final = "/proc/driver/nvidia/gpus"
_PCI: Final = "/sys/bus/pci/devices"
_NAMES: Final = ("/usr/share/misc/pci.ids", "/usr/share/hwdata/pci.ids")
_MAKERS: Final = {"0x1002": "AMD", "0x8086": "Intel", "0x10de": "NVIDIA"}
_UUID: Final = re.compile(r"GPU-[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}\Z")
#: The most accelerators in a profile, which may have 8 KB.
_MOST: Final = 32


class Found(NamedTuple):
    """An accelerator; ``card`` is missing when workloads cannot use it.

    ``missing`` is a file of the card that the agent lacks; an engine can still give it to containers.
    """

    gpu: Gpu
    card: Card | None = None
    missing: str = ""


class Told(NamedTuple):
    """The data of NVIDIA's library about a card (``nvml.py``)."""

    uuid: str = ""
    model: str | None = None
    memory_mb: int | None = None


def list_accelerators(
    reader: Reader, pci: tuple[PciDevice, ...] | None, compatible: tuple[str, ...]
) -> tuple[Found, ...]:
    """Return every accelerator, in the order of the PCI bus.

    Args:
        reader: The files of the machine.
        pci: The devices on its PCI bus, as far as they are visible.
        compatible: The compatible strings of its device tree.
    """
    by_slot = {device.slot: device for device in accelerators(pci)}
    nvidia = (reader.names(NVIDIA_CARDS) or ())[:_MOST]
    entries: list[Found] = []
    for slot in sorted({*by_slot, *nvidia})[:_MOST]:
        device, makers = by_slot.get(slot), [entry.card.maker for entry in entries if entry.card]
        if device is None or is_nvidia(device):
            entries.append(_of_nvidia(reader, slot, device, makers.count(NVIDIA)))
        else:
            entries.append(_of_others(reader, device, makers))
    if not entries and (chip := _tegra(reader, compatible)):
        entries.append(Found(Gpu(f"NVIDIA {chip}"), Card(TEGRA, TEGRA, 0), _missing(reader, "/dev/nvmap")))
    return tuple(entries)


def _tegra(reader: Reader, compatible: tuple[str, ...]) -> str | None:
    """Return the name of a Jetson's processor; containers hide the device tree, but not the board's name."""
    chips = (name.partition(",")[2].title() for name in compatible if name.startswith("nvidia,tegra"))
    is_jetson = "jetson" in (reader.text("/sys/devices/soc0/machine") or "").lower()
    return next(chips, "Tegra" if is_jetson else None)


def cards(reader: Reader, pci: tuple[PciDevice, ...] | None, compatible: tuple[str, ...]) -> tuple[Card, ...]:
    """Return the accelerators that workloads can use now; arguments as in :func:`look`."""
    return tuple(
        accelerator.card
        for accelerator in list_accelerators(reader, pci, compatible)
        if accelerator.card is not None
    )


def without_engine(entry: Found) -> Found:
    """Return an accelerator as it is for an agent in a container that has no container engine."""
    if not entry.missing:
        return entry
    lacks = f"the agent cannot access {entry.missing}; its container needs  --gpus all"
    return Found(Gpu(entry.gpu.model, entry.gpu.memory_mb, lacks))


def _missing(reader: Reader, *paths: str) -> str:
    """Return the first device file that does not exist, where /dev is visible at all."""
    return next((path for path in paths if not reader.exists(path) and reader.exists("/dev/null")), "")


def described(entries: tuple[Found, ...], library_data: tuple[Told, ...]) -> tuple[Gpu, ...]:
    """Return the accelerators for a profile, with the better data of NVIDIA's library."""
    by_uuid = {details.uuid: details for details in library_data if details.uuid}
    return tuple(
        _merged(accelerator, by_uuid.get(accelerator.card.uuid) if accelerator.card else None)
        for accelerator in entries
    )


def _merged(entry: Found, details: Told | None) -> Gpu:
    if details is None:
        return entry.gpu
    return Gpu(details.model or entry.gpu.model, details.memory_mb, entry.gpu.lacks)


def _of_nvidia(reader: Reader, slot: str, device: PciDevice | None, index: int) -> Found:
    text = reader.text(f"{NVIDIA_CARDS}/{slot}/information")
    if text is None:
        model = None if device is None else _name_by_id(reader, device)
        return Found(Gpu(model, lacks="the NVIDIA driver is not loaded, or does not list this GPU"))
    lines = (line.partition(":") for line in text.splitlines())
    properties = {name.strip(): value.strip() for name, _, value in lines}
    minor = properties.get("Device Minor", "")
    if not (minor.isascii() and minor.isdigit() and len(minor) <= 4):
        minor = str(index)
    uuid = properties.get("GPU UUID", "")
    uuid = uuid if _UUID.match(uuid) else ""
    model, node = _full_name("NVIDIA", properties.get("Model", "")), f"/dev/nvidia{minor}"
    if properties.get("GPU Excluded") == "Yes":
        return Found(Gpu(model, lacks="the NVIDIA driver excludes this GPU (NVreg_ExcludedGpus)"))
    return Found(Gpu(model), Card(slot, NVIDIA, index, (node,), uuid), _missing(reader, node))


def _of_others(reader: Reader, device: PciDevice, makers: list[str]) -> Found:
    """Return a card whose driver makes files below /dev/dri or /dev/accel."""
    folder = f"{_PCI}/{device.slot}"
    render = [name for name in reader.names(f"{folder}/drm") or () if re.match(r"renderD\d+\Z", name)]
    other = [name for name in reader.names(f"{folder}/accel") or () if re.match(r"accel\w*\d+\Z", name)]
    nodes = (*(f"/dev/dri/{name}" for name in render), *(f"/dev/accel/{name}" for name in other))
    maker = AMD if device.vendor == "0x1002" else OTHER
    size = reader.text(f"{folder}/mem_info_vram_total") or ""
    memory = int(size) // 10**6 if size.isascii() and size.isdigit() and len(size) <= 15 else None
    model = reader.text(f"{folder}/product_name")
    named = _full_name(_MAKERS.get(device.vendor or "", ""), model) if model else _name_by_id(reader, device)
    if not nodes:
        return Found(Gpu(named, memory, "the GPU's driver is not loaded"))
    if missing := _missing(reader, *nodes):
        return Found(
            Gpu(named, memory, f"the agent cannot access {missing}; in a container it needs  --device")
        )
    if maker == AMD and _missing(reader, "/dev/kfd"):
        lacks = (
            "/dev/kfd, which the amdgpu driver creates, is missing; in a container, pass it with  --device"
        )
        return Found(Gpu(named, memory, lacks))
    unique = reader.text(f"{folder}/unique_id") or ""
    uuid = f"GPU-{unique}" if re.match(r"[0-9a-f]{16}\Z", unique) and unique.strip("0") else ""
    return Found(Gpu(named, memory), Card(device.slot, maker, makers.count(maker), nodes, uuid))


def _full_name(maker: str, model: str) -> str | None:
    """Return a model after its maker's name, unless the model begins with it."""
    model = model[:96].strip()
    if not model:
        return maker or None
    return model if model.lower().startswith(maker.lower()) else f"{maker} {model}".strip()


def _name_by_id(reader: Reader, device: PciDevice) -> str | None:
    """Return the name of a device in the machine's list of PCI devices; without that list its numbers."""
    vendor, number = (device.vendor or "")[2:], (device.device or "")[2:]
    if not re.match(r"[0-9a-f]{4}\Z", vendor):
        return None
    maker = _MAKERS.get(device.vendor or "", "")
    for path in _NAMES if re.match(r"[0-9a-f]{4}\Z", number) else ():
        text = (reader.data(path, MOST_NAMES) or b"").decode("utf-8", "replace")
        section = re.search(rf"^{vendor}  (.+)\n((?:[\t#].*\n|\n)*)", text, re.MULTILINE)
        named = section and re.search(rf"^\t{number}  (.+)$", section[2], re.MULTILINE)
        if section and named:
            # The well-known name is in brackets after the name of the chip.
            short = re.search(r"\[(.+)\]\s*\Z", named[1])
            return _full_name(maker or section[1].split()[0], short[1] if short else named[1])
    return f"{maker or 'PCI'} {vendor}:{number}" if number else maker or None
