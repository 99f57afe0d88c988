"""``stratoswarm nodes update``."""

from __future__ import annotations

import argparse
from collections import defaultdict
from typing import Final

from swarmlet.cli.output.tables import Table
from swarmlet.cli.parser import Parser, add_common, add_output
from swarmlet.cli.render import Renderer
from swarmlet.client.api import Api
from swarmlet.client.polling import wait_until
from swarmlet.errors import Code, Exit, error, usage_error
from swarmlet.model.names import few
from swarmlet.model.node_updates import (
    DOWNLOADS,
    NodeProgressView,
    NodeUpdateRequest,
    NodeUpdateView,
    Progress,
    UpdateState,
)
from swarmlet.tokens.durations import length_of_time

_STATUS: Final = "stratoswarm nodes update --status"
#: Most names in one line.
_NAMED: Final = 8
#: What is said of nodes that got so far while the command waits.
_NEWS: Final = {
    Progress.DOWNLOADING: "downloading",
    Progress.RESTARTING: "restarting",
    Progress.UPDATED: "updated",
}


def add_update(parser: Parser) -> None:
    """Add the options of ``nodes update``."""
    add_common(parser)
    parser.add_argument(
        "node", nargs="*", help="the nodes to update, by name, ID or a unique prefix (default: all nodes)"
    )
    add_waves(parser)
    instead = parser.add_mutually_exclusive_group()
    for flag, text in (
        ("dry-run", "show what would happen to each node, and change nothing"),
        ("status", "show the progress of the current update, or the result of the last update"),
        ("stop", "stop the update; nodes that are already restarting still finish updating"),
        ("retry", "resume a halted or stopped update, and retry the nodes that failed or refused"),
    ):
        instead.add_argument(f"--{flag}", action="store_true", help=text)
    add_output(parser, ("table", "json", "yaml"))
    parser.set_defaults(run=update)


def add_waves(parser: Parser) -> None:
    """Add the options that say which nodes are updated, when, and how many at a time."""
    add = parser.add_argument
    add(
        "--where",
        action="append",
        default=[],
        metavar="KEY==VALUE",
        help="only nodes that match: room==lab, arch==arm64, name==shop-* (repeat for more)",
    )
    add(
        "--window",
        metavar="HOURS",
        help="restart agents only in this time window: 02:00-05:00, 'Mon-Fri 22:00-06:00'",
    )
    add("--timezone", metavar="ZONE", help="the time zone of --window (default: UTC)")
    add(
        "--wave",
        type=int,
        metavar="N",
        help="the maximum number of agents that restart at a time (default: a quarter of them)",
    )
    add(
        "--downloads",
        type=int,
        metavar="N",
        help=f"the maximum number of nodes that download at a time (default: {DOWNLOADS})",
    )
    add(
        "--trial",
        metavar="TIME",
        help="how long the new version may take to connect before it is rolled back (default: 5m)",
    )
    add("--detach", "-d", action="store_true", help="do not wait for the nodes")


def request_of(args: argparse.Namespace, nodes: tuple[str, ...] = ()) -> NodeUpdateRequest:
    """Return the request for the options of :func:`add_waves`; the coordinator checks it."""
    given = {
        "window": args.window,
        "timezone": args.timezone,
        "wave": args.wave,
        "downloads": args.downloads,
        "trial_s": None if args.trial is None else length_of_time(args.trial),
    }
    return NodeUpdateRequest(
        nodes=nodes,
        where=tuple(text for texts in args.where for text in texts.split(",")),
        dry_run=args.dry_run,
        **{name: value for name, value in given.items() if value is not None},
    )


def update(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Give nodes the cluster's agent by waves; the coordinator goes on when this command ends."""
    request = request_of(args, tuple(args.node))
    action = next((flag for flag in ("status", "stop", "retry") if getattr(args, flag)), None)
    if action is not None and request != NodeUpdateRequest():
        detail = (
            f"--{action} applies to the whole current update, so it cannot be combined with node names or "
            "other update options"
        )
        raise usage_error(detail, f"stratoswarm nodes update --{action}")
    if action == "status":
        view = api.agents.status()
    elif action is None:
        view = api.agents.update(request)
    else:
        view = api.agents.stop() if action == "stop" else api.agents.retry()
    if action in {"status", "stop"} or args.dry_run:
        render.emit(view, args.output, table=lambda _wide: _table(view), names=list)
        render.say(summary(view))
        return Exit.DONE
    view = follow(view, api, render, wait=not args.detach)
    if args.output != "table":
        render.emit(view, args.output, table=lambda _wide: _table(view), names=list)
    return conclude(view, render)


def follow(view: NodeUpdateView, api: Api, render: Renderer, *, wait: bool) -> NodeUpdateView:
    """Say what the nodes do until the update ends or waits for its window; return it then."""
    for note in view.notes:
        render.warn(note)
    if not wait or view.state is not UpdateState.RUNNING:
        return view
    render.say(
        f"updating nodes to {view.version}; the update continues if you interrupt this command. To check on "
        f"it: {_STATUS}"
    )
    said = {node.node_uid: node for node in view.nodes if node.progress is Progress.UPDATED}

    def has_ended(now: NodeUpdateView) -> bool:
        for line in _news(now, said):
            render.say(line)
        said.update((node.node_uid, node) for node in now.nodes)
        return now.state is not UpdateState.RUNNING or now.update_id != view.update_id

    return wait_until(
        api.agents.status,
        has_ended,
        timeout_s=None,
        late=lambda now: error(Code.NODE_UPDATE_UNDER_WAY, version=now.version),
        say=render.say,
    )


def conclude(view: NodeUpdateView, render: Renderer) -> Exit:
    """Say which nodes cannot be updated, and how the update ended.

    Raises:
        SwarmletError: ``SWL-741``: it is halted.
    """
    reasons = defaultdict[str, list[str]](list)
    for node in view.nodes:
        if node.progress is Progress.CANNOT:
            reasons[node.reason].append(node.name)
    for reason, names in reasons.items():
        render.warn(f"{few(names, _NAMED)} cannot be updated: {reason}")
    if view.state is UpdateState.HALTED:
        updated = str(view.counts[Progress.UPDATED])
        raise error(Code.NODE_UPDATE_HALTED, version=view.version, detail=view.reason, updated=updated)
    render.say(summary(view))
    return Exit.DONE


def summary(view: NodeUpdateView) -> str:
    """Return the state of an update in one line."""
    if view.state is UpdateState.NONE:
        return f"no node update has run yet; to update the nodes to {view.version}: stratoswarm nodes update"
    counts = ", ".join(f"{count} {progress}" for progress, count in view.counts.items() if count)
    away = "; nodes that are offline are updated when they return" if view.counts[Progress.AWAY] else ""
    retry = "to continue: stratoswarm nodes update --retry"
    how = {
        UpdateState.PLANNED: f"was not started ({counts}){view.reason and f'; it {view.reason}'}",
        UpdateState.RUNNING: f"is in progress ({counts}); to see the progress: {_STATUS}",
        UpdateState.WAITING: f"{view.reason}; until then, nodes only download the new version ({counts})",
        UpdateState.HALTED: f"is halted by {view.reason} ({counts}); {retry}",
        UpdateState.STOPPED: f"is stopped ({counts}); {retry}",
        UpdateState.DONE: f"is done ({counts}){away}",
    }
    return f"the update of nodes to {view.version} {how[view.state]}"


def _news(view: NodeUpdateView, said: dict[str, NodeProgressView]) -> list[str]:
    """Return lines about the nodes that got on since they were last spoken of."""
    names = defaultdict[str, list[str]](list)
    for node in view.nodes:
        before = said.get(node.node_uid)
        if before is not None and (before.progress, before.reason) == (node.progress, node.reason):
            continue
        if node.progress in {Progress.QUEUED, Progress.READY} and node.reason:
            names[node.reason].append(node.name)
        elif node.progress in _NEWS:
            wave = "" if node.progress is Progress.DOWNLOADING else f" in wave {node.wave}"
            names[_NEWS[node.progress] + wave].append(node.name)
    return [f"{few(group, _NAMED)}: {what}" for what, group in names.items()]


def _table(view: NodeUpdateView) -> Table:
    rows = [
        [node.name, node.version, node.progress, str(node.wave or "-"), node.reason or "-"]
        for node in view.nodes
    ]
    return ["NODE", "VERSION", "UPDATE", "WAVE", "WHY"], rows
