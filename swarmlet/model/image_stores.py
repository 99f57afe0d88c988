"""Reads an engine's inspection of an image alike for all stores of images. Pure.

The classic store and Podman identify an image by its configuration, and keep the digests that it was pulled
by. Docker's containerd store identifies it by the digest of its index, which covers all processors, and makes
``RepoDigests`` up from its present names: an image that lost its tag has none, one that was built here has.

No engine can be told the digest of an image that came through the coordinator, so that gets it as a tag.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

import msgspec

from swarmlet.model.digest import sha256_hex
from swarmlet.model.oci import digests_of, short_name, untagged

_ALIAS: Final = ":swarmlet.sha256-"


def make_alias(name: str, digest: str) -> str:
    """Return the tag that stands for a digest in the repository of an image."""
    return f"{untagged(name)}{_ALIAS}{digest}"


def is_alias(tag: str) -> bool:
    """Return whether a name of an image stands for a digest."""
    return _ALIAS in tag


def is_containerd(info: Mapping[str, Any]) -> bool:
    """Return whether an engine has the containerd image store, by its ``/info``."""
    return "io.containerd.snapshotter" in str(info.get("DriverStatus"))


def list_folders(info: Mapping[str, Any]) -> tuple[str, ...]:
    """Return the folders in which an engine keeps images and volumes, by its ``/info``.

    The system's containerd does not follow Docker's ``data-root``, and no engine says where it stores.
    """
    root = info.get("DockerRootDir")
    is_apart = is_containerd(info) and "/run/containerd/containerd.sock" in str(info.get("Containerd"))
    return (*((root, f"{root}/volumes") if root else ()), *(("/var/lib/containerd",) if is_apart else ()))


def content_of(inspected: Mapping[str, Any]) -> str:
    """Return a text that only the same image for the engine's processor has, in whatever index it came.

    The containerd store does not fetch a layer that it has unpacked from another file, and Docker 28 then
    tells nothing of the image but its id (moby issue 51566).
    """
    if not (inspected.get("RootFS") or {}).get("Layers"):
        return str(inspected["Id"])
    parts = [inspected.get(field) for field in ("Architecture", "Created", "Config", "RootFS")]
    return f"sha256:{sha256_hex(msgspec.json.encode(parts, order='sorted'))}"


def was_pulled(inspected: Mapping[str, Any]) -> bool | None:
    """Return whether an image of the containerd store was pulled; ``None`` if the engine does not say.

    Engines say it from API 1.53 on.
    """
    origin = inspected.get("Identity") or {}
    return True if origin.get("Pull") else False if origin.get("Build") else None


def registry_digests(inspected: Mapping[str, Any], name: str, *, containerd: bool) -> tuple[str, ...]:
    """Return the digests by which the registry of ``name`` may give an image that had this name, hex."""
    tags = (tag.partition(_ALIAS) for tag in inspected.get("RepoTags") or ())
    aliased = tuple(last for own, _, last in tags if last and short_name(own) == short_name(untagged(name)))
    if aliased:  # the engine's own digests are those of the agent's manifest
        return aliased
    if not containerd:
        return digests_of(inspected.get("RepoDigests") or (), name)
    return () if was_pulled(inspected) is False else (str(inspected["Id"]).removeprefix("sha256:"),)
