"""The listing of a deployed folder: the digest, owner and mode of each entry. Values only.

The archive of a folder has no owners and few modes, so that its digest stays the same.
"""

from __future__ import annotations

import enum
from typing import Annotated, Final, NamedTuple

import msgspec

#: The most entries of a listing; a node has all of them in memory.
MOST_ENTRIES: Final = 50_000
#: The path of the folder itself.
ROOT: Final = b""

_Id = Annotated[int, msgspec.Meta(ge=0, le=2**32 - 2)]
#: The mode, the owner and the group of an entry.
Rights = tuple[Annotated[int, msgspec.Meta(ge=0, le=0o3777)], _Id, _Id]


class Form(enum.StrEnum):
    """The kind of an entry."""

    FILE = "f"
    FOLDER = "d"
    LINK = "l"
    OTHER = "?"  # a socket or a pipe, or a path that leads through a file or a link


class Listed(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """An entry of a folder; ``content`` is the SHA-256 of a file, or the target of a link."""

    form: Form
    content: bytes = b""
    rights: Rights | None = None


class Found(NamedTuple):
    """The entry that a volume has at a path, if any, and whether it is a file that is no text."""

    entry: Listed | None = None
    is_binary: bool = False


#: The entries of a folder by their paths in it.
Entries = dict[bytes, Listed]


def is_alike(one: Listed | None, other: Listed | None) -> bool:
    """Return whether two entries have the same kind and content, or are both missing."""
    return (one and (one.form, one.content)) == (other and (other.form, other.content))
