"""``stratoswarm``: the cluster, for its administrator. Builds the parser and calls one command."""

from __future__ import annotations

import argparse
import os
import sys
from collections.abc import Sequence
from functools import partial
from typing import Any

from swarmlet import __version__
from swarmlet.cli import foreign_commands
from swarmlet.cli.advice import place_of
from swarmlet.cli.arguments import hide_tokens
from swarmlet.cli.main import guarded, renderer
from swarmlet.cli.parser import Parser, add_completion, add_group, loaded, parse
from swarmlet.cli.settings import add_settings
from swarmlet.config import service_settings
from swarmlet.config.cluster_settings import SETTINGS
from swarmlet.config.load import find_place
from swarmlet.errors import Code, SwarmletError
from swarmlet.system import portable
from swarmlet.system.installation import AS_SENDER

_ADMIN_SETTINGS = frozenset({"data_dir"})
_NONE: frozenset[str] = frozenset()
#: The command that a group stands for when it is typed alone.
_DEFAULT_COMMANDS = {"domains": "ls", "notify": "ls", "offsite": "status", "problems": "ls"}
#: The headings of ``--help``; each command is under one of them.
_SECTIONS = {
    "Common commands": "up deploy apps logs why rollback nodes ui",
    "Run and manage apps": "run ps start stop restart rm scale update trigger migrate rebalance template",
    "Monitor and troubleshoot": "problems inspect top events exec cp port-forward notify",
    "Data and backups": "backup restore volume offsite",
    "Resources for apps": "domains secret image python",
    "Users and access": "users login context kubeconfig audit",
    "Cluster and setup": "cluster down completion",
}


def main(argv: Sequence[str] | None = None) -> int:
    """Run ``stratoswarm`` with ``argv`` and return its exit code."""
    words = list(sys.argv[1:] if argv is None else argv)
    if words == [AS_SENDER]:
        from swarmlet.coordinator.notifications import sender  # noqa: PLC0415 - only the coordinator asks

        return sender.main()
    hide_tokens()
    portable.prepare_output()
    return guarded(words, lambda: _run(words))


def _with_default_command(words: list[str]) -> list[str]:
    """Insert the default command of a group, unless the words name another one or ask for help."""
    group, following, *_ = (*words, "-", "-")
    if group in _DEFAULT_COMMANDS and following.startswith("-") and following not in {"-h", "--help"}:
        return [group, _DEFAULT_COMMANDS[group], *words[1:]]
    return words


def _run(words: list[str]) -> int:
    parser = build()
    args, rest = parse(parser, _with_default_command(words))
    args.rest = rest
    render = renderer(args, "stratoswarm", build)
    try:
        if getattr(args, "local", False):
            return int(args.run(args, render))
        from swarmlet.cli.admin.contexts import api_of  # noqa: PLC0415 - loads what speaks HTTP

        try:
            return int(args.run(args, api_of(args, render.say), render))
        finally:
            render.end_output()
    except SwarmletError as failure:
        if args.debug:
            raise
        is_missed_here = failure.code == Code.COORDINATOR_NOT_RUNNING and portable.IS_LINUX
        if is_missed_here and failure.fields.get("path", "").startswith("127.0.0.1:"):
            from swarmlet.cli.server.other_clusters import with_roots_service  # noqa: PLC0415 - as below

            return render.fail(with_roots_service(failure))
        if not is_missed_here or "first" in failure.fields:
            return render.fail(failure)
        from swarmlet.cli.admin.contexts import with_end  # noqa: PLC0415 - only when no coordinator answers

        if (ended := with_end(failure, args)) or (place_of(args) and not _has_service()):
            return render.fail(ended or failure)
        from swarmlet.cli.server.other_clusters import with_others  # noqa: PLC0415 - as above

        return render.fail(with_others(failure, is_named=bool(place_of(args))))


def _has_service() -> bool:
    """Return whether this user has the settings of a cluster's service, without loading its manager."""
    place = find_place(os.environ)
    return bool(service_settings.read("stratoswarm", None if place.is_root else place.home))


def build() -> Parser:
    """Return the whole parser of ``stratoswarm``."""
    parser = Parser(prog="stratoswarm", description="Start a StratoSwarm cluster and run work on it.")
    parser.equivalents = foreign_commands.CLUSTER
    parser.sections = _SECTIONS
    parser.add_argument("--version", action="version", version=f"stratoswarm {__version__}")
    commands = parser.add_subparsers(required=True, metavar="COMMAND", parser_class=Parser)
    _local(
        commands,
        "up",
        "server.coordinator.add_up",
        "start a cluster on this machine and make the machine its first node",
    )
    _local(commands, "down", "server.down.add_down", "stop the cluster of  up --detach  or  up --at-boot")
    _admin(commands, "ui", "admin.ui.add_ui", "open the dashboard in a browser")
    _cluster(commands)
    _nodes(commands)
    _admin(
        commands,
        "run",
        "admin.workloads.run.add_run",
        "run a container image, or the command after  --  as a process",
    )
    _admin(
        commands,
        "deploy",
        "admin.workloads.deploy.add_deploy",
        "start and update the workloads that a file describes",
    )
    _apps(commands)
    _domains(commands)
    _images(commands)
    _volumes(commands)
    _offsite(commands)
    _secrets(commands)
    _templates(commands)
    _python(commands)
    _problems(commands)
    _notify(commands)
    _admin(commands, "ps", "admin.workloads.ps.add_ps", "list workloads")
    _admin(commands, "logs", "admin.workloads.logs.add_logs", "show what a workload wrote")
    _admin(commands, "exec", "admin.workloads.exec_command.add_exec", "run a command inside a replica")
    _admin(commands, "cp", "admin.workloads.copy.add_cp", "copy files into a replica, or out of it")
    _admin(
        commands,
        "top",
        "admin.workloads.top.add_top",
        "show which replicas use how much processor and memory now",
    )
    _admin(
        commands,
        "port-forward",
        "admin.workloads.port_forward.add_port_forward",
        "reach a port of a workload from this machine",
    )
    _admin(commands, "stop", "admin.workloads.inspect_stop.add_stop", "stop workloads")
    _admin(commands, "start", "admin.workloads.start_rm.add_start", "start a stopped application again")
    _admin(
        commands,
        "rm",
        "admin.workloads.start_rm.add_rm",
        "remove an application; its data stays unless you add --volumes",
    )
    _admin(
        commands,
        "rebalance",
        "admin.workloads.rebalance.add_rebalance",
        "move work from crowded nodes to idle ones",
    )
    _admin(commands, "scale", "admin.workloads.scale.add_scale", "change how many replicas a workload has")
    _admin(
        commands,
        "restart",
        "admin.workloads.scale.add_restart",
        "replace every replica by a new one, a few at a time",
    )
    _admin(
        commands,
        "trigger",
        "admin.workloads.scale.add_trigger",
        "run a scheduled workload now, or an ended batch again",
    )
    _admin(
        commands,
        "migrate",
        "admin.workloads.scale.add_migrate",
        "move a replica or an application, with its data",
    )
    _updates(commands)
    _admin(
        commands,
        "why",
        "admin.workloads.why.add_why",
        "say why a workload runs where it runs, or why it waits",
    )
    _admin(
        commands, "inspect", "admin.workloads.inspect_stop.add_inspect", "show everything about one workload"
    )
    _admin(
        commands, "events", "admin.events.add_events", "show what happens to nodes, or send them a message"
    )
    _users(commands)
    _local(
        commands,
        "login",
        "admin.login.add_login",
        "use a cluster on another machine, with an invitation or a token",
        only=_NONE,
    )
    _contexts(commands)
    _admin(commands, "kubeconfig", "admin.kubeconfig.add_kubeconfig", "let kubectl and k9s use the cluster")
    _admin(
        commands,
        "audit",
        "admin.audit.add_audit",
        "show who changed what, and check that nobody altered the log",
    )
    add_completion(commands, parser)
    return parser


def _apps(commands: argparse._SubParsersAction[Parser]) -> None:
    for name, add, text in (
        ("apps", "admin.workloads.apps.add_apps", "list apps and their status, including stopped apps"),
        (
            "rollback",
            "admin.workloads.scale.add_rollback",
            "roll back the last update of an app or a service",
        ),
        ("backup", "admin.volume_backup.add_backup", "back up an app and its volumes to a file"),
        ("restore", "admin.volume_restore.add_restore", "restore an app and its volumes from a backup"),
    ):
        _admin(commands, name, add, text)


def _cluster(commands: argparse._SubParsersAction[Parser]) -> None:
    text = "create, start, back up and show the cluster, and invite devices to it"
    group = add_group(commands, "cluster", text, foreign_commands.INNER_CLUSTER)
    _local(group, "init", "server.coordinator.add_init", "create a cluster in the data directory")
    _local(group, "start", "server.coordinator.add_start", "run the coordinator in the foreground")
    for name, add, text in (
        ("backup", "server.backup.add_backup", "save the whole cluster in one file"),
        ("restore", "server.backup.add_restore", "restore a cluster from a backup"),
        (
            "recover",
            "server.recover.add_recover",
            "go on with this coordinator alone when most of them are lost for good",
        ),
    ):
        _local(group, name, add, text, only=_ADMIN_SETTINGS)
    _admin(
        group,
        "members",
        "admin.members.add_members",
        "list, add and remove coordinators, so that one may fail",
    )
    _admin(
        group, "coordinators", "admin.members.add_members", "the same as  members ; for devices see  nodes"
    )
    _admin(
        group,
        "update",
        "admin.cluster_update.add_update",
        "give the coordinators a release, and then the nodes",
    )
    _admin(group, "status", "admin.cluster_status.add_status", "show the cluster and its coordinator")
    _admin(
        group,
        "metrics",
        "admin.cluster_status.add_metrics",
        "print the cluster's metrics in Prometheus' format",
    )
    _admin(group, "create-join-token", "admin.tokens.add_create", "make a token that lets devices join")
    _admin(
        group,
        "discovery",
        "admin.pairing.add_discovery",
        "turn on or off that devices without a token may ask to join",
    )
    _admin(group, "api", "admin.api_port.add_api", "turn on or off that other machines may use the cluster")
    _admin(group, "rotate-key", "admin.secrets.add_rotate", "encrypt secrets and environments with a new key")
    token = add_group(group, "token", "list, show and revoke join tokens")
    _admin(token, "ls", "admin.tokens.add_ls", "list join tokens")
    _admin(token, "inspect", "admin.tokens.add_inspect", "show one join token")
    _admin(
        token, "revoke", "admin.tokens.add_revoke", "revoke a join token, which then admits no more devices"
    )


def _domains(commands: argparse._SubParsersAction[Parser]) -> None:
    group = add_group(commands, "domains", "serve workloads under their domains, with HTTPS")
    _admin(
        group, "ls", "admin.domains.add_ls", "list domains and their certificates; so does  domains  alone"
    )
    _admin(group, "on", "admin.domains.add_on", "start the proxy that serves them, or change or move it")
    _admin(group, "off", "admin.domains.add_off", "stop the proxy; its certificates stay")
    _admin(
        group,
        "root",
        "admin.domains.add_root",
        "print the certificate that browsers need for https://NAME.local",
    )


def _problems(commands: argparse._SubParsersAction[Parser]) -> None:
    group = add_group(commands, "problems", "show what is wrong, by cause")
    _admin(group, "ls", "admin.problems.add_ls", "list problems, the worst first; so does  problems  alone")
    _admin(group, "dismiss", "admin.problems.add_dismiss", "hide a problem until it happens again")


def _notify(commands: argparse._SubParsersAction[Parser]) -> None:
    group = add_group(commands, "notify", "be told of problems by mail, ntfy, Slack, Discord or Telegram")
    _admin(group, "add", "admin.notify.add_add", "add a receiver, or give it another URL")
    _admin(group, "ls", "admin.notify.add_ls", "list receivers without their URLs; so does  notify  alone")
    _admin(group, "test", "admin.notify.add_test", "send receivers a trial")
    _admin(group, "rm", "admin.notify.add_rm", "remove receivers")


def _images(commands: argparse._SubParsersAction[Parser]) -> None:
    group = add_group(commands, "image", "give the cluster images of this machine, which its nodes then run")
    _admin(group, "push", "admin.images.add_push", "bring an image to the cluster; only what changed is sent")
    _admin(group, "ls", "admin.images.add_ls", "list the images that were pushed")
    _admin(group, "rm", "admin.images.add_rm", "remove images that no workload needs")


def _volumes(commands: argparse._SubParsersAction[Parser]) -> None:
    group = add_group(commands, "volume", "list, back up, restore and remove the volumes of workloads")
    _admin(group, "ls", "admin.volumes.add_ls", "list volumes, where they are and what they hold")
    _admin(
        group, "backup", "admin.volume_backup.add_backup", "write all volumes of an application into one file"
    )
    _admin(group, "restore", "admin.volume_restore.add_restore", "bring an application back from such a file")
    _admin(group, "rm", "admin.volumes.add_rm", "remove volumes that nothing uses, with all that is in them")


def _offsite(commands: argparse._SubParsersAction[Parser]) -> None:
    group = add_group(commands, "offsite", "keep encrypted copies of your backups somewhere else")
    _admin(group, "status", "admin.offsite.add_status", "show the last copy; so does  offsite  alone")
    _admin(
        group,
        "on",
        "admin.offsite.add_on",
        "copy a folder of backups to S3, SFTP or another target of restic",
    )
    _admin(group, "off", "admin.offsite.add_off", "stop copying; the copies stay")
    _admin(group, "get", "admin.offsite.add_get", "bring a backup back into its folder")


def _secrets(commands: argparse._SubParsersAction[Parser]) -> None:
    group = add_group(commands, "secret", "keep passwords and keys that workloads find as files")
    _admin(group, "set", "admin.secrets.add_set", "set a secret from a file, standard input or the terminal")
    _admin(group, "ls", "admin.secrets.add_ls", "list secrets without their values")
    _admin(group, "rm", "admin.secrets.add_rm", "remove secrets that no workload needs")


def _users(commands: argparse._SubParsersAction[Parser]) -> None:
    group = add_group(commands, "users", "let people and programs use the cluster from other machines")
    _admin(group, "ls", "admin.users.add_ls", "list people and robots, what they may do and their tokens")
    _admin(group, "invite", "admin.users.add_invite", "let a person log in from another machine, once")
    _admin(group, "token", "admin.users.add_token", "make a token for a program")
    _admin(group, "grant", "admin.users.add_grant", "change what a person or a robot may do")
    _admin(group, "rm", "admin.users.add_rm", "remove a person or a robot with all tokens")
    _admin(group, "revoke", "admin.users.add_revoke", "revoke one token or invitation")


def _contexts(commands: argparse._SubParsersAction[Parser]) -> None:
    group = add_group(commands, "context", "choose the cluster that commands are for")
    for name, add, text in (
        ("ls", "admin.contexts.add_ls", "list the clusters that you are logged in to"),
        ("use", "admin.contexts.add_use", "use another cluster from now on"),
        ("rm", "admin.contexts.add_rm", "forget a cluster and the token for it"),
    ):
        _local(group, name, add, text, only=_NONE)


def _templates(commands: argparse._SubParsersAction[Parser]) -> None:
    group = add_group(commands, "template", "begin with a deploy file for what people often build")
    for name, add, text in (
        ("ls", "admin.templates.add_ls", "list the templates"),
        ("show", "admin.templates.add_show", "print what a template does and its deploy file"),
        ("use", "admin.templates.add_use", "copy a template into a folder, to change it and deploy it"),
    ):
        _local(group, name, add, text, only=frozenset())


def _python(commands: argparse._SubParsersAction[Parser]) -> None:
    group = add_group(commands, "python", "keep builds of Python for nodes, where they cannot be downloaded")
    for name, add, text in (
        ("add", "admin.python_builds.add_add", "keep a standalone build of Python on this machine"),
        ("ls", "admin.python_builds.add_ls", "list the builds that this machine has"),
    ):
        _local(group, name, add, text, only=frozenset())


def _updates(commands: argparse._SubParsersAction[Parser]) -> None:
    group = add_group(commands, "update", "show, pause, resume or undo the update of a workload")
    _admin(
        group,
        "status",
        "admin.workloads.scale.add_status",
        "show how far the update is, or how the last one ended",
    )
    _admin(group, "history", "admin.workloads.history.add_history", "list the last versions of a workload")
    for action, text in (
        ("pause", "pause the update"),
        ("resume", "continue a paused update"),
        ("revert", "go back to the version before the update, or to an earlier one"),
    ):
        _admin(group, action, "admin.workloads.scale.add_steer", text, action=action)


def _nodes(commands: argparse._SubParsersAction[Parser]) -> None:
    group = add_group(commands, "nodes", "list, show, label and remove nodes", foreign_commands.NODES)
    _admin(group, "ls", "admin.nodes.add_ls", "list nodes")
    _admin(group, "inspect", "admin.nodes.add_inspect", "show one node")
    _admin(group, "logs", "admin.workloads.logs.add_node_logs", "show what the agent on a node logged")
    _admin(group, "pending", "admin.pairing.add_pending", "list the devices that wait for your approval")
    _admin(group, "approve", "admin.pairing.add_approve", "approve the device that shows this code")
    _admin(group, "deny", "admin.pairing.add_deny", "refuse a device that waits for your approval")
    _admin(group, "rtt", "admin.nodes.add_rtt", "show the round trip between two nodes")
    _admin(group, "rm", "admin.nodes.add_rm", "remove nodes, whose certificates the cluster then refuses")
    _admin(
        group,
        "recover",
        "admin.node_recover.add_recover",
        "restore the applications of a lost node from their backups",
    )
    _admin(group, "allow", "admin.nodes.add_allow", "let blocked hardware join again")
    _admin(
        group,
        "readmit",
        "admin.nodes.add_readmit",
        "let a node back that was away for more than 90 days, or allow it more",
    )
    _admin(
        group,
        "grant",
        "admin.nodes.add_readmit",
        "allow a node more, such as docker or gpu; the same as  readmit",
    )
    _admin(group, "update", "admin.node_update.add_update", "give nodes the cluster's agent, by waves")
    _admin(group, "rename", "admin.nodes.add_rename", "give a node another name")
    _admin(group, "label", "admin.nodes.add_label", "set and remove labels")
    for name, wanted, text in (
        ("cordon", "cordoned", "place no new work on a node"),
        ("drain", "draining", "move a node's work elsewhere"),
        ("uncordon", "active", "place work on a node again"),
    ):
        _admin(group, name, "admin.nodes.add_availability", text, wanted=wanted)


def _admin(
    commands: argparse._SubParsersAction[Parser], name: str, add: str, text: str, **meant: Any
) -> None:
    """Add a command for the coordinator; the function ``add`` gets ``meant`` and adds the options."""
    parser = commands.add_parser(name, help=text, description=text)
    parser.takes_directory = parser.takes_context = True
    parser.later = partial(_fill, parser, add, _ADMIN_SETTINGS, asks=True, **meant)


def _local(
    commands: argparse._SubParsersAction[Parser],
    name: str,
    add: str,
    text: str,
    only: frozenset[str] | None = None,
) -> None:
    """Add a command that works in this process, without a request to a coordinator."""
    parser = commands.add_parser(name, help=text, description=text)
    parser.takes_directory = only is None or "data_dir" in only
    parser.later = partial(_fill, parser, add, only)


def _fill(parser: Parser, add: str, only: frozenset[str] | None, *, asks: bool = False, **meant: Any) -> None:
    """Load the module of one command when it is needed: all together take a quarter of a second."""
    if add.startswith("server.") and not portable.IS_LINUX:
        raise portable.needs_linux(parser.prog)
    loaded(f"swarmlet.cli.{add}")(parser, **meant)
    parser.set_defaults(local=not asks)
    if asks:
        from swarmlet.cli.admin.contexts import add_choice  # noqa: PLC0415 - as above

        add_choice(parser)
    add_settings(parser, SETTINGS, only=only)


if __name__ == "__main__":
    sys.exit(main())
