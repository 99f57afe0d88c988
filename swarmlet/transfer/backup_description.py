"""Reads from the summary of a backup how its application is deployed. Pure."""

from __future__ import annotations

from typing import Final, NamedTuple, TypeVar

import msgspec
from msgspec.structs import replace

from swarmlet.errors import Code, error, usage_error
from swarmlet.model.backup_layout import APPLICATION, CLUSTER_TREE, DEPLOYMENT, DONE, IDENTITIES, IMAGES
from swarmlet.model.requests import DeployRequest
from swarmlet.model.workload import name_privileges
from swarmlet.transfer.archive import Listed
from swarmlet.transfer.backup_parts import Summary

#: The slashes in ``volumes/WORKLOAD/REPLICA/NAME``.
_TREE_DEPTH: Final = 3
_Value = TypeVar("_Value")


class Description(NamedTuple):
    """What a backup says of its application.

    Attributes:
        volumes: The trees that are volumes.
        deployment: The request that deploys it.
        images: The digest of each pushed image by its name.
        identities: The identity of the image of each workload that ran by a tag alone.
        done: The fingerprint of each job that had succeeded on the data; backups of 0.4.0 do not say.
    """

    volumes: tuple[Listed, ...]
    deployment: DeployRequest
    images: dict[str, str]
    identities: dict[str, str]
    done: dict[str, str] | None = None


def read_description(summary: Summary) -> Description:
    """Return the description in a backup.

    Raises:
        SwarmletError: ``SWL-573``: it is damaged; ``SWL-400``: it is the backup of a cluster.
    """
    path = summary.file
    volumes = tuple(tree for tree in summary.manifest.trees if tree.name != APPLICATION)
    if [tree.name for tree in volumes] == [CLUSTER_TREE]:
        raise usage_error(f"{path} is the backup of a whole cluster", f"stratoswarm cluster restore {path}")
    if odd := next((tree.name for tree in volumes if tree.name.count("/") != _TREE_DEPTH), None):
        raise error(
            Code.VOLUME_BACKUP_DAMAGED, path=path, detail=f"{odd[:200]!r} is not the name of a volume"
        )

    def read(name: str, kind: type[_Value], default: bytes = b"") -> _Value:
        try:
            return msgspec.json.decode(summary.texts.get(name) or default, type=kind)
        except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError) as failure:
            detail = f"{name} in the backup cannot be read ({failure})"
            raise error(Code.VOLUME_BACKUP_DAMAGED, path=path, detail=detail) from None

    # Backups of 0.4.0 name no privileges, and those in the first format no identities.
    deployment = read(DEPLOYMENT, DeployRequest)
    workloads = tuple(replace(one, privileges=name_privileges(one)) for one in deployment.workloads)
    return Description(
        volumes,
        replace(deployment, workloads=workloads),
        read(IMAGES, dict[str, str]),
        read(IDENTITIES, dict[str, str], b"{}"),
        read(DONE, dict[str, str]) if DONE in summary.texts else None,
    )
