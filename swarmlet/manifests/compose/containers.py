"""Finds the containers that Docker Compose runs for a project, and the mounts with its data. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple

import msgspec

from swarmlet.model.image_stores import registry_digests, was_pulled
from swarmlet.model.names import to_node_name
from swarmlet.model.oci import digests_of, short_name, untagged
from swarmlet.model.paths import from_root, is_in
from swarmlet.model.volume_paths import SINGLE_FILE, declared_volumes
from swarmlet.model.volumes import key_of
from swarmlet.model.workload import WorkloadSpec

PROJECT: Final = "com.docker.compose.project"
_SERVICE: Final = "com.docker.compose.service"
_NUMBER: Final = "com.docker.compose.container-number"
_ONE_OFF: Final = "com.docker.compose.oneoff"


class Mounted(msgspec.Struct, frozen=True, rename="pascal"):
    """A mount of a container, as engines list it."""

    type: str
    destination: str
    source: str = ""


class Container(msgspec.Struct, frozen=True, rename="pascal"):
    """A container, as engines list it."""

    id: str
    image_id: str = msgspec.field(name="ImageID")
    created: int = 0
    state: str = ""
    labels: dict[str, str] = {}
    mounts: tuple[Mounted, ...] = ()

    @property
    def service(self) -> str:
        """The name of its service, as a workload has it."""
        return to_node_name(self.labels.get(_SERVICE, "")) or ""

    @property
    def replica(self) -> int:
        """The number of the replica that takes its place; Compose counts from one."""
        number = self.labels.get(_NUMBER, "")
        return int(number) - 1 if number.isdecimal() else 0

    @property
    def is_up(self) -> bool:
        """Whether it runs, or would by itself."""
        return self.state in {"running", "restarting", "paused"}


class Adopted(NamedTuple):
    """The data of one volume: a ``path`` in a ``container``, without the mounts ``below`` that path.

    If the path leads to a single file, the volume holds it under the name ``file``.
    """

    tree: str
    container: Container
    path: str
    below: tuple[str, ...]
    file: str = ""

    @property
    def folder(self) -> str:
        """The folder of the machine that the container has at the path; empty for a volume or a file."""
        binds = (mount for mount in self.container.mounts if mount.type == "bind" and not self.file)
        return next((mount.source for mount in binds if from_root(mount.destination) == self.path), "")


class Ran(NamedTuple):
    """The image that a container ran.

    Attributes:
        name: The name by which the container was made.
        digest: The digest that leads to it in the repository that the file names now, hex; empty if none.
        is_meant: Whether the name in the file means it on this machine.
        may_be_built: Whether its digest may be known to no registry.
    """

    name: str
    digest: str
    is_meant: bool
    may_be_built: bool


def image_that_ran(
    name: str, inspected: Mapping[str, Any], image: str, meant: Mapping[str, Any], *, containerd: bool
) -> Ran:
    """Return the image of a container.

    Args:
        name: The name by which the container was made.
        inspected: The engine's inspection of its image; empty if that is gone.
        image: The name in the file.
        meant: The inspection of the image that has this name now; empty if none has.
        containerd: Whether the engine has the containerd image store.
    """
    had_name = short_name(untagged(name)) == short_name(untagged(image))
    is_there = inspected and (had_name or digests_of(inspected.get("RepoDigests") or (), image))
    digests = registry_digests(inspected, image, containerd=containerd) if is_there else ()
    is_meant = bool(meant) and meant["Id"] == inspected.get("Id")
    return Ran(name, next(iter(digests), ""), is_meant, containerd and was_pulled(inspected) is None)


def containers_of(app: str, containers: Iterable[Container]) -> list[Container]:
    """Return the containers of an application's project, in the order in which Compose made them."""
    own = (
        container
        for container in containers
        if to_node_name(container.labels.get(PROJECT, "")) == app and container.labels.get(_ONE_OFF) != "True"
    )
    return sorted(own, key=lambda container: container.created)


def adopted(specs: Sequence[WorkloadSpec], containers: Iterable[Container]) -> list[Adopted]:
    """Return where the data of each volume is, also of those that only images declare."""
    by_name, found = {spec.name: spec for spec in specs}, dict[str, Adopted]()
    for container in containers:
        spec = by_name.get(container.service)
        if spec is not None and container.replica < spec.replicas:
            for volume in _volumes_of(spec, container):
                found.setdefault(volume.tree, volume)
    return list(found.values())


def _volumes_of(spec: WorkloadSpec, container: Container) -> Iterator[Adopted]:
    mounted = {from_root(mount.destination): mount.type for mount in container.mounts}
    declared = declared_volumes(spec, (path for path, kind in mounted.items() if kind == "volume"))
    for volume in (*spec.volumes, *declared):
        path = from_root(volume.path)
        if mounted.get(path) in {"volume", "bind"}:
            tree = "volumes/" + "/".join(map(str, key_of(spec, container.replica, volume)))
            below = tuple(other[len(path) + 1 :] for other in mounted if other != path and is_in(other, path))
            yield Adopted(tree, container, path, below, SINGLE_FILE if volume.file else "")
