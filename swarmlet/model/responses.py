"""What all responses of the APIs share: their version, and the body of an error."""

from __future__ import annotations

import msgspec

API_VERSION = "swarmlet/v1"


class View(msgspec.Struct, frozen=True, gc=False, kw_only=True):
    """Base of every body that is sent on its own."""

    api_version: str = msgspec.field(name="apiVersion", default=API_VERSION)


class ErrorBody(msgspec.Struct, frozen=True, gc=False):
    """``SwarmletError.as_dict()`` as a value."""

    code: str
    what: str
    unchanged: str
    next: str
    exit_code: int
    fields: dict[str, str] = msgspec.field(default_factory=dict)


class ErrorView(View, frozen=True, kw_only=True):
    """The body of every response that is not 2xx."""

    error: ErrorBody


#: The header of an API response that lists the API addresses of all coordinators.
OTHERS = "Swarmlet-Coordinators"
