"""Decides which layers of two versions of an image are compared, and whether deltas pay. Pure."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, NamedTuple

from swarmlet.coordinator.image_supply.stored_images import StoredImage, StoredLayer
from swarmlet.model.oci import count_shared

#: To use a delta, a node exports its whole old image. That must save these bytes, and this share of it.
_LEAST_BYTES, _LEAST_SHARE = 32_000, 0.001
#: A smaller layer is sent whole: the frame of a delta has 70 bytes, and its description 150.
_LEAST_LAYER: Final = 1_000


class Comparison(NamedTuple):
    """The layers that a node has, those to describe by them, and the bytes that this must save."""

    old: tuple[StoredLayer, ...]
    new: tuple[StoredLayer, ...]
    least_saving: int


def count_bytes(layers: Iterable[StoredLayer]) -> int:
    """Return the packed size of some layers."""
    return sum(layer.size for layer in layers)


def plan_comparison(old: StoredImage, new: StoredImage) -> Comparison | None:
    """Return what to compare for a node that has one version and needs another, if anything is worth it.

    The new layers usually resemble those that they replace. If they replace little, they are an addition,
    such as an upgrade of packages, and may resemble any layer below.
    """
    shared = count_shared(old.digests, new.digests)
    missing = tuple(dict.fromkeys(layer for layer in new.layers[shared:] if layer.size >= _LEAST_LAYER))
    least = max(_LEAST_BYTES, int(count_bytes(old.layers) * _LEAST_SHARE))
    if count_bytes(missing) <= least or not old.layers:
        return None
    replaced = old.layers[shared:]
    alike = replaced if 2 * count_bytes(replaced) >= count_bytes(missing) else old.layers
    return Comparison(tuple(dict.fromkeys(alike)), missing, least)
