"""``stratoswarm nodes recover``: restores the applications of a lost node on other nodes."""

from __future__ import annotations

import argparse
from collections.abc import Sequence

from msgspec.structs import replace

from swarmlet.cli.admin.workloads.deploy import follow_changes
from swarmlet.cli.numbers import age, instant
from swarmlet.cli.output.confirm import agree
from swarmlet.cli.parser import Parser, add_app, add_common
from swarmlet.cli.render import Renderer
from swarmlet.client import restores, transfers
from swarmlet.client.api import Api
from swarmlet.clock import SystemClock
from swarmlet.errors import Code, Exit, error
from swarmlet.model.backups import (
    ConfirmedRecovery,
    RecoverRequest,
    RecoveryState,
    RecoveryView,
    TransferView,
)
from swarmlet.model.membership import ONLINE
from swarmlet.model.names import few


def add_recover(parser: Parser) -> None:
    """Add the options of ``nodes recover``."""
    add_common(parser)
    parser.add_argument("node", metavar="NODE", help="the lost node, or the node that has lost its data")
    parser.add_argument(
        "--to",
        default="",
        metavar="NODE",
        help="restore on this node (default: the best node for each app)",
    )
    add_app(parser, "recover only")
    parser.add_argument(
        "--folder", default="", metavar="NAME", help="also look for backups in this host folder"
    )
    parser.add_argument("--dry-run", action="store_true", help="only check the backups, and show the plan")
    parser.add_argument("--yes", "-y", action="store_true", help="do not ask before restoring")
    parser.add_argument("--detach", "-d", action="store_true", help="do not wait until the apps run")
    parser.set_defaults(run=recover)


def recover(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Show what a recovery would restore and lose, and carry it out once the user has agreed."""
    request = RecoverRequest(to=args.to, apps=tuple(args.app), folder=args.folder)
    plan = transfers.succeeded(restores.recover(api, args.node, replace(request, dry_run=True), render))
    if not plan.recovery:
        render.say(f"{plan.stage}; to remove it:  stratoswarm nodes rm {args.node}")
        return Exit.DONE
    _show(plan.recovery, render)
    planned = [one for one in plan.recovery if one.state is RecoveryState.PLANNED]
    if not planned:
        detail, hint = f"no app of {args.node} can be recovered", "see the notes above"
        raise error(Code.RECOVERY_INCOMPLETE, detail=detail, node=args.node, hint=hint)
    if args.dry_run:
        return Exit.DONE
    if not args.yes:
        _ask(args.node, planned, api, render)
    confirmed = tuple(ConfirmedRecovery(app=one.app, to=one.to, backup=one.backup) for one in planned)
    request = replace(request, apps=tuple(one.app for one in planned), confirmed=confirmed)
    done = restores.recover(api, args.node, request, render)
    return _report(args, done, [one.app for one in plan.recovery if one not in planned], api, render)


def _show(views: Sequence[RecoveryView], render: Renderer) -> None:
    now_ms = SystemClock().wall_ms()

    def backup(view: RecoveryView) -> str:
        if view.made_ms is not None:
            return f"{instant(view.made_ms)}, {age(max(0, now_ms - view.made_ms))} old"
        return "not needed" if view.state is RecoveryState.PLANNED else "-"

    rows = [
        [one.app, one.to or "-", backup(one), note] if not index else ["", "", "", note]
        for one in views
        for index, note in enumerate(one.notes or ("-",))
    ]
    render.table(["APP", "RESTORE TO", "BACKUP", "NOTE"], rows)


def _is_online(node: str, api: Api) -> bool:
    """Return whether a node has only lost its data, or a new device has taken its place."""
    return api.nodes.get(node).state in ONLINE


def _ask(node: str, planned: Sequence[RecoveryView], api: Api, render: Renderer) -> None:
    is_online = _is_online(node, api)
    what = few([one.app for one in planned], 5) + (" from backups" if is_online else f" without {node}")
    if times := [one.made_ms for one in planned if one.made_ms is not None]:
        what += f", and lose the changes since {instant(min(times))}"
    other_way = "mount the missing disk" if is_online else f"bring {node} back online"
    agree(
        f"this would start {what}",
        f"start {what}",
        f"{other_way} instead, which loses no data",
        api,
        render,
    )


def _report(
    args: argparse.Namespace, done: TransferView, left: list[str], api: Api, render: Renderer
) -> Exit:
    recovered = [one for one in done.recovery if one.state is RecoveryState.RECOVERED]
    for one in recovered:
        render.out(f"{one.app} is restored on {one.to}")
    transfers.succeeded(done)
    if late := next((one for one in done.recovery if one.state is RecoveryState.SKIPPED), None):
        detail = f"{late.app} was not recovered: {'; '.join(late.notes)}"
        raise error(
            Code.RECOVERY_INCOMPLETE, detail=detail, node=args.node, hint="run the same command again"
        )
    code = Exit.DONE if args.detach else follow_changes(done.changes, api, render, None)
    if left:
        detail = f"not recovered: {few(left, 10)}"
        raise error(Code.RECOVERY_INCOMPLETE, detail=detail, node=args.node, hint="see the notes above")
    if not args.app and not _is_online(args.node, api):
        render.say(
            f"no app depends on {args.node} any more; to remove the node:  stratoswarm nodes rm {args.node}"
        )
    return code
