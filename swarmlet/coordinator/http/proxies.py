"""Returns the user whom a reverse proxy has signed in, if the owner named that proxy. Pure.

From any other address, the header is ignored, and no handler sees it.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from swarmlet.tokens.check import network_refusal


class Proxies(NamedTuple):
    """Reverse proxies that people sign in at.

    ``networks`` are the addresses from which the port accepts the ``header`` with the name of a person.
    """

    networks: tuple[str, ...] = ()
    header: str = "X-Forwarded-User"

    def has(self, seen: str) -> bool:
        """Return whether a connection from an address is that of such a proxy."""
        return bool(self.networks) and network_refusal(self.networks, seen) is None

    def signed_in(self, seen: str, names: Sequence[str]) -> str:
        """Return the name of a request's sender from the values of the header; empty without a proxy.

        A proxy that lets the sender's own header through sends two names, and neither is accepted.
        """
        if len(names) != 1 or not self.has(seen):
            return ""
        name = names[0].strip()
        # Names here have small letters. Some letters of other alphabets become one of those.
        return name.lower() if name.isascii() else name
