"""Describes the end of a connection: an entry of the catalogue, and a few words. Pure.

The engine names each end by a slug and a detail. Only this module reads them, for joins, for members and for
checks of addresses.
"""

from __future__ import annotations

import msgspec

from swarmlet.errors import Code
from swarmlet.link.events import keys_in
from swarmlet.model.compatibility import THIS_PROGRAM, UPDATE_COORDINATOR, mismatch_error
from swarmlet.model.text import printable


class Ending(msgspec.Struct, frozen=True):
    """The end of a connection for people: an entry of the catalogue, and a few words for a list."""

    code: str
    fields: dict[str, str]
    short: str


#: The reason of an agent that turns away from a coordinator; the detail is the coordinator's version.
EARLIER_COORDINATOR = "protocol-version"

#: The most characters of a peer's text that are shown.
_SHOWN = 300
#: Characters of a key in a sentence: ``SHA256:`` and 16 digits.
_SHOWN_KEY = 23

#: Ends that say no more than "cannot be reached".
_UNREACHED = {
    "unreachable": "no route to host",
    "address-unavailable": "this machine has no IP address that can reach that host",
    "connection-refused": "connection refused",
    "timed-out": "the connection timed out",
    "silent": (
        "it accepts the connection but says nothing: the coordinator is busy, another program has the port,"
        " or the line drops large packets"
    ),
    "reset": "the connection was reset",
    "closed": "the server closed the connection without responding",
}
#: The same for a connection that was in use.
_LOST = {
    **_UNREACHED,
    "closed": "the server closed the connection",
    "lease-lapsed": "the coordinator stopped responding to heartbeats",
    "shutdown": "the coordinator is shutting down",
}


def ending_of(reason: str, detail: str, address: str, *, in_use: bool = False) -> Ending:
    """Return the description of a connection's end.

    Args:
        reason: The slug from the link.
        detail: The detail from the link; partly the peer's text.
        address: The address in the form that users know.
        in_use: Whether the connection may have been in use, and not only attempted.
    """
    detail = printable(detail, _SHOWN)
    sentence = detail if reason == "proxy-failed" else (_LOST if in_use else _UNREACHED).get(reason)
    if sentence is not None:
        return Ending(Code.UNREACHABLE, {"address": address, "detail": sentence}, sentence)
    distrusted = _distrusted(reason, detail, address)
    if distrusted is not None:
        return distrusted
    if reason == EARLIER_COORDINATOR:
        failure = mismatch_error(
            address=address, coordinator=detail, peer=THIS_PROGRAM.version, step=UPDATE_COORDINATOR
        )
        return Ending(failure.code, failure.fields, f"the coordinator has the earlier version {detail}")
    if reason == "name-unresolved":
        host = address.rpartition(":")[0] or address
        return Ending(Code.NAME_UNRESOLVED, {"host": host, "detail": detail}, "cannot resolve the host name")
    return Ending(Code.NOT_SWARMLET, {"address": address, "detail": detail or reason}, detail or reason)


def _distrusted(reason: str, detail: str, address: str) -> Ending | None:
    """Return the description of a rejected certificate; ``None`` for another reason."""
    if reason == "pin-mismatch":
        keys = {side: _short(text) for side, text in keys_in(detail).items()}
        fields = {"address": address, "found": "?", "expected": "?", **keys}
        return Ending(Code.PIN_MISMATCH, fields, "the server's key does not match the token")
    if reason == "certificate-role":
        return Ending(Code.CERTIFICATE_ROLE, {"address": address}, "the server is not a coordinator")
    if reason == "certificate-invalid":
        return Ending(
            Code.CERTIFICATE_INVALID,
            {"address": address, "detail": detail},
            "the server's certificate is not valid",
        )
    return None


def _short(keys: str) -> str:
    """Return the beginning of each key: enough to see a difference."""
    return ", ".join(f"{key[:_SHOWN_KEY]}..." for key in keys.split(","))
