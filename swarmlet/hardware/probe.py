"""Reads the profile of this machine from files and the system; ``assemble.py`` decides.

This takes a few milliseconds, runs no program, and raises nothing, whatever is missing or masked. It blocks;
on an event loop it needs a thread.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Sequence

import msgspec

from swarmlet.config import devices
from swarmlet.config.folders import lent_folders
from swarmlet.hardware import engine, parse_devices
from swarmlet.hardware.assemble import assemble
from swarmlet.hardware.device_marks import read_marks
from swarmlet.hardware.facts import DeviceFiles, Host
from swarmlet.hardware.gather import gather
from swarmlet.hardware.gpus import Told
from swarmlet.hardware.reader import Reader
from swarmlet.link.metadata_block import has_net_admin
from swarmlet.model.cloud import Cloud
from swarmlet.model.devices import Listed
from swarmlet.model.engines import EngineReport
from swarmlet.model.folders import ListedFolder
from swarmlet.model.profile import UNENFORCED, Enforcement, Profile, with_engine
from swarmlet.system import glibc, interpreter


def probe(  # noqa: PLR0913 - the settings that it needs
    root: str = "/",
    *,
    node_name: str | None = None,
    data_dir: str = "/",
    docker_host: str = "auto",
    found: Callable[[], engine.EngineView] | None = None,
    listed: Sequence[Listed] = (),
    folders: Sequence[ListedFolder] = (),
    cloud: str = "auto",
) -> Profile:
    """Return the profile of the machine whose files are below ``root``.

    Args:
        root: ``/`` is this machine. Any other path is the file tree of another one: then the system, the
            container engine and the native extension are not used, since they describe this machine.
        node_name: The owner's name for the node (``Config.node_name``).
        data_dir: The directory for workloads' files (``Config.data_dir``); it may not exist yet.
        docker_host: The socket of the container engine (``Config.docker_host``).
        found: Returns the container engine, if the caller asks for it meanwhile; it is called last.
        listed: The devices that its owner lends (``Config.devices``).
        folders: The folders that its owner lends (``Config.folders``).
        cloud: The provider of the machine, ``auto`` or ``off`` (``Config.cloud``); it is not asked here.
    """
    reader = Reader(root)
    facts = gather(reader)
    marks = read_marks(reader, facts) or msgspec.UNSET
    if root != "/":
        other_host = Host(reader.text("/proc/sys/kernel/arch") or "", 64)
        return msgspec.structs.replace(assemble(facts, other_host, node_name, Enforcement()), marks=marks)
    host = Host(
        machine=os.uname().machine,
        pointer_bits=pointer_bits(),
        storage_bytes=storage_bytes(data_dir),
        gpus=nvidia_gpus(facts),
        python=interpreter.own(),
        python_patch=sys.version_info.micro,
        python_closed=interpreter.closed_at(),
        glibc=glibc.platform(os.uname().machine),
    )
    enforced = enforcement()
    view = engine.find_engine(docker_host) if found is None else found()
    profile = assemble(facts, host._replace(engine=view.version), node_name, enforced)
    profile = with_engine(profile, EngineReport(view.version, architecture=view.architecture))
    if cloud != "auto":
        profile = msgspec.structs.replace(profile, cloud=msgspec.UNSET if cloud == "off" else Cloud(cloud))
    return msgspec.structs.replace(
        profile, marks=marks, devices=(*devices.lent(listed), *lent_folders(folders, data_dir))
    )


def pointer_bits() -> int:
    """Return the width of this program: 32 or 64."""
    return 64 if sys.maxsize > 2**32 else 32


def storage_bytes(path: str) -> int | None:
    """Return the size of the file system that holds ``path``, or will hold it once it is created."""
    while True:
        try:
            status = os.statvfs(path)
        except (FileNotFoundError, NotADirectoryError):
            parent = os.path.dirname(path)  # noqa: PTH120 - pathlib costs milliseconds at every start
            if parent in {path, ""}:
                return None
            path = parent
        except (OSError, ValueError):
            return None
        else:
            return status.f_blocks * status.f_frsize or None


def nvidia_gpus(facts: DeviceFiles) -> tuple[Told, ...] | None:
    """Return the data of NVIDIA's library, if such a card seems to exist."""
    if not parse_devices.has_nvidia(facts.pci, facts.nvidia):
        return None
    from swarmlet.hardware import nvml  # noqa: PLC0415 - most devices have no such card

    return nvml.list_cards()


def enforcement() -> Enforcement:
    """Return the limits on workloads that this kernel can enforce, from the native extension (W3)."""
    try:
        from swarmlet._native import enforcement as ask  # noqa: PLC0415 - profiles exist without it
    except ImportError:
        return Enforcement()
    network = "routing rule" if has_net_admin() else UNENFORCED
    return msgspec.structs.replace(msgspec.convert(ask(), Enforcement), network=network)


def memory_controller() -> str | None:
    """Return the cgroup version that limits memory here: ``v1``, ``v2``, ``off``, or ``None`` if unknown."""
    return gather(Reader()).memory.controller
