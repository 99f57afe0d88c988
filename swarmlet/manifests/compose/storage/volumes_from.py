"""Gives services the mounts of those that their ``volumes_from`` names. Pure."""

from __future__ import annotations

import posixpath
from collections.abc import Mapping, Sequence
from graphlib import CycleError, TopologicalSorter
from typing import Final

from swarmlet.manifests.compose.storage.mounts import Mount
from swarmlet.manifests.document import Fault, Value
from swarmlet.manifests.losses import Loss, classify
from swarmlet.manifests.values import items_of, parts_of, text_of
from swarmlet.model.names import to_node_name
from swarmlet.model.warning_classes import Chosen

_DECLARED: Final = (
    "does not mount volumes that only the image of {other} declares: list their paths in that service's  "
    "volumes"
)


def with_volumes_from(
    workloads: Mapping[str, Value],
    mounts: Mapping[str, Sequence[Mount]],
    lost: list[Loss],
    faults: list[Fault],
) -> dict[str, list[Mount]]:
    """Return the mounts of each service with those that it takes from others; its own go first at a path."""
    wanted = {
        name: [(entry, _service(entry)) for entry in items_of(parts_of(fields).get("volumes_from"))]
        for name, fields in workloads.items()
    }
    every = {name: [*own] for name, own in mounts.items()}
    try:
        order = [
            *TopologicalSorter(
                {name: [other for _, other in own] for name, own in wanted.items()}
            ).static_order()
        ]
    except CycleError as cycle:
        faults.append(
            wanted[cycle.args[1][0]][0][0].fault(
                "volumes_from forms a cycle back to this service: list the volumes in  volumes"
            )
        )
        return every
    for name in filter(wanted.get, order):
        taken: dict[str, Mount] = {}
        for entry, other in wanted[name]:
            if other not in every:
                faults.append(
                    entry.fault(
                        "the entry must be the name of an active service in this file, optionally followed "
                        "by  :ro  or  :rw"
                    )
                )
            elif not every[other]:
                faults.append(entry.fault(f"volumes_from {_DECLARED.format(other=other)}"))
            else:
                lost.append(classify(Chosen.WITHOUT, entry.fault(_DECLARED.format(other=other))))
                taken |= {posixpath.normpath(one.target): _taken(one, entry, other) for one in every[other]}
        own = {posixpath.normpath(mount.target) for mount in every[name]}
        every[name] += (mount for path, mount in taken.items() if path not in own)
    return every


def _service(entry: Value) -> str:
    name = text_of(entry).removeprefix("service:").removesuffix(":ro").removesuffix(":rw")
    return "" if ":" in name else to_node_name(name) or name


def _taken(mount: Mount, entry: Value, other: str) -> Mount:
    return mount._replace(read_only=mount.read_only or text_of(entry).endswith(":ro"), of=mount.of or other)
