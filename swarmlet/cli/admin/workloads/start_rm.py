"""``stratoswarm start`` and ``rm``: start a stopped application again, and remove one."""

from __future__ import annotations

import argparse
from collections.abc import Iterable

from swarmlet.cli.admin.workloads import on_node
from swarmlet.cli.admin.workloads.deploy import follow_changes
from swarmlet.cli.output.confirm import agree
from swarmlet.cli.output.for_each import with_each
from swarmlet.cli.parser import Parser, add_common, add_node
from swarmlet.cli.render import Renderer
from swarmlet.client import app_removal
from swarmlet.client.api import Api
from swarmlet.errors import Exit
from swarmlet.model.deployment_view import Change, ChangeView
from swarmlet.model.names import few
from swarmlet.model.sizes import amount
from swarmlet.model.volume_list import VolumeView

_APP = "the app, or a workload that is not part of an app"


def add_start(parser: Parser) -> None:
    """Add the options of ``start``."""
    add_common(parser)
    parser.add_argument("app", nargs="+", metavar="APP", help=_APP)
    parser.add_argument("--detach", "-d", action="store_true", help="do not wait until the app is running")
    add_node(parser, on_node.HELP)
    parser.set_defaults(run=start)


def add_rm(parser: Parser) -> None:
    """Add the options of ``rm``."""
    add_common(parser)
    parser.add_argument("app", nargs="+", metavar="APP", help=_APP)
    parser.add_argument("--volumes", action="store_true", help="also delete its volumes, with all their data")
    parser.add_argument("--yes", "-y", action="store_true", help="do not ask before data is deleted")
    parser.set_defaults(run=remove)


def start(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Start stopped applications as they were deployed."""
    if args.node:
        return on_node.change_on_node("start", args.app, args.node, api, render, waits=not args.detach)
    started: list[ChangeView] = []

    def start_one(name: str) -> None:
        view = api.deployments.start(name)
        for warning in view.warnings:
            render.warn(warning)
        render.out(name)
        if all(item.change in {Change.UNCHANGED, Change.GONE} for item in view.items):
            render.say(f"{name} is not stopped")
        started.extend(view.items)  # a part that was not stopped may not be running either

    code = with_each(args.app, start_one, render)
    return code if args.detach else max(code, follow_changes(started, api, render, None))


def remove(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Remove applications; their data stays unless the user asks for it."""

    def remove_one(name: str) -> None:
        own = app_removal.volumes_of(api, name) if args.volumes else []
        volumes = [one for one in own if not one.folder]
        if volumes and not args.yes:
            what = f"{name} with the data in {_listed(volumes)}"
            agree(
                f"this deletes {what}",
                f"delete {what}",
                f"stratoswarm rm {name}  keeps the data",
                api,
                render,
            )
        left = app_removal.remove(api, name, render, with_volumes=args.volumes)
        kept = [one for one in left if not one.folder]
        render.out(name)
        if folders := sorted({f"{one.folder} on {one.node}" for one in (*own, *left) if one.folder}):
            render.say(f"the files in host folders are kept: {few(folders, 10)}")
        if volumes:
            render.say(f"deleted {_listed(volumes)}")
        if kept:
            render.say(
                f"the data is kept in {_listed(kept)}; to delete the data too:  stratoswarm rm {name} "
                "--volumes"
            )

    return with_each(args.app, remove_one, render)


def _listed(volumes: Iterable[VolumeView]) -> str:
    def path(one: VolumeView) -> str:
        return "/".join(filter(None, (one.app, one.service or one.workload, one.name)))

    return few([f"{path(one)} on {one.node} ({amount(one.size)})" for one in volumes], 10)
