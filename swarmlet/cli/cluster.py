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
    parser = Parser(prog="stratoswarm", description="Start a StratoSwarm cluster and run apps on it.")
    parser.equivalents = foreign_commands.CLUSTER
    parser.sections = _SECTIONS
    parser.add_argument("--version", action="version", version=f"stratoswarm {__version__}")
    commands = parser.add_subparsers(required=True, metavar="COMMAND", parser_class=Parser)
    _local(
        commands,
        "up",
        "server.coordinator.add_up",
        "start a cluster, with this machine as its first node",
    )
    _local(
        commands,
        "down",
        "server.down.add_down",
        "stop the cluster that runs in the background on this machine",
    )
    _admin(commands, "ui", "admin.ui.add_ui", "open the dashboard in a browser")
    _cluster(commands)
    _nodes(commands)
    _admin(
        commands,
        "run",
        "admin.workloads.run.add_run",
        "run a container, or run a command as a process",
    )
    _admin(
        commands,
        "deploy",
        "admin.workloads.deploy.add_deploy",
        "deploy or update an app from a Compose file, a deploy file or Kubernetes manifests",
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
    _admin(commands, "ps", "admin.workloads.ps.add_ps", "list workloads (services and tasks)")
    _admin(commands, "logs", "admin.workloads.logs.add_logs", "show the logs of a service or a task")
    _admin(commands, "exec", "admin.workloads.exec_command.add_exec", "run a command inside a replica")
    _admin(commands, "cp", "admin.workloads.copy.add_cp", "copy files into a replica, or out of it")
    _admin(
        commands,
        "top",
        "admin.workloads.top.add_top",
        "show the CPU and memory usage of replicas",
    )
    _admin(
        commands,
        "port-forward",
        "admin.workloads.port_forward.add_port_forward",
        "forward a local port to a workload",
    )
    _admin(commands, "stop", "admin.workloads.inspect_stop.add_stop", "stop an app, a service or a task")
    _admin(commands, "start", "admin.workloads.start_rm.add_start", "start a stopped app")
    _admin(
        commands,
        "rm",
        "admin.workloads.start_rm.add_rm",
        "remove an app; its data stays unless you add --volumes",
    )
    _admin(
        commands,
        "rebalance",
        "admin.workloads.rebalance.add_rebalance",
        "move replicas from busy nodes to idle nodes",
    )
    _admin(commands, "scale", "admin.workloads.scale.add_scale", "change how many replicas a workload has")
    _admin(
        commands,
        "restart",
        "admin.workloads.scale.add_restart",
        "restart a service or an app, a few replicas at a time",
    )
    _admin(
        commands,
        "trigger",
        "admin.workloads.scale.add_trigger",
        "run a scheduled workload now, or rerun a finished batch",
    )
    _admin(
        commands,
        "migrate",
        "admin.workloads.scale.add_migrate",
        "move a replica or an app to another node, with its data",
    )
    _updates(commands)
    _admin(
        commands,
        "why",
        "admin.workloads.why.add_why",
        "explain why a workload is not running, or how its node was chosen",
    )
    _admin(commands, "inspect", "admin.workloads.inspect_stop.add_inspect", "show the details of a workload")
    _admin(commands, "events", "admin.events.add_events", "show node events, or send a message to all nodes")
    _users(commands)
    _local(
        commands,
        "login",
        "admin.login.add_login",
        "log in to a remote cluster with an invitation or a token",
        only=_NONE,
    )
    _contexts(commands)
    _admin(commands, "kubeconfig", "admin.kubeconfig.add_kubeconfig", "let kubectl and k9s use the cluster")
    _admin(
        commands,
        "audit",
        "admin.audit.add_audit",
        "show who changed what, and verify that the audit log was not altered",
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
    text = "manage the cluster: status, join tokens, backups and updates"
    group = add_group(commands, "cluster", text, foreign_commands.INNER_CLUSTER)
    _local(group, "init", "server.coordinator.add_init", "create a cluster in the data directory")
    _local(group, "start", "server.coordinator.add_start", "run the coordinator in the foreground")
    for name, add, text in (
        ("backup", "server.backup.add_backup", "back up the cluster's state and keys to a file"),
        ("restore", "server.backup.add_restore", "restore a cluster from a backup"),
        (
            "recover",
            "server.recover.add_recover",
            "make this the only coordinator, after most coordinators are permanently lost",
        ),
    ):
        _local(group, name, add, text, only=_ADMIN_SETTINGS)
    _admin(
        group,
        "members",
        "admin.members.add_members",
        "list, add and remove coordinators for high availability",
    )
    _admin(
        group,
        "coordinators",
        "admin.members.add_members",
        "an alias of  cluster members;  to list nodes, use  nodes ls",
    )
    _admin(
        group,
        "update",
        "admin.cluster_update.add_update",
        "update Swarmlet on the coordinators, and then on the nodes",
    )
    _admin(
        group,
        "status",
        "admin.cluster_status.add_status",
        "show the status of the cluster and its coordinator",
    )
    _admin(
        group,
        "metrics",
        "admin.cluster_status.add_metrics",
        "print the cluster's metrics in Prometheus' format",
    )
    _admin(group, "create-join-token", "admin.tokens.add_create", "create a token that lets devices join")
    _admin(
        group,
        "discovery",
        "admin.pairing.add_discovery",
        "allow or forbid join requests from devices without a token",
    )
    _admin(group, "api", "admin.api_port.add_api", "turn remote access to the cluster's API on or off")
    _admin(
        group,
        "rotate-key",
        "admin.secrets.add_rotate",
        "encrypt secrets and environment variables with a new key",
    )
    token = add_group(group, "token", "list, show and revoke join tokens")
    _admin(token, "ls", "admin.tokens.add_ls", "list join tokens")
    _admin(token, "inspect", "admin.tokens.add_inspect", "show one join token")
    _admin(
        token,
        "revoke",
        "admin.tokens.add_revoke",
        "revoke a join token, so that no more devices can join with it",
    )


def _domains(commands: argparse._SubParsersAction[Parser]) -> None:
    group = add_group(commands, "domains", "serve apps on your domains, with HTTPS")
    _admin(group, "ls", "admin.domains.add_ls", "list domains and their certificates (the default command)")
    _admin(
        group,
        "on",
        "admin.domains.add_on",
        "start, reconfigure or move the reverse proxy that serves domains",
    )
    _admin(group, "off", "admin.domains.add_off", "stop the reverse proxy; its certificates are kept")
    _admin(
        group,
        "root",
        "admin.domains.add_root",
        "print the certificate that browsers need for https://NAME.local",
    )


def _problems(commands: argparse._SubParsersAction[Parser]) -> None:
    group = add_group(commands, "problems", "show current problems and how to fix them")
    _admin(group, "ls", "admin.problems.add_ls", "list problems, the most severe first (the default command)")
    _admin(group, "dismiss", "admin.problems.add_dismiss", "hide a problem until it happens again")


def _notify(commands: argparse._SubParsersAction[Parser]) -> None:
    group = add_group(commands, "notify", "send alerts by email, ntfy, Slack, Discord or Telegram")
    _admin(group, "add", "admin.notify.add_add", "add a notification receiver, or change its URL")
    _admin(group, "ls", "admin.notify.add_ls", "list receivers without their URLs (the default command)")
    _admin(group, "test", "admin.notify.add_test", "send a test message to receivers")
    _admin(group, "rm", "admin.notify.add_rm", "remove receivers")


def _images(commands: argparse._SubParsersAction[Parser]) -> None:
    group = add_group(commands, "image", "push local images to the cluster, and manage them")
    _admin(
        group, "push", "admin.images.add_push", "push a local image to the cluster; only changes are uploaded"
    )
    _admin(group, "ls", "admin.images.add_ls", "list the images that were pushed")
    _admin(group, "rm", "admin.images.add_rm", "remove images that no workload needs")


def _volumes(commands: argparse._SubParsersAction[Parser]) -> None:
    group = add_group(commands, "volume", "list, back up, restore and remove the volumes of workloads")
    _admin(group, "ls", "admin.volumes.add_ls", "list volumes with their nodes and sizes")
    _admin(group, "backup", "admin.volume_backup.add_backup", "back up an app and its volumes to a file")
    _admin(
        group, "restore", "admin.volume_restore.add_restore", "restore an app and its volumes from a backup"
    )
    _admin(group, "rm", "admin.volumes.add_rm", "delete unused volumes and their data")


def _offsite(commands: argparse._SubParsersAction[Parser]) -> None:
    group = add_group(commands, "offsite", "keep encrypted off-site copies of your backups")
    _admin(
        group,
        "status",
        "admin.offsite.add_status",
        "show the status of the last off-site copy (the default command)",
    )
    _admin(
        group,
        "on",
        "admin.offsite.add_on",
        "copy a folder of backups to S3, SFTP or another restic repository",
    )
    _admin(group, "off", "admin.offsite.add_off", "stop making off-site copies; existing copies are kept")
    _admin(group, "get", "admin.offsite.add_get", "download an off-site backup into the backup folder")


def _secrets(commands: argparse._SubParsersAction[Parser]) -> None:
    group = add_group(commands, "secret", "manage passwords and keys for workloads")
    _admin(group, "set", "admin.secrets.add_set", "set a secret from a file, standard input or the terminal")
    _admin(group, "ls", "admin.secrets.add_ls", "list secrets without their values")
    _admin(group, "rm", "admin.secrets.add_rm", "remove secrets that no workload needs")


def _users(commands: argparse._SubParsersAction[Parser]) -> None:
    group = add_group(commands, "users", "manage users, their roles and their API tokens")
    _admin(group, "ls", "admin.users.add_ls", "list users and robot accounts with their roles and tokens")
    _admin(
        group, "invite", "admin.users.add_invite", "create a single-use invitation for a user to log in with"
    )
    _admin(group, "token", "admin.users.add_token", "create an API token for a program")
    _admin(
        group, "grant", "admin.users.add_grant", "change the role or the scope of a user or a robot account"
    )
    _admin(group, "rm", "admin.users.add_rm", "remove a user or a robot account, and revoke all its tokens")
    _admin(group, "resume", "admin.users.add_resume", "let users back in after a restore of the cluster")
    _admin(group, "revoke", "admin.users.add_revoke", "revoke one token or invitation")


def _contexts(commands: argparse._SubParsersAction[Parser]) -> None:
    group = add_group(commands, "context", "switch between the clusters that you are logged in to")
    for name, add, text in (
        ("ls", "admin.contexts.add_ls", "list the clusters that you are logged in to"),
        ("use", "admin.contexts.add_use", "use another cluster from now on"),
        ("rm", "admin.contexts.add_rm", "log out of a cluster and delete its saved token"),
    ):
        _local(group, name, add, text, only=_NONE)


def _templates(commands: argparse._SubParsersAction[Parser]) -> None:
    group = add_group(commands, "template", "start from a ready-made deploy file")
    for name, add, text in (
        ("ls", "admin.templates.add_ls", "list the templates"),
        ("show", "admin.templates.add_show", "print what a template does and its deploy file"),
        ("use", "admin.templates.add_use", "copy a template into a folder, to change it and deploy it"),
    ):
        _local(group, name, add, text, only=frozenset())


def _python(commands: argparse._SubParsersAction[Parser]) -> None:
    group = add_group(commands, "python", "manage standalone Python builds for offline use")
    for name, add, text in (
        ("add", "admin.python_builds.add_add", "store a standalone Python build on this machine"),
        ("ls", "admin.python_builds.add_ls", "list the Python builds stored on this machine"),
    ):
        _local(group, name, add, text, only=frozenset())


def _updates(commands: argparse._SubParsersAction[Parser]) -> None:
    group = add_group(
        commands, "update", "show, pause, resume or roll back the update of a workload or a fleet"
    )
    _admin(
        group,
        "status",
        "admin.workloads.scale.add_status",
        "show the progress of an update, or the result of the last one",
    )
    _admin(group, "history", "admin.workloads.history.add_history", "list the last versions of a workload")
    for action, text in (
        ("pause", "pause the update"),
        ("resume", "continue a paused update"),
        ("revert", "roll back to the previous version, or to an earlier one"),
    ):
        _admin(group, action, "admin.workloads.scale.add_steer", text, action=action)
    _admin(group, "pin", "admin.fleets.add_pin", "keep one device of a fleet at a revision")
    _admin(group, "unpin", "admin.fleets.add_unpin", "let a pinned device follow its fleet again")


def _nodes(commands: argparse._SubParsersAction[Parser]) -> None:
    group = add_group(commands, "nodes", "list, show, label and remove nodes", foreign_commands.NODES)
    _admin(group, "ls", "admin.nodes.add_ls", "list nodes")
    _admin(group, "inspect", "admin.nodes.add_inspect", "show one node")
    _admin(group, "logs", "admin.workloads.logs.add_node_logs", "show the logs of a node's agent")
    _admin(
        group, "pending", "admin.pairing.add_pending", "list the devices that are waiting for your approval"
    )
    _admin(group, "approve", "admin.pairing.add_approve", "approve a waiting device by its pairing code")
    _admin(group, "deny", "admin.pairing.add_deny", "deny a device that is waiting for your approval")
    _admin(
        group, "shell", "admin.node_root.add_shell", "open a root shell on a node's host, or run a command"
    )
    _admin(group, "reboot", "admin.node_root.add_reboot", "reboot a node's host, and wait until it is back")
    _admin(group, "rtt", "admin.nodes.add_rtt", "show the round-trip time between two nodes")
    _admin(group, "rm", "admin.nodes.add_rm", "remove nodes and revoke their certificates")
    _admin(
        group,
        "recover",
        "admin.node_recover.add_recover",
        "restore the apps of a lost node from their backups",
    )
    _admin(group, "allow", "admin.nodes.add_allow", "unblock a removed device, so that it can join again")
    _admin(
        group,
        "readmit",
        "admin.nodes.add_readmit",
        "readmit a node that was offline for more than 90 days, or grant it permissions",
    )
    _admin(
        group,
        "grant",
        "admin.nodes.add_readmit",
        "grant a node permissions, such as docker or gpu; an alias of  readmit",
    )
    _admin(group, "update", "admin.node_update.add_update", "update the agents on nodes, a few at a time")
    _admin(group, "rename", "admin.nodes.add_rename", "rename a node")
    _admin(group, "label", "admin.nodes.add_label", "set and remove labels")
    _admin(group, "set", "admin.fleets.add_set", "set the variables that fleets fill in on a node")
    for name, wanted, text in (
        ("cordon", "cordoned", "stop placing new workloads on a node"),
        ("drain", "draining", "move a node's workloads to other nodes"),
        ("uncordon", "active", "allow new workloads on a node again"),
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
