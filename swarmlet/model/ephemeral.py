"""Tells the ids of ephemeral tokens and nodes from all others. Pure.

Released agents refuse a token with a further claim, so the token's id carries the mark. A node's uid carries
one too: the cluster deletes the records of ephemeral nodes, and must still refuse their certificates.
"""

from typing import Final

#: The end of an ephemeral token's id; the 96 bits before it are random.
_TOKEN_MARK: Final = b"\xe9\x4e\x3e\xa1"
#: The position of a UUID's version in its text, and the version for own layouts (RFC 9562, section 5.8).
_VERSION: Final = 14
_OWN_LAYOUT: Final = "8"


def ephemeral_jti(random: bytes) -> bytes:
    """Return the id of an ephemeral token, made of 16 random bytes."""
    return random[: -len(_TOKEN_MARK)] + _TOKEN_MARK


def is_ephemeral_jti(jti: bytes) -> bool:
    """Return whether a token's id is that of an ephemeral token."""
    return jti.endswith(_TOKEN_MARK)


def ephemeral_uid(random_uuid: str) -> str:
    """Return the uid of an ephemeral node, made of a random UUID."""
    return random_uuid[:_VERSION] + _OWN_LAYOUT + random_uuid[_VERSION + 1 :]


def is_ephemeral_uid(node_uid: str) -> bool:
    """Return whether a uid is that of an ephemeral node; all other nodes have a UUID of version 4."""
    return node_uid[_VERSION - 1 : _VERSION + 1] == f"-{_OWN_LAYOUT}"
