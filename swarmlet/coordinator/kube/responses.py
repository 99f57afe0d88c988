"""Turns a failure into the answer that kubectl shows, or after which it asks again."""

from __future__ import annotations

from http import HTTPStatus

from aiohttp import web

from swarmlet.coordinator.kube.call import json_response
from swarmlet.coordinator.kube.protocol.status import StatusError
from swarmlet.errors import Code


def too_large(request: web.Request) -> StatusError:
    """Return the failure for a body beyond the limit."""
    advice = "split it, or put large files into the image"
    message = f"the object is larger than {request.client_max_size} bytes: {advice}"
    return StatusError(HTTPStatus.REQUEST_ENTITY_TOO_LARGE, message)


def failure_response(failure: StatusError) -> web.Response:
    """Return the answer for a failure; while no coordinator leads, kubectl asks again for ten seconds."""
    # While it looks for kinds, kubectl shows warnings but not the message of a refused token.
    warnings = [failure.message] if failure.code == HTTPStatus.UNAUTHORIZED else []
    response = json_response(failure.as_object(), failure.code, warnings)
    if failure.error_code == Code.NO_LEADER:
        response.headers["Retry-After"] = "1"
    return response
