"""Combines the images for different processors that are pushed under one name. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from swarmlet.model.oci import Part, Platform

#: The variant that engines assume for an image that names none.
_USUAL_VARIANTS: Final = {"amd64": "v1", "arm64": "v8", "arm": "v7"}


def combine_images(earlier: Sequence[Part], pushed: Sequence[Part]) -> list[Part]:
    """Return the manifests of a name after a push, which replaces only those for its own platforms."""
    by_platform = {_identify(part.platform): part for part in (*earlier, *pushed)}
    return [*by_platform.values()]


def _identify(platform: Platform | None) -> tuple[str, ...]:
    if platform is None:
        return ()
    usual = _USUAL_VARIANTS.get(platform.architecture, "")
    return platform.os, platform.architecture, platform.variant or usual
