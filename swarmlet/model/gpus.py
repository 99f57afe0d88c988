"""Graphics processors and other accelerators of a device, and their device files."""

from __future__ import annotations

from typing import Final, NamedTuple

import msgspec

NVIDIA: Final = "nvidia"
AMD: Final = "amd"
#: The part of a processor by NVIDIA, with its own kind of device files (Jetson).
TEGRA: Final = "tegra"
OTHER: Final = "other"


class Gpu(msgspec.Struct, frozen=True, gc=False):
    """An accelerator in a device's profile.

    Attributes:
        model: The maker's name for the model.
        memory_mb: Its own memory, in 10^6 bytes.
        lacks: The reason why workloads cannot use it; empty when they can.
    """

    model: str | None = None
    memory_mb: int | None = None
    lacks: str = ""


class Card(NamedTuple):
    """An accelerator that workloads can use.

    Attributes:
        name: Its PCI slot, which stays the same; NVIDIA's driver may not know the UUID before the first use.
        maker: The maker of its driver.
        number: Its number among the cards of its maker, as the maker's tools count.
        nodes: The device files of this card alone.
        uuid: The id in the maker's programs; empty when unknown.
    """

    name: str
    maker: str
    number: int
    nodes: tuple[str, ...] = ()
    uuid: str = ""


def spoken(gpus: tuple[Gpu, ...]) -> str:
    """Return the description of accelerators for people: equal ones are counted, each with its problem."""
    return ", ".join(
        f"{gpus.count(gpu)} x {_described(gpu)}" if gpus.count(gpu) > 1 else _described(gpu)
        for gpu in dict.fromkeys(gpus)
    )


def _described(gpu: Gpu) -> str:
    memory = "" if gpu.memory_mb is None else f" with {gpu.memory_mb / 1000:.0f} GB"
    lacks = f" (unusable: {gpu.lacks})" if gpu.lacks else ""
    return f"{gpu.model or 'unknown model'}{memory}{lacks}"
