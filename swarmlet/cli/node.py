"""``swarmlet``: the device. Builds the parser and calls one command, which loads what it needs."""

from __future__ import annotations

import argparse
import os
import sys
from collections.abc import Sequence
from functools import partial

from swarmlet import __version__
from swarmlet.cli import foreign_commands
from swarmlet.cli.advice import place_of
from swarmlet.cli.arguments import hide_tokens
from swarmlet.cli.main import guarded, renderer
from swarmlet.cli.parser import Parser, add_completion, add_group, loaded, parse
from swarmlet.errors import Code, SwarmletError, usage_error

#: ``model/root_messages.py: AS_HELPER``, which no other command needs to load.
_AS_ROOT_HELPER = "--as-root-helper"


def main(argv: Sequence[str] | None = None) -> int:
    """Run ``swarmlet`` with ``argv`` and return its exit code."""
    words = list(sys.argv[1:] if argv is None else argv)
    hide_tokens()
    return guarded(words, lambda: _run(words))


def _run(words: list[str]) -> int:
    if sys.platform != "linux" and words != ["--version"]:
        from swarmlet.system.portable import needs_linux  # noqa: PLC0415 - an agent does without

        raise needs_linux("swarmlet")
    if len(words) == 2 and words[0] == _AS_ROOT_HELPER:
        from swarmlet.agent.root.helper import run_helper  # noqa: PLC0415 - for this alone

        return run_helper(words[1], lambda line: os.write(2, f"{line}\n".encode()))
    args, rest = parse(build(), words)
    if rest:
        raise usage_error(f"this command accepts no arguments after  -- : {rest[0]}", "swarmlet --help")
    render = renderer(args, "swarmlet", build)
    try:
        return int(args.run(args, render))
    except SwarmletError as failure:
        if getattr(args, "debug", False):
            raise
        if failure.code == Code.NOT_JOINED and place_of(args):  # no other node is meant
            return render.fail(failure)
        from swarmlet.cli.services import with_service  # noqa: PLC0415 - only after a failure

        return render.fail(with_service(failure))


def build() -> Parser:
    """Return the whole parser of ``swarmlet``."""
    parser = Parser(
        prog="swarmlet",
        description="Join this device to a StratoSwarm cluster and run workloads on it.",
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.equivalents = foreign_commands.DEVICE
    parser.later = partial(_tell_settings, parser)
    parser.add_argument("--version", action="version", version=f"swarmlet {__version__}")
    commands = parser.add_subparsers(required=True, metavar="COMMAND", parser_class=Parser)
    _command(commands, "join", "agent.add_join", "join a cluster with a token, then run the agent")
    _command(
        commands,
        "discover-and-join",
        "discover.add_discover_and_join",
        "find the token's cluster on the network, join it, then run the agent",
    )
    _command(commands, "discover", "discover.add_discover", "look for clusters on the network")
    _command(commands, "run", "agent.add_run", "run the agent of a device that has joined")
    _command(commands, "leave", "agent.add_leave", "leave the cluster permanently")
    _command(commands, "share", "sharing.add_share", "share host folders with apps, or list the host folders")
    _command(commands, "unshare", "sharing.add_unshare", "stop sharing host folders; their files are kept")
    _command(
        commands,
        "privileged",
        "sharing.add_privileged",
        "allow or forbid root access for the cluster's administrators",
    )
    _command(commands, "status", "status.add_status", "show this node's connection to its cluster")
    _command(commands, "health", "status.add_health", "show the health of this node's agent")
    _command(
        commands,
        "test-connection",
        "agent.add_test_connection",
        "check whether a cluster is reachable at an address",
    )
    _command(
        commands,
        "doctor",
        "doctor.add_doctor",
        "check this device for common problems and show how to fix them",
    )
    _command(
        commands, "profile-hardware", "device_info.add_profile", "print this device's hardware and its class"
    )
    token = add_group(commands, "token", "inspect join tokens")
    _command(
        token,
        "inspect",
        "device_info.add_token_inspect",
        "print what a join token allows",
        takes_directory=False,
    )
    identity = add_group(commands, "identity", "show this node's identity")
    _command(
        identity,
        "show",
        "device_info.add_identity_show",
        "print this node's certificate (without the private key)",
    )
    config = add_group(commands, "config", "show settings")
    _command(config, "show", "device_info.add_config_show", "print every setting and where it comes from")
    add_completion(commands, parser)
    return parser


def _command(
    commands: argparse._SubParsersAction[Parser],
    name: str,
    add: str,
    text: str,
    *,
    takes_directory: bool = True,
) -> None:
    """Add a command; ``add`` names the function that adds its options."""
    parser = commands.add_parser(name, help=text, description=text)
    parser.takes_directory = takes_directory
    parser.later = lambda: loaded(f"swarmlet.cli.device.{add}")(parser)


def _tell_settings(parser: Parser) -> None:
    from swarmlet.config import node_settings  # noqa: PLC0415 - only ``--help`` shows them
    from swarmlet.config.show import epilog  # noqa: PLC0415 - as above

    parser.epilog = epilog(node_settings.SETTINGS, node_settings.PREFIX, node_settings.DEFAULT_FILE)


if __name__ == "__main__":
    sys.exit(main())
