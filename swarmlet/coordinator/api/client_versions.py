"""Applies the rule for versions (``model/compatibility.py``) to the clients of the API.

Only ``stratoswarm`` and the library are checked. Other programs use the documented API, which stays.
"""

from __future__ import annotations

import re
from typing import Final

from aiohttp import web

from swarmlet import __version__
from swarmlet.errors import invalid_request
from swarmlet.model.compatibility import (
    CLIENT_PARAMETER,
    PROTOCOL,
    PROTOCOL_HEADER,
    UNNAMED_PROGRAM,
    UPDATE_COORDINATOR,
    Program,
    is_for_every_version,
    mismatch_error,
)

_CLIENT: Final = re.compile(r"([0-9]{1,9})-([0-9A-Za-z.+]{1,40})")
_UPDATE_CLIENT: Final = (
    f"install stratoswarm {__version__} on the machine where you ran this command: replace the installed"
    " file, or repeat  make install  or  pip install"
)


def check_client(request: web.Request) -> None:
    """Refuse a request of a client whose protocol number is not that of this coordinator.

    Raises:
        SwarmletError: ``SWL-208``; ``SWL-608`` if the client names its version in the wrong form.
    """
    client = _identify_client(request)
    if client is None or client.protocol == PROTOCOL or is_for_every_version(request.method, request.path):
        return
    raise mismatch_error(
        address="this machine" if request.host == "coordinator" else request.host[:300],
        coordinator=__version__,
        peer=client.version,
        step=_UPDATE_CLIENT if client.protocol < PROTOCOL else UPDATE_COORDINATOR,
    )


async def add_protocol_header(_request: web.Request, response: web.StreamResponse) -> None:
    """Tell clients that this coordinator checks their version."""
    response.headers[PROTOCOL_HEADER] = str(PROTOCOL)


def _identify_client(request: web.Request) -> Program | None:
    """Return the version of the ``stratoswarm`` that sent a request; ``None`` for any other program."""
    if (text := request.query.get(CLIENT_PARAMETER)) is None:
        return UNNAMED_PROGRAM if _is_unnamed_client(request) else None
    if named := _CLIENT.fullmatch(text):
        return Program(named[2], int(named[1]))
    raise invalid_request(f"the parameter {CLIENT_PARAMETER} names no version", "leave that parameter out")


def _is_unnamed_client(request: web.Request) -> bool:
    """Return whether a request has the headers of a ``stratoswarm`` up to 0.4.0, which names no version.

    From another machine only its changes differ from those of Python's ``http.client``, by the last header.
    """
    names = [*request.headers]
    is_change = "Idempotency-Key" in names and names[-1] == "Content-Length"
    is_bare = names[:2] == ["Host", "Accept-Encoding"] and "User-Agent" not in request.headers
    return is_bare and (request.host == "coordinator" or is_change)
