"""``stratoswarm cluster create-join-token`` and ``stratoswarm cluster token ...``."""

from __future__ import annotations

import argparse
import contextlib
from collections.abc import Callable
from functools import partial
from typing import Any

from msgspec import UNSET

from swarmlet import published
from swarmlet.cli.numbers import instant, whole
from swarmlet.cli.output import join_command, listing, recipes, tables
from swarmlet.cli.parser import CommaList, Parser, add_common, add_output
from swarmlet.cli.render import Renderer
from swarmlet.client.api import Api
from swarmlet.errors import Code, Exit, SwarmletError, error, usage_error
from swarmlet.model import low_data
from swarmlet.model.brief_views import Page, TokenRow
from swarmlet.model.requests import MintRequest, RevokeRequest
from swarmlet.model.views import MintedView, TokenView
from swarmlet.system import portable
from swarmlet.system.pip_commands import missing_package
from swarmlet.tokens.durations import length_of_time

_NO_AGENTS = (
    "to get a join command that also installs the agent, install the coordinator with  make install,  or "
    "put the agent programs (swarmlet-PROCESSOR and their .sig files, from a release or from  make "
    "programs) in STRATOSWARM_AGENTS_DIR"
)
_PRIVILEGED = " --privileged"
_GIVES_ROOT = (
    "the device gives this cluster's administrators root access; its owner can undo that with"
    "  swarmlet privileged off"
)
_LOW_DATA = f"{low_data.LABEL}=true"
_TOKENS = listing.ItemKind(
    lambda api: api.tokens.page,
    "TokenList",
    Page[TokenRow],
    lambda items, _wide: tables.tokens(items),
    lambda token: token.jti,
)
#: With limits and joined nodes, which only whole items have.
_WIDE = listing.ItemKind(
    lambda api: api.tokens.page,
    "TokenList",
    Page[TokenView],
    lambda items, _wide: tables.wide_tokens(items),
    lambda token: token.jti,
    "full",
)


def add_create(parser: Parser) -> None:
    """Add the options of ``create-join-token``."""
    add_common(parser)
    parser.add_argument(
        "--expires",
        metavar="TIME",
        help="how long the token is valid: 30m, 24h, 7d (default: 1h; with --ephemeral or --card 7d)",
    )
    parser.add_argument(
        "--uses",
        type=whole,
        metavar="N",
        help="how many devices may join with the token (default: 1); with --ephemeral, how many at a time"
        " (default: 10)",
    )
    _add_group_options(parser)
    parser.add_argument(
        "--node-type",
        action="append",
        default=[],
        metavar="CLASS",
        help="admit only devices of this class: edge (and virtual machines of any size), iot, laptop,"
        " workstation, datacenter (repeat for more)",
    )
    parser.add_argument(
        "--allow",
        action=CommaList,
        default="",
        metavar="LIST",
        help="what the cluster may use on these nodes, comma separated: gpu, docker, device, exec, ports,"
        " host-network, net-admin; with docker, images may start as root, unless you add no-root."
        " Without docker, a node runs containers only if its owner mounts or names the engine's socket;"
        " no-docker forbids that too",
    )
    parser.add_argument(
        "--cidr",
        action="append",
        default=[],
        metavar="NET",
        help="admit devices only from this network (repeat for more)",
    )
    parser.add_argument(
        "--name", default="", metavar="PATTERN", help="admit only nodes with this name; * matches any text"
    )
    parser.add_argument(
        "--endpoint",
        action="append",
        default=[],
        metavar="HOST:PORT",
        help="the address at which devices reach the cluster",
    )
    parser.add_argument(
        "--label",
        action="append",
        default=[],
        metavar="KEY=VALUE",
        help="give the nodes this label when they join (repeat for more)",
    )
    parser.add_argument(
        "--replace",
        metavar="NODE",
        help="replace this node: the new node gets its name, labels and permissions, and the old node is"
        " removed",
    )
    parser.add_argument(
        "--card",
        metavar="PATH",
        help="the boot partition of a card from Raspberry Pi Imager: its device joins at the first boot",
    )
    parser.add_argument(
        "--privileged",
        action="store_true",
        help="add  --privileged  to the join command, so that whoever runs it gives administrators root"
        " access to the device; the token itself grants nothing",
    )
    parser.add_argument("--force", action="store_true", help="allow --expires of more than 7 days")
    parser.add_argument("--qr", action="store_true", help="also print the token as a QR code on stderr")
    add_output(parser, ("table", "json", *join_command.LINES, *recipes.RECIPES))
    parser.set_defaults(run=create)


def _add_group_options(parser: Parser) -> None:
    parser.add_argument(
        "--ephemeral",
        action="store_true",
        help="for autoscaling groups: nodes get unique names, leave at shutdown, and are removed when they"
        " stay offline",
    )
    parser.add_argument(
        "--remove-after",
        metavar="TIME",
        help="how long an ephemeral node may be down before it is removed (default: 5m)",
    )
    parser.add_argument(
        "--low-data",
        action="store_true",
        help=f"for metered connections: give the nodes the label {_LOW_DATA}",
    )


def mint(api: Api, request: Callable[..., MintRequest]) -> tuple[MintedView, str]:
    """Mint a token. ``request`` builds the request from the public key; the private key stays here."""
    if portable.IS_LINUX:
        from swarmlet._native import TokenSeed  # noqa: PLC0415 - other systems have no native part
    else:
        from swarmlet.tokens.seed import TokenSeed  # type: ignore[assignment]  # noqa: PLC0415 - loads OpenSSL

    seed = TokenSeed.generate()
    minted = api.tokens.create(request(public_key=seed.public_key))
    return minted, seed.assemble(minted.signed)


def create(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Mint a token and show it."""
    if args.card is not None:
        return _prepare_card(args, api, render)
    minted, token = mint(api, _request(args))
    options = _PRIVILEGED * args.privileged
    if args.output == "json":
        import json  # noqa: PLC0415 - only for -o json

        render.lines(json.dumps(_as_json(minted, token, options), indent=2))
    elif args.output in join_command.LINES:
        if minted.installer is None:
            api.tokens.revoke(minted.jti, RevokeRequest())
            raise error(Code.NO_LINE)
        render.lines(lines(minted, token, options)[args.output])
        render.say(_revocable(minted))
    elif args.output in recipes.RECIPES:
        render.lines(recipes.RECIPES[args.output](invitation(minted, token, options)).rstrip())
        render.say(_revocable(minted))
    elif args.quiet:
        render.out(token)
    else:
        _show(minted, token, options, render)
    if args.privileged:
        _explain_root(render, is_token_alone=args.quiet and args.output == "table")
    for note in minted.notes:
        render.warn(note)
    if args.qr:
        render.warn("the QR code below is the token: anybody who sees it can use it")
        render.draw(drawing(token))
    return Exit.DONE


def _explain_root(render: Renderer, *, is_token_alone: bool) -> None:
    if is_token_alone:
        render.warn("the token itself grants no root access; add  --privileged  to  swarmlet join")
    else:
        render.say(_GIVES_ROOT)


def _prepare_card(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Mint a token for one device, and add its join to the user data on a card."""
    if args.ephemeral or args.uses not in {None, 1} or args.qr or args.output != "table":
        detail = "--card writes a token for one device, and excludes --uses, --ephemeral, --qr and --output"
        raise usage_error(detail, "run the command once for each card, without those options")
    try:
        from swarmlet.cli.admin.card import ORIGINAL, Card  # noqa: PLC0415 - loads yaml
        from swarmlet.cli.output import user_data  # noqa: PLC0415 - as above
    except ImportError:
        raise missing_package("--card", "yaml") from None
    card = Card(args.card)
    minted, token = mint(api, _request(args))
    has_containers = "docker" in minted.allow
    try:
        if minted.installer is None:
            raise error(Code.NO_LINE)
        commands = recipes.build_card_commands(
            minted.installer, token, containers=has_containers, options=_PRIVILEGED * args.privileged
        )
        card.write(user_data.merge_commands(card.config, commands, minted.jti[:12]))
    except SwarmletError:
        api.tokens.revoke(minted.jti, RevokeRequest())
        raise
    if earlier := user_data.find_token_id(card.config):
        with contextlib.suppress(SwarmletError):  # it is of another cluster
            api.tokens.revoke(earlier, RevokeRequest())
            render.say(f"the card's earlier token {earlier} is revoked")
    render.say(
        f"the card at {card.folder} is ready; your settings apply, and your first file is kept as {ORIGINAL}"
    )
    if has_containers:
        render.say("the device installs Docker if it has none, for which it needs internet access")
    if args.privileged:
        render.say(_GIVES_ROOT)
    render.say(_revocable(minted))
    for note in minted.notes:
        render.warn(note)
    render.say(f"next: eject the card, and start the device with it before {instant(minted.expires_ms)}")
    return Exit.DONE


def _request(args: argparse.Namespace) -> Callable[..., MintRequest]:
    """Return the request of these options, which lacks its public key."""
    expires, uses = ("7d", 10) if args.ephemeral else ("1h" if args.card is None else "7d", 1)
    return partial(
        MintRequest,
        expires_s=length_of_time(expires if args.expires is None else args.expires),
        max_uses=uses if args.uses is None else args.uses,
        node_classes=tuple(args.node_type),
        allow=tuple(word.strip() for word in args.allow.split(",") if word.strip()),
        cidrs=tuple(args.cidr),
        name_pattern=args.name,
        endpoints=tuple(args.endpoint),
        force=args.force,
        labels=dict(map(_label, [*args.label, *([_LOW_DATA] if args.low_data else [])])) or UNSET,
        replace=UNSET if args.replace is None else args.replace,
        ephemeral=args.ephemeral or UNSET,
        remove_after_s=UNSET if args.remove_after is None else length_of_time(args.remove_after),
    )


def _label(word: str) -> tuple[str, str]:
    key, equals, value = word.partition("=")
    if not equals:
        raise usage_error(f"{word[:40]!r} is not KEY=VALUE", "--label zone=garden")
    return key, value


def _show(minted: MintedView, token: str, options: str, render: Renderer) -> None:
    endpoint = minted.endpoints[0] if minted.endpoints else "-"
    render.out(f"Join Token: {token}")
    render.out(f"Cluster IP: {endpoint}")
    render.out(f"Expires: {instant(minted.expires_ms)}")
    render.say("")
    if minted.installer is None:
        render.say("run one of these commands on the device:")
    else:
        render.say(f"on a Linux device ({', '.join(minted.installer.processors)}), run this join command:")
        render.say(f"  {join_command.curl(minted.installer, token, options)}")
        render.say("if the device has no curl:")
        render.say(f"  {join_command.wget(minted.installer, token, options)}")
        render.say("if the device already has swarmlet or Docker, you can run one of these instead:")
    render.say(f"  swarmlet join --token {token}{options}")
    socket = "docker" in minted.allow
    render.say(f"  {recipes.DOCKER_RUN} \\")
    if socket:
        render.say(f"    -v {recipes.SOCKET_MOUNT} \\")
    render.say(f"    {published.image()} join --token {token}{options}")
    if not published.is_published():
        render.say("  (the image of this build is not published; to build it, run  make image)")
    if socket:
        render.say(
            f"  (the token allows containers, so the agent gets Docker's socket: {recipes.SOCKET_MEANS})"
        )
    render.say(
        "for a ready-made configuration that keeps the token in a file, add: --output "
        f"{' | '.join(recipes.RECIPES)}"
    )
    if minted.installer is None:
        render.say(_NO_AGENTS)
    render.say(_revocable(minted))


def lines(minted: MintedView, token: str, options: str = "") -> dict[str, str]:
    """Return the lines for a device that has nothing, by program; none if the cluster has no agents."""
    installer = minted.installer
    return (
        {}
        if installer is None
        else {name: line(installer, token, options) for name, line in join_command.LINES.items()}
    )


def _revocable(minted: MintedView) -> str:
    devices = _devices(minted)
    return (
        f"the token is valid for {devices}; to revoke it: stratoswarm cluster token revoke {minted.jti[:12]}"
    )


def _devices(minted: MintedView) -> str:
    if minted.replaces:
        return f"one device, which replaces {minted.replaces}"
    devices = "one device" if minted.max_uses == 1 else f"{minted.max_uses} devices"
    return f"{devices} at a time" if minted.ephemeral else devices


def invitation(minted: MintedView, token: str, options: str = "") -> recipes.Invitation:
    """Return the data of a token that recipes need."""
    endpoint = minted.endpoints[0] if minted.endpoints else "HOST:PORT"
    containers, expires = "docker" in minted.allow, instant(minted.expires_ms)
    return recipes.Invitation(
        token, endpoint, expires, _devices(minted), containers, minted.installer, minted.ephemeral, options
    )


def _as_json(minted: MintedView, token: str, options: str) -> dict[str, object]:
    return {
        "apiVersion": minted.api_version,
        "token": token,
        "jti": minted.jti,
        "cluster_id": minted.cluster_id,
        "cluster_name": minted.cluster_name,
        "endpoints": list(minted.endpoints),
        "expires": instant(minted.expires_ms),
        "expires_ms": minted.expires_ms,
        "max_uses": minted.max_uses,
        "fingerprint": minted.fingerprint,
        "labels": minted.labels,
        "replaces": minted.replaces or None,
        "ephemeral": minted.ephemeral,
        "lines": lines(minted, token, options),
    }


def drawing(text: str) -> str:
    """Return a QR code for a terminal."""
    import io  # noqa: PLC0415 - only for --qr

    buffer = io.StringIO()
    _code(text).terminal(out=buffer, compact=True)
    return buffer.getvalue()


def picture(text: str) -> str:
    """Return a token's QR code as a data URI, which holds the whole picture."""
    return str(_code(text).svg_data_uri(scale=4))


def _code(text: str) -> Any:
    try:
        import segno  # noqa: PLC0415 - only for QR codes
    except ImportError:
        raise missing_package("--qr", "segno") from None
    return segno.make(text, error="l")


def add_ls(parser: Parser) -> None:
    """Add the options of ``token ls``."""
    add_common(parser)
    add_output(parser)
    parser.set_defaults(run=ls)


def ls(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """List tokens."""
    if args.output == "wide":
        listing.show(_WIDE, args, api, render)
    else:
        listing.show(_TOKENS, args, api, render)
    return Exit.DONE


def add_inspect(parser: Parser) -> None:
    """Add the options of ``token inspect``."""
    add_common(parser)
    parser.add_argument("id", help="the token's ID (a unique prefix is enough)")
    add_output(parser)
    parser.set_defaults(run=inspect)


def inspect(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Show one token: its limits, its uses and the nodes that joined with it."""
    token = api.tokens.get(args.id)
    render.emit(
        token,
        args.output,
        table=lambda _wide: tables.wide_tokens([token]),
        names=lambda: [token.jti],
    )
    return Exit.DONE


def add_revoke(parser: Parser) -> None:
    """Add the options of ``token revoke``."""
    add_common(parser)
    parser.add_argument("id", help="the token's ID (a unique prefix is enough)")
    parser.add_argument(
        "--cascade", action="store_true", help="also remove every node that joined with this token"
    )
    parser.set_defaults(run=revoke)


def revoke(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Refuse further uses of a token."""
    token = api.tokens.revoke(args.id, RevokeRequest(cascade=args.cascade))
    render.out(token.jti)
    removed = len(token.nodes) if args.cascade else 0
    render.say(
        f"the token {token.jti[:12]} is revoked, so no more devices can join with it"
        + (f"; {removed} node(s) removed" if removed else "")
        + ("; its nodes are removed" if args.cascade and token.ephemeral else "")
    )
    if token.nodes and not args.cascade:
        names = ", ".join(node.name for node in token.nodes)
        render.say(
            f"these nodes joined with the token and stay in the cluster: {names}; to remove them too, add "
            "--cascade"
        )
    return Exit.DONE
