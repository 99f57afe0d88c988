"""``stratoswarm volume backup``: writes an application with its volumes into one file."""

from __future__ import annotations

import argparse
import os
import shlex
from functools import partial
from pathlib import Path

from msgspec import UNSET

from swarmlet.cli.numbers import whole
from swarmlet.cli.parser import Parser, add_common
from swarmlet.cli.render import Renderer
from swarmlet.client import fleet_backups, fleets
from swarmlet.client.api import Api
from swarmlet.client.transfers import Progress, converse, follow, receive_into
from swarmlet.errors import Exit, SwarmletError, usage_error
from swarmlet.model.backup_layout import protection_warning
from swarmlet.model.backups import (
    BackedUpRequest,
    BackupPlan,
    BackupRequest,
    ExportRequest,
    describe_gaps,
    refuse_updated,
)
from swarmlet.model.fleets import AT_NODE
from swarmlet.model.names import few
from swarmlet.model.sizes import amount
from swarmlet.model.warning_classes import Chosen, Harmless
from swarmlet.transfer import archive, backup_folder
from swarmlet.transfer.basis import backup_staging

_COMPRESSED = frozenset({".gz", ".tgz", ".bz2", ".xz", ".zst", ".zip"})


def add_backup(parser: Parser) -> None:
    """Add the options of ``volume backup``."""
    add_common(parser)
    parser.epilog = "To back up the cluster itself, use 'stratoswarm cluster backup'."
    parser.add_argument("app", metavar="APP", help="the app, or a workload that is not part of an app")
    parser.add_argument(
        "target",
        nargs="?",
        metavar="FILE",
        help="a new file, or a folder in which to create one (default: the current folder)",
    )
    parser.add_argument(
        "--folder", metavar="NAME", help="write the backup to this host folder on a node instead"
    )
    parser.add_argument(
        "--node", default="", metavar="NODE", help="the node to use, if several nodes share the folder"
    )
    parser.add_argument(
        "--keep",
        type=whole,
        metavar="N",
        help="delete all but the app's last N backups in the folder",
    )
    parser.add_argument(
        "--partial", action="store_true", help="exit with 0 even if the backup lacks some of the app's data"
    )
    parser.add_argument(
        "--where",
        action="append",
        default=[],
        metavar="CONDITION",
        help="back up only the devices of a fleet that match, such as name==shop1 (repeat for more)",
    )
    parser.set_defaults(run=backup)


def backup(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Back up an application, which is paused for a moment."""
    _refuse_contradictions(args)
    if (
        fleet := api.fleets.get(args.app)
        if args.where
        else AT_NODE not in args.app and fleets.find(api, args.app)
    ):
        return _back_up_fleet(fleet.app, args, api, render)
    if args.folder:
        (job,) = api.volumes.back_up(args.app, _make_request(args)).items
        render.out(follow(api, render, job).stage)
        place = f"--folder {args.folder}{args.node and ' --node '}{args.node}"
        name = job.name.rpartition(" ")[2]
        render.say(f"to restore it:  stratoswarm restore {name} {place}")
        return Exit.DONE
    return _download(args.app, args, api, render)


def _make_request(args: argparse.Namespace) -> BackupRequest:
    return BackupRequest(
        folder=args.folder, node=args.node, keep=args.keep or 0, partial=args.partial or UNSET
    )


def _back_up_fleet(app: str, args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Back up each device of a fleet that is connected."""
    if args.target and not Path(args.target).is_dir():
        hint = f"name a folder that exists, or one device as  {app}{AT_NODE}NODE"
        raise usage_error(
            f"each device of {app} gets a file of its own, but {args.target} is no folder", hint
        )
    if args.folder:
        result = fleet_backups.back_up_into(api, app, args.where, _make_request(args), render)
    else:
        result = fleet_backups.back_up_each(
            api, app, args.where, lambda name: _download(name, args, api, render)
        )
    render.out(str(result))
    if not (args.partial and result.done):
        result.refuse_partial()
    if args.folder:
        render.say(f"to restore one:  stratoswarm restore {app} --folder {args.folder} --to NODE --replace")
    return Exit.DONE


def _download(app: str, args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Back up an app, or one device of a fleet, into a file of this machine."""
    plan = api.volumes.backup_plan(app)
    path = _path_of(args, plan)
    with backup_staging(str(path.parent), plan.name, plan.origin) as staged:
        try:
            for source in plan.sources:
                work = partial(receive_into, staged, Progress(f"downloading from {source}", render))
                converse(partial(api.volumes.export, app, ExportRequest(source=source)), render, work)
        except KeyboardInterrupt:
            render.say(f"run the same command again to resume from {staged.path}")
            raise
        refuse_updated(plan.images, _images_now(api, app))
        size = archive.write_archive(staged, plan.sources, str(path), _label(plan))
        keep = 0 if plan.is_partial else args.keep or 0
        deleted, protected = backup_folder.prune(str(path.parent), path.name, keep, plan.backed_up)
    render.out(str(path))
    render.say(
        f"backed up {plan.name} ({amount(size)}, verified); the file also contains the app's passwords"
    )
    for warning in plan.warnings:
        render.warn(warning)
    if protected:
        render.warn(Harmless.KEEPS_MORE.note(protection_warning(protected)))
    if deleted:
        render.say(f"deleted {few(deleted, 3)}")
    api.volumes.record_backup(app, BackedUpRequest(made_ms=plan.now_ms, verified=True))
    if plan.gaps and not args.partial:
        raise describe_gaps(f"the backup of {plan.name}", plan.gaps)
    for gap in plan.gaps:
        render.warn(Chosen.PARTIAL.note(gap, is_chosen=args.partial))
    return Exit.DONE


def _refuse_contradictions(args: argparse.Namespace) -> None:
    if args.keep is not None and args.keep < 1:
        raise usage_error("--keep 0 would delete the new backup too", "--keep 7")
    if args.folder and args.target:
        raise usage_error(
            f"both a local path ({args.target}) and a host folder (--folder) were given as the destination",
            "specify only one of them",
        )
    if args.folder and "/" in args.folder:
        hint = f"stratoswarm volume backup {args.app} {args.folder}  writes to this machine"
        raise usage_error("--folder needs the name of a host folder, not a path", hint)
    if args.node and not args.folder:
        raise usage_error(
            "--node requires --folder: it selects the node that shares the host folder", "add  --folder NAME"
        )


def _label(plan: BackupPlan) -> archive.Label:
    return archive.Label(plan.name, plan.now_ms, plan.origin)


def _images_now(api: Api, app: str) -> dict[str, str]:
    try:
        return api.volumes.backup_plan(app).images
    except SwarmletError:  # all data has arrived, and a backup matters most when the cluster is failing
        return {}


def _path_of(args: argparse.Namespace, plan: BackupPlan) -> Path:
    """Return the path of the new file.

    Raises:
        SwarmletError: ``SWL-400``: there is such a file, or no folder for it.
    """
    target = args.target or "."
    is_folder = Path(target).is_dir() or target.endswith(("/", os.sep))
    path = Path(target, backup_folder.name_new_backup(target, _label(plan))) if is_folder else Path(target)
    if target == "-" or os.path.lexists(path):
        detail = (
            "a backup cannot be written to standard output: it needs a file"
            if target == "-"
            else f"{path} already exists"
        )
        raise usage_error(detail, "specify a new file, or a folder")
    if path.suffix.lower() in _COMPRESSED:
        plain = path.with_name(f"{path.stem.removesuffix('.tar')}.tar")
        hint = f"stratoswarm volume backup {args.app} {shlex.quote(str(plain))}  and compress that afterwards"
        raise usage_error(
            f"a backup is an uncompressed tar file, but {path.name} has the extension of a compressed file",
            hint,
        )
    if not path.parent.is_dir():
        raise usage_error(f"there is no folder {path.parent}", f"mkdir -p {path.parent}")
    if args.keep and not is_folder:
        raise usage_error(
            "--keep needs a folder of backups as the target, not a file",
            f"specify the folder:  {path.parent}/",
        )
    return path
