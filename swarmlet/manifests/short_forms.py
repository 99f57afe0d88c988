"""Reads ports, volumes and restart policies as Docker has them: ``8080:80``, ``data:/data``. Pure."""

from __future__ import annotations

import math
import re
from collections.abc import Iterable, Mapping
from typing import Final, NamedTuple

from msgspec import UNSET

from swarmlet.model.address import is_ip
from swarmlet.model.spec import Folder, Port, PortProtocol, Volume

_PORTS = r"(?i)(?:([0-9]{1,5}):)?([0-9]{1,5})?(?:/(tcp|udp|sctp))?\Z"
_WITH_ADDRESS = r"(?:\[(.+)\]|([^:]+)):([^:]*:[^:]*)\Z"
#: Restart policies by the words of Docker and Kubernetes.
RESTARTS: Final[Mapping[str, str]] = {"no": "never", "unless-stopped": "always", "onfailure": "on-failure"}
#: Units of a size in bytes; Docker's are powers of 1024, with or without an ``i``.
DOCKER_BYTES: Final = {"": 1, "b": 1} | {
    letter + end: 1024**power for power, letter in enumerate("kmgt", 1) for end in ("", "b", "i", "ib")
}
#: Options of a volume; all but the first change nothing here.
_OF_VOLUMES: Final = frozenset({"ro", "rw", "z", "Z", "cached", "consistent", "delegated"})
#: Options that each directory in memory has.
_OF_SCRATCH: Final = frozenset({"", "rw", "exec", "nosuid", "nodev", "mode=1777", "noatime", "relatime"})
OPEN_SCRATCH: Final = "every user of the container can write to the folder and run programs from it"
_HINT = "write 8080:80 to forward port 8080 of the coordinator to port 80 of the workload"


def published(text: str) -> Port:
    """Return what ``[[ADDRESS:]PUBLISHED:]PORT`` asks for.

    ``PUBLISHED:`` alone leads to the port that a process is given.

    Raises:
        ValueError: Why it cannot be had, for a person.
    """
    text, address = text.strip(), ""
    if with_address := re.match(_WITH_ADDRESS, text):
        address, text = with_address[1] or with_address[2], with_address[3]
        if not is_ip(address):
            raise ValueError(
                f"{address[:45]!r} is not an IP address of the coordinator: write 127.0.0.1:8080:80"
            )
    match = re.match(_PORTS, text)
    if match is None or not (match[1] or match[2]):
        if "-" in text:
            raise ValueError("port ranges are not supported: list each port separately")
        raise ValueError(_HINT)
    protocol = (match[3] or "tcp").lower()
    if protocol == "sctp":
        raise ValueError("SCTP is not supported: only TCP and UDP ports can be published")
    port = int(match[2]) if match[2] else None
    published_port = int(match[1] or port or 0)
    if not 0 < published_port < 65536 or not 0 < (port or 1) < 65536:
        raise ValueError("a port must be a number from 1 to 65535")
    everywhere = address in {"", "::"}
    return Port(
        port=port,
        publish=published_port,
        address=UNSET if everywhere else address,
        protocol=PortProtocol.UDP if protocol == "udp" else UNSET,
    )


class Scratch(NamedTuple):
    """A directory in memory, the size that is asked for as it was written, and options that are not kept."""

    path: str
    size: str
    unkept: tuple[str, ...]


def scratch_of(text: str) -> Scratch:
    """Return what ``PATH[:OPTIONS]`` of a tmpfs asks for."""
    path, _, rest = text.partition(":")
    options = [option for option in rest.split(",") if option not in _OF_SCRATCH]
    sizes = {option: option[5:] for option in options if re.fullmatch(r"size=[1-9]\w*", option)}
    unkept = tuple(option for option in options if option not in sizes)
    return Scratch(path, next(reversed(sizes.values()), ""), unkept)


def scratch_megabytes(sizes: Iterable[float]) -> int:
    """Return the ``scratch_mb`` that holds directories in memory of these sizes in bytes."""
    return sum(math.ceil(size / 1e6) for size in sizes)


def folder_of(text: str) -> Folder:
    """Return the folder that ``NAME:PATH`` or ``NAME:PATH:ro`` stands for.

    Raises:
        ValueError: It stands for none.
    """
    volume = volume_of(text)
    return Folder(volume.name, volume.path, bool(volume.read_only))


def volume_of(text: str) -> Volume:
    """Return the volume that ``NAME:PATH`` or ``NAME:PATH:ro`` stands for.

    Raises:
        ValueError: It stands for none.
    """
    name, colon, path = text.partition(":")
    inner, _, last = path.rpartition(":")
    options = set(last.split(",")) if inner else set()
    path, read_only = (inner, "ro" in options) if options and options <= _OF_VOLUMES else (path, False)
    if not colon or not path or name.startswith(("/", ".", "~")):
        raise ValueError(f"{text[:80]!r} must be a volume name and a path, such as data:/var/lib/app")
    if ":" in path:
        raise ValueError(f"{text[:80]!r} has too many parts: write data:/data, or data:/data:ro")
    return Volume(name=name, path=path, read_only=read_only or UNSET)
