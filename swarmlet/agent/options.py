"""Options with which the command line, or another program, starts an agent."""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

from swarmlet._native import Token
from swarmlet.updates.parent import Parent

#: Returns the join token when it is needed; a member never needs it.
TokenSource = Callable[[], Token | None]


class Ask(NamedTuple):
    """The cluster to ask for admission: its address, and the SHA-256 of the key that it showed there."""

    address: str
    key: bytes


class Search(NamedTuple):
    """How to look for a cluster.

    Args:
        timeout_s: Seconds to search.
        domains: Domains with a TXT record; ``None`` for the system's search domains.
        until_trusted: Stop at the first address that proves to be of the expected cluster.
    """

    timeout_s: float
    domains: tuple[str, ...] | None = None
    until_trusted: bool = False


class Options(NamedTuple):
    """How to start.

    Args:
        once: End after the join, without running workloads.
        reset_identity: Replace a damaged identity by a new join.
        chosen: Fields of the config that a person chose (``api_port``, ``metrics_port``): a chosen port that
            is in use is an error; a default port is replaced by another one.
        notes: Warnings from before the start, for ``swarmlet status``.
        timeout_s: Seconds that a first join may try while nothing answers.
        ask: The cluster to ask when there is no token.
        parent: The process that tries this version, if one does.
        given: The variables that stand for the agent's flags and environment, and ``--config`` with its file,
            for a service that takes over.
        last_line: What to say last, once the agent is ready.
        offered: An ephemeral token that was given, with which even a member may have to join anew.
        allows_root: Whether a device that joins now gives the cluster's administrators root access.
    """

    once: bool = False
    reset_identity: bool = False
    chosen: frozenset[str] = frozenset()
    notes: tuple[str, ...] = ()
    timeout_s: float | None = None
    ask: Ask | None = None
    parent: Parent = Parent()
    given: tuple[tuple[str, str], ...] = ()
    last_line: str = ""
    offered: Token | None = None
    allows_root: bool = False
