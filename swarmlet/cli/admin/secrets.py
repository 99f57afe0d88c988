"""``stratoswarm secret``: values that workloads read as files, and that no command shows."""

from __future__ import annotations

import argparse
import sys

from swarmlet.cli.numbers import age
from swarmlet.cli.output.for_each import with_each
from swarmlet.cli.parser import Parser, add_common, add_node, add_output
from swarmlet.cli.render import Renderer
from swarmlet.client.api import Api
from swarmlet.client.inputs import open_input
from swarmlet.clock import SystemClock
from swarmlet.errors import Code, Exit, SwarmletError, error, usage_error
from swarmlet.model.requests import MOST_SECRET, SecretRequest
from swarmlet.model.spec import REGISTRY


def add_set(parser: Parser) -> None:
    """Add the options of ``secret set``."""
    add_common(parser)
    parser.add_argument(
        "name", metavar="NAME", help="the name of the secret, which is also its file name in workloads"
    )
    parser.add_argument("argument", nargs="*", help=argparse.SUPPRESS)
    parser.add_argument(
        "--file", metavar="FILE", help="the file that contains the value (- for standard input)"
    )
    parser.add_argument(
        "--no-update",
        action="store_true",
        help="do not restart the workloads that use the secret; they get the new value at their next update",
    )
    add_node(parser, "set this node's own value, which fleets use there in place of the cluster's")
    parser.set_defaults(run=set_secret)


def add_ls(parser: Parser) -> None:
    """Add the options of ``secret ls``."""
    add_common(parser)
    add_output(parser)
    parser.set_defaults(run=ls)


def add_rm(parser: Parser) -> None:
    """Add the options of ``secret rm``."""
    add_common(parser)
    parser.add_argument(
        "name", nargs="+", metavar="NAME", help="the secret to remove; no workload may be using it"
    )
    add_node(parser, "remove only this node's own value")
    parser.set_defaults(run=remove)


def add_rotate(parser: Parser) -> None:
    """Add the options of ``cluster rotate-key``."""
    add_common(parser)
    parser.set_defaults(run=rotate)


def rotate(_args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Make the cluster encrypt with a new key, and print which values a holder of the old key can read."""
    exposed = api.cluster.rotate_key()
    render.out("the cluster encrypts secrets and environment values with a new key from now on")
    render.say("older values and backups can still be decrypted, and workloads keep running")
    if exposed.secrets or exposed.workloads:
        render.say("if somebody else has an old backup and its passphrase, change these values too:")
    for name in exposed.secrets:
        render.say(f"- the secret {name}: stratoswarm secret set {name}")
    for name in exposed.workloads:
        render.say(
            f"- the environment variables of the workload {name}: run or deploy it again with new values"
        )
    render.say("next: stratoswarm cluster backup FILE, since older backups do not have the new key")
    return Exit.DONE


def set_secret(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Store a value under a name, and update the workloads that use it."""
    if args.argument not in ([], ["-"]):  # not repeated: a terminal may be recorded
        detail = (
            "do not pass a secret as an argument: other users can see arguments, and your shell history"
            " keeps them"
        )
        raise usage_error(detail, f"stratoswarm secret set {args.name}  prompts for the value")
    if args.argument and args.file not in {None, "-"}:
        raise _unfit("the value is given twice, with - and with --file")
    if args.node and args.no_update:
        raise usage_error("a device always gets its own new value at once", "remove --no-update")
    args.name = _without_address(args.name)
    value = _value(args.file, args.name)
    host = args.name.removeprefix(REGISTRY)
    if value.endswith(b"\n") and value.count(b"\n") == 1 and host == args.name:
        render.warn(
            "the value ends with a line break, which is stored too; to avoid that, use:  printf %s VALUE"
        )
    request = SecretRequest(value=value, update=not args.no_update)
    if args.node:
        node = api.fleets.set_secret(args.node, args.name, request).node
        render.out(f"{args.name} is set on {node}")
        render.say(f"the services of fleets that use it restart on {node}; no other node gets this value")
        return Exit.DONE
    secret = api.secrets.put(args.name, request)
    render.out(f"{secret.name} is set")
    if secret.updated:
        render.say(f"{', '.join(secret.updated)} will be updated with the new value")
        render.say(f"next: stratoswarm update status {secret.updated[0]}")
    elif host != args.name:
        render.say(
            f"nodes pull images from {host} with this secret, for workloads that you run or deploy from now"
            " on"
        )
    elif not secret.used_by:
        render.say(
            f"next: stratoswarm run --secret {secret.name} IMAGE  provides the secret as a file in "
            "$SWARM_SECRETS"
        )
    return Exit.DONE


def _without_address(name: str) -> str:
    """Return the name of a registry's login with the host alone, as ``docker login`` reads an address."""
    if not name.startswith(REGISTRY):
        return name
    return REGISTRY + name.removeprefix(REGISTRY).rpartition("://")[2].partition("/")[0].lower()


def _value(path: str | None, name: str) -> bytes:
    """Return the content of a file or of standard input; on a terminal ask for the value."""
    try:
        if path is None and sys.stdin is not None and sys.stdin.isatty():
            import getpass  # noqa: PLC0415 - only where a person is

            value = getpass.getpass(f"value of {name} (not shown): ").encode()
        else:
            with open_input(path or "-") as file:
                value = file.read(MOST_SECRET + 1)
    except EOFError:
        value = b""
    except OSError as failure:
        raise _unfit(
            f"{path or 'standard input'} cannot be read: {(failure.strerror or '?').lower()}"
        ) from None
    if not value:
        raise _unfit("the value is empty")
    if len(value) > MOST_SECRET:
        raise _unfit(f"the value is larger than {MOST_SECRET} bytes, the limit for a secret")
    return value


def _unfit(detail: str) -> SwarmletError:
    return usage_error(detail, "stratoswarm secret set NAME --file FILE")


def ls(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """List secrets without their values."""
    secrets = api.secrets.list()
    now_ms = SystemClock().wall_ms()

    def table(_wide: bool) -> tuple[list[str], list[list[str]]]:
        return ["SECRET", "SET", "BY", "USED BY"], [
            [
                secret.name,
                f"{age(now_ms - secret.set_ms)} ago",
                secret.set_by,
                ", ".join(secret.used_by) or "-",
            ]
            for secret in secrets.items
        ]

    render.emit(secrets, args.output, table=table, names=lambda: [secret.name for secret in secrets.items])
    return Exit.DONE


def remove(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Remove secrets that no workload needs."""
    if args.node:
        return with_each(args.name, lambda name: _remove_own(name, args.node, api, render), render)
    known = {secret.name for secret in api.secrets.list().items}
    for name in args.name:
        if name not in known:  # before any of them is removed
            raise error(Code.SECRET_UNKNOWN, name=name)

    def remove_one(name: str) -> None:
        secret = api.secrets.remove(name)
        render.out(f"{secret.name} removed")

    return with_each(args.name, remove_one, render)


def _remove_own(name: str, node: str, api: Api, render: Renderer) -> None:
    render.out(f"{name} removed from {api.fleets.remove_secret(node, name).node}")
