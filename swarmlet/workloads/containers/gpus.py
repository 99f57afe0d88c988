"""Builds an engine's device request for NVIDIA's graphics processors, by the engine's capabilities. Pure.

Containers need more than device files: libraries that fit the driver. NVIDIA's container toolkit adds them,
by a runtime of its own or by descriptions that engines read (CDI).
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import Any, Final, NamedTuple

from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.gpus import Card

#: Prefix of the cards' names in descriptions.
_KIND: Final = "nvidia.com/gpu="
#: Before this version Podman silently ignores device requests of its API.
_PODMAN: Final = (5, 4)
#: From this version on Docker lists the devices that it has descriptions of.
_TELLS: Final = (28, 2)
#: Messages of engines that find no toolkit, or no description of a card.
_NO_TOOLKIT: Final = re.compile(
    r"could not select device driver|unresolvable CDI devices|CDI device injection failed"
    r"|nvidia-container-cli",
)


class Ways(NamedTuple):
    """The ways in which an engine can give containers these cards.

    Attributes:
        version: The first two numbers of the engine's version.
        runtime: Whether the engine has NVIDIA's runtime.
        reads: Whether the engine reads descriptions of devices.
        described: The names of the devices that it found.
        podman: Whether the engine is Podman.
    """

    version: tuple[int, ...] = ()
    runtime: bool = False
    reads: bool = False
    described: tuple[str, ...] = ()
    podman: bool = False


def read_ways(info: Mapping[str, Any], *, podman: bool = False) -> Ways:
    """Return an engine's ways to give containers these cards, from its ``/info``."""
    version = re.match(r"(\d{1,4})\.(\d{1,4})", str(info.get("ServerVersion") or ""))
    devices = info.get("DiscoveredDevices") or ()
    return Ways(
        version=() if version is None else (int(version[1]), int(version[2])),
        runtime="nvidia" in (info.get("Runtimes") or {}),
        reads=bool(info.get("CDISpecDirs")),
        described=tuple(str(device.get("ID")) for device in devices if isinstance(device, dict)),
        podman=podman,
    )


def request(cards: Sequence[Card], ways: Ways, node: str) -> dict[str, Any]:
    """Return the entry of ``DeviceRequests`` that gives a container ``cards``.

    Args:
        cards: The cards of the container, all of NVIDIA.
        ways: The engine's ways to give containers cards.
        node: The name of the engine's node, for errors.

    Raises:
        SwarmletError: ``SWL-560``: the engine would ignore the request.
    """
    if ways.podman and ways.version < _PODMAN:
        detail = "Podman 5.4 or newer is needed to request GPUs through its API"
        raise error(Code.GPU_UNAVAILABLE, node=node, detail=detail)
    is_named = any(name.startswith(_KIND) for name in ways.described)
    is_likely = ways.reads and not ways.runtime and ways.version < _TELLS
    if ways.podman or is_named or is_likely:
        # Descriptions name cards by number, some also by UUID.
        by_uuid = {f"{_KIND}{card.uuid}" for card in cards} <= {*ways.described}
        ids = [f"{_KIND}{card.uuid if by_uuid else card.number}" for card in cards]
        return {"Driver": "cdi", "DeviceIDs": ids}
    ids = [card.uuid or str(card.number) for card in cards]
    return {"Driver": "nvidia", "DeviceIDs": ids, "Capabilities": [["gpu"]]}


def why_refused(words: str, node: str) -> SwarmletError | None:
    """Return the error for an engine's refusal of a container, if it is about graphics processors."""
    return None if _NO_TOOLKIT.search(words) is None else error(Code.GPU_TOOLKIT_MISSING, node=node)
