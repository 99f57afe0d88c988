"""``stratoswarm apps``: one row for each app, stopped ones too."""

from __future__ import annotations

import argparse
from collections.abc import Iterable, Sequence
from typing import Final

import msgspec

from swarmlet.cli.output.tables import Table
from swarmlet.cli.parser import Parser, add_common, add_output
from swarmlet.cli.render import Renderer
from swarmlet.client.api import Api
from swarmlet.errors import Exit
from swarmlet.model.brief_views import shown_state
from swarmlet.model.names import few
from swarmlet.model.responses import View
from swarmlet.model.states import TERMINAL
from swarmlet.model.views import WorkloadView
from swarmlet.model.workload import ends_by_itself

_READY: Final = ("running", "scheduled", "succeeded")
#: An app has the first of these states that one of its workloads has. All other states are errors, and win.
_STATES: Final = ("pending", "starting", "stopping", "stopped", *_READY)


class AppRow(msgspec.Struct, frozen=True, kw_only=True):
    """An app; ``workloads`` has the state of each of its services and tasks, as ``ps`` shows it."""

    name: str
    state: str
    reason: str
    workloads: dict[str, str]
    nodes: list[str]
    urls: list[str]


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
    oldest_first = sorted((item for item in items if not item.spec.one_off), key=lambda item: item.created_ms)
    newest = {(item.spec.app, item.spec.own_name): item for item in oldest_first}
    groups: dict[tuple[str, str], list[WorkloadView]] = {}
    for (app, name), item in sorted(newest.items()):
        if not item.dropped and (app or not (ends_by_itself(item.spec) or item.spec.lease_s)):
            groups.setdefault((app or name, app), []).append(item)
    return [_row(name, members) for (name, _), members in sorted(groups.items())]


def _row(name: str, members: Sequence[WorkloadView]) -> AppRow:
    states = {item.spec.own_name: str(shown_state(item)) for item in members}
    worst = min(members, key=_rank)
    state, reason = states[worst.spec.own_name], ""
    if state == "stopped" and {"running", "scheduled"} & {*states.values()}:
        state, reason = "partly-stopped", f"{worst.spec.own_name} is stopped"
    elif state not in {"stopped", *_READY}:
        reason = f"{worst.spec.own_name}: {worst.reason or state}"
    nodes = {one.node for item in members for one in item.assignments if one.state not in TERMINAL}
    urls = [link.url for item in members for link in item.links]
    return AppRow(name=name, state=state, reason=reason, workloads=states, nodes=sorted(nodes), urls=urls)


def _rank(item: WorkloadView) -> int:
    state = shown_state(item)
    return _STATES.index(state) if state in _STATES else -1


def _table(rows: Sequence[AppRow], *, wide: bool) -> Table:
    return ["NAME", "STATE", "READY", "NODES", "URL", "WHY"], [
        [
            row.name,
            row.state,
            f"{sum(state in _READY for state in row.workloads.values())}/{len(row.workloads)}",
            few(row.nodes, len(row.nodes) if wide else 3) or "-",
            ",".join(row.urls if wide else row.urls[:1]) or "-",
            row.reason or "-",
        ]
        for row in rows
    ]
