"""``stratoswarm volume restore``: brings an application back from a backup, with its volumes."""

from __future__ import annotations

import argparse

from msgspec.structs import asdict

from swarmlet.cli.admin.workloads.deploy import follow_changes
from swarmlet.cli.parser import Parser, add_common
from swarmlet.cli.render import Renderer
from swarmlet.client import restores
from swarmlet.client.api import Api
from swarmlet.errors import Exit, usage_error
from swarmlet.model.backups import FolderRestoreRequest, RestoreOptions


def add_restore(parser: Parser) -> None:
    """Add the options of ``volume restore``."""
    add_common(parser)
    parser.epilog = "To restore the cluster itself, use 'stratoswarm cluster restore'."
    parser.add_argument(
        "file",
        metavar="FILE",
        help="a backup file; with --folder, a file name, or an app's name for its latest backup",
    )
    parser.add_argument("--folder", metavar="NAME", help="read the backup from this host folder on a node")
    parser.add_argument(
        "--node", default="", metavar="NODE", help="the node to use, if several nodes share the folder"
    )
    parser.add_argument(
        "--only",
        action="append",
        default=[],
        metavar="VOLUME",
        help="restore only this volume (NAME or WORKLOAD/NAME), not the app's settings; repeatable",
    )
    parser.add_argument("--as", dest="name", metavar="NAME", help="restore the app under another name")
    parser.add_argument(
        "--to",
        default="",
        metavar="NODE",
        help="restore on this node, even if a constraint specifies another node (default: the app's current "
        "node, or the best fit)",
    )
    parser.add_argument(
        "--replace", action="store_true", help="overwrite the app's current data, which is then lost"
    )
    parser.add_argument(
        "--clean",
        action="append",
        default=[],
        metavar="PATH",
        help="in this host folder, also delete the files that the backup lacks; repeatable",
    )
    parser.add_argument(
        "--partial",
        action="store_true",
        help="accept that some volumes or file attributes cannot be restored",
    )
    parser.add_argument(
        "--privileged",
        action="store_true",
        help="allow the access to its node that the app had in the backup",
    )
    parser.add_argument(
        "--dry-run", action="store_true", help="only check the backup, and show what would be restored where"
    )
    parser.add_argument("--detach", "-d", action="store_true", help="do not wait until the app runs")
    parser.set_defaults(run=restore)


def restore(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Check a backup, send its volumes to nodes, and deploy its application as it was."""
    if args.node and not args.folder:
        raise usage_error(
            "--node requires --folder: it selects the node that shares the host folder",
            f"to restore onto that node, use  --to {args.node}",
        )
    options = RestoreOptions(
        to=args.to,
        replace=args.replace,
        only=tuple(args.only),
        clean=tuple(args.clean),
        name=args.name,
        dry_run=args.dry_run,
        partial=args.partial,
        privileged=args.privileged,
    )
    if args.folder:
        options = FolderRestoreRequest(**asdict(options), folder=args.folder, node=args.node)
    restored = restores.restore(api, args.file, options, render)
    if args.dry_run:
        return Exit.DONE
    render.out(f"{restored.name} is restored")
    return Exit.DONE if args.detach else follow_changes(restored.changes, api, render, None)
