"""``swarmlet doctor``: finds problems of this device, and shows how to solve them."""

from __future__ import annotations

import argparse
from typing import TYPE_CHECKING

import msgspec

from swarmlet.boot.service import Needs, at_boot
from swarmlet.cli.device.agent import complete
from swarmlet.cli.device.user_switch import settle
from swarmlet.cli.parser import Parser, add_common, add_output
from swarmlet.cli.render import Renderer
from swarmlet.cli.services import other_node, settings_of_agent, sudo
from swarmlet.cli.settings import add_settings
from swarmlet.config import node_settings
from swarmlet.config.load import NODE, examine
from swarmlet.config.node_settings import Config
from swarmlet.config.resolve import Resolution
from swarmlet.config.show import taken_flags
from swarmlet.errors import Exit

if TYPE_CHECKING:
    from collections.abc import Callable

    from swarmlet.boot.manager import Manager
    from swarmlet.doctor.checks import Report

_SETTINGS = frozenset(
    {"cluster", "data_dir", "discovery_port", "api_port", "metrics_port", "docker_host", "auth_token_file"}
)


def add_doctor(parser: Parser) -> None:
    """Add the options of ``doctor``."""
    add_common(parser)
    parser.add_argument(
        "--token", metavar="TOKEN", help="a join token, to also find and check the token's cluster"
    )
    add_output(parser, ("table", "json", "yaml"))
    add_settings(parser, node_settings.SETTINGS, _SETTINGS)
    parser.set_defaults(run=doctor)


def doctor(args: argparse.Namespace, render: Renderer) -> Exit:
    """Check this device for common problems, without a change; exit 8 when a check fails."""
    from swarmlet.cli.device.token_input import take_token  # noqa: PLC0415 - loads the native module
    from swarmlet.doctor import checks  # noqa: PLC0415 - only this command
    from swarmlet.doctor.fact_collector import gather_facts  # noqa: PLC0415 - only this command

    manager, variables = settings_of_agent(args)
    settings = examine(NODE, taken_flags(args, node_settings.SETTINGS), args.config_file, variables)
    config = usable(settings)
    other = "" if settings.origins["data_dir"].kind != "default" else other_node(config.data_dir)
    token = take_token(args.token, args.auth_token_file or config.auth_token_file, render)
    settle(config)
    report = checks.examine(complete(gather_facts(config, settings, token)))
    render.emit(report, args.output, table=lambda _wide: _table(report, render.placed), names=list)
    if manager is not None:
        runs = "runs the agent" if manager.is_running() else "has stopped the agent"
        boot = "starts it at boot" if manager.starts_at_boot() else "does not start it at boot"
        render.say(f"{manager.name} {runs} and {boot}, with the settings in {manager.settings}")
        _warn_of_hidden(manager, config, render)
    if other:
        render.warn(f"this machine has another node, which was not checked; next: {other}")
    failed = sum(finding.state == checks.FAILED for finding in report.findings)
    warned = sum(finding.state == checks.WARNING for finding in report.findings)
    render.say(
        f"{failed} failed, {warned} with warnings, out of {len(report.findings)} checks; doctor changed"
        " nothing"
    )
    return Exit.DOCTOR if failed else Exit.DONE


def _warn_of_hidden(manager: Manager, config: Config, render: Renderer) -> None:
    """Warn when the service cannot see what the checks have found, which run outside it."""
    if what := manager.hides(Needs(devices=bool(config.devices), paths=config.readable_dirs)):
        render.warn(
            f"the agent's systemd unit blocks access to the {what} in your settings; next:"
            f" {sudo()}{at_boot(manager.program)}"
        )


def usable(settings: Resolution) -> Config:
    """Return the valid settings, and defaults for the others."""
    good = {name: value for name, value in settings.values.items() if value is not None}
    return msgspec.convert(good, Config)


def _table(report: Report, placed: Callable[[str], str]) -> tuple[tuple[str, ...], list[list[str]]]:
    rows = []
    for finding in report.findings:
        rows.append([finding.check, finding.state, finding.found])
        if finding.fix:
            rows.append(["", "fix", placed(finding.fix)])
    return ("CHECK", "STATE", "FOUND"), rows
