"""``stratoswarm apps``: one row for each app, stopped ones too."""

from __future__ import annotations

import argparse
from collections.abc import Iterable, Sequence

import msgspec

from swarmlet.cli.output.tables import Table
from swarmlet.cli.parser import Parser, add_common, add_output
from swarmlet.cli.render import Renderer
from swarmlet.client.api import Api
from swarmlet.errors import Exit
from swarmlet.model.apps import READY, grouped, newest, state_of_app
from swarmlet.model.brief_views import shown_state
from swarmlet.model.names import few
from swarmlet.model.responses import View
from swarmlet.model.states import TERMINAL
from swarmlet.model.views import WorkloadView


class AppRow(msgspec.Struct, frozen=True, kw_only=True):
    """An app; ``workloads`` has the state of each of its services and tasks, as ``ps`` shows it.

    A fleet has the number of its ``devices`` in place of ``nodes``.
    """

    name: str
    state: str
    reason: str
    workloads: dict[str, str]
    nodes: list[str]
    urls: list[str]
    devices: int | msgspec.UnsetType = msgspec.UNSET


class AppList(View, frozen=True, kw_only=True):
    """The apps that the user may see, by name."""

    items: list[AppRow]


def add_apps(parser: Parser) -> None:
    """Add the options of ``apps``."""
    add_common(parser)
    add_output(parser)
    parser.set_defaults(run=apps)


def apps(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """List apps."""
    rows = app_rows(api.workloads.list(ended=True).items)
    names = [row.name for row in rows]
    render.emit(
        AppList(items=rows), args.output, table=lambda wide: _table(rows, wide=wide), names=names.copy
    )
    if not rows and args.output in {"table", "wide"}:
        render.say("there are no apps yet; to deploy one, run  stratoswarm deploy FILE")
    return Exit.DONE


def app_rows(items: Iterable[WorkloadView]) -> list[AppRow]:
    """Group workloads by app. A service without an app counts as one, as for ``start`` and ``rm``."""
    current = (item for item in newest(items) if not item.dropped)
    return [_row(name, members) for name, members in grouped(current)]


def _row(name: str, members: Sequence[WorkloadView]) -> AppRow:
    states = {item.spec.own_name: str(shown_state(item)) for item in members}
    state, reason = state_of_app([(item.spec.own_name, item) for item in members])
    nodes = {one.node for item in members for one in item.assignments if one.state not in TERMINAL}
    urls = [link.url for item in members for link in item.links]
    row = AppRow(name=name, state=state, reason=reason, workloads=states, nodes=sorted(nodes), urls=urls)
    return msgspec.structs.replace(row, devices=members[0].wanted) if members[0].is_fleet else row


def _table(rows: Sequence[AppRow], *, wide: bool) -> Table:
    return ["NAME", "STATE", "READY", "NODES", "URL", "WHY"], [
        [
            row.name,
            row.state,
            f"{sum(state in READY for state in row.workloads.values())}/{len(row.workloads)}",
            few(row.nodes, len(row.nodes) if wide else 3) or _count_devices(row),
            ",".join(row.urls if wide else row.urls[:1]) or "-",
            row.reason or "-",
        ]
        for row in rows
    ]


def _count_devices(row: AppRow) -> str:
    return f"{row.devices} device{'s' * (row.devices != 1)}" if row.devices else "-"
