"""``swarmlet`` commands that run this device's agent, end its membership or try its connection."""

from __future__ import annotations

import argparse
import os
from collections.abc import Callable, Coroutine
from typing import TYPE_CHECKING, Any, TypeVar

from msgspec import structs

from swarmlet.cli.device.user_switch import settle
from swarmlet.cli.parser import Parser, add_common, add_output
from swarmlet.cli.render import Renderer
from swarmlet.cli.services import last_line, other_node, service_of, settings_of_agent
from swarmlet.cli.settings import add_settings, load_node_settings
from swarmlet.config import node_settings
from swarmlet.config.load import NODE, as_variables
from swarmlet.config.show import taken_flags
from swarmlet.errors import Exit, SwarmletError, usage_error
from swarmlet.imports import uncollected
from swarmlet.model.responses import API_VERSION
from swarmlet.tokens.durations import length_of_time

if TYPE_CHECKING:
    from swarmlet._native import Token
    from swarmlet.agent.connection.connection_test import ReachView
    from swarmlet.agent.options import Search
    from swarmlet.config.load import Loaded
    from swarmlet.config.node_settings import Config

T = TypeVar("T")

_WHERE = frozenset({"data_dir"})


def complete(work: Coroutine[Any, Any, T]) -> T:
    """Run a coroutine to its end; asyncio is imported after the agent made it light (its ``__init__``)."""
    import asyncio  # noqa: PLC0415

    return asyncio.run(work)


class ShownSteps:
    """Renders progress: one line a step on stderr, as it happens."""

    def __init__(self, render: Renderer) -> None:
        self._render = render

    def step(self, number: int, label: str, text: str, *, elapsed_s: float | None = None) -> None:
        """Print a finished step; the last one has the whole time behind it."""
        line = f"[{number}/6] {label:<11} {text}"
        self._render.say(line if elapsed_s is None else f"{line:<82} {elapsed_s:.1f} s")

    def note(self, text: str) -> None:
        """Print a note."""
        self._render.say(text)

    def warn(self, text: str) -> None:
        """Print a warning."""
        self._render.warn(text)

    def show(self, text: str) -> None:
        """Print a text on which a person has to act."""
        self._render.tell(text)


class _StepsBeforeService(ShownSteps):
    """Leaves the last step to the service."""

    def step(self, number: int, label: str, text: str, *, elapsed_s: float | None = None) -> None:
        if label != "ready":
            super().step(number, label, text, elapsed_s=elapsed_s)


def add_join(parser: Parser) -> None:
    """Add the options of ``join``."""
    add_common(parser)
    parser.add_argument(
        "--timeout",
        metavar="TIME",
        dest="join_timeout",
        help="how long to retry the first join if no coordinator responds, such as 30s or 10m;"
        " then exit with code 7 (default: a few tries, for at most a minute)",
    )
    add_joining(parser)
    parser.set_defaults(run=join)


def add_joining(parser: Parser) -> None:
    """Add the options of every command that joins and then runs the agent."""
    parser.add_argument("--token", metavar="TOKEN", help="the join token;  -  to read it from standard input")
    parser.add_argument(
        "--token-file",
        metavar="FILE",
        help="a file that contains the join token (SWARM_AUTH_TOKEN_FILE);  -  for standard input",
    )
    parser.add_argument("--once", action="store_true", help="join and exit, without running workloads")
    parser.add_argument(
        "--at-boot", action="store_true", help="run as a system service that starts at every boot"
    )
    parser.add_argument(
        "--privileged",
        action="store_true",
        dest="allows_root",
        help="give the cluster's administrators root access to this device, as  swarmlet privileged on  does",
    )
    parser.add_argument("--reset-identity", action="store_true", help="replace an identity that is damaged")
    add_settings(
        parser,
        node_settings.SETTINGS,
        frozenset(key.field for key in node_settings.SETTINGS) - {"auth_token_file"},
    )


def join(args: argparse.Namespace, render: Renderer) -> int:
    """Join a cluster and run its work; with an identity on disk, connect again."""
    return be_agent(args, render)


def add_run(parser: Parser) -> None:
    """Add the options of ``run``."""
    add_common(parser)
    add_settings(parser, node_settings.SETTINGS)
    parser.set_defaults(run=run, token=None, token_file=None, once=False, at_boot=False, reset_identity=False)
    parser.set_defaults(allows_root=False)


def run(args: argparse.Namespace, render: Renderer) -> int:
    """Run the agent of a device that joined before."""
    return be_agent(args, render)


def _begin(args: argparse.Namespace, render: Renderer) -> Loaded[Config]:
    """Return the agent's settings, and configure the logs by them."""
    from swarmlet.report import logs  # noqa: PLC0415 - the agent is loaded by its own commands

    loaded = load_node_settings(args)
    level = "debug" if args.debug else loaded.config.log_level
    logs.configure(level, loaded.config.log_format)
    for warning in loaded.warnings:
        render.warn(warning)
    return loaded


def be_agent(args: argparse.Namespace, render: Renderer, search: Search | None = None) -> int:
    """Run the agent with the options of :func:`add_joining`; with ``search`` find the cluster first."""
    if not args.at_boot:
        return _run_agent(args, render, search, ShownSteps(render))
    from swarmlet.cli.device.at_boot import install  # noqa: PLC0415 - for this alone

    def join_only(on_token: Callable[[Token], None], peeked: Token | None) -> int:
        args.once, args.peeked = True, peeked
        try:
            return _run_agent(args, render, search, _StepsBeforeService(render), on_token)
        except SwarmletError as failure:
            return render.fail(failure)

    return install(args, render, join_only)


def _run_agent(
    args: argparse.Namespace,
    render: Renderer,
    search: Search | None,
    steps: ShownSteps,
    on_token: Callable[[Token], None] | None = None,
) -> int:
    loaded, timeout_s = _begin(args, render), _join_timeout(args)
    if args.allows_root and loaded.config.privileged is False:
        raise usage_error("the setting SWARM_PRIVILEGED forbids --privileged", "use only one of them")
    with uncollected():
        from swarmlet.agent.options import Options  # noqa: PLC0415 - the agent is loaded by its own commands
        from swarmlet.agent.process import Start, run_process  # noqa: PLC0415 - as above
        from swarmlet.cli.device import token_input  # noqa: PLC0415 - as above

    path = args.token_file or loaded.config.auth_token_file
    in_file = path is not None and path != "-"
    peeked: Token | None = getattr(args, "peeked", None)  # by --at-boot
    options = Options(
        once=args.once,
        reset_identity=args.reset_identity,
        chosen=frozenset(key.field for key in node_settings.SETTINGS if loaded.chosen(key.field)),
        timeout_s=timeout_s,
        given=_given(args),
        last_line=last_line(NODE, args, *["--privileged"] * args.allows_root),
        allows_root=args.allows_root,
    )

    def token() -> Token | None:
        taken = peeked or token_input.take_token(args.token, path, render)
        if taken is not None and on_token is not None:
            on_token(taken)
        return taken

    def offered() -> Token | None:
        given = peeked or token_input.peek_token(args.token, path)
        return given if token_input.is_ephemeral(given) else None

    start = Start(
        # No workload may read the token file, whether an option or a setting names it.
        config=structs.replace(loaded.config, auth_token_file=path) if in_file else loaded.config,
        token=token,
        options=options,
        in_file=in_file and args.token is None,
        search=search,
        offered=offered,
    )
    return run_process(start, steps)


def _given(args: argparse.Namespace) -> tuple[tuple[str, str], ...]:
    """Return the typed settings and the environment's, for a service that takes this agent over."""
    given = as_variables(NODE, taken_flags(args, node_settings.SETTINGS))
    given.pop("SWARM_AUTH_TOKEN_FILE", None)
    if args.config_file:
        given["--config"] = os.path.abspath(os.path.expanduser(args.config_file))  # noqa: PTH100, PTH111
    return tuple(given.items())


def _join_timeout(args: argparse.Namespace) -> float | None:
    """Return how long a first join may take; only ``join`` has an option for that.

    Raises:
        SwarmletError: ``SWL-400`` when the text is no length of time.
    """
    text = getattr(args, "join_timeout", None)
    if text is None:
        return None
    seconds = length_of_time(text)
    if seconds == 0:
        raise usage_error("--timeout must be greater than 0", "--timeout 30s")
    return float(seconds)


def add_leave(parser: Parser) -> None:
    """Add the options of ``leave``."""
    add_common(parser)
    parser.add_argument(
        "--force",
        action="store_true",
        help="leave even if the cluster is unreachable; the cluster will still list this node",
    )
    parser.add_argument(
        "--uninstall",
        action="store_true",
        help="also remove the system service, settings, data directory and program; volumes with data are"
        " kept",
    )
    add_settings(parser, node_settings.SETTINGS, _WHERE)
    parser.set_defaults(run=leave)


def leave(args: argparse.Namespace, render: Renderer) -> Exit:
    """Leave the cluster for good: notify it, end all work, remove the identity."""
    from swarmlet.boot import installed  # noqa: PLC0415 - for this alone
    from swarmlet.cli.device.uninstall import has_left, uninstall  # noqa: PLC0415 - as above

    config = load_node_settings(args).config
    manager = service_of("swarmlet", config.data_dir)
    if manager is not None:
        installed.take_back(config.data_dir)
    if not (args.uninstall and has_left(config.data_dir, manager)):
        _leave(config, render, force=args.force)
    if args.uninstall:
        uninstall(config.data_dir, manager, render)
    elif manager is not None and manager.options is not None:
        manager.stop()
        manager.uninstall()
        render.say(
            "removed the system service; to remove the settings and the program too:"
            "  swarmlet leave --uninstall"
        )
    return Exit.DONE


def _leave(config: Config, render: Renderer, *, force: bool) -> None:
    from swarmlet.agent.host.durability import contained  # noqa: PLC0415 - as above
    from swarmlet.agent.leaving import leave as leave_cluster  # noqa: PLC0415 - as above

    settle(config)
    result = complete(leave_cluster(config, force=force))
    if result.node:
        render.out(result.node)
    notice = (
        "the cluster was notified" if result.told else "the cluster did not respond and still lists this node"
    )
    if result.node is None:
        render.say(f"removed the damaged identity; workloads on this device were left running; {notice}")
    else:
        render.say(f"this device has left the cluster and removed its identity and its workloads; {notice}")
    if result.detail:
        render.warn(result.detail)
    if contained():
        render.say("Docker may restart this container; to remove it: docker rm -f NAME")


def add_test_connection(parser: Parser) -> None:
    """Add the options of ``test-connection``."""
    add_common(parser)
    parser.add_argument(
        "--token",
        metavar="TOKEN",
        help="a join token, to verify that the address belongs to the token's cluster",
    )
    parser.add_argument(
        "--token-file", metavar="FILE", help="a file that contains the join token;  -  for standard input"
    )
    add_output(parser, ("table", "json", "yaml"))
    add_settings(parser, node_settings.SETTINGS, frozenset({"cluster", "data_dir", "discovery_port"}))
    parser.set_defaults(run=test_connection)


def test_connection(args: argparse.Namespace, render: Renderer) -> Exit:
    """Show what answers at the cluster's address, without joining or changing anything."""
    from swarmlet.agent.connection import connection_test  # noqa: PLC0415 - as above
    from swarmlet.cli.device.token_input import take_token  # noqa: PLC0415 - as above

    is_own = not (args.token or args.token_file)  # a token may be of another cluster than the service's
    loaded = load_node_settings(args, settings_of_agent(args)[1] if is_own else None)
    config = loaded.config
    token = take_token(args.token, args.token_file, render)
    settle(config)
    known = connection_test.cluster_facts(config, token)
    is_lost = not (known.endpoints or config.cluster or loaded.chosen("data_dir"))
    if is_lost and (other := other_node(config.data_dir)):
        hint = f"{other};  or  swarmlet test-connection --cluster HOST:PORT"
        raise usage_error("no cluster address is configured", hint)
    checks = complete(connection_test.test_connection(config, known))
    view = {"apiVersion": API_VERSION, "items": checks}
    render.emit(view, args.output, table=lambda _wide: _reach_table(checks), names=list)
    if any(check.trusted or (check.reached and check.trusted is None) for check in checks):
        if all(check.trusted is None for check in checks if check.reached):
            render.say(
                "to verify the cluster, compare this key with the output of  stratoswarm cluster status"
            )
        return Exit.DONE
    refused = any(check.trusted is False for check in checks)
    return Exit.REFUSED if refused else Exit.UNREACHABLE


def _reach_table(checks: tuple[ReachView, ...]) -> tuple[tuple[str, ...], list[list[str]]]:
    rows = [
        [
            check.address,
            "yes" if check.reached else "no",
            "-" if check.rtt_ms is None else f"{check.rtt_ms:.0f} ms",
            {True: "yes", False: "NO", None: "unknown"}[check.trusted],
            check.cluster or "-",
            check.key or "-",
            "-" if check.skew_s is None else f"{check.skew_s:+.1f} s",
            check.problem or "-",
        ]
        for check in checks
    ]
    return ("ADDRESS", "REACHED", "TIME", "TRUSTED", "CLUSTER", "KEY", "CLOCK", "PROBLEM"), rows
