"""The disk space for downloads, which a node checks and the coordinator foretells. Pure."""

from __future__ import annotations

from typing import Final

#: Bytes that stay free for the journal, and for other programs of the device.
SPARE: Final = 64 * 1024 * 1024


def count_delta_space(old_image: int, old_layers: int, new_layers: int) -> int:
    """Return the bytes that applying deltas takes for a moment; all sizes are unpacked.

    The export of the old image takes up to 1.5 times its size, and the old layers are copied from it.
    """
    return old_layers + max(old_image * 3 // 2, 2 * new_layers, SPARE)
