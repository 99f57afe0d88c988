"""Defines how a node exchanges the replicas of an app in one step, and how it saves itself. Values only."""

from __future__ import annotations

import msgspec


class Switch(msgspec.Struct, frozen=True, omit_defaults=True):
    """Assignments of one app that take effect together, once the node has all that they need.

    Attributes:
        app: The app; it has one switch at a time.
        number: Tells it from the earlier switches of that app.
        starts: The ids of the assignments that begin.
        ends: The ids of those that stop for them.
        patience_s: Seconds of running time after which the node falls back to what it ran before, unless the
            coordinator has withdrawn the switch by then; 0 if it never does.
        keeps: Those of ``starts`` that outlast a fallback if they are ready: they may have converted data.
        attempt: Switches with the same value here are parts of one change, and fall back together.
    """

    app: str
    number: int
    starts: tuple[str, ...] = ()
    ends: tuple[str, ...] = ()
    patience_s: float = 0
    keeps: tuple[str, ...] = ()
    attempt: int = 0


class Fallback(msgspec.Struct, frozen=True, omit_defaults=True):
    """A switch that a node has taken back by itself.

    Attributes:
        app: Its app.
        number: Its number.
        revived: The assignments that the node has made for the earlier replicas, each with its version. They
            have the next epoch of their replica, which the coordinator leaves free for that.
        kept: The new assignments that go on.
        was_ready: Whether all new replicas were ready, so that the outage may have had another cause.
    """

    app: str
    number: int
    revived: dict[str, int] = {}
    kept: tuple[str, ...] = ()
    was_ready: bool = False
