"""``stratoswarm ui``: the dashboard in a browser, through the credentials of whoever runs the command.

With ``--link``, the address of the page that the coordinator serves, for a phone or a screen. With
``--domain``, the cluster's proxy serves that page at a domain.
"""

from __future__ import annotations

import argparse
import asyncio
import base64
import contextlib
import os
import socket
import sys
import threading
import webbrowser
from collections.abc import Callable
from functools import partial
from typing import Annotated, Final, TypeVar

import msgspec

from swarmlet.cli.admin import tokens
from swarmlet.cli.admin.tokens import drawing
from swarmlet.cli.admin.users import ROLES, known_or_new, new_invitation
from swarmlet.cli.numbers import whole
from swarmlet.cli.output import recipes
from swarmlet.cli.parser import Parser, add_common
from swarmlet.cli.render import Renderer
from swarmlet.client.api import Api
from swarmlet.client.streams.forwarding import forward_all
from swarmlet.clock import SystemClock
from swarmlet.errors import Code, Exit, error, invalid_request, usage_error
from swarmlet.model.people import DashboardRequest, PrincipalKind
from swarmlet.model.requests import MintRequest
from swarmlet.model.views import DomainState
from swarmlet.system import portable
from swarmlet.system.port_holders import holder_of
from swarmlet.tokens.durations import length_of_time

_HERE = "127.0.0.1"
_MOST_FORWARDS = 32
_T = TypeVar("_T")


def add_ui(parser: Parser) -> None:
    """Add the arguments of ``ui``."""
    add_common(parser)
    parser.add_argument(
        "--port", type=whole, default=0, metavar="N", help="port on 127.0.0.1 (default: a free one)"
    )
    parser.add_argument("--no-browser", action="store_true", help="only print the address")
    parser.add_argument(
        "--link",
        action="store_true",
        help="print a single-use sign-in link for a phone or a display; the coordinator serves that"
        " dashboard",
    )
    parser.add_argument(
        "--domain",
        metavar="NAME",
        help="serve the dashboard at https://NAME from now on, and print a sign-in link as --link does"
        " (or off)",
    )
    parser.add_argument(
        "--role",
        choices=ROLES[1:],
        help="with --link: the role of the browser that signs in (default: viewer)",
    )
    parser.add_argument(
        "--name", help="with --link: the browser's name in the audit log (default: screen-ROLE)"
    )
    parser.add_argument(
        "--expires", metavar="TIME", help=f"how long the browser stays signed in: 12h, 90d (default: {LIFE})"
    )
    parser.set_defaults(run=ui)


def ui(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Serve the dashboard until interrupted, or print the address of the coordinator's."""
    if args.domain is not None:
        return domain(args, api, render)
    if args.link:
        return link(args, api, render)
    for option in ("role", "name", "expires"):
        if getattr(args, option):
            raise usage_error(f"--{option} needs --link", "stratoswarm ui --link")
    # A failure is printed here, not in the browser. These pages also need a coordinator of their own version.
    api.users.me()
    cluster = api.cluster.get()
    with _listener(args.port) as listener:
        render.say(f"serving the dashboard of {cluster.name}; press Ctrl+C to stop")
        asyncio.run(_serve(listener, api, render, is_opened=not args.no_browser))
    return Exit.DONE


def _listener(port: int) -> socket.socket:
    if not 0 <= port < 65536:
        raise usage_error(f"--port {port}: a port must be a number from 1 to 65535", "--port 8088")
    listener = portable.server_socket(socket.AF_INET)
    try:
        listener.bind((_HERE, port))
    except OSError as failure:
        listener.close()
        if isinstance(failure, PermissionError):
            detail = f"--port {port}: only root may use ports below 1024"
            raise usage_error(detail, "--port 8088") from None
        raise error(
            Code.PORT_IN_USE, port=str(port), holder=holder_of(port, "127.0.0.1"), key="--port N"
        ) from None
    return listener


async def _serve(listener: socket.socket, api: Api, render: Renderer, *, is_opened: bool) -> None:
    """Serve the page and print its address, and a new one whenever the user presses Enter."""
    from swarmlet.coordinator.dashboard.relay import Behind, Relay  # noqa: PLC0415 - loads the HTTP server
    from swarmlet.coordinator.dashboard.sessions import Sessions  # noqa: PLC0415

    port = listener.getsockname()[1]
    sessions = Sessions(SystemClock())

    def address() -> str:
        return f"http://{_HERE}:{port}/#t={sessions.new_code()}"

    way = api.way
    behind = Behind(way.shown, way.context, way.headers)
    actions: dict[str, Callable[[bytes], bytes]] = {
        "/invitation": partial(invite, api),
        "/forward": Forwards(api, render).open,
        "/qr": qr_code,
    }
    relay = Relay(behind, sessions, f"{_HERE}:{port}", actions)
    async with relay.serving(listener):
        render.out(address())
        if is_opened and portable.has_screen():
            # A browser may take its time, and some stay in the foreground.
            threading.Thread(target=webbrowser.open, args=(address(),), daemon=True).start()
        elif os.environ.get("SSH_CONNECTION"):
            tunnel = f"ssh -L {port}:{_HERE}:{port} {socket.gethostname()}"
            render.say(
                f"to open the dashboard on another machine, run  {tunnel}  there, and then open the link in "
                "that machine's browser"
            )
        if sys.stdin is not None and sys.stdin.isatty():
            render.say("press Enter for a new link; each link works once, within 10 minutes")
            portable.on_enter(lambda: render.out(address()))
        with contextlib.suppress(asyncio.CancelledError):
            await asyncio.Event().wait()


#: How long a browser stays signed in.
LIFE: Final = "90d"


def domain(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Give the dashboard a domain and print a sign-in link, or take the domain away."""
    from swarmlet.client.domains import serve_dashboard  # noqa: PLC0415 - only for this option

    is_off = args.domain.lower() == "off"
    if not args.domain:
        raise usage_error("--domain needs a name, or off", "stratoswarm ui --domain dashboard.example.com")
    for option in ("port", *(("link", "role", "name", "expires") if is_off else ())):
        if getattr(args, option):
            raise usage_error(
                f"--{option} cannot be combined with --domain {args.domain}", f"remove --{option}"
            )
    length_of_time(args.expires or LIFE)  # an invalid one is refused before anything changes
    before = api.cluster.get().dashboard
    if is_off:
        if before:
            api.domains.set_dashboard(DashboardRequest(domain=""))
            _warn_of_tokens(before, render)
        render.out("the dashboard has no domain")
        return Exit.DONE
    try:
        served = serve_dashboard(api, args.domain, render)
    finally:
        if before and before != api.cluster.get().dashboard:
            _warn_of_tokens(before, render)
    render.say(f"the dashboard is served at {served.url}")
    link(args, api, render)
    if not (args.role or args.name):
        render.say("to sign in as an administrator: stratoswarm ui --link --role admin")
    return Exit.DONE


def _warn_of_tokens(name: str, render: Renderer) -> None:
    render.warn(
        f"browsers that signed in at {name} keep their tokens, and an app that gets this domain could read"
        " them; to revoke them, run  stratoswarm users  and  stratoswarm users rm NAME"
    )


def link(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Print an address that works once, also as a QR code. The browser exchanges its code for a token."""
    lasts_s = length_of_time(args.expires or LIFE)
    cluster = api.cluster.get()
    named = api.domains.list().dashboard if cluster.dashboard else None
    if named and named.state is DomainState.FAILED:
        if not cluster.api:
            raise error(Code.DASHBOARD_NOT_SERVED, url=named.url, detail=named.why)
        render.warn(f"this link uses the API port, because {named.url} is not served: {named.why}")
    if not (cluster.api or cluster.dashboard):
        raise error(Code.API_OFF)
    role = args.role if args.name else args.role or "viewer"
    user = known_or_new(api, PrincipalKind.ROBOT, args.name or f"screen-{role}", role)
    invitation, code = new_invitation(api, user.name, lasts_s)
    host = invitation.dashboard or invitation.endpoints[0]
    address = f"https://{host}/#i={base64.urlsafe_b64encode(code).decode().rstrip('=')}"
    render.say(
        "open this link on the other device within an hour; it works once, and signs that browser in as "
        f"{user.name} ({user.role.value}):"
    )
    render.out(address)
    if not args.quiet:
        render.draw(drawing(address))
    if invitation.dashboard_is_private:
        render.say(
            "the browser will warn about the certificate unless it trusts the proxy's own certificate"
            " authority, which  stratoswarm domains root  prints"
        )
    elif invitation.pin and not invitation.dashboard:
        render.say(
            "the browser will warn about the cluster's self-signed certificate: choose Advanced, then Proceed"
        )
    render.say(f"to revoke that access: stratoswarm users rm {user.name}")
    return Exit.DONE


class Wishes(msgspec.Struct, forbid_unknown_fields=True):
    """The request of the page: a part of ``MintRequest``."""

    expires_s: int = 3600
    max_uses: int = 1
    node_classes: tuple[str, ...] = ()
    allow: tuple[str, ...] = ()
    name_pattern: str = ""


class Invitation(msgspec.Struct):
    """A token: its id, the text, its QR code, and the commands that join a device, by the kind of device."""

    jti: str
    token: str
    expires_ms: int
    qr: str
    forms: dict[str, str]


def invite(api: Api, body: bytes) -> bytes:
    """Return an invitation as JSON.

    Raises:
        SwarmletError: ``SWL-608`` for an invalid request, or the coordinator's refusal.
    """
    request = _request(body, Wishes)
    minted, token = tokens.mint(api, partial(MintRequest, **msgspec.structs.asdict(request)))
    invitation = tokens.invitation(minted, token)
    forms = {name: recipe(invitation).rstrip() for name, recipe in recipes.RECIPES.items()}
    forms |= tokens.lines(minted, token)
    return msgspec.json.encode(Invitation(minted.jti, token, minted.expires_ms, tokens.picture(token), forms))


def qr_code(body: bytes) -> bytes:
    """Return as JSON the picture of the text in a request."""
    return msgspec.json.encode({"qr": tokens.picture(_request(body, _Text).text)})


class _Text(msgspec.Struct, forbid_unknown_fields=True):
    text: Annotated[str, msgspec.Meta(min_length=1, max_length=500)]


def _request(body: bytes, kind: type[_T]) -> _T:
    try:
        return msgspec.json.decode(body, type=kind)
    except (msgspec.MsgspecError, UnicodeError) as failure:
        raise invalid_request(str(failure), "reload the dashboard") from None


class _Target(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    workload: str
    port: int | None = None


class Forwards:
    """The ports of this machine that lead to workloads, as those of ``port-forward``, until ``ui`` ends."""

    def __init__(self, api: Api, render: Renderer) -> None:
        self._api, self._render = api, render
        self._ports: dict[_Target, int] = {}

    def open(self, body: bytes) -> bytes:
        """Return as JSON the address that leads to a port of a workload.

        Raises:
            SwarmletError: The port cannot be reached, or too many are open.
        """
        target = _request(body, _Target)
        query = {"port": str(target.port)} if target.port else {}
        connect = partial(self._api.workloads.port, target.workload, **query)
        connect()[0].close()
        if target not in self._ports:
            if len(self._ports) >= _MOST_FORWARDS:
                raise invalid_request(
                    f"{_MOST_FORWARDS} ports are forwarded already, which is the limit", "stratoswarm ui"
                )
            listener = _listener(0)
            listener.listen(128)
            self._ports[target] = listener.getsockname()[1]
            arguments = listener, connect, self._render.say
            threading.Thread(target=forward_all, args=arguments, daemon=True).start()
        return msgspec.json.encode({"url": f"http://{_HERE}:{self._ports[target]}"})
