"""Turns an engine's refusals into errors."""

from __future__ import annotations

from swarmlet.errors import Code, error


class GoneError(Exception):
    """The engine has no such object, or the object's state does not allow the request."""


class UnderWayError(GoneError):
    """The engine is removing the object already."""


def meant(status: int, message: str) -> Exception:
    """Return the error for a refusal, by its status and its message."""
    if status == 409 and "in progress" in message:
        return UnderWayError(message)
    if status in {404, 304} or (status == 409 and "is not running" in message):
        return GoneError(message)
    return error(Code.ENGINE_REFUSED, detail=message)
