"""What a node reports while it fetches an image on request: one JSON object to a line. Values only."""

from __future__ import annotations

import msgspec


class Fetching(msgspec.Struct, frozen=True, gc=False, omit_defaults=True, tag="fetching"):
    """The bytes that have arrived of the layers that are known so far."""

    done: int = 0
    total: int = 0


class Fetched(msgspec.Struct, frozen=True, gc=False, omit_defaults=True, tag="fetched"):
    """An image that the node has.

    Attributes:
        identity: A text that changes with the image for the node's processor, and with nothing else.
        digests: The SHA-256 of each manifest by which its registry gives it, hex.
        platform: Its system and processor, as ``linux/arm64``.
        volumes: The paths that it declares with ``VOLUME``.
    """

    identity: str
    digests: tuple[str, ...] = ()
    platform: str = ""
    volumes: tuple[str, ...] = ()


class NotFetched(msgspec.Struct, frozen=True, gc=False, omit_defaults=True, tag="not-fetched"):
    """The error of the catalogue for which the node has no image that it can run.

    ``may_pass`` says that the network, the registry or the node is at fault, and not the image.
    """

    code: str
    fields: dict[str, str] = {}
    may_pass: bool = False


#: Each line of the answer; any but :class:`Fetching` is the last one.
Report = Fetching | Fetched | NotFetched
