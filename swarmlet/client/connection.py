"""Chooses the cluster of a command or a program, and makes the client for it."""

from __future__ import annotations

import os
from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, Final

from swarmlet.client import context_files
from swarmlet.client.admin_socket import check_directory, socket_of
from swarmlet.client.api import Api
from swarmlet.client.context_files import LOCAL
from swarmlet.client.endpoints import There
from swarmlet.config.load import CLUSTER, load
from swarmlet.errors import Code, error, usage_error
from swarmlet.system import portable

if TYPE_CHECKING:
    from swarmlet.tokens.access import Invitation

CONTEXT: Final = "STRATOSWARM_CONTEXT"
#: The variable with a line of access, and the name of the context that it stands for.
ACCESS: Final = "STRATOSWARM_ACCESS"
_ACCESS_FILE: Final = "STRATOSWARM_ACCESS_FILE"
_MOST_BYTES: Final = 64 * 1024
_NEW_LINE: Final = "stratoswarm users token NAME --access  prints an access string"

Say = Callable[[str], None]


def default_context() -> str:
    """Return the context that the variables name, or else the stored choice."""
    # CI sets the variable of a missing secret to nothing: that must not lead to another cluster.
    if ACCESS in os.environ or _ACCESS_FILE in os.environ:
        return ACCESS
    if name := os.environ.get(CONTEXT):
        return name
    return LOCAL if os.environ.get("STRATOSWARM_DATA_DIR") else context_files.chosen()


def connect(context: str, say: Say, data_dir: str | None = None) -> Api:
    """Return a client for a context; ``data_dir`` is that of this machine's cluster, by default as it is set.

    Raises:
        SwarmletError: ``SWL-711``: the context cannot be used; ``SWL-301``: the path is no directory; as
            :func:`connect_with_access`.
    """
    if context == ACCESS:
        return connect_with_access(_access_of_variables(), say, source=ACCESS)
    if "swarm_" in context:  # no name has that, and an error about the name would show a secret
        hint = (
            f"pass an access string as Swarm(access=LINE) or in {ACCESS}; pass an invitation to  "
            "stratoswarm login"
        )
        raise usage_error("the value given as the context is a secret, not the name of a context", hint)
    if context == LOCAL and not portable.IS_LINUX:
        detail = f"{portable.NAME} cannot run a coordinator yet, and no remote cluster is selected"
        hint = f"stratoswarm login INVITATION, or set {ACCESS}"
        if known := context_files.names():
            hint = f"stratoswarm context use {known[0]};  or  {hint}"
        raise error(Code.CONTEXT_UNUSABLE, name=LOCAL, detail=detail, hint=hint)
    if context == LOCAL:
        directory = data_dir or load(CLUSTER).config.data_dir
        check_directory(directory)
        api = Api(socket_of(directory), say=say)
        api.data_dir = directory
        return api
    from swarmlet.link.tls import client_context  # noqa: PLC0415 - loads OpenSSL

    stored = context_files.read(context)
    moved = partial(context_files.move, stored)
    way = There(stored.facts.endpoints, client_context(stored.authority), stored.token, moved)
    return Api(way, say=say, context=context)


def connect_with_access(line: str, say: Say, *, source: str) -> Api:
    """Return a client for a line of access; messages call the line ``source``.

    Raises:
        SwarmletError: ``SWL-400``: it is none; ``SWL-700``: nobody answers; as :func:`authority_of`.
    """
    from swarmlet.link.tls import client_context  # noqa: PLC0415 - loads OpenSSL
    from swarmlet.tokens.access import TOKEN, read_access, token_text  # noqa: PLC0415

    access = read_access(line)
    if access is None or not access.endpoints:
        fault = "contains only a token, without the cluster's address" if TOKEN in line else ""
        fault = fault or ("does not contain a complete access string" if line.strip() else "is empty")
        raise usage_error(f"{source} {fault}", _NEW_LINE)
    way = There(access.endpoints, client_context(authority_of(access)), token_text(access.code))
    return Api(way, say=say, context=ACCESS)


def _access_of_variables() -> str:
    line, path = os.environ.get(ACCESS, ""), os.environ.get(_ACCESS_FILE)
    if line or not path:
        return line
    try:
        with open(path, "rb") as file:  # noqa: PTH123 - commands start faster without pathlib
            return file.read(_MOST_BYTES).decode("utf-8", "replace")
    except OSError as failure:
        detail = f"the file specified in {_ACCESS_FILE} cannot be read: {(failure.strerror or '?').lower()}"
        raise usage_error(detail, f"specify a file that contains an access string; {_NEW_LINE}") from None


def authority_of(invitation: Invitation) -> str:
    """Return the certificate (PEM) that an invitation or a line of access pins; empty without a pin.

    No secret is sent before this check.

    Raises:
        SwarmletError: ``SWL-712``: another machine answers at that address.
    """
    if not invitation.pin:
        return ""
    from swarmlet.link.tls import der, unproven_context  # noqa: PLC0415 - loads OpenSSL
    from swarmlet.model.digest import sha256  # noqa: PLC0415 - for other machines alone

    unproven = There(invitation.endpoints, unproven_context())
    text = b"".join(Api(unproven).cluster.authority()).decode("ascii", "replace")
    if sha256(der(text)).digest() != invitation.pin:
        detail = "the server's certificate authority does not match the invitation"
        raise error(Code.OTHER_AUTHORITY, address=unproven.shown, detail=detail)
    return text
