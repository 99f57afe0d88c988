"""``stratoswarm volume``: the volumes that nodes keep for workloads."""

from __future__ import annotations

import argparse

from msgspec.structs import replace

from swarmlet.cli.numbers import age, whole
from swarmlet.cli.output.confirm import agree
from swarmlet.cli.parser import Parser, add_common, add_output
from swarmlet.cli.render import Renderer
from swarmlet.client.api import Api
from swarmlet.clock import SystemClock
from swarmlet.errors import Code, Exit, error, usage_error
from swarmlet.model import proxy_workload
from swarmlet.model.names import to_node_name
from swarmlet.model.offsite import OFFSITE_APP
from swarmlet.model.sizes import amount
from swarmlet.model.volume_list import VolumeView


def add_ls(parser: Parser) -> None:
    """Add the options of ``volume ls``."""
    add_common(parser)
    add_output(parser)
    parser.add_argument("--app", metavar="APP", help="list only the volumes of this app")
    parser.set_defaults(run=ls)


def add_rm(parser: Parser) -> None:
    """Add the options of ``volume rm``."""
    add_common(parser)
    parser.add_argument(
        "volume",
        nargs="?",
        metavar="NAME",
        help="the volume's name; use WORKLOAD/NAME or APP/WORKLOAD/NAME if the name is ambiguous",
    )
    parser.add_argument(
        "--app", metavar="APP", help="delete only volumes of this app; without NAME, all of them"
    )
    parser.add_argument("--replica", type=whole, metavar="N", help="delete only the volume of this replica")
    parser.add_argument("--node", metavar="NODE", help="delete only volumes on this node")
    parser.add_argument("--yes", "-y", action="store_true", help="do not ask before the data is destroyed")
    parser.set_defaults(run=remove)


def ls(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """List volumes."""
    volumes = api.volumes.list()
    volumes = replace(volumes, items=tuple(one for one in volumes.items if _is_of_app(one, args.app)))
    now_ms = SystemClock().wall_ms()

    def is_unmeasured(volume: VolumeView) -> bool:
        return not volume.size and (volume.lost or volume.node in volumes.silent)

    def table(_wide: bool) -> tuple[list[str], list[list[str]]]:
        headers = ["NAME", "WORKLOAD", "REPLICA", "NODE", "SIZE", "LIMIT", "LAST USED", "LAST BACKUP"]
        has_apps = any(volume.app for volume in volumes.items)
        return [*headers, *["APP"] * has_apps, "NOTE"], [
            [
                volume.name,
                volume.service or volume.workload,
                str(volume.replica),
                f"{volume.node} (lost)" if volume.lost else volume.node,
                "-" if volume.folder else "?" if is_unmeasured(volume) else amount(volume.size),
                "-" if volume.limit is None else amount(volume.limit),
                "now" if volume.used_by else f"{age(max(0, now_ms - volume.used_ms))} ago",
                f"{age(max(0, now_ms - volume.backed_up_ms))} ago" if volume.backed_up_ms else "never",
                *[volume.app or "-"] * has_apps,
                _note(volume),
            ]
            for volume in volumes.items
        ]

    render.emit(
        volumes, args.output, table=table, names=lambda: [_full_name(volume) for volume in volumes.items]
    )
    for node, why in volumes.silent.items():
        render.say(f"could not query {node} ({why}): its volumes are shown as last reported")
    lost = {(_full_name(one), one.node, one.next_step) for one in volumes.items if one.lost}
    for name, node, next_step in sorted(lost):
        render.warn(f"the volume {name} is missing from its node {node}")
        render.advise("next: ", next_step or error(Code.VOLUME_LOST, volume=name).next)
    for volume in (one for one in volumes.items if one.leftover and args.output in ("table", "wide")):
        command = f"stratoswarm volume rm {_full_name(volume)} --node {volume.node}"
        render.say(
            f"{volume.node} has an unused copy of {_full_name(volume)}. After a restore or recovery, it"
            f" may have writes that the backup lacked. To delete it:  {command}"
        )
    if not volumes.items and args.output in ("table", "wide"):
        first = "there are no volumes yet; next: stratoswarm run --name db --volume data:/data IMAGE"
        render.say(f"{args.app} has no volumes; to see all: stratoswarm volume ls" if args.app else first)
    return Exit.DONE


def _note(volume: VolumeView) -> str:
    if volume.leftover:
        return "leftover"
    if volume.app in {OFFSITE_APP, proxy_workload.APP}:
        return "-"
    if volume.backup_removed:
        return "backup on a removed node"
    if volume.backup_missing:
        return "backup deleted"
    if volume.backup_offline:
        return "backup on a node that is down"
    return "verified" if volume.verified else "not verified" if volume.backed_up_ms else "no backup"


def remove(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Remove volumes, once the user has agreed."""
    if not (args.volume or args.app):
        raise usage_error(
            "no volume was specified", "stratoswarm volume rm NAME , or  --app APP  for all volumes of an app"
        )
    volumes = _selected(args, api.volumes.list().items)
    for volume in volumes:
        if volume.used_by is not None:
            raise error(
                Code.VOLUME_IN_USE,
                name=volume.name,
                workload=volume.shown_workload,
                replica=str(volume.replica),
            )
    if not args.yes and (asked := [volume for volume in volumes if volume.lost or not volume.folder]):
        summary = ", ".join(
            f"{_full_name(volume)}, replica {volume.replica}, on {volume.node} ({amount(volume.size)})"
            for volume in asked
        )
        if all(volume.lost for volume in volumes):
            what, otherwise = (
                f"up the lost data of {summary}",
                "stratoswarm volume restore FILE  restores a backup",
            )
            agree(f"this gives {what}", f"give {what}, and start empty", otherwise, api, render)
        else:
            what, otherwise = f"the data in {summary}", "to save the data first, use  stratoswarm cp"
            agree(f"this destroys {what}", f"destroy {what}", otherwise, api, render)
    for volume in volumes:
        api.volumes.remove(volume.node_uid, volume.workload, volume.replica, volume.name)
        render.out(f"{_full_name(volume)} on {volume.node} removed")
        if volume.folder and not volume.lost:
            render.say(f"the files in {volume.folder} are kept")
    return Exit.DONE


def _is_of_app(volume: VolumeView, app: str | None) -> bool:
    return app is None or volume.app in {app, to_node_name(app)} - {""}


def _full_name(volume: VolumeView) -> str:
    return f"{volume.shown_workload}/{volume.name}"


def _has_owner(volume: VolumeView, name: str) -> bool:
    return name in {"", volume.workload, volume.service}


def _selected(args: argparse.Namespace, items: tuple[VolumeView, ...]) -> list[VolumeView]:
    """Return the volumes that the arguments name, of one name only the lost ones, if any are."""
    owner, _, name = (args.volume or "").rpartition("/")
    app, _, service = owner.rpartition("/")
    service = to_node_name(service) or service  # Compose files have names such as cash_desk
    selected = [
        volume
        for volume in items
        if (args.volume is None or volume.name == name)
        and _is_of_app(volume, args.app)
        and ((app, service) == (volume.app, volume.service) if app else _has_owner(volume, service))
        and args.replica in {None, volume.replica}
        and args.node in {None, volume.node, volume.node_uid}
    ]
    if owner and not app:  # the name that messages show comes first, then the name on nodes
        shown = [volume for volume in selected if volume.shown_workload == service]
        selected = shown or [volume for volume in selected if volume.workload == service] or selected
    if not selected:
        raise error(Code.VOLUME_NOT_FOUND, name=args.volume or f"of {args.app}")
    if args.volume is None:
        return selected
    names = sorted({_full_name(volume) for volume in selected})
    if len({volume.workload for volume in selected}) > 1:
        names = names if names[1:] else sorted({f"{volume.workload}/{volume.name}" for volume in selected})
        raise error(Code.AMBIGUOUS, name=args.volume, matches=", ".join(names))
    return [volume for volume in selected if volume.lost] or selected
