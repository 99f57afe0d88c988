"""The class of a device, its suitable work and the reason: one table, read from the top. Pure.

Full nodes are DataCenter, Workstation and Laptop, swarmlets are Edge and IoT. The kind of a device decides
where it says enough, else (virtual machines, containers, unknown kinds) the size. The coordinator applies the
same table to the profiles of nodes, so that both always agree on the class.
"""

from __future__ import annotations

from typing import NamedTuple

from swarmlet.model.profile import Capabilities, Classification, Hardware

DATA_CENTER = "DataCenter"
WORKSTATION = "Workstation"
LAPTOP = "Laptop"
EDGE = "Edge"
IOT = "IoT"

#: Every class, the strongest first.
NODE_CLASSES = (DATA_CENTER, WORKSTATION, LAPTOP, EDGE, IOT)

SERVER_KINDS = ("server",)
DESKTOP_KINDS = ("desktop",)
LAPTOP_KINDS = ("laptop",)
#: Kinds that do not imply a size; ``""`` is an unknown kind.
SIZED_KINDS = ("virtual_machine", "container", "embedded_pc", "")
#: Everything else is a board: ``raspberry_pi_4``, ``jetson_orin_nano``, ``radxa_rock_5b``.
BOARDS = None


class Rule(NamedTuple):
    """One row. It matches a device of these kinds with at least these sizes; unknown sizes match no minimum.

    ``families`` narrows boards to kinds with these prefixes; a known family has its class regardless of a
    container's limits. Sizes are in cores and decimal gigabytes.
    """

    kinds: tuple[str, ...] | None
    cores: float
    memory_gb: float
    node_class: str
    suitability: tuple[str, ...]
    reason: str
    families: tuple[str, ...] = ("",)


_LIGHT = ("lightweight_compute", "sensors", "data_collection")
_TINY = ("sensors", "data_collection")
_DESK = ("development", "ci_runner", "load_testing")
_SERVER = ("heavy_compute", "control_plane", "data_processing", "storage")

RULES: tuple[Rule, ...] = (
    Rule(SERVER_KINDS, 4, 7.5, DATA_CENTER, _SERVER, "the node is a server"),
    Rule(SERVER_KINDS, 0, 0, EDGE, _LIGHT, "the node is a small server"),
    Rule(LAPTOP_KINDS, 0, 0, LAPTOP, _DESK, "the node is a laptop, and may disconnect or sleep at any time"),
    Rule(DESKTOP_KINDS, 4, 7.5, WORKSTATION, ("heavy_compute", *_DESK), "the node is a desktop"),
    Rule(DESKTOP_KINDS, 0, 0, EDGE, _LIGHT, "the node is a small desktop"),
    Rule(
        BOARDS, 0, 0, EDGE, (*_LIGHT, "inference", "image_processing"),
        "the node is a single-board computer with a GPU for inference", families=("jetson",),
    ),
    Rule(
        BOARDS, 0, 0, IOT, _TINY, "the node is one of the smallest boards of its family",
        families=("raspberry_pi_zero", "raspberry_pi_1", "raspberry_pi_compute_module_1"),
    ),
    Rule(
        BOARDS, 0, 0, EDGE, _LIGHT,
        "the node is a single-board computer that can do more than read sensors", families=("raspberry_pi",),
    ),
    Rule(BOARDS, 16, 60, DATA_CENTER, _SERVER, "the node is server-sized: at least 16 cores and 60 GB"),
    Rule(
        BOARDS, 12, 30, WORKSTATION, ("heavy_compute", "data_processing", "ci_runner", "load_testing"),
        "the node is workstation-sized: at least 12 cores and 30 GB",
    ),
    Rule(BOARDS, 0, 0.8, EDGE, _LIGHT, "the node is a single-board computer with at least 0.8 GB of memory"),
    Rule(BOARDS, 0, 0, IOT, _TINY, "the node is a single-board computer with less than 0.8 GB of memory"),
    Rule(SIZED_KINDS, 16, 60, DATA_CENTER, _SERVER, "the node is server-sized: at least 16 cores and 60 GB"),
    Rule(
        SIZED_KINDS, 4, 7.5, WORKSTATION, ("heavy_compute", "data_processing", "ci_runner", "load_testing"),
        "the node is workstation-sized: at least 4 cores and 7.5 GB",
    ),
    Rule(
        SIZED_KINDS, 0, 0.8, EDGE, ("lightweight_compute", "data_processing", "data_collection"),
        "the node has fewer than 4 cores or less than 7.5 GB of memory",
    ),
    Rule(SIZED_KINDS, 0, 0.01, IOT, ("data_collection",), "the node has less than 0.8 GB of memory"),
)  # fmt: skip

#: The rule for a device that matches no row, because its size is unknown.
_UNKNOWN = Rule(
    SIZED_KINDS,
    0,
    0,
    EDGE,
    ("lightweight_compute",),
    "the node's size could not be detected, so it counts as small",
)

_KNOWN_KINDS = frozenset(kind for rule in RULES for kind in rule.kinds or ())


def classify(hardware: Hardware, capabilities: Capabilities) -> Classification:
    """Return the class of a device, its suitable work and the reason.

    Args:
        hardware: Kind, cores and memory of the device decide.
        capabilities: A graphics processor adds ``gpu_compute`` to the suitable work.
    """
    rule = next((rule for rule in RULES if fits(rule, hardware)), _UNKNOWN)
    extra = ("gpu_compute",) if (capabilities.gpu_count or 0) > 0 else ()
    return Classification(rule.node_class, rule.suitability + extra, explain(rule, hardware))


def fits(rule: Rule, hardware: Hardware) -> bool:
    """Return whether ``rule`` matches this hardware."""
    kind = hardware.device_type or ""
    if rule.kinds is None:
        if kind in _KNOWN_KINDS or not kind.startswith(rule.families):
            return False
    elif kind not in rule.kinds:
        return False
    return (hardware.cpu_cores or 0) >= rule.cores and (hardware.memory_gb or 0) >= rule.memory_gb


def explain(rule: Rule, hardware: Hardware) -> str:
    """Return why ``rule`` gives its class, with the sizes of the device."""
    kind = hardware.device_type or "a device of unknown kind"
    count = hardware.cpu_cores
    cores = "unknown cores" if count is None else f"{count:g} core{'' if count == 1 else 's'}"
    memory = "unknown memory" if hardware.memory_gb is None else f"{hardware.memory_gb:g} GB"
    basis = "the class is based on CPU and memory: " if (hardware.device_type or "") in SIZED_KINDS else ""
    evidence = f" ({hardware.device_type_reason[:120]})" if hardware.device_type_reason else ""
    return f"{kind}{evidence} with {cores} and {memory}; {basis}{rule.reason}"


def parse_class(text: str) -> str | None:
    """Return the class that ``text`` names in any case, with or without a hyphen; ``None`` for no class."""
    plain = text.strip().lower().replace("-", "").replace("_", "")
    return next((name for name in NODE_CLASSES if name.lower() == plain), None)
