"""``stratoswarm login``: exchange an invitation for a token of one's own, or use a program's token."""

from __future__ import annotations

import argparse
import contextlib
import os
import re
from collections.abc import Callable
from pathlib import Path
from typing import Final

from swarmlet.cli.parser import Parser, add_common
from swarmlet.cli.render import Renderer
from swarmlet.client import context_files
from swarmlet.client.api import Api
from swarmlet.client.connection import authority_of, default_context
from swarmlet.client.context_files import LOCAL, ContextInfo
from swarmlet.client.endpoints import There
from swarmlet.client.inputs import piped_text
from swarmlet.errors import Code, Exit, SwarmletError, error, usage_error
from swarmlet.model.address import parse_address
from swarmlet.model.coordinators import API_PORT
from swarmlet.model.digest import sha256
from swarmlet.model.names import is_node_name, to_node_name, with_number
from swarmlet.model.people import Granted, LoginRequest
from swarmlet.system import portable
from swarmlet.system.private_files import save, sync
from swarmlet.tokens.access import (
    INVITATION,
    TOKEN,
    Invitation,
    digest_of,
    is_partial,
    pasted_token,
    read_pasted_invitation,
    token_text,
)

WHOLE_COMMAND: Final = (
    "stratoswarm users token  prints the complete login command, if the cluster was started with  --api"
)


def add_login(parser: Parser) -> None:
    """Add the arguments of ``login``."""
    add_common(parser)
    parser.add_argument(
        "invitation",
        nargs="+",  # a mail may have broken it into lines
        metavar="INVITATION",
        help="an invitation from  stratoswarm users invite  or, with --server, a token from  users token  "
        "(- reads it from standard input)",
    )
    parser.add_argument(
        "--server",
        metavar="HOST[:PORT]",
        help="with a token: the cluster's addresses, separated by commas",
    )
    parser.add_argument(
        "--pin",
        metavar="SHA256",
        help="with a token: the fingerprint of the cluster's certificate authority, as printed by  users "
        "token",
    )
    parser.add_argument(
        "--name", metavar="NAME", help="the name of the new context (default: the cluster's name)"
    )
    parser.set_defaults(run=login)
    parser.is_partial = is_partial


def login(args: argparse.Namespace, render: Renderer) -> Exit:
    """Log in to a cluster on another machine, and use it from now on."""
    if args.name == LOCAL or (args.name and not is_node_name(args.name)):
        detail = (
            f"--name {args.name[:40]!r} is not valid: use lowercase letters, digits and inner hyphens,"
            f" and not {LOCAL}"
        )
        raise usage_error(detail, "--name home")
    name, role, facts = _by_token(args, render) if args.server else _by_invitation(args, render)
    context_files.choose(name)
    render.out(f"logged in to {facts.cluster} as {facts.user} ({role.value})")
    if default_context() != name:
        render.warn("a STRATOSWARM_ environment variable selects another cluster in this shell")
        render.say(f"next: stratoswarm nodes ls --context {name}")
        return Exit.DONE
    way_back = f"; to switch back to this machine's cluster: stratoswarm context use {LOCAL}"
    render.say(f"commands use this cluster from now on{way_back if portable.IS_LINUX else ''}")
    render.say("next: stratoswarm nodes ls")
    return Exit.DONE


def _by_token(args: argparse.Namespace, render: Renderer) -> tuple[str, Granted, ContextInfo]:
    """Store a context with a token that the cluster accepts; return its name, the role and its facts."""
    token, (endpoints, pin) = token_of(" ".join(args.invitation)), server_of(args.server, args.pin)
    authority = authority_of(Invitation(endpoints, pin, b""))
    from swarmlet.link.tls import client_context  # noqa: PLC0415 - loads OpenSSL

    api = Api(There(endpoints, client_context(authority), token), say=render.say)
    try:
        me = api.users.me()
    except SwarmletError as failure:
        if failure.code != Code.OTHER_AUTHORITY or pin:
            raise
        raise error(failure.code, **failure.fields, instead=f"add --pin: {WHOLE_COMMAND}") from None
    cluster = "cluster" if me.role is Granted.SCRAPER else api.cluster.get().name
    name, facts = args.name or free_name(cluster, authority), ContextInfo(endpoints, cluster, me.name, 0)
    with context_files.drafted(authority, token) as draft:
        context_files.keep(draft, name, facts)
    return name, me.role, facts


def _by_invitation(args: argparse.Namespace, render: Renderer) -> tuple[str, Granted, ContextInfo]:
    """Exchange an invitation for a token and store its context; return as :func:`_by_token`."""
    invitation = _read(" ".join(args.invitation))
    authority = authority_of(invitation)
    from swarmlet.link.tls import client_context  # noqa: PLC0415 - loads OpenSSL

    secret = os.urandom(32)
    api = Api(There(invitation.endpoints, client_context(authority)), say=render.say)
    # A token that cannot be written is noticed before the invitation is used up.
    with context_files.drafted(authority, token_text(secret)) as draft:
        request = LoginRequest(code=invitation.code, digest=digest_of(secret))
        account = api.users.login(request)
        name = args.name or free_name(account.cluster, authority)
        facts = ContextInfo(invitation.endpoints, account.cluster, account.user.name, account.expires_ms)
        context_files.keep(draft, name, facts)
    return name, account.user.role, facts


def admitted(text: str, say: Callable[[str], None], kept: Path) -> tuple[Api, str]:
    """Return a client for the cluster of an invitation, and the address of the cluster.

    Args:
        text: The invitation.
        say: Called with a message when the client waits.
        kept: A file for the token, so that an interrupted command can continue; the caller removes it.

    Raises:
        SwarmletError: The invitation is invalid or used, or no coordinator answers.
    """
    invitation = _read(text)
    from swarmlet.link.tls import client_context  # noqa: PLC0415 - loads OpenSSL

    context, mark = client_context(authority_of(invitation)), sha256(invitation.code).digest()
    stored = kept.read_bytes() if kept.exists() else b""
    secret = stored[len(mark) :] if stored.startswith(mark) else b""
    if not secret:
        secret = os.urandom(32)
        save(kept, mark + secret)
        for directory in kept.parents[:2]:  # a power cut must not take what the invitation is spent for
            with contextlib.suppress(PermissionError):
                sync(directory)
    request = LoginRequest(code=invitation.code, digest=digest_of(secret))
    try:
        Api(There(invitation.endpoints, context), say=say).users.login(request)
    except SwarmletError as failure:
        if failure.code != Code.INVITATION_OVER or not stored:
            raise
    return Api(There(invitation.endpoints, context, token_text(secret)), say=say), invitation.endpoints[0]


def _read(text: str) -> Invitation:
    """Return the parsed invitation; ``-`` reads it from standard input.

    Raises:
        SwarmletError: ``SWL-400``: it is invalid or incomplete.
    """
    text = (piped_text(read_pasted_invitation) if text == "-" else text).strip()
    if text.startswith("swarm_join_"):
        detail = "this is a join token for a device, not a user invitation"
        raise usage_error(detail, "on the device:  swarmlet join --token TOKEN")
    if TOKEN in text:
        detail = "this is a user token, which does not include the cluster's address"
        raise usage_error(detail, f"add --server and --pin: {WHOLE_COMMAND}")
    invitation = read_pasted_invitation(text)
    if invitation is None or not invitation.endpoints:
        detail = "the invitation is incomplete: it was cut off or mistyped"
        raise usage_error(detail, "copy the whole token, from  swarm_user_  to its end")
    return invitation


def free_name(cluster: str, authority: str) -> str:
    """Return the context name for a cluster: its present one if it is known, or else an unused one."""
    wanted = to_node_name(cluster) or "cluster"
    known = {name: context_files.authority_of(name) for name in context_files.names()}
    number, name = 1, wanted
    while name == LOCAL or (name in known and known[name] != authority):
        number += 1
        name = with_number(wanted, number)
    return name


# ---- a program's token


def token_of(text: str) -> str:
    """Return the token in a text, without the quotes or words around it; ``-`` reads standard input.

    Raises:
        SwarmletError: ``SWL-400``: there is no whole token.
    """
    text = piped_text(pasted_token) if text == "-" else text
    if INVITATION in text:
        raise usage_error(
            "an invitation already contains the address of its cluster", "remove --server and --pin"
        )
    token = pasted_token(text)
    if token is None:
        detail = (
            "the token is incomplete: it was cut off or mistyped" if text.strip() else "the token is empty"
        )
        raise usage_error(detail, f"copy the whole token, from  {TOKEN}  to its end")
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
