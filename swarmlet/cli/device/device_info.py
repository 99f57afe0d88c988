"""``swarmlet`` commands that show this device, and need neither cluster nor state."""

from __future__ import annotations

import argparse

import msgspec

from swarmlet.cli.device.user_switch import settle
from swarmlet.cli.numbers import instant
from swarmlet.cli.parser import Parser, add_common, add_output
from swarmlet.cli.render import Renderer
from swarmlet.cli.services import settings_of_agent
from swarmlet.cli.settings import add_settings, load_node_settings, node_to_show
from swarmlet.config import node_settings, sharing
from swarmlet.config.load import NODE, examine
from swarmlet.config.show import rows, taken_flags
from swarmlet.errors import Code, Exit, error
from swarmlet.model.responses import API_VERSION, View
from swarmlet.system.dynamic_user import as_owner

_PROFILE_SETTINGS = frozenset({"node_name", "data_dir"})


def add_profile(parser: Parser) -> None:
    """Add the options of ``profile-hardware``."""
    add_common(parser)
    parser.add_argument(
        "-o", "--output", choices=("json", "yaml"), default="json", help="output format (default: json)"
    )
    add_settings(parser, node_settings.SETTINGS, _PROFILE_SETTINGS)
    parser.set_defaults(run=profile)


def profile(args: argparse.Namespace, render: Renderer) -> Exit:
    """Print this device's profile, as the cluster will see it."""
    from swarmlet.hardware.probe import probe  # noqa: PLC0415 - only this command probes

    config = load_node_settings(args, settings_of_agent(args)[1]).config
    settle(config)
    hardware = probe(
        node_name=config.node_name,
        data_dir=config.data_dir,
        docker_host=config.docker_host,
        listed=config.devices,
        folders=sharing.in_effect(config).folders,
        cloud=config.cloud,
    )
    if hardware.cloud:
        import asyncio  # noqa: PLC0415 - only machines in clouds need these

        from swarmlet.hardware.cloud_metadata import MetadataService  # noqa: PLC0415

        service = MetadataService(hardware.cloud.provider, config.cloud_metadata)
        hardware = msgspec.structs.replace(hardware, cloud=asyncio.run(service.ask()))
    render.emit(hardware, args.output, table=lambda _wide: ([], []), names=list)
    return Exit.DONE


def add_config_show(parser: Parser) -> None:
    """Add the options of ``config show``."""
    add_common(parser)
    parser.add_argument("--origin", action="store_true", help="also show where each value comes from")
    add_output(parser, ("table", "json", "yaml"))
    add_settings(parser, node_settings.SETTINGS)
    parser.set_defaults(run=config_show)


def config_show(args: argparse.Namespace, render: Renderer) -> Exit:
    """Print every setting, good or bad, with its origin."""
    manager, variables = settings_of_agent(args)
    settings = examine(NODE, taken_flags(args, node_settings.SETTINGS), args.config_file, variables)
    settings_rows = rows(node_settings.SETTINGS, node_settings.PREFIX, settings)
    columns = [
        "NAME",
        "VALUE",
        *(["ORIGIN"] if args.origin else []),
        *(["PROBLEM"] if settings.problems else []),
    ]
    table = [
        [
            row.name,
            row.value or "-",
            *([row.origin] if args.origin else []),
            *([row.problem or "-"] if settings.problems else []),
        ]
        for row in settings_rows
    ]
    view = {"apiVersion": API_VERSION, "items": [row._asdict() for row in settings_rows]}
    render.emit(view, args.output, table=lambda _wide: (columns, table), names=list)
    if manager is not None:
        render.say(
            f"the environment includes the settings in {manager.settings},"
            f" which {manager.name} passes to the agent"
        )
    for warning in settings.warnings:
        render.warn(warning)
    return Exit.USAGE if settings.problems else Exit.DONE


def add_token_inspect(parser: Parser) -> None:
    """Add the options of ``token inspect``."""
    add_common(parser)
    parser.add_argument(
        "token", nargs="?", help="the join token; safer:  --token-file FILE,  or  -  for standard input"
    )
    parser.add_argument(
        "--token-file", metavar="FILE", help="a file that contains the join token;  -  for standard input"
    )
    add_output(parser, ("table", "json", "yaml"))
    parser.set_defaults(run=token_inspect)


class TokenFacts(View, frozen=True, kw_only=True):
    """The content of a token, for a reader. It proves nothing: only the coordinator checks a token."""

    jti: str
    cluster_id: str
    cluster_name: str
    issued: str
    expires: str
    max_uses: int
    endpoints: tuple[str, ...]
    cluster_keys: tuple[str, ...]
    node_classes: tuple[str, ...]
    allow: tuple[str, ...]
    cidrs: tuple[str, ...]
    name_pattern: str


def token_inspect(args: argparse.Namespace, render: Renderer) -> Exit:
    """Print the content of a token, without using any network."""
    from swarmlet.cli.device.token_input import take_token  # noqa: PLC0415 - loads the native module
    from swarmlet.tokens.claims import Claims  # noqa: PLC0415 - only for tokens

    path = args.token_file or ("-" if args.token in {None, "-"} else None)
    token = take_token(None if path else args.token, path, render)
    if token is None:
        raise error(Code.TOKEN_MISSING)
    claims = Claims.from_tuple(token.claims)
    facts = TokenFacts(
        jti=claims.jti.hex(),
        cluster_id=claims.cluster_id.hex(),
        cluster_name=claims.cluster_name,
        issued=instant(claims.issued_s * 1000),
        expires=instant(claims.expires_s * 1000),
        max_uses=claims.max_uses,
        endpoints=claims.endpoints,
        cluster_keys=tuple(f"SHA256:{pin.hex()}" for pin in claims.ca_pins),
        node_classes=claims.node_classes,
        allow=claims.allow,
        cidrs=claims.cidrs,
        name_pattern=claims.name_pattern,
    )
    render.emit(facts, args.output, table=lambda _wide: (("WHAT", "VALUE"), _lines(facts)), names=list)
    render.say("only the cluster can tell whether the token is still valid")
    return Exit.DONE


def _lines(facts: TokenFacts) -> list[list[str]]:
    lines = []
    for name in facts.__struct_fields__:
        if name == "api_version":
            continue
        value = getattr(facts, name)
        text = ", ".join(value) if isinstance(value, tuple) else str(value)
        nothing = "processes, but no docker, gpu or device" if name == "allow" else "any"
        lines.append([name.replace("_", " "), text or nothing])
    return lines


def add_identity_show(parser: Parser) -> None:
    """Add the options of ``identity show``."""
    add_common(parser)
    parser.add_argument(
        "-o",
        "--output",
        choices=("table", "json", "yaml", "pem"),
        default="table",
        help="output format (default: table)",
    )
    add_settings(parser, node_settings.SETTINGS, frozenset({"data_dir"}))
    parser.set_defaults(run=identity_show)


def identity_show(args: argparse.Namespace, render: Renderer) -> Exit:
    """Print this device's certificate and cluster, never its key."""
    from swarmlet._native import IdentityStore, NativeError  # noqa: PLC0415 - only this command
    from swarmlet.errors import from_native  # noqa: PLC0415 - only this command

    config = node_to_show(args)
    directory = config.data_dir
    settle(config)
    try:
        with as_owner(directory) as readable:
            identity = IdentityStore(f"{readable}/identity").load()
    except NativeError as failure:
        raise from_native(*failure.args, path=f"{directory}/identity") from None
    if identity is None:
        raise error(Code.NOT_JOINED, path=directory)
    if args.output == "pem":
        for der in identity.chain:
            render.lines(_pem(der))
        return Exit.DONE
    facts = {
        "uri": ", ".join(identity.uris),
        "serial": identity.serial.hex(),
        "valid_from": instant(identity.not_before_ms),
        "valid_until": instant(identity.not_after_ms),
        "generation": identity.generation,
    }
    lines = [[name.replace("_", " "), str(value)] for name, value in facts.items()]
    render.emit(
        {"apiVersion": API_VERSION, **facts},
        args.output,
        table=lambda _wide: (("WHAT", "VALUE"), lines),
        names=list,
    )
    return Exit.DONE


def _pem(der: bytes) -> str:
    import base64  # noqa: PLC0415 - only for -o pem

    text = base64.b64encode(der).decode()
    body = "\n".join(text[offset : offset + 64] for offset in range(0, len(text), 64))
    return f"-----BEGIN CERTIFICATE-----\n{body}\n-----END CERTIFICATE-----"
