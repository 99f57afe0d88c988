"""Turns a result or a failure into an HTTP status and a body, by the catalogue's exit codes. Pure."""

from __future__ import annotations

import msgspec

from swarmlet.errors import (
    Code,
    LocalError,
    NotFoundError,
    RefusedError,
    SwarmletError,
    UnreachableError,
    UsageError,
    WorkError,
    invalid_request,
)
from swarmlet.model.responses import ErrorBody, ErrorView

#: The status of each kind of error; the first kind that fits counts.
_STATUS: tuple[tuple[type[SwarmletError], int], ...] = (
    (UsageError, 400),
    (NotFoundError, 404),
    (RefusedError, 403),
    (UnreachableError, 503),
    (WorkError, 409),
    (LocalError, 503),
)
#: Errors that have an HTTP status of their own.
_BY_CODE = {Code.UNKNOWN_TOKEN: 401, Code.TOO_MANY_TOKENS: 429, Code.TOO_MANY_WATCHES: 429}
_encoder = msgspec.json.Encoder()


def status_of(failure: SwarmletError) -> int:
    """Return the HTTP status of a failure."""
    usual = next((status for kind, status in _STATUS if isinstance(failure, kind)), 500)
    return _BY_CODE.get(failure.code, usual)


def body_of(failure: SwarmletError) -> bytes:
    """Return the JSON body of a failure."""
    body = ErrorBody(
        code=failure.code,
        what=failure.what,
        unchanged=failure.unchanged,
        next=failure.next,
        exit_code=int(failure.exit_code),
        fields=failure.fields,
    )
    return _encoder.encode(ErrorView(error=body))


def encode(view: msgspec.Struct | msgspec.Raw) -> bytes:
    """Return the JSON body of a view."""
    return _encoder.encode(view)


def no_such_route(method: str, path: str) -> SwarmletError:
    """Return the refusal of a path or method without a row."""
    detail = f"there is no {method[:10]} {path[:100]}"
    if not path.startswith("/v1/"):
        hint = (
            "the dashboard is at /, the API at /v1/; a proxy has to strip its path prefix and leave one slash"
        )
        return invalid_request(detail, hint)
    return invalid_request(detail, "use the stratoswarm of the same version as the coordinator")
