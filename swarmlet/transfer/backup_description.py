"""Reads from a backup how its application is deployed: the request, its files and its pushed images."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Final, NamedTuple, TypeVar

import msgspec

from swarmlet.errors import Code, error
from swarmlet.model.backups import APPLICATION, CONTENT, DEPLOYMENT, IDENTITIES, IMAGES
from swarmlet.model.names import is_digest
from swarmlet.model.oci import short_name
from swarmlet.model.requests import DeployRequest
from swarmlet.transfer.archive import Archive, Listed
from swarmlet.transfer.tree_reader import Item

#: The slashes in ``volumes/WORKLOAD/REPLICA/NAME``.
_TREE_DEPTH: Final = 3
#: The most bytes of a text that is decoded; no request is so large.
_MOST_BYTES: Final = 16 * 1024 * 1024
_Value = TypeVar("_Value")


class Description(NamedTuple):
    """What a backup says of its application.

    Attributes:
        volumes: The trees that are volumes.
        deployment: The request that deploys it.
        images: The digest of each pushed image by its name.
        identities: The identity of the image of each workload that ran by a tag alone.
    """

    volumes: tuple[Listed, ...]
    deployment: DeployRequest
    images: dict[str, str]
    identities: dict[str, str]


class Upload(NamedTuple):
    """A file or a part of a pushed image, and a function that reads it."""

    digest: str
    size: int
    read: Callable[[], Iterator[bytes]]


def read_description(backup: Archive, path: str) -> Description:
    """Return the description in the backup named ``path``.

    Raises:
        SwarmletError: ``SWL-573``: it is damaged.
    """
    volumes = tuple(tree for tree in backup.manifest.trees if tree.name != APPLICATION)
    if odd := next((tree.name for tree in volumes if tree.name.count("/") != _TREE_DEPTH), None):
        raise error(Code.VOLUME_BACKUP_DAMAGED, path=path, detail=f"{odd[:200]!r} is no name of a volume")

    def read(name: str, kind: type[_Value], default: bytes = b"") -> _Value:
        item = next((item for item in _items(backup) if item.entry.path == name.encode()), None)
        if item is not None and item.entry.size > _MOST_BYTES:
            raise error(Code.VOLUME_BACKUP_DAMAGED, path=path, detail=f"its {name} is too large")
        text = b"".join(item.content()) if item and item.content else b""
        try:
            return msgspec.json.decode(text or default, type=kind)
        except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError) as failure:
            detail = f"its {name} cannot be read ({failure})"
            raise error(Code.VOLUME_BACKUP_DAMAGED, path=path, detail=detail) from None

    # The first format has no identities.
    return Description(
        volumes,
        read(DEPLOYMENT, DeployRequest),
        read(IMAGES, dict[str, str]),
        read(IDENTITIES, dict[str, str], b"{}"),
    )


def uploads_of(backup: Archive) -> Iterator[Upload]:
    """Yield the content that a coordinator needs to deploy the application."""
    for item in _items(backup):
        folder, _, digest = item.entry.path.decode(errors="replace").partition("/")
        if folder == CONTENT and is_digest(digest) and item.content is not None:
            yield Upload(digest, item.entry.size, item.content)


def image_warnings(images: Mapping[str, str], present: Mapping[str, str]) -> Iterator[str]:
    """Yield a warning for each name of a backup's images that means another image now."""
    for name, digest in images.items():
        if present.get(short_name(name), digest) != digest:
            yield (
                f"{name} will mean the image of the backup again, for the whole cluster;"
                f"  stratoswarm image push {name}  brings a newer one back"
            )


def _items(backup: Archive) -> Iterable[Item]:
    return backup.items(APPLICATION) if APPLICATION in backup.offsets else ()
