"""``stratoswarm offsite``: encrypted copies of a folder of backups, somewhere else."""

from __future__ import annotations

import argparse
import getpass
import sys
from datetime import UTC, datetime
from pathlib import Path

from swarmlet.cli.admin.workloads.env_file import read_env_file
from swarmlet.cli.numbers import age, whole
from swarmlet.cli.parser import Parser, add_common, add_output
from swarmlet.cli.render import Renderer
from swarmlet.client import offsite
from swarmlet.client.api import Api
from swarmlet.clock import SystemClock
from swarmlet.errors import Exit, usage_error
from swarmlet.model.names import to_node_name
from swarmlet.model.offsite import DEFAULT_KEEP, OFFSITE_APP, DownloadRequest, OffsiteRequest, OffsiteView
from swarmlet.model.offsite_workload import IMAGE, KNOWN_HOSTS, NAME, SSH_KEY
from swarmlet.model.sizes import amount


def add_status(parser: Parser) -> None:
    """Add the options of ``offsite status``."""
    add_common(parser)
    add_output(parser)
    parser.set_defaults(run=status)


def add_on(parser: Parser) -> None:
    """Add the options of ``offsite on``."""
    add_common(parser)
    parser.add_argument(
        "url",
        metavar="URL",
        help="a restic repository, such as s3:https://HOST/BUCKET or sftp:USER@HOST:/PATH",
    )
    parser.add_argument(
        "--folder",
        default="backups",
        metavar="NAME",
        help="the host folder that holds the backups (default: backups)",
    )
    parser.add_argument(
        "--node", default="", metavar="NODE", help="the node to use, if several nodes share the folder"
    )
    parser.add_argument(
        "--also",
        action="append",
        default=[],
        metavar="NAME",
        help="also copy this host folder from the same node (repeat for more)",
    )
    parser.add_argument(
        "--local-only",
        action="append",
        default=[],
        metavar="APP",
        help="allow this app's scheduled backups to go to a folder that is not copied (repeat for more)",
    )
    parser.add_argument(
        "--env-file",
        metavar="FILE",
        help="a file with environment variables for restic, such as AWS_ACCESS_KEY_ID and "
        "AWS_SECRET_ACCESS_KEY",
    )
    parser.add_argument("--ssh-key", metavar="FILE", help="the private key for SFTP")
    parser.add_argument(
        "--ssh-known-hosts",
        metavar="FILE",
        help="a known_hosts file with the SFTP server's key (default: the key in the recovery sheet, or else"
        " the key that the server presents now)",
    )
    parser.add_argument(
        "--keep",
        default="",
        metavar="COUNTS",
        help="how many daily, weekly and monthly copies to keep, or all (default: the previous value, or"
        f" {DEFAULT_KEEP})",
    )
    parser.add_argument(
        "--limit-upload", type=whole, default=0, metavar="KIB", help="the upload limit in KiB per second"
    )
    parser.add_argument(
        "--sheet",
        default="recovery.txt",
        metavar="FILE",
        help="the file for the recovery instructions and passwords; an existing recovery sheet is reused "
        "(default: recovery.txt)",
    )
    parser.add_argument(
        "--image", default="", help=f"the restic image, version 0.17 or newer (default: {IMAGE})"
    )
    parser.set_defaults(run=on)


def add_off(parser: Parser) -> None:
    """Add the options of ``offsite off``."""
    add_common(parser)
    parser.set_defaults(run=off)


def add_get(parser: Parser) -> None:
    """Add the options of ``offsite get``."""
    add_common(parser)
    parser.add_argument("app", metavar="APP", help="the app whose backup to download")
    parser.add_argument(
        "--before",
        metavar="TIME",
        help="download the app's last backup before this date or time (UTC), such as 2026-12-01",
    )
    parser.set_defaults(run=get)


def status(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Show where copies go, and how the last one went."""
    view = offsite.status(api)
    if args.output not in {"table", "wide"}:
        render.emit(
            view, args.output, table=lambda _wide: ([], []), names=lambda: [view.repository] * view.on
        )
    elif not view.on:
        render.out("off-site copies are off")
        render.advise("next: ", "stratoswarm offsite on s3:https://HOST/BUCKET --env-file s3.env")
    else:
        render.out(f"{view.node} copies {', '.join(view.folders)} to {view.repository}")
        render.out(_last_copy(view, SystemClock().wall_ms()))
        for warning in view.warnings:
            render.warn(warning)
        if view.failure:
            render.warn(f"the off-site copies are failing: {view.failure}")
            job = f"{OFFSITE_APP}/{NAME}"
            render.advise("next: ", f"stratoswarm logs {job};  to try again now:  stratoswarm trigger {job}")
    return Exit.DONE


def _last_copy(view: OffsiteView, now_ms: int) -> str:
    text = f"last copy {age(max(0, now_ms - view.copied_ms))} ago" if view.copied_ms else "no copy yet"
    text += "" if view.added is None else f", {amount(view.added)} new"
    text += f"; checked {age(max(0, now_ms - view.checked_ms))} ago" if view.checked_ms else ""
    return text + "; copying now" * view.is_running


def on(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Turn the copies on, or change their settings."""
    variables = read_env_file(args.env_file, render.warn) if args.env_file else {}
    variables |= {SSH_KEY: args.ssh_key} if args.ssh_key else {}
    variables |= {KNOWN_HOSTS: args.ssh_known_hosts} if args.ssh_known_hosts else {}
    settings = OffsiteRequest(
        folder=args.folder, node=args.node, also=tuple(args.also), keep=args.keep,
        local_only=tuple(args.local_only),
        limit_upload=args.limit_upload, image=args.image, variables={}, passphrase="",
    )  # fmt: skip
    view = offsite.turn_on(
        api, offsite.Place(args.url, variables, Path(args.sheet)), settings, render, _ask_password
    )
    render.out(
        f"after each backup, {view.node} copies {', '.join(view.folders)} and a backup of the cluster to "
        "the repository"
    )
    render.out(
        f"wrote {args.sheet}: store this file outside the cluster. The off-site copies cannot be restored "
        "without it"
    )
    for warning in view.warnings:
        render.warn(warning)
    render.say("an off-site copy starts now;  stratoswarm offsite  shows when it is done")
    return Exit.DONE


def _ask_password() -> str:
    return (
        getpass.getpass("this repository already exists; enter its password: ") if sys.stdin.isatty() else ""
    )


def off(_args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Stop making copies."""
    api.offsite.turn_off()
    render.out("off-site copies are off; existing copies are kept")
    return Exit.DONE


def get(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Bring a backup back into its folder."""
    app = to_node_name(args.app) or args.app
    request = (
        DownloadRequest(app=app, before=_unix_time(args.before)) if args.before else DownloadRequest(app=app)
    )
    if (view := api.offsite.get()).on:
        render.say(f"looking for {app} in {view.repository}")
    name = offsite.download(api, request)
    render.out(f"downloaded {name} to the host folder {view.folders[0]} on {view.node}")
    render.say(f"next: stratoswarm volume restore {name} --folder {view.folders[0]}")
    return Exit.DONE


def _unix_time(text: str) -> int:
    try:
        moment = datetime.fromisoformat(text)
    except ValueError:
        raise usage_error(
            "--before must be a date, or a date and a time", "--before 2026-12-01T18:00"
        ) from None
    return max(0, int(moment.replace(tzinfo=moment.tzinfo or UTC).timestamp()))
