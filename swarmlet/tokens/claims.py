"""The claims of a join token by name. Pure; ``native/core`` encodes and checks the bytes.

A claim is a statement of the cluster that signed it. Having one proves nothing: possession of the token's
one-use key does (T4), and the coordinator decides whether the token is still valid.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING, Final

import msgspec

if TYPE_CHECKING:
    from swarmlet._native import ClaimsTuple

#: The only version of the claims.
VERSION: Final = 1

#: All capabilities that a token can allow its nodes; the limit of a token is a subset (T8).
#: Released agents read tokens with at most eight.
CAPABILITIES: Final = ("device", "docker", "exec", "gpu", "host-network", "net-admin", "ports", "root")
#: What a token without ``docker`` may have instead: a device whose owner hands the agent an engine then gets
#: these capabilities. Such a device names :data:`OFFERED` among those of its join request.
OFFERED: Final = "offered-docker"
OFFERED_NO_ROOT: Final = "offered-docker-no-root"
WHEN_OFFERED: Final = {OFFERED: ("docker", "root"), OFFERED_NO_ROOT: ("docker",)}


def list_allowed(allow: Iterable[str], *, is_offered: bool) -> frozenset[str]:
    """Return the capabilities that the words of a token allow a device, whose owner may offer an engine."""
    meanings = (WHEN_OFFERED.get(word, (word,)) if is_offered else (word,) for word in allow)
    return frozenset(CAPABILITIES).intersection(word for words in meanings for word in words)


class Claims(msgspec.Struct, frozen=True):
    """The signed part of a token, in wire order.

    Attributes:
        version: :data:`VERSION`.
        cluster_id: 16 bytes.
        cluster_name: For people; only the pin identifies the cluster.
        jti: 16 random bytes, the token's id in the cluster's state.
        kid: The signing key: the first 8 bytes of its SHA-256.
        issued_s: Unix seconds by the coordinator's clock.
        expires_s: Unix seconds; only the coordinator's clock counts (T6).
        ca_pins: One or two SHA-256 of the root's SubjectPublicKeyInfo (two during a change of root).
        endpoints: Up to four ``host:port``, best first.
        max_uses: The most nodes that it may admit.
        cidrs: Networks that it is valid from; empty for any (T7).
        node_classes: Classes that its nodes may have; empty for any (T8).
        allow: Capabilities that its nodes may have, of :data:`CAPABILITIES` and :data:`WHEN_OFFERED`.
        name_pattern: A pattern for the names of nodes (``*`` and ``?``); empty for any.
        public_key: The public half of the token's one-use key, 32 bytes.
    """

    version: int
    cluster_id: bytes
    cluster_name: str
    jti: bytes
    kid: bytes
    issued_s: int
    expires_s: int
    ca_pins: tuple[bytes, ...]
    endpoints: tuple[str, ...]
    max_uses: int
    cidrs: tuple[str, ...]
    node_classes: tuple[str, ...]
    allow: tuple[str, ...]
    name_pattern: str
    public_key: bytes

    @classmethod
    def from_tuple(cls, claims: ClaimsTuple) -> Claims:
        """Return the claims in the form of the native extension as named fields."""
        return cls(*(tuple(item) if isinstance(item, list) else item for item in claims))  # type: ignore[arg-type]

    def to_tuple(self) -> ClaimsTuple:
        """Return the claims in the form of the native extension."""
        return (
            self.version,
            self.cluster_id,
            self.cluster_name,
            self.jti,
            self.kid,
            self.issued_s,
            self.expires_s,
            list(self.ca_pins),
            list(self.endpoints),
            self.max_uses,
            list(self.cidrs),
            list(self.node_classes),
            list(self.allow),
            self.name_pattern,
            self.public_key,
        )
