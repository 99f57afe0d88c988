"""Turns an engine's refusals into errors."""

from __future__ import annotations

from typing import Any

from swarmlet.errors import Code, error
from swarmlet.workloads.containers.pull_progress import words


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


def answered(answer: Any) -> dict[str, Any]:
    """Return an engine's decoded answer to a request without the package ``docker``."""
    # Podman answers "not found" to calls that it does not support.
    if answer.status_code == 404 and "no such container" in answer.text.lower():
        raise GoneError(words(answer.text))
    if answer.status_code >= 400:
        raise error(Code.ENGINE_REFUSED, detail=words(answer.text))
    if answer.status_code == 201:  # Podman's answer to an update is the bare id
        return {}
    decoded: dict[str, Any] = answer.json()
    return decoded
