"""Counts what the references of a pod stand for, before any of it is built. Pure."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from swarmlet.manifests.budget import TooLargeError
from swarmlet.manifests.kubernetes.namespaces import Namespace
from swarmlet.manifests.kubernetes.object_reader import Part
from swarmlet.manifests.kubernetes.objects import Pod

#: Most containers, volumes and mounts of one pod, and most files that its mounts bring.
MOST_PARTS: Final = 256
MOST_FILES: Final = 2000
#: Most variables that the containers of one pod have together.
MOST_VARIABLES: Final = 10_000


def count_references(pod: Pod, namespace: Namespace) -> int:
    """Return the number of variables and files of a pod.

    Raises:
        TooLargeError: It has too many of them.
    """
    spec = pod.spec.quiet()
    containers = [*spec.at("containers").items(), *spec.at("initContainers").items()]
    _refuse_above(MOST_PARTS, len(containers), "containers")
    volumes = spec.at("volumes").items()
    templates = pod.controller.quiet().at("volumeClaimTemplates").items()
    _refuse_above(MOST_PARTS, len(volumes) + len(templates), "volumes")
    mounts = [mount for container in containers for mount in container.at("volumeMounts").items()]
    _refuse_above(MOST_PARTS, len(mounts), "mounts")
    variables = sum(count for container in containers for count in _variables(container, namespace))
    _refuse_above(MOST_VARIABLES, variables, "variables, including those from  envFrom")
    keys = {volume.at("name").text(): sum(_keys(volume, namespace)) for volume in volumes}
    brought = [(keys.get(mount.at("name").text(), 0), mount.at("subPath")) for mount in mounts]
    files = sum(min(count, 1) if sub_path else count for count, sub_path in brought)
    _refuse_above(MOST_FILES, files, "files from ConfigMaps and Secrets")
    return variables + sum(count for count, _ in brought)


def _refuse_above(most: int, count: int, what: str) -> None:
    if count > most:
        raise TooLargeError(
            f"a pod can have at most {most} {what}, but this pod has {count}: split it "
            "(docs/reference/limits.md)"
        )


def _variables(container: Part, namespace: Namespace) -> Iterator[int]:
    """Yield the number of variables that each source of a container sets."""
    yield len(container.at("env").items())
    for source in container.at("envFrom").items():
        for field, kind in (("secretRef", "Secret"), ("configMapRef", "ConfigMap")):
            yield len(namespace.data(kind, source.at(field, "name").text()))


def _keys(volume: Part, namespace: Namespace) -> Iterator[int]:
    """Yield the number of files that each source of a volume has."""
    for holder in (volume, *volume.at("projected", "sources").items()):
        for field, kind in (("configMap", "ConfigMap"), ("secret", "Secret"), ("downwardAPI", "")):
            if source := holder.at(field):
                name = source.at("name").text() or source.at("secretName").text()
                yield len(source.at("items").items()) or len(namespace.data(kind, name)) or 1
