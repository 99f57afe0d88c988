"""Reads the token of a program and the place of its cluster, as ``stratoswarm login`` gets them."""

from __future__ import annotations

import re
from typing import Final

from swarmlet.client.inputs import piped_text
from swarmlet.errors import usage_error
from swarmlet.model.address import parse_address
from swarmlet.model.coordinators import API_PORT
from swarmlet.tokens.access import INVITATION, TOKEN, pasted_token

WHOLE_COMMAND: Final = "stratoswarm users token  prints the whole command where the cluster has  --api"


def token_of(text: str) -> str:
    """Return the token in a text, without the quotes or words around it; ``-`` reads standard input.

    Raises:
        SwarmletError: ``SWL-400``: there is no whole token.
    """
    text = piped_text(pasted_token) if text == "-" else text
    if INVITATION in text:
        raise usage_error("an invitation says itself where its cluster is", "leave --server and --pin out")
    token = pasted_token(text)
    if token is None:
        detail = (
            "the token is incomplete: it was cut off or mistyped" if text.strip() else "the token is empty"
        )
        raise usage_error(detail, f"copy all of it, from  {TOKEN}  to its end")
    return token


def server_of(servers: str, pin: str | None) -> tuple[tuple[str, ...], bytes]:
    """Return the addresses of ``--server`` and the bytes of ``--pin``.

    Raises:
        SwarmletError: ``SWL-400``: one of them has another form.
    """
    hosts = (server.strip().removeprefix("https://").rstrip("/") for server in servers.split(","))
    try:
        endpoints = tuple(str(parse_address(host, API_PORT)) for host in hosts)
    except ValueError:
        raise usage_error(f"--server {servers[:40]!r} is not HOST or HOST:PORT", WHOLE_COMMAND) from None
    digits = (pin or "").lower().removeprefix("sha256:")
    if pin is not None and not re.fullmatch(r"[0-9a-f]{64}", digits):
        raise usage_error(f"--pin {pin[:70]!r} is not 64 hex digits", WHOLE_COMMAND)
    return endpoints, bytes.fromhex(digits)
