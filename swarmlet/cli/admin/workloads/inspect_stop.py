"""``stratoswarm inspect`` and ``stop``."""

from __future__ import annotations

import argparse
from functools import partial

from msgspec.structs import replace

from swarmlet.cli.admin.workloads import on_node
from swarmlet.cli.numbers import instant
from swarmlet.cli.output import legends, tables
from swarmlet.cli.output.for_each import with_each
from swarmlet.cli.parser import Parser, add_app, add_common, add_node, add_output
from swarmlet.cli.render import Renderer
from swarmlet.client import applications, wait
from swarmlet.client.api import Api
from swarmlet.client.deploy import ports
from swarmlet.client.polling import wait_until
from swarmlet.client.progress import in_window
from swarmlet.clock import SystemClock
from swarmlet.errors import Exit, usage_error
from swarmlet.model.brief_views import shown_state, shown_wanted
from swarmlet.model.fleets import AT_NODE
from swarmlet.model.states import TERMINAL, WorkloadState
from swarmlet.model.views import PlacementView, WorkloadView
from swarmlet.model.workload import privileges_of

#: Replaced replicas that ``inspect`` lists without ``-o wide``.
_OLD_REPLICAS = 5


def add_inspect(parser: Parser) -> None:
    """Add the options of ``inspect``."""
    add_common(parser)
    parser.add_argument("workload", help="the name or ID (a unique prefix is enough)")
    add_output(parser)
    parser.set_defaults(run=inspect)


def inspect(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Show one workload: where it runs and why there, or why it waits."""
    item = api.workloads.get(args.workload)
    if args.output not in ("table", "wide"):
        render.emit(item, args.output, table=lambda _wide: ([], []), names=lambda: [item.name])
        return Exit.DONE
    for label, value in _facts(item):
        render.out(f"{label + ':':<10}{value}")
    if item.remedy:
        render.advise(f"{'next:':<10}", item.remedy)
    if item.assignments:
        render.out("")
        _show_replicas(item, render, with_all=args.output == "wide")
    if any(replica.runs for replica in item.assignments):
        render.out("")
        render.table(*tables.runs(item))
    is_wide = args.output == "wide"
    if item.placement:
        render.out("")
    for decision in item.placement:
        _show_placement(decision, render, with_points=is_wide)
    if item.placement_note:
        render.out("")
        render.out(item.placement_note)
    words = tables.words_in(item.reason, *(replica.reason for replica in item.assignments))
    words += ["EPOCH", "VERSION"] if item.assignments else []
    legends.explain(render, [*words, "points"] if item.placement and is_wide else words)
    if not is_wide and any(decision.scores for decision in item.placement):
        render.say(
            f"to see why these nodes were chosen:  stratoswarm why {item.name};  for each node's score: "
            f" stratoswarm inspect {item.name} -o wide"
        )
    return Exit.DONE


def _show_replicas(item: WorkloadView, render: Renderer, *, with_all: bool) -> None:
    """Print the table of replicas; of those that have ended and were replaced, only the latest few."""
    current = {one.replica: one.assignment_id for one in reversed(item.assignments)}
    ended = (one for one in item.assignments if one.state in TERMINAL)
    old = [one for one in ended if one.assignment_id != current[one.replica]]
    old.sort(key=lambda one: (one.since_ms, one.epoch))
    hidden = set() if with_all else {one.assignment_id for one in old[:-_OLD_REPLICAS]}
    shown = tuple(one for one in item.assignments if one.assignment_id not in hidden)
    render.table(*tables.assignments(replace(item, assignments=shown), _now_ms()))
    if hidden:
        render.say(f"to see older replicas ({len(hidden)} more):  stratoswarm inspect {item.name} -o wide")


def _facts(item: WorkloadView) -> list[tuple[str, str]]:
    runs = item.spec.image or ""
    command = " ".join(item.spec.command)
    why = f" ({item.reason})" if item.reason else ""
    return [
        ("name", item.name),
        ("id", item.workload_id),
        ("runs", f"{item.spec.kind}: {runs} {command}".replace("  ", " ").rstrip()),
        *_pulls(item),
        *_backups(item),
        *([("host access", ", ".join(privileges))] if (privileges := privileges_of(item.spec)) else ()),
        ("state", f"{shown_state(item)} since {instant(item.since_ms)}{why}"),
        ("replicas", _counts(item)),
        *([("update", in_window(item.update))] if item.update and item.update.opens_ms else ()),
        *(
            [("ports", ports.leads(item.spec.ports, is_fleet=bool(item.is_fleet or AT_NODE in item.name)))]
            if item.spec.ports
            else ()
        ),
        *([("address", item.reached)] if item.reached else ()),
        *(("domain", ports.about_domain(one)) for one in (item.network.domains if item.network else ())),
        ("exit", _exit(item)),
        ("asked", f"{instant(item.created_ms)} by {item.created_by}"),
    ]


def _backups(item: WorkloadView) -> list[tuple[str, str]]:
    """Return when and where the workload's volumes are backed up, and what runs before."""
    policy = item.spec.backup
    if not policy:
        return []
    folder = f"{policy.folder} of {policy.node}" if policy.node else policy.folder
    times = (
        f"at {policy.schedule} ({policy.timezone}) to the host folder {folder}, keeping the last "
        f"{policy.keep}"
    )
    parts = (policy.schedule and times, policy.command and f"first runs {' '.join(policy.command)}")
    return [("backups", "; ".join(text for text in parts if text) or "-")]


def _pulls(item: WorkloadView) -> list[tuple[str, str]]:
    """Return the image that the workload's tag meant, and when the cluster asks again."""
    pulled = item.spec.pulled
    if not pulled:
        return []
    # An adoption and a restore pin an image too, and ask no registry.
    when = "pinned as of" if pulled.digest else "last checked for updates at"
    asked = f"{when} {instant(pulled.checked_ms)}" if pulled.checked_ms else ""
    image = ", ".join(filter(None, (pulled.digest and f"sha256:{pulled.digest[:12]}", asked)))
    is_waiting = item.update is not None and item.update.opens_ms is not None
    is_refused = pulled.tried not in {"", pulled.digest} and not is_waiting
    refused = f"skipping sha256:{pulled.tried[:12]}, which was rolled back" if is_refused else ""
    times = "; ".join(filter(None, (f"at {pulled.every} ({pulled.timezone})", refused, pulled.trouble)))
    return [*([("image", image)] if image else ()), *([("pulls", times)] if pulled.every else ())]


def _counts(item: WorkloadView) -> str:
    succeeded = f", {item.succeeded} succeeded" if item.succeeded else ""
    return f"{item.running} of {shown_wanted(item)} running{succeeded}"


def _exit(item: WorkloadView) -> str:
    if item.exit_code is not None:
        return str(item.exit_code)
    never_ran = item.state is WorkloadState.FAILED and not any(
        replica.restarts for replica in item.assignments
    )
    return "none, the workload failed to start" if never_ran else "-"


def _show_placement(decision: PlacementView, render: Renderer, *, with_points: bool) -> None:
    render.out(
        f"replica {decision.replica}: "
        f"{'on ' + decision.node if decision.node else 'pending, no suitable node'}"
    )
    for score in decision.scores if with_points else ():
        parts = ", ".join(f"{legends.score_part(key)} {value:+.2f}" for key, value in score.parts.items())
        render.out(f"  {score.node}: {score.total:.2f} ({parts})")
    for refusal in decision.refused:
        render.out(f"  {refusal.node}: no, {refusal.reason} [{refusal.filter}]")


def add_stop(parser: Parser) -> None:
    """Add the options of ``stop``."""
    add_common(parser)
    parser.add_argument("workload", nargs="*", help="the name or ID (a unique prefix is enough)")
    add_app(parser, "stop all workloads of")
    add_node(parser, on_node.HELP)
    parser.add_argument("--no-wait", action="store_true", help="do not wait until the workload has stopped")
    parser.set_defaults(run=stop)


def stop(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Stop workloads, and wait until they have ended."""
    if not args.workload and not args.app:
        raise usage_error(
            "no workload or app was given to stop",
            "stratoswarm stop NAME,  or  stop --app APP  for a whole app",
        )
    if args.node:
        return on_node.change_on_node(
            "stop", args.workload, args.node, api, render, apps=args.app, waits=not args.no_wait
        )
    items = applications.in_start_order(args.app, api)[::-1]
    members = [item.workload_id for item in items]
    for app in {item.spec.app for item in items}:
        api.deployments.stop(app)
    return with_each([*args.workload, *members], lambda name: _stop(name, args, api, render), render)


def _stop(name: str, args: argparse.Namespace, api: Api, render: Renderer) -> None:
    with applications.suggest_app_option("stop", "stop all its workloads"):
        item = api.workloads.stop(name)
    if not args.no_wait and not wait.is_over(item):
        limit = item.spec.stop_grace_s + wait.PLACE_S
        item = wait_until(
            partial(api.workloads.get, item.workload_id),
            wait.is_over,
            timeout_s=limit,
            late=partial(wait.late, limit),
            say=render.say,
        )
    render.out(item.name)
    if item.state is WorkloadState.STOPPING and wait.is_over(item):
        render.say(
            f"{item.name} is stopping: {item.reason}, and may keep running there until that node is back;"
            " next: stratoswarm nodes ls"
        )
    else:
        verb = "has" if item.state in {WorkloadState.FAILED, WorkloadState.SUCCEEDED} else "is"
        render.say(f"{item.name} {verb} {item.state}")


def _now_ms() -> int:
    return SystemClock().wall_ms()
