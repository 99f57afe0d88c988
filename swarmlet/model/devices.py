"""Devices that an owner lends to workloads by name: buses, pins, adapters, cameras. Pure.

The owner lists names in ``SWARM_DEVICES``. A replica of a workload that asks for a name may read and write
the files below ``/dev`` that belong to the name, and no others.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from fnmatch import fnmatchcase
from typing import Final, NamedTuple

import msgspec
from msgspec import UNSET, UnsetType
from msgspec.structs import replace

from swarmlet.model.text import printable

#: The allowed names of devices: each name makes one environment variable, and no two names make the same one.
NAME: Final = r"[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?\Z"
#: The most names in an owner's list.
MOST: Final = 32
#: The most paths of one device in a report, and the most characters of a path.
MOST_PATHS: Final = 64
_LONGEST_PATH: Final = 255
_MOST_WORDS: Final = 160
_MOST_PATH: Final = 1024
_READ_WRITE: Final = 0o6
#: A name below a directory that leads nowhere else.
_STEP: Final = r"/(?!\.\.?(?:/|:|\Z))[^/\0]+"
#: An entry of a workload's ``devices`` (:func:`asked`).
ASKED: Final = rf"\A(?:[a-z0-9](?:[a-z0-9._-]{{0,61}}[a-z0-9])?|/dev(?:{_STEP})+?)(?::(?:{_STEP})+)?\Z"


class Usual(NamedTuple):
    """The files of a known name, as patterns of paths; ``beside`` are additional files that programs need."""

    files: tuple[str, ...]
    beside: tuple[str, ...] = ()


#: A serial port that is a machine's console, such as ttyS0, is lent by its own path only.
USUAL: Final[Mapping[str, Usual]] = {
    "gpio": Usual(("/dev/gpiochip*",), ("/dev/gpiomem*",)),
    "i2c": Usual(("/dev/i2c-*",)),
    "serial": Usual(("/dev/ttyUSB*", "/dev/ttyACM*", "/dev/serial0")),
    "spi": Usual(("/dev/spidev*",)),
    "video": Usual(("/dev/video*",), ("/dev/media*", "/dev/v4l-subdev*", "/dev/dma_heap/*")),
}


class Listed(NamedTuple):
    """One entry of an owner's list; without a path the name is one of :data:`USUAL`."""

    name: str
    path: str = ""

    def __str__(self) -> str:
        """Return the entry as it is written in ``SWARM_DEVICES``."""
        return f"{self.name}={self.path}" if self.path else self.name


class Lent(msgspec.Struct, frozen=True, gc=False):
    """A node's report on a device or a folder that its owner lists.

    Attributes:
        name: The name in the list.
        trouble: Why workloads cannot use it now.
        paths: All paths that lead to the files of a device; earlier agents do not send them.
        path: The path of a folder; a device has none.
        read_only: Whether workloads may only read a folder.
        common: Whether a folder is storage that other nodes have too.
    """

    name: str
    trouble: str = ""
    paths: tuple[str, ...] | UnsetType = UNSET
    path: str | UnsetType = UNSET
    read_only: bool | UnsetType = UNSET
    common: bool | UnsetType = UNSET


class Asked(NamedTuple):
    """A device as a workload names it: ``zigbee``, ``/dev/ttyUSB0``, or either with ``:/dev/PATH``.

    Attributes:
        source: Its name, or one of its paths on the node.
        target: Its path in a container; by default the path that was named, or the one on the node.
    """

    source: str
    target: str = ""

    @property
    def is_path(self) -> bool:
        """Return whether the device is named by a path."""
        return self.source.startswith("/")


class File(NamedTuple):
    """A file of a device: path, mode and group, and whether this agent may use the file itself.

    ``barred`` says that the agent's container or unit lacks the file, though its mode allows access.
    """

    path: str
    mode: int
    gid: int
    ours: bool
    barred: bool = False


class Who(NamedTuple):
    """The user that runs workloads with a device.

    Attributes:
        uid: The agent's user.
        another: Whether workloads run as another user than the agent.
        contained: Whether the agent is in a container.
    """

    uid: int
    another: bool
    contained: bool


class Found(NamedTuple):
    """The files behind a device's name now.

    Attributes:
        files: The files that workloads can use.
        trouble: Why there are no such files.
        fix: The owner's remedy for the trouble.
        closed: Whether the device exists, and only a permission is missing.
    """

    files: tuple[File, ...] = ()
    trouble: str = ""
    fix: str = ""
    closed: bool = False


def names(listed: Iterable[Listed]) -> tuple[str, ...]:
    """Return the names in a list, each once."""
    return tuple(dict.fromkeys(entry.name for entry in listed))


def asked(text: str) -> Asked:
    """Return the device that an entry of a workload's ``devices`` names."""
    source, colon, target = text.partition(":/")
    return Asked(source, f"/{target}" if colon else source if source.startswith("/") else "")


def find_lent(lent: Iterable[Lent], source: str) -> Lent | None:
    """Return the device that a node lends under a name, or to which a path leads."""
    return next((one for one in lent if source == one.name or source in (one.paths or ())), None)


def name_of(path: str) -> str | None:
    """Return the known name for a device's path, unless there is none or a container has another path."""
    if ":/" in path:
        return None
    return next(
        (name for name, usual in USUAL.items() if any(fnmatchcase(path, pattern) for pattern in usual.files)),
        None,
    )


def entries_for(sources: Iterable[str]) -> str:
    """Return the entries of ``SWARM_DEVICES`` that lend devices, each under a name of its own."""
    entries: dict[str, str] = {}
    for source in sources:
        if not source.startswith("/"):
            entries[source] = source if source in USUAL else f"{source}=/dev/PATH"
            continue
        name = name_of(source)
        if name is None or name in entries:
            name = re.sub(r"[^a-z0-9]+", "-", source.lower().removeprefix("/dev/")).strip("-")
        entries[name] = f"{name}={source}"
    return ",".join(entries.values())


def variable(name: str) -> str:
    """Return the environment variable that has the paths of a device for a replica."""
    return f"SWARM_DEVICE_{name.upper().replace('-', '_')}"


def group_of(file: File) -> int | None:
    """Return the group that another user needs for a file, ``None`` when every user may use the file."""
    return None if file.mode & _READ_WRITE == _READ_WRITE else file.gid


def _has_group(file: File) -> bool:
    """Return whether a group may give access to another user; root's group opens far more than a device."""
    return group_of(file) is None or (file.gid != 0 and file.mode >> 3 & _READ_WRITE == _READ_WRITE)


def judge(files: Iterable[File], sought: str, who: Who) -> Found:
    """Return which of a device's files workloads can use; ``sought`` is the path that was searched."""
    existing = tuple(files)
    usable = tuple(file for file in existing if file.ours and (not who.another or _has_group(file)))
    if usable:
        return Found(usable)
    return _closed(existing[0], who) if existing else _absent(sought, who)


def _absent(sought: str, who: Who) -> Found:
    fix = (
        "plug the device in or turn it on; if the agent runs as a service, then use --at-boot again, or set"
        "  PrivateDevices=no"
    )
    if who.contained:
        fix = "start the agent's container with  --device  and the device's path"
    return Found((), f"there is no {sought}", fix)


def _closed(file: File, who: Who) -> Found:
    if file.barred:
        fix = f"start the agent's container with  --device {file.path}"
        if not who.contained:
            fix = f"run  systemctl edit swarmlet  and add this under [Service]:  DeviceAllow={file.path} rw"
        return Found((), f"the agent has no access to {file.path}", fix, closed=True)
    if not _has_group(file):
        rule = f'KERNEL=="{file.path.rpartition("/")[2]}", GROUP="plugdev", MODE="0660"'
        fix = f"add  {rule}  to /etc/udev/rules.d/60-swarmlet.rules, then plug the device in again or reboot"
        return Found((), f"only root can access {file.path}", fix, closed=True)
    fix = f"start the agent's container with  --group-add {file.gid}"
    if not who.contained:
        fix = f"sudo usermod -aG $(stat -c %G {file.path}) $(id -un {who.uid}), then restart the agent"
    return Found((), f"user {who.uid} may not use {file.path}", fix, closed=True)


def plain(reported: Iterable[Lent]) -> tuple[Lent, ...]:
    """Return the valid entries of a node's report: devices, then folders, each sorted by name."""
    valid = {(bool(lent.path), lent.name): lent for lent in reported if re.match(NAME, lent.name)}
    devices, folders = ([key for key in sorted(valid) if key[0] is of] for of in (False, True))
    return tuple(
        replace(
            lent,
            trouble=printable(lent.trouble, _MOST_WORDS),
            paths=_plain_paths(lent.paths),
            path=printable(lent.path, _MOST_PATH) if lent.path else UNSET,
        )
        for lent in (valid[key] for key in (*devices[:MOST], *folders[:MOST]))
    )


def _plain_paths(paths: tuple[str, ...] | UnsetType) -> tuple[str, ...] | UnsetType:
    if paths is UNSET:
        return UNSET
    valid = (path for path in paths if path.startswith("/dev/") and path.isprintable())
    return tuple(path for path in valid if len(path) <= _LONGEST_PATH)[:MOST_PATHS]
