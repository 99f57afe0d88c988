"""Describes a failed attempt to join: how informative it is, and whether to try again. Pure."""

from __future__ import annotations

import math

import msgspec

from swarmlet.clock import spoken
from swarmlet.errors import CATALOGUE, Code
from swarmlet.join import steps
from swarmlet.join.events import Closed
from swarmlet.link.close_reasons import ending_of
from swarmlet.link.messages import Refused


class Failure(msgspec.Struct, frozen=True):
    """One failed attempt.

    ``rank`` orders failures by their information (higher is more), ``short`` is the text when the join
    continues with the next address. ``rounds`` is how often to try the address while no request was sent:
    :data:`PATIENT` means until the join gives up.
    """

    code: str
    fields: dict[str, str]
    rank: int
    short: str
    rounds: float = 1


#: A coordinator closes unproven connections once there are many from one address (D1): a closed connection
#: may come from a crowd behind one router, and a later attempt succeeds.
PATIENT = math.inf
#: Failures that may end by themselves: the network, the name server or the coordinator may still start.
PASSING = frozenset({Code.UNREACHABLE, Code.NAME_UNRESOLVED})

#: Rank and rounds of each end. A dead address gives no information, and must not cost a minute. An address
#: that accepts connections without an answer may be a busy coordinator, whose kernel queues them.
_WORTH: dict[str, tuple[int, float]] = {
    "unreachable": (1, 1),
    "address-unavailable": (1, 1),
    "name-unresolved": (1, 1),
    "connection-refused": (2, 1),
    "timed-out": (3, 2),
    "reset": (4, PATIENT),
    "closed": (4, PATIENT),
    "proxy-failed": (5, 1),
    "silent": (6, 3),
    "protocol-version": (7, 1),
    "certificate-role": (8, 1),
    "certificate-invalid": (8, 1),
    "pin-mismatch": (9, 1),
}
#: Rank and rounds of all other ends: the program that answers is no coordinator.
_ODD = (6, 1.0)

#: Ends after which it is unknown whether the coordinator received a sent request.
_MAY_HAVE_TAKEN_IT = frozenset({"timed-out", "reset", "closed"})
#: The advice after a request was sent; the key is whether the next run has the same token.
_SENT = {
    True: "the token may have been used; run the same command within 10 minutes to resume this join",
    False: "this device may already be listed; run the same command to request approval again",
}


def unexpected(detail: str) -> Closed:
    """Return the end of a connection whose peer broke the protocol."""
    return Closed("protocol", detail)


def failure_of(
    event: Closed, address: str, *, asked: bool = False, proven: bool = False, resumes: bool = True
) -> Failure:
    """Return the failure for the end of an attempt.

    Args:
        event: The end of the connection.
        address: The address in the form that users know.
        asked: Whether this join has already sent a request to the cluster.
        proven: Whether the address has proved the cluster's key before, so that silence does not mean a
            stranger.
        resumes: Whether the next run has the same token.
    """
    reason = event.reason
    if reason == "silent" and (asked or proven):
        # The address belonged to the coordinator before, which is now busy, stopped or disconnected.
        reason = "timed-out"
    ending = ending_of(reason, event.detail, address)
    rank, rounds = _WORTH.get(reason, _ODD)
    if not asked or reason not in _MAY_HAVE_TAKEN_IT:
        return Failure(ending.code, ending.fields, rank, ending.short, rounds)
    sentence = f"{ending.short}, after the request was sent; {_SENT[resumes]}"
    return Failure(ending.code, {**ending.fields, "detail": sentence}, rank, sentence, rounds)


def given_up(worst: Failure, where: str, timeout_s: float) -> tuple[str, dict[str, str]]:
    """Return the catalogue code and fields for a join that timed out.

    Args:
        worst: The most informative failure.
        where: The address of that failure, in the form that users know.
        timeout_s: The time limit of the join, in seconds.
    """
    if worst.code not in PASSING:
        return worst.code, worst.fields
    return Code.TIMED_OUT, {"what_waited": f"joining ({where}: {worst.short})", "seconds": f"{timeout_s:g}"}


def refusal(refused: Refused, expires_s: int, name: str) -> tuple[str, dict[str, str]]:
    """Return the catalogue code and fields for a refusal by the cluster.

    Times are the coordinator's: this machine's clock may be at 1970 (T6).
    """
    fields = {
        key: steps.plain(value)
        for key, value in list(refused.detail.items())[:16]
        if key not in {"code", "self"}
    }
    fields.setdefault("name", name)
    if refused.seen:
        fields.setdefault("seen", steps.plain(refused.seen, 64))
    if refused.retry_after_ms is not None:
        fields.setdefault("seconds", str(-(-refused.retry_after_ms // 1000)))
    if refused.code == Code.TOKEN_EXPIRED:
        from swarmlet.tokens.durations import instant  # noqa: PLC0415 - only a refusal needs a calendar

        fields.setdefault("at", instant(expires_s))
        if refused.time_ms is not None:
            fields.setdefault("ago", spoken(refused.time_ms / 1000 - expires_s))
    if refused.code not in CATALOGUE:
        return Code.REFUSED_UNKNOWN, {**fields, "theirs": steps.plain(refused.code, 20)}
    return refused.code, fields
