"""Who may use the page: a code that works once is exchanged for a session of some days. Pure."""

from __future__ import annotations

import secrets
from typing import Final

from swarmlet.clock import Clock
from swarmlet.model.digest import sha256

#: Seconds for which a code and a session are good. A session ends with its server too; a screen on the wall
#: needs a new address once a week.
CODE_S: Final = 10 * 60
SESSION_S: Final = 7 * 24 * 60 * 60
#: Most codes and sessions at a time; the oldest give way.
_MOST: Final = 64


class Sessions:
    """The codes and sessions of one server.

    It keeps only their hashes, so that the time of a look-up tells no part of one.
    """

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._codes: dict[bytes, float] = {}
        self._sessions: dict[bytes, float] = {}

    def new_code(self) -> str:
        """Return a new code for the address of the page."""
        return _add(self._codes, self._clock.boot() + CODE_S)

    def begin(self, code: str) -> str | None:
        """Exchange a code for a session; ``None`` when it is unknown, used or too old."""
        if self._codes.pop(_hash(code), 0) <= self._clock.boot():
            return None
        return _add(self._sessions, self._clock.boot() + SESSION_S)

    def left_s(self, session: str) -> float:
        """Return for how many seconds a session is still good; 0 when it is not."""
        return max(0.0, self._sessions.get(_hash(session), 0.0) - self._clock.boot())


def _add(known: dict[bytes, float], until: float) -> str:
    if len(known) >= _MOST:
        del known[next(iter(known))]
    secret = secrets.token_urlsafe(32)
    known[_hash(secret)] = until
    return secret


def _hash(secret: str) -> bytes:
    return sha256(secret.encode("utf-8", "surrogatepass")).digest()
