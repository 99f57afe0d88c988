"""Reads a device's model from its device tree, /proc/cpuinfo and DMI. Pure."""

from __future__ import annotations

import re
from typing import NamedTuple

_NOT_WORD = re.compile(r"[^a-z0-9]+")
_RASPBERRY = re.compile(
    r"raspberry pi (?P<module>compute module )?(?P<zero>zero )?(?P<number>[0-9]+)?", re.IGNORECASE
)
_JETSON_TAIL = re.compile(
    r"\b(developer kit|engineering|reference|super|module|devkit|\(|with)\b.*", re.IGNORECASE
)
#: Chips of Jetson modules, on any board. Older Tegras were in phones and Chromebooks, too.
_JETSON_CHIPS = (
    "nvidia,tegra210",
    "nvidia,tegra186",
    "nvidia,tegra194",
    "nvidia,tegra234",
    "nvidia,tegra264",
)
#: Remarks after the name of a board.
_REMARK = re.compile(r"\b(configuration|based on|board based|for \w+ ddr)\b.*", re.IGNORECASE)
#: Names of a chip or a kernel instead of a board: "Allwinner sun7i (A20) Family", "BCM2835", "rk3288".
_CHIP = re.compile(
    r"family|device tree|dt based|technologies,? inc\.? \w{4,8}\Z"
    r"|(amlogic|rockchip|allwinner|mediatek|freescale|unknown|linux)\Z"
    r"|(bcm|sun|rk|mt|imx|meson|exynos|gs|s5p)[0-9a-z]{1,8}\Z",
    re.IGNORECASE,
)
#: Names in makers' kernels for boards that have a better known name.
_ALIASES = {"odroidc": "odroid_c1"}
#: The most characters of a device's kind.
_MOST = 40

#: Beginnings of vendor, product and firmware names that only virtual machines have.
VIRTUAL = (
    "qemu", "kvm", "standard pc (", "vmware", "vmw", "virtualbox", "innotek", "xen", "hvm domu", "bochs",
    "bhyve", "parallels", "apple virtualization", "google compute engine", "openstack", "rhev", "ovirt",
    "droplet", "vserver", "alibaba cloud ecs", "amazon ec2", "virtual machine", "firecracker",
    "cloud hypervisor", "nutanix ahv",
)  # fmt: skip
#: Compatible strings in the device trees of virtual machines.
VIRTUAL_TREES = ("linux,dummy-virt", "xen,xenvm", "riscv-virtio", "qemu,")


class Signs(NamedTuple):
    """All signs of the kind of a device; ``None`` means unknown."""

    model: str | None = None  # of its board, from the best source
    compatible: tuple[str, ...] = ()  # of the device tree
    form: str | None = None  # chassis-type of the device tree
    dmi: tuple[str, ...] = ()  # vendor, product, board and firmware names
    chassis: str | None = None
    cpu: str | None = None  # model of the processor
    hypervisor: bool = False
    packages: int = 1  # processor packages (sockets)
    battery: bool | None = None
    mains: bool = False  # an adapter, as laptops have
    lid: bool = False
    container: bool = False
    part: bool = False  # the container has only a part of the machine
    cloud: str | None = None  # the provider


#: The asset tag of every machine of Azure; its other names are those of Hyper-V anywhere.
_AZURE_TAG = "7783-7084-3265-9085-8269-3286-77"
_CLOUD_NAMES = {
    "Amazon EC2": "aws",
    "Google Compute Engine": "gcp",
    "Hetzner": "hetzner",
    "DigitalOcean": "digitalocean",
}


def cloud_provider(dmi: tuple[str, ...], asset_tag: str | None, firmware_version: str | None) -> str | None:
    """Return the provider that the firmware's tables name; Amazon's older machines do so in a version."""
    if asset_tag == _AZURE_TAG:
        return "azure"
    if (firmware_version or "").endswith(".amazon"):
        return "aws"
    return next((_CLOUD_NAMES[name] for name in dmi if name in _CLOUD_NAMES), None)


def is_virtual(signs: Signs) -> bool:
    """Return whether firmware or device tree belong to a virtual machine.

    Amazon's bare machines have the vendor of its virtual ones, and a product that ends in ``.metal``.
    """
    if any(name.startswith(VIRTUAL_TREES) for name in signs.compatible):
        return True
    names = [name.lower() for name in signs.dmi]
    if any(name.endswith(".metal") or ".metal-" in name for name in names):
        return False
    return any(name.startswith(VIRTUAL) for name in names)


def board_type(model: str, compatible: tuple[str, ...]) -> str | None:
    """Return the kind of a board.

    Args:
        model: The name of the board, such as ``Raspberry Pi 4 Model B Rev 1.4``.
        compatible: The compatible strings of the device tree.
    """
    raspberry = _RASPBERRY.match(model)
    if raspberry:
        return raspberry_type(raspberry)
    if "jetson" in model.lower() or any(name.startswith(_JETSON_CHIPS) for name in compatible):
        # Some releases leave "Jetson" out of the model and call the board "NVIDIA Orin Nano Developer Kit".
        name = _JETSON_TAIL.sub("", model.lower().replace("nvidia", " ").replace("jetson", " "))
        return ("jetson_" + slug(name)).rstrip("_")
    return shorten(model, compatible) or None


def shorten(model: str, compatible: tuple[str, ...]) -> str:
    """Return the name of a board as a slug; a long one first loses remarks, then the words for its chip."""
    words = slug(model).split("_")
    if len("_".join(words)) > _MOST:
        words = slug(_REMARK.sub("", model)).split("_")
        board = without_chip(words, compatible[-1] if len(compatible) > 1 else "")
        words = board or words
    while len(words) > 1 and len("_".join(words)) > _MOST:
        words.pop()
    name = "_".join(words)[:_MOST]
    return _ALIASES.get(name, name)


def without_chip(words: list[str], chip: str) -> list[str]:
    """Return words without the chip's words at the start, such as ``thead,light``."""
    rest = _NOT_WORD.sub("", chip.lower())
    count = 0
    while count < len(words) and rest.startswith(words[count]):
        rest = rest.removeprefix(words[count])
        count += 1
    return words[count:]


def raspberry_type(match: re.Match[str]) -> str:
    """Return the kind of a Raspberry Pi; the letter, the plus and the revision are left out."""
    number = match["number"]
    if match["zero"]:
        return f"raspberry_pi_zero_{number}" if number else "raspberry_pi_zero"
    if match["module"]:
        return f"raspberry_pi_compute_module_{number or 1}"
    # The first generation has no number: "Raspberry Pi Model B Plus Rev 1.2".
    return f"raspberry_pi_{number or 1}"


def slug(text: str) -> str:
    """Return a text as lower-case words joined by underscores."""
    return _NOT_WORD.sub("_", text.lower()).strip("_")


def board_model(
    names: tuple[str | None, ...], compatible: tuple[str, ...], dmi: tuple[str, ...]
) -> str | None:
    """Return the best name of a board.

    Args:
        names: From the device tree, /sys/devices/soc0 and /proc/cpuinfo; a container hides the first.
        compatible: The compatible strings of the device tree.
        dmi: Names in DMI, the only ones that identify a Raspberry Pi that boots by UEFI.

    Returns:
        The first name of a board instead of a chip; for a device with a device tree otherwise the first name.
    """
    known = [name for name in names if name]
    # Some makers write only their own name, as in the vendor part of the compatible strings.
    vendors = {entry.partition(",")[0].lower() for entry in compatible}
    boards = [name for name in known if not _CHIP.search(name) and name.lower() not in vendors]
    raspberry = (name for name in dmi if _RASPBERRY.match(name))
    fallback = known if names[0] else []
    return next(iter((*boards, *raspberry, *fallback)), None)


def parse_strings(text: str | None) -> tuple[str, ...]:
    """Split a device tree string list at its zero bytes."""
    return tuple(part for part in (text or "").split("\x00") if part)


def packages(first: str | None, last: str | None) -> int:
    """Count packages from the package ids of the first and the last processor: one, or at least two."""
    return 2 if first is not None and last is not None and first != last else 1
