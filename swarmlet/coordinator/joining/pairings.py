"""Keeps the devices that request to join without a token, and the decisions about them. Pure.

The law:

1. A place is taken once a device gets the coordinator's random value, and stays taken until it expires, also
   when the device goes away. So the number of codes that an attacker can try against a person's comparison is
   limited per time, not per open connection. :data:`MOST` in :data:`LIFE_S` gives a constant attacker between
   the two one chance in 2^24. Only an approval frees a place early: a person who compares codes is slower
   than any limit, and may have many devices behind one address.
2. A device is approved only after it revealed its random value, and only while pairing is on. The approval is
   one token for the key that the code was computed from.
3. All pairings are in memory: a restarted coordinator has none, and devices request again with another code.
"""

from __future__ import annotations

import enum
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

from swarmlet.errors import Code
from swarmlet.link.messages import PairRequest
from swarmlet.model.classification import parse_class
from swarmlet.model.names import is_node_name
from swarmlet.model.pairing import MOST_HARDWARE, RANDOM, Transcript, code_of, opens, read_code
from swarmlet.model.refs import Named, resolve
from swarmlet.model.text import printable
from swarmlet.tokens.check import JoinRefusal

#: Seconds from a device's request to its end.
LIFE_S: Final = 300.0
#: Most places in total, and for one source (an IPv4 or link-local address, or an IPv6 /64).
MOST: Final = 64
MOST_OF_SOURCE: Final = 4
#: Least time of an approved device to fetch its approval, in seconds.
FETCH_S: Final = 60.0


class State(enum.Enum):
    """The state of a pairing."""

    OFFERED = "offered"  # the device got the coordinator's random value; no code yet
    PENDING = "pending"  # there is a code, which an administrator has to compare
    APPROVED = "approved"
    DENIED = "denied"
    SPENT = "spent"  # it failed, or pairing was turned off; its place stays taken


#: States of a pairing that has a code, by which an administrator may refer to it.
_COMPARED: Final = frozenset({State.PENDING, State.APPROVED, State.DENIED})


@dataclass(slots=True)
class Pairing:
    """One device that requests to join.

    Attributes:
        pairing_id: 32 random hex digits, secret to the device until there is a code.
        asking: The device's unverified description of itself, which the code covers.
        source: The source that its place counts against.
        seen: The device's IP address.
        exporter: The TLS exporter of the device's first connection.
        ours: The coordinator's random value.
        began: The start, in seconds on the boot clock.
        ends: The expiry, in seconds on the boot clock.
        asked: The device's last request, in seconds on the boot clock.
        state: The state of the pairing.
        code: The code that both ends show, once there is one.
        signed: The approved claims with their signature.
        jti: The id of that token.
        allow: The capabilities that the token allows.
        refused: The refusal that ended the pairing, if any.
    """

    pairing_id: str
    asking: PairRequest
    source: str
    seen: str
    exporter: bytes
    ours: bytes
    began: float
    ends: float
    asked: float
    state: State = State.OFFERED
    code: str = ""
    signed: bytes = b""
    jti: str = ""
    allow: frozenset[str] = frozenset()
    refused: JoinRefusal | None = None

    def silent_ms(self, now: float) -> int:
        """Return the milliseconds since the device's last request."""
        return max(0, int((now - self.asked) * 1000))

    def left_ms(self, now: float) -> int:
        """Return the milliseconds until the pairing expires."""
        return max(0, int((self.ends - now) * 1000))


@dataclass(frozen=True, slots=True)
class Came:
    """The origin of a request: its source, its connection and the coordinator's random values for it."""

    source: str
    seen: str
    exporter: bytes
    pairing_id: str
    ours: bytes


@dataclass(frozen=True, slots=True)
class Approval:
    """The result of an approval: signed claims, the token's id, and the node's capabilities."""

    signed: bytes
    jti: str
    allow: frozenset[str]


class Pairings:
    """The table of devices that request to join.

    Args:
        cluster_id: 32 hex digits.
        on: Whether pairing is on.
    """

    def __init__(self, cluster_id: str, *, on: bool) -> None:
        self._cluster_id = cluster_id
        self._pairings: dict[str, Pairing] = {}
        self.on = on

    def turn(self, *, on: bool) -> None:
        """Turn pairing on or off. Turning it off refuses waiting devices, whose places stay taken."""
        self.on = on
        for pairing in self._pairings.values() if not on else ():
            if pairing.state in {State.OFFERED, State.PENDING}:
                pairing.state, pairing.refused = State.SPENT, JoinRefusal(Code.PAIRING_OFF)

    # ---- devices

    def begin(self, asking: PairRequest, origin: Came, now: float) -> Pairing | JoinRefusal:
        """Reserve a place for a device, or refuse the device."""
        self._expire(now)
        refusal = None if self.on else JoinRefusal(Code.PAIRING_OFF)
        refusal = refusal or _shape_refusal(asking) or self._no_room(origin.source, now)
        if refusal is not None:
            return refusal
        pairing = Pairing(
            pairing_id=origin.pairing_id,
            asking=asking,
            source=origin.source,
            seen=origin.seen,
            exporter=origin.exporter,
            ours=origin.ours,
            began=now,
            ends=now + LIFE_S,
            asked=now,
        )
        self._pairings[pairing.pairing_id] = pairing
        return pairing

    def reveal(
        self, pairing_id: str, value: bytes, exporter: bytes, key: bytes, now: float
    ) -> Pairing | JoinRefusal:
        """Check a device's random value, and compute the code from it.

        Args:
            pairing_id: The id of the pairing.
            value: The random value.
            exporter: The TLS exporter of the connection, which must be the device's first one.
            key: SHA-256 of the cluster's public key.
            now: Seconds on the boot clock.
        """
        pairing = self._active(pairing_id, now)
        if isinstance(pairing, JoinRefusal):
            return pairing
        if pairing.state is not State.OFFERED or pairing.exporter != exporter:
            return JoinRefusal(Code.PAIRING_OVER)
        if not opens(value, pairing.asking.commitment):
            pairing.state, pairing.refused = State.SPENT, JoinRefusal(Code.PAIRING_OVER)
            return pairing.refused
        asking = pairing.asking
        pairing.code = code_of(
            Transcript(
                cluster_id=self._cluster_id,
                key=key,
                public_key=asking.public_key,
                name=asking.name,
                node_class=asking.node_class,
                hardware=asking.hardware,
                exporter=exporter,
                theirs=value,
                ours=pairing.ours,
            )
        )
        pairing.state, pairing.asked = State.PENDING, now
        return pairing

    def collect(self, pairing_id: str, now: float) -> Pairing | JoinRefusal:
        """Return a device's pairing if it is pending or approved, else the refusal."""
        pairing = self._active(pairing_id, now)
        if isinstance(pairing, JoinRefusal):
            return pairing
        pairing.asked = now
        return pairing if pairing.state in {State.PENDING, State.APPROVED} else JoinRefusal(Code.PAIRING_OVER)

    # ---- administrators

    def pending(self, now: float) -> tuple[Pairing, ...]:
        """Return the devices that wait for approval, oldest first."""
        self._expire(now)
        return tuple(pairing for pairing in self._pairings.values() if pairing.state is State.PENDING)

    def find(self, reference: str, now: float) -> Pairing:
        """Return the device with a code, an id or the beginning of an id.

        A reference in the form of a code is always a whole code, never the beginning of an id, though six
        hexadecimal digits may be both: an administrator who enters a code has compared it.

        Raises:
            SwarmletError: ``SWL-618`` if no device matches, ``SWL-606`` if several do.
        """
        self._expire(now)
        compared = [pairing for pairing in self._pairings.values() if pairing.state in _COMPARED]
        code = read_code(reference)
        if code is None:
            names = [Named(pairing.pairing_id, pairing.pairing_id) for pairing in compared]
        else:
            names = [Named(pairing.pairing_id, pairing.code) for pairing in compared if pairing.code == code]
        return self._pairings[resolve(code or reference, names, Code.PAIRING_NOT_FOUND)]

    @staticmethod
    def over(pairing: Pairing, allow: frozenset[str]) -> JoinRefusal | None:
        """Return why a device cannot be approved with ``allow`` any more, or ``None`` when it can."""
        if pairing.state is State.APPROVED and pairing.allow != allow:
            options = f"--allow {','.join(sorted(pairing.allow))}" if pairing.allow else "no --allow"
            return JoinRefusal(
                Code.REQUEST_REFUSED,
                {"detail": f"{pairing.code} was already approved, with {options}"} | _revoke_hint(pairing),
            )
        if pairing.state is State.DENIED:
            hint = "let the device request to join again"
            return JoinRefusal(
                Code.REQUEST_REFUSED, {"detail": f"{pairing.code} was already denied", "hint": hint}
            )
        if pairing.state is State.SPENT:
            hint = "run  stratoswarm cluster discovery on  and let the device request to join again"
            return JoinRefusal(
                Code.REQUEST_REFUSED, {"detail": "join requests without a token are turned off", "hint": hint}
            )
        return None

    def approve(self, pairing: Pairing, approval: Approval, now: float) -> bool:
        """Record an approval for a device; return false when its pairing has ended meanwhile."""
        if pairing.state is not State.PENDING or now >= pairing.ends:
            return False
        pairing.state, pairing.signed, pairing.jti, pairing.allow = (
            State.APPROVED,
            approval.signed,
            approval.jti,
            approval.allow,
        )
        pairing.ends = max(pairing.ends, now + FETCH_S)
        return True

    @staticmethod
    def deny(pairing: Pairing) -> JoinRefusal | None:
        """Deny a device, whose place stays taken; return a refusal if it already has its token."""
        if pairing.state is State.APPROVED:
            return JoinRefusal(
                Code.REQUEST_REFUSED,
                {"detail": f"{pairing.code} was already approved"} | _revoke_hint(pairing),
            )
        pairing.state, pairing.refused = State.DENIED, JoinRefusal(Code.PAIRING_DENIED)
        return None

    # ---- places

    def _active(self, pairing_id: str, now: float) -> Pairing | JoinRefusal:
        self._expire(now)
        pairing = self._pairings.get(pairing_id)
        if pairing is None:
            return JoinRefusal(Code.PAIRING_OVER)
        return pairing.refused or pairing

    def _expire(self, now: float) -> None:
        for key in [key for key, pairing in self._pairings.items() if now >= pairing.ends]:
            del self._pairings[key]

    def _no_room(self, source: str, now: float) -> JoinRefusal | None:
        taken = [pairing for pairing in self._pairings.values() if pairing.state is not State.APPROVED]
        from_source = [pairing for pairing in taken if pairing.source == source]
        if len(from_source) >= MOST_OF_SOURCE:
            return _busy(from_source, now)
        return _busy(taken, now) if len(taken) >= MOST else None


def _revoke_hint(pairing: Pairing) -> dict[str, str]:
    return {"hint": f"stratoswarm cluster token revoke {pairing.jti[:12]} --cascade"}


def _busy(pairings: Iterable[Pairing], now: float) -> JoinRefusal:
    return JoinRefusal(
        Code.PAIRING_BUSY, {"seconds": str(int(min(pairing.ends for pairing in pairings) - now) + 1)}
    )


def _shape_refusal(asking: PairRequest) -> JoinRefusal | None:
    """Refuse a request that no swarmlet device sends."""
    if len(asking.public_key) != 32 or len(asking.commitment) != RANDOM:
        return JoinRefusal(
            Code.REQUEST_REFUSED, {"detail": "the request contains an invalid key", "hint": "update swarmlet"}
        )
    if not is_node_name(asking.name) or parse_class(asking.node_class) is None:
        detail = "the device has an invalid name or class"
        return JoinRefusal(Code.REQUEST_REFUSED, {"detail": detail, "hint": "set SWARM_NODE_NAME"})
    described = asking.hardware, asking.version
    if len(asking.hardware) > MOST_HARDWARE or len(asking.version) > 64:
        return JoinRefusal(
            Code.REQUEST_REFUSED,
            {"detail": "the device's description is too long", "hint": "update swarmlet"},
        )
    if any(text != printable(text) for text in described):
        return JoinRefusal(
            Code.REQUEST_REFUSED,
            {"detail": "the device's description contains control characters", "hint": "update swarmlet"},
        )
    return None
