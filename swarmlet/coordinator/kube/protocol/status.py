"""Turns failures into the ``Status`` objects whose message kubectl shows. Pure."""

from __future__ import annotations

from http import HTTPStatus
from typing import Any, Final

from swarmlet.coordinator.http.answers import status_of
from swarmlet.coordinator.kube.protocol.resources import Resource
from swarmlet.errors import Code, SwarmletError

#: An object of the API, as JSON has it.
Object = dict[str, Any]

_REASONS: Final = {
    400: "BadRequest",
    401: "Unauthorized",
    403: "Forbidden",
    404: "NotFound",
    405: "MethodNotAllowed",
    406: "NotAcceptable",
    409: "Conflict",
    410: "Expired",
    413: "RequestEntityTooLarge",
    415: "UnsupportedMediaType",
    422: "Invalid",
    429: "TooManyRequests",
    503: "ServiceUnavailable",
}
#: Next steps that differ for users of kubectl.
_NEXT: Final = {
    Code.UNKNOWN_TOKEN: "to get a new token, run this on the admin's machine:  stratoswarm kubeconfig"
}


class StatusError(Exception):
    """A failure in the words of Kubernetes; ``reason`` is the usual one of the HTTP ``code`` by default."""

    def __init__(self, code: int, message: str, reason: str = "", details: Object | None = None) -> None:
        super().__init__(message)
        self.code = code
        self.message = message
        self.reason = reason or _REASONS.get(code, "InternalError")
        self.details = details or {}
        #: The code of the catalogue's error behind it, if there is one.
        self.error_code = ""

    def as_object(self) -> Object:
        """Return the ``Status``."""
        return {
            "kind": "Status",
            "apiVersion": "v1",
            "metadata": {},
            "status": "Failure",
            "message": self.message,
            "reason": self.reason,
            "details": self.details,
            "code": int(self.code),
        }


def sentence_of(failure: SwarmletError, step: str = "") -> str:
    """Return a failure as one line for kubectl, with its code and its next step, or with ``step``."""
    return f"{failure.what} ({failure.code}); next: {step or failure.next}"


def from_catalogue(failure: SwarmletError) -> StatusError:
    """Return a failure of the catalogue with its code and its next step."""
    status = StatusError(status_of(failure), sentence_of(failure, _NEXT.get(failure.code, "")))
    status.error_code = failure.code
    return status


def not_found(resource: Resource, name: str) -> StatusError:
    """Return the failure for a missing object."""
    details = {"name": name, "group": resource.group, "kind": resource.plural}
    return StatusError(HTTPStatus.NOT_FOUND, f'{resource.title} "{name}" not found', details=details)


def bad_request(message: str) -> StatusError:
    """Return the failure for a malformed request."""
    return StatusError(HTTPStatus.BAD_REQUEST, message)
