"""``stratoswarm why``: why a workload is where it is, or why it waits."""

from __future__ import annotations

import argparse
import contextlib
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence

from swarmlet.cli.numbers import whole
from swarmlet.cli.output import legends, tables
from swarmlet.cli.parser import Parser, add_common, add_node
from swarmlet.cli.render import Renderer
from swarmlet.client.api import Api
from swarmlet.client.deploy.ports import about_addresses, about_clients, about_domain
from swarmlet.client.progress import in_window, stayed, why_taken_back, why_waiting
from swarmlet.errors import Exit, NotFoundError, SwarmletError, UsageError
from swarmlet.model.brief_views import shown_state
from swarmlet.model.engines import untested
from swarmlet.model.fleets import at_node
from swarmlet.model.names import few
from swarmlet.model.states import WorkloadState
from swarmlet.model.unserved_ports import on_nodes
from swarmlet.model.views import NetworkView, PlacementView, WorkloadView

#: Replicas that are explained one by one.
_ONE_BY_ONE = 4
#: Nodes that are named for one reason.
_NAMED = 4
#: Of later replicas the coordinator may keep only the score of the chosen node.
_WITH_ALL_SCORES = 16
#: What it means that a node is ahead of another in a part of the score.
_ADVANTAGES = {
    "free cpu": "had a larger share of its CPU free",
    "free memory": "had a larger share of its memory free",
    "idle": "was less busy",
    "few replicas": "ran fewer replicas in total",
    "spread": "ran fewer replicas of this workload",
    "healthy": "was healthier",
    "mains": "did not depend on a battery",
    "keeps limits": "could enforce the workload's resource limits",
    "spares GPUs": "had no GPU to keep free for other workloads",
    "cool and powered": "had no heat or power problem",
    "not metered": "was not on a metered connection",
}


def add_why(parser: Parser) -> None:
    """Add the options of ``why``."""
    add_common(parser)
    parser.add_argument("workload", help="an app, or a workload's name, id or id prefix")
    parser.add_argument(
        "replica", nargs="?", type=whole, help="the number of a replica (default: all replicas)"
    )
    add_node(parser, "explain the service on this device of a fleet")
    parser.set_defaults(run=why)


def _show_state(item: WorkloadView, render: Renderer) -> None:
    render.out(f"{item.name} is {shown_state(item)}" + (f": {item.reason}" if item.reason else ""))
    if item.reached and item.running:
        render.out(f"{item.name} {about_addresses(item, item.reached)}")
        for line in about_clients(item.admits or {}):
            render.out(line)
    for line in about_network(item.network) if item.network else ():
        render.out(line)


def about_network(network: NetworkView) -> Iterator[str]:
    """Yield the sentences about the names of a workload, and about its ports on nodes."""
    yield from map(about_domain, network.domains)
    if network.node_ports:
        yield f"this workload is also published on its nodes: {on_nodes(network)}"
    for app, names in network.reached_by.items():
        yield f"the workloads of {app} can reach this workload as {', '.join(names)}"
    for reach in network.reaches:
        other = reach.workload + ("" if reach.names == (reach.workload,) else f" as {', '.join(reach.names)}")
        ports = f"port{'s' * (len(reach.ports) > 1)} {few([*map(str, reach.ports)], 10)}"
        place = reach.external or ports
        if reach.why and not reach.ports:
            yield f"this workload cannot reach {other}: {reach.why}"
        else:
            yield f"this workload reaches {other} at {place}" + (f" only: {reach.why}" if reach.why else "")
    if network.reaches:
        yield (
            "this workload can reach only the services and ports listed above; to reach a service of another"
            " app, give that service a name that starts with a slash:  /NAME"
        )
    yield from network.problems


def why(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Print why each replica is on its node, and why the others wait."""
    items = _named(args.workload, api)
    if args.node:
        items = [api.workloads.get(at_node(item.workload_id, args.node)) for item in items]
    if items[0].is_fleet:
        from swarmlet.cli.admin.fleets import show_status  # noqa: PLC0415 - rarely needed

        show_status(api.fleets.get(items[0].spec.app), "table", render)
        render.advise("for one device: ", f"stratoswarm why {args.workload} --node NODE")
        return Exit.DONE
    for number, item in enumerate(items):
        if number:
            render.out("")
        _explain(item, args, api, render)
    return Exit.DONE


def _named(name: str, api: Api) -> list[WorkloadView]:
    """Return the workload with a name, or else the workloads of the app with that name."""
    try:
        return [api.workloads.get(name)]
    except (NotFoundError, UsageError):
        items = sorted(api.workloads.list(ended=True, app=name).items, key=lambda item: item.created_ms)
        newest = {item.spec.name: item for item in items if name and item.spec.app == name}
        if not (own := [item for item in newest.values() if not (item.dropped or item.spec.one_off)]):
            raise
        return [api.workloads.get(item.workload_id) for item in own]


def _explain(item: WorkloadView, args: argparse.Namespace, api: Api, render: Renderer) -> None:
    _show_state(item, render)
    if item.update is not None and item.update.failed is not None:
        render.out(why_taken_back(item.name, item.update))
    if item.update is not None and item.update.opens_ms:
        render.out(in_window(item.update))
    if item.update is not None and item.update.why and item.reason != why_waiting(item.update):
        render.out(why_waiting(item.update))
    if item.stuck:
        render.out(stayed(item))
    wanted = [decision for decision in item.placement if args.replica in {None, decision.replica}]
    shown = telling(wanted)
    for decision in shown:
        for line in explained(decision):
            render.out(line)
    _print_untested(api, render, shown if item.spec.kind.needs_engine else ())
    if len(shown) < len(wanted):
        render.out(f"and {len(wanted) - len(shown)} more; to see one, run  stratoswarm why {item.name} N")
    if not wanted:
        render.out(_without_decision(item, args.replica))
    words = tables.words_in(item.reason, *(no.reason for decision in shown for no in decision.refused))
    words += ["VERSION"] if item.update is not None and item.update.failed is not None else []
    legends.explain(render, words)
    has_failed = item.condition or item.state is WorkloadState.FAILED
    if item.remedy or has_failed:
        render.advise("next: ", item.remedy or f"stratoswarm logs {item.name}")


def _print_untested(api: Api, render: Renderer, decisions: Iterable[PlacementView]) -> None:
    """Print a line for each node whose container engine is newer than the tested ones."""
    for name in sorted({decision.node for decision in decisions if decision.node}):
        with contextlib.suppress(SwarmletError):  # it was removed since
            if note := untested(api.nodes.get(name).profile.container_engine):
                render.out(f"on {name}, {note}")


def telling(decisions: Sequence[PlacementView]) -> list[PlacementView]:
    """Return the decisions to show: of many replicas, one that waits and the first few."""
    if len(decisions) <= _ONE_BY_ONE:
        return list(decisions)
    waiting = [decision for decision in decisions if decision.node is None][:1]
    return (
        waiting
        + [decision for decision in decisions if decision.node is not None][: _ONE_BY_ONE - len(waiting)]
    )


def explained(decision: PlacementView) -> list[str]:
    """Return the sentences about one replica."""
    lines = []
    if decision.node is None:
        lines.append(f"replica {decision.replica} is pending: no node can run it")
    elif decision.scores and decision.scores[0].node != decision.node:
        lines.append(f"replica {decision.replica} is on {decision.node}, with the rest of its app")
    elif decision.scores:
        lines.append(f"replica {decision.replica} is on {decision.node}: {_why_chosen(decision)}")
    else:
        lines.append(f"replica {decision.replica} is on {decision.node}")
    reasons: defaultdict[str, list[str]] = defaultdict(list)
    for refusal in decision.refused:
        reasons[refusal.reason].append(refusal.node)
    for reason, nodes in reasons.items():
        more = f" and {len(nodes) - _NAMED} more" if len(nodes) > _NAMED else ""
        lines.append(f"  not on {', '.join(nodes[:_NAMED])}{more}: {reason}")
    return lines


def _why_chosen(decision: PlacementView) -> str:
    """Return in words what the first node had over the next best one when the replica was placed."""
    best, *others = decision.scores
    if not others:
        if decision.replica >= _WITH_ALL_SCORES:
            return "the best of the nodes that could run the replica"
        return "no other node could run the replica"
    second = max(others, key=lambda score: score.total)
    if best.total == second.total:
        return f"{best.node} and {second.node} were equally suitable, so the order of their names decided"
    gaps = {name: value - second.parts.get(name, 0.0) for name, value in best.parts.items()}
    ahead = sorted((name for name in gaps if gaps[name] > 0), key=lambda name: -gaps[name])
    if best.total < second.total or not ahead:
        return "that node spreads the replicas most evenly"
    advantages = " and ".join(_ADVANTAGES.get(name, f"scored higher for {name}") for name in ahead[:2])
    return f"compared with the next best node ({second.node}), {best.node} {advantages}"


def _without_decision(item: WorkloadView, number: int | None) -> str:
    """Return why there is no decision to show about one replica, or about any."""
    if number not in {None, *range(item.wanted), *(replica.replica for replica in item.assignments)}:
        return f"{item.name} has no replica {number}"
    return item.placement_note or "the cluster has not placed a replica yet"
