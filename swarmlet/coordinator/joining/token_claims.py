"""Makes the claims of a new token from a request, or names all problems of the request. Pure.

The defaults are safe: one hour and one use (T6). Capabilities must be requested; class, network and name are
unlimited unless a request limits them. Many images begin as root, so a token that allows ``docker`` allows
``root`` too, unless the request has :data:`NO_ROOT`.
"""

from __future__ import annotations

import dataclasses
import ipaddress
import re
from collections.abc import Callable, Sequence
from typing import Final

import msgspec

from swarmlet.errors import Code, SwarmletError, error, invalid_request
from swarmlet.model.address import parse_address
from swarmlet.model.classification import NODE_CLASSES, parse_class
from swarmlet.model.digest import sha256_hex
from swarmlet.model.ephemeral import ephemeral_jti
from swarmlet.model.requests import MintRequest
from swarmlet.tokens.check import network
from swarmlet.tokens.claims import CAPABILITIES, OFFERED, OFFERED_NO_ROOT, VERSION, Claims
from swarmlet.tokens.durations import short

#: The longest life without ``force``, in seconds (T6).
MOST_S: Final = 7 * 86_400
#: The latest expiry of a token, in Unix seconds: the end of the year 9999.
LAST_S: Final = 253_402_300_799
MOST_USES: Final = 1_000_000
MOST_ENDPOINTS: Final = 4
MOST_PATTERN: Final = 63
#: Seconds for which an ephemeral node may be down, unless a request has others: enough for a restart.
REMOVE_AFTER_S: Final = 300

#: In place of a capability: containers never begin as root.
NO_ROOT: Final = "no-root"
#: The word by which a request forbids containers also where the owner of a device offers an engine.
NO_DOCKER: Final = "no-docker"

_HELP: Final = "stratoswarm cluster create-join-token --help"
_PATTERN: Final = re.compile(r"[a-z0-9*?-]*\Z")


@dataclasses.dataclass(frozen=True, slots=True)
class Mint:
    """The values of a new token that do not come from the request.

    Attributes:
        cluster_id: 32 hex digits.
        cluster_name: The name shown to users.
        kid: The id of the signing key.
        ca_pins: Pins of the root certificate, two while it is being replaced.
        endpoints: Addresses of the cluster for nodes, best first; used when the request has none.
        jti: 16 random bytes.
        now_s: Unix seconds by the coordinator's clock.
    """

    cluster_id: str
    cluster_name: str
    kid: bytes
    ca_pins: tuple[bytes, ...]
    endpoints: tuple[str, ...]
    jti: bytes
    now_s: int


def build_claims(request: MintRequest, mint: Mint) -> Claims:
    """Return the claims of a token.

    Args:
        request: The request.
        mint: The other values.

    Raises:
        UsageError: ``SWL-607`` for a life of more than 7 days without ``force``, else ``SWL-608`` with all
            problems of the request.
    """
    if request.expires_s > MOST_S and not request.force:
        raise error(Code.TOKEN_TOO_LONG_LIVED, asked=short(request.expires_s))
    problems: list[str] = []
    node_classes = _parse_all(request.node_classes, _node_class, problems)
    words = _parse_all(request.allow, permission, problems)
    allow = _list_claimed(words)
    if {"docker", NO_DOCKER} <= {*words}:
        problems.append(f"allow (--allow) has both docker and {NO_DOCKER}")
    cidrs = _parse_all(request.cidrs, _cidr, problems)
    endpoints = _parse_all(request.endpoints or mint.endpoints[:MOST_ENDPOINTS], _endpoint, problems)
    problems += _value_problems(request, mint.now_s) + _ephemeral_problems(request)
    if problems:
        networks = [network_text for text in request.cidrs if (network_text := _network_of(text)) is not None]
        raise _request_error(problems, f"--cidr {networks[0]}" if networks and len(problems) == 1 else _HELP)
    return Claims(
        version=VERSION,
        cluster_id=bytes.fromhex(mint.cluster_id),
        cluster_name=mint.cluster_name,
        jti=ephemeral_jti(mint.jti) if request.ephemeral else mint.jti,
        kid=mint.kid,
        issued_s=mint.now_s,
        expires_s=mint.now_s + request.expires_s,
        ca_pins=mint.ca_pins,
        endpoints=endpoints,
        max_uses=request.max_uses,
        cidrs=cidrs,
        node_classes=node_classes,
        allow=allow,
        name_pattern=request.name_pattern.lower(),
        public_key=request.public_key,
    )


def intent(request: MintRequest) -> str:
    """Return a digest of a request that identifies a repeat (P3)."""
    return sha256_hex(msgspec.json.encode(request))


def remove_after_s(request: MintRequest) -> int:
    """Return the seconds for which the token's nodes may be down; 0 unless they are ephemeral."""
    return (request.remove_after_s or REMOVE_AFTER_S) if request.ephemeral else 0


def _ephemeral_problems(request: MintRequest) -> list[str]:
    if not request.ephemeral:
        return ["remove_after_s (--remove-after) needs --ephemeral"] if request.remove_after_s else []
    problems = []
    if request.replace:
        problems.append("an ephemeral node gets a generated name, so it cannot be used with --replace")
    if request.name_pattern and not request.name_pattern.endswith("*"):
        problems.append("the name of an ephemeral node gets a generated suffix, so --name must end with *")
    return problems


def _value_problems(request: MintRequest, now_s: int) -> list[str]:
    problems = []
    if len(request.public_key) != 32:
        problems.append(f"public_key has {len(request.public_key)} bytes: it must have 32")
    if not 1 <= request.max_uses <= MOST_USES:
        problems.append(
            f"max_uses (--uses) is {request.max_uses}: it must be a whole number from 1 to {MOST_USES}"
        )
    if request.expires_s < 1 or now_s + request.expires_s > LAST_S:
        problems.append(
            f"expires_s (--expires) is {request.expires_s}: it must be at least one second, and end by the"
            " year 9999"
        )
    pattern = request.name_pattern.lower()
    if len(pattern) > MOST_PATTERN or not _PATTERN.match(pattern):
        problems.append(
            f"name_pattern (--name) is {request.name_pattern[:40]!r}: it must consist of letters, digits,"
            f" hyphens, * and ?, at most {MOST_PATTERN} characters"
        )
    return problems


def _parse_all(items: Sequence[str], read: Callable[[str], str], problems: list[str]) -> tuple[str, ...]:
    """Return the parsed items in order, without duplicates; collect the problems of invalid ones."""
    values: dict[str, None] = {}
    for item in items:
        try:
            values[read(item)] = None
        except ValueError as failure:
            problems.append(str(failure))
    return tuple(values)


def _node_class(text: str) -> str:
    node_class = parse_class(text)
    if node_class is None:
        raise ValueError(
            f"node_classes (--node-type) contains {text[:40]!r}: valid values are"
            f" {', '.join(NODE_CLASSES).lower()}"
        )
    return node_class.lower()


def capability(text: str) -> str:
    """Return the normal form of a capability.

    Raises:
        ValueError: The capability is unknown; the text lists the known ones.
    """
    word = text.strip().lower()
    if word not in CAPABILITIES:
        raise ValueError(
            f"allow (--allow) contains {text[:40]!r}: valid values are {', '.join(CAPABILITIES)}"
        )
    return word


def permission(text: str) -> str:
    """Return the normal form of a capability, or of its refusal; errors as :func:`capability`."""
    word = text.strip().lower()
    return word if word in {NO_ROOT, NO_DOCKER} else capability(text)


def _list_claimed(allow: tuple[str, ...]) -> tuple[str, ...]:
    """Return the words of a token: it allows an offered engine, and root there, unless forbidden."""
    named = tuple(word for word in allow if word not in {NO_ROOT, NO_DOCKER})
    if "docker" in allow:
        return named if NO_ROOT in allow or "root" in allow else (*named, "root")
    return named if NO_DOCKER in allow else (*named, OFFERED_NO_ROOT if NO_ROOT in allow else OFFERED)


def _cidr(text: str) -> str:
    try:
        return str(network(text.strip()))
    except ValueError as failure:
        raise ValueError(
            f"cidrs (--cidr) contains {text[:40]!r}: expected a network such as 10.1.0.0/16 ({failure})"
        ) from failure


def _network_of(text: str) -> str | None:
    """Return the network of an address with a prefix length, as ``ip address`` prints it."""
    try:
        address = ipaddress.ip_interface(text.strip())
    except ValueError:
        return None
    return None if address.ip == address.network.network_address else str(address.network)


def _endpoint(text: str) -> str:
    try:
        return str(parse_address(text))
    except ValueError as failure:
        raise ValueError(
            f"endpoints (--endpoint) contains {text[:40]!r}: expected HOST:PORT ({failure})"
        ) from failure


def _request_error(problems: list[str], hint: str) -> SwarmletError:
    return invalid_request("; ".join(problems), hint)
