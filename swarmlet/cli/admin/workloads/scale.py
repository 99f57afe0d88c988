"""``stratoswarm scale``, ``restart``, ``update``, ``rollback``, ``trigger`` and ``migrate``."""

from __future__ import annotations

import argparse
from collections.abc import Mapping
from functools import partial

from msgspec.structs import replace

from swarmlet.cli.admin.fleets import report_pin, show_status
from swarmlet.cli.admin.workloads import on_node
from swarmlet.cli.numbers import instant, whole
from swarmlet.cli.output import replicas
from swarmlet.cli.output.for_each import with_each
from swarmlet.cli.parser import Parser, add_app, add_common, add_node, add_output
from swarmlet.cli.render import Renderer
from swarmlet.client import applications, fleets, wait
from swarmlet.client.api import Api
from swarmlet.client.failing_devices import describe_failing, list_failing
from swarmlet.client.polling import wait_until
from swarmlet.client.progress import in_window, stayed, why_taken_back, why_waiting
from swarmlet.client.rollout import until_settled
from swarmlet.errors import Code, Exit, error, usage_error
from swarmlet.model.brief_views import shown_wanted
from swarmlet.model.deployment_view import Change, ChangeView
from swarmlet.model.fleets import PinRequest
from swarmlet.model.membership import NodeState
from swarmlet.model.requests import MigrateRequest, ScaleRequest, SteerRequest, UpdateAction
from swarmlet.model.rollout import Phase
from swarmlet.model.states import TERMINAL, AssignmentState
from swarmlet.model.versions import AppRollbackRequest, RollbackRequest
from swarmlet.model.views import WorkloadView
from swarmlet.model.workload import ends_by_itself
from swarmlet.tokens.durations import length_of_time

_WORKLOAD = "the name or ID (a unique prefix is enough)"
_OR_FLEET = f"{_WORKLOAD}, or a fleet"


def _add_waiting(parser: Parser) -> None:
    parser.add_argument(
        "--detach", "-d", action="store_true", help="return as soon as the cluster has accepted the change"
    )
    parser.add_argument(
        "--timeout", metavar="TIME", help="stop waiting after this time; the change continues"
    )


def _read_limit(args: argparse.Namespace) -> float | None:
    return None if args.timeout is None else float(length_of_time(args.timeout))


def _follow_fleet(app: str, args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Follow the rollout of a fleet to its end, unless the user detaches."""
    if not args.detach:
        fleets.follow(api, app, render, _read_limit(args))
    render.out(app)
    return Exit.DONE


def _follow(item: WorkloadView, args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Follow a change to its end, unless the user detaches."""
    if not args.detach:
        item = until_settled(api, item, render, _read_limit(args))
    version = item.update.good if item.update and item.update.opens_ms else item.version
    render.out(f"{item.name}: {item.running} of {shown_wanted(item)} running, version {version}")
    return Exit.DONE


def add_scale(parser: Parser) -> None:
    """Add the options of ``scale``."""
    add_common(parser)
    parser.add_argument(
        "workload", nargs="+", metavar="WORKLOAD=N", help="the workload and its new number of replicas"
    )
    _add_waiting(parser)
    parser.set_defaults(run=scale)


def scale(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Change the number of replicas of workloads; replicas that stay are not touched."""
    for name, count in _counts(args.workload):
        item = api.workloads.scale(name, ScaleRequest(replicas=count))
        _follow(item, args, api, render)
    return Exit.DONE


def _counts(words: list[str]) -> list[tuple[str, int]]:
    """Return the names and counts of ``web=3 api=2``, or of ``web 3``."""
    if len(words) == 2 and "=" not in "".join(words):
        words = ["=".join(words)]
    counts = []
    for word in words:
        name, equals, count = word.rpartition("=")
        try:
            counts.append((name, whole(count)))
        except (ValueError, argparse.ArgumentTypeError):
            name = ""
        if not name or not equals:
            detail = f"{word[:60]!r} is not WORKLOAD=N"
            raise usage_error(detail, "stratoswarm scale web=3")
    return counts


def add_restart(parser: Parser) -> None:
    """Add the options of ``restart``."""
    add_common(parser)
    parser.add_argument("workload", nargs="*", help=_WORKLOAD)
    add_app(parser, "do a rolling restart of all services of")
    add_node(parser, on_node.HELP)
    _add_waiting(parser)
    parser.set_defaults(run=restart)


def restart(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Replace every replica by a new one, as an update does: a few at a time."""
    if not args.workload and not args.app:
        hint = "stratoswarm restart NAME,  or  restart --app APP  for a whole app"
        raise usage_error("no workload or app was given to restart", hint)
    if args.node:
        waits, limit_s = not args.detach, _read_limit(args)
        return on_node.change_on_node(
            "restart", args.workload, args.node, api, render, apps=args.app, waits=waits, limit_s=limit_s
        )

    def restart_workload(name: str) -> None:
        with applications.suggest_app_option("restart", "restart all its services"):
            item = api.workloads.restart(name)
        _follow(item, args, api, render)

    members = applications.members(args.app, api)
    apps, covered = dict.fromkeys(item.spec.app for item in members), {item.workload_id for item in members}
    names = [
        name for name in args.workload if not covered or api.workloads.get(name).workload_id not in covered
    ]
    code = with_each(names, restart_workload, render)
    changes = {one.name: one for app in apps for one in api.deployments.restart(app).items}
    return max(code, _follow_changes(changes, args, api, render)) if changes else code


def add_steer(parser: Parser, action: str) -> None:
    """Add the options of ``update pause|resume|revert``."""
    add_common(parser)
    parser.add_argument("workload", help=_OR_FLEET)
    if action != UpdateAction.PAUSE:
        _add_waiting(parser)
    if action == UpdateAction.REVERT:
        parser.add_argument(
            "--to", type=whole, metavar="N", help="the version to roll back to; see  update history"
        )
    parser.set_defaults(run=partial(steer, UpdateAction(action)))


def steer(action: UpdateAction, args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Pause an update, go on with it, or go back to the version before."""
    if fleet := fleets.find(api, args.workload):
        return _steer_fleet(action, fleet.app, args, api, render)
    if action is UpdateAction.REVERT and args.to is not None:
        return _follow(
            api.workloads.roll_back(args.workload, RollbackRequest(version=args.to)), args, api, render
        )
    item = api.workloads.steer_update(args.workload, SteerRequest(action=action))
    if action is UpdateAction.PAUSE:
        render.out(_status(item))
        return Exit.DONE
    return _follow(item, args, api, render)


def _steer_fleet(
    action: UpdateAction, app: str, args: argparse.Namespace, api: Api, render: Renderer
) -> Exit:
    if action is UpdateAction.PAUSE:
        show_status(api.fleets.pause(app), "table", render)
        return Exit.DONE
    if action is UpdateAction.RESUME:
        return _follow_fleet(api.fleets.resume(app).app, args, api, render)
    if args.workload != app:
        detail = f"a device switches all services of {app} at once, so they go back together"
        raise usage_error(detail, f"stratoswarm rollback {app}")
    if node := getattr(args, "node", None):
        api.fleets.pin(app, node, PinRequest(revision=args.to or 0, is_previous=True))
        code = report_pin(app, node, api, render, waits=not args.detach)
        render.say(f"to let it follow the fleet again:  stratoswarm update unpin {app} --node {node}")
        return code
    for warning in api.deployments.roll_back(app, AppRollbackRequest(revision=args.to)).warnings:
        render.warn(warning)
    return _follow_fleet(app, args, api, render)


def add_rollback(parser: Parser) -> None:
    """Add the options of ``rollback``."""
    add_common(parser)
    parser.epilog = (
        "For an app, this undoes the last deployment. Data in volumes is not rolled back, and no job runs."
        " A second rollback undoes the first."
    )
    parser.add_argument("workload", metavar="NAME", help="an app, or one service as SERVICE or APP/SERVICE")
    parser.add_argument(
        "--to",
        type=whole,
        metavar="N",
        help="roll a service back to this version, or a fleet to this revision; see  update history",
    )
    add_node(parser, "roll back only this device of a fleet, and pin it there")
    _add_waiting(parser)
    parser.set_defaults(run=rollback)


def rollback(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Undo the last deployment of an app, or roll back a service."""
    name = args.workload
    if fleet := api.fleets.get(name.partition("/")[0]) if args.node else fleets.find(api, name):
        return _steer_fleet(UpdateAction.REVERT, fleet.app, args, api, render)
    apps = [] if "/" in name else applications.list_names(name)
    members = applications.list_workloads(name, api, ended=args.to is None) if apps else []
    if members and args.to is None:
        view = api.deployments.roll_back(members[0].spec.app, AppRollbackRequest())
        for warning in view.warnings:
            render.warn(warning)
        return _follow_changes({change.name: change for change in view.items}, args, api, render)
    # Versions belong to one service, which may have the name of its app.
    services = [item for item in members if not ends_by_itself(item.spec)]
    services = [item for item in services if item.spec.own_name in apps] or services
    if services[1:]:
        detail = f"--to needs one service, because each service of {name} has its own version numbers"
        raise usage_error(detail, f"stratoswarm rollback {name}/SERVICE --to {args.to}")
    args.workload = services[0].workload_id if services else name
    return steer(UpdateAction.REVERT, args, api, render)


def _follow_changes(
    changes: Mapping[str, ChangeView], args: argparse.Namespace, api: Api, render: Renderer
) -> Exit:
    def follow(name: str) -> None:
        if changes[name].change is Change.REMOVE:
            render.out(f"{name}: stopped, because the earlier deployment does not have it")
            return
        item = api.workloads.get(changes[name].workload_id)
        _follow(replace(item, version=changes[name].version), args, api, render)

    if not changes:
        render.say("no running service has changed")
    apps = dict.fromkeys(one.fleet for one in changes.values() if one.fleet)
    code = with_each([name for name, one in changes.items() if not one.fleet], follow, render)
    return max([code, *(_follow_fleet(app, args, api, render) for app in apps)])


def add_status(parser: Parser) -> None:
    """Add the options of ``update status``."""
    add_common(parser)
    parser.add_argument("workload", help=_OR_FLEET)
    parser.add_argument("--all", "-a", action="store_true", help="list every device of a fleet")
    add_output(parser, ("table", "json"))
    parser.set_defaults(run=status)


def status(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Show how the update of a workload goes, or how the last one went."""
    if fleet := fleets.find(api, args.workload):
        view = fleets.fetch_all(api, fleet.app) if args.all else fleet
        show_status(view, args.output, render)
        return Exit.DONE
    item = api.workloads.get(args.workload)
    if args.output == "json":
        render.emit(item, "json", table=lambda _wide: ([], []), names=list)
    else:
        render.out(_status(item))
    return Exit.DONE


def _status(item: WorkloadView) -> str:
    """Return the progress of an update in one line."""
    update, stuck = item.update, f"; {stayed(item)}" if item.stuck else ""
    if update is None:
        return f"{item.name} is running its first version{stuck}"
    if update.opens_ms:
        begun = f"; {update.updated} of {update.wanted} replicas are updated" if update.updated else ""
        hint = f"stratoswarm update resume {item.name}  starts the update now"
        return f"{item.name}: {in_window(update)}{begun}{stuck}; {hint}"
    progress = f"{update.updated} of {update.wanted} replicas have version {update.version}"
    since = f"since {instant(update.since_ms)}"
    failed = "" if update.failed is None else f"; {why_taken_back(item.name, update)}"
    lacking = f", but {describe_failing(failing)}" if (failing := list_failing(item)) else ""
    words = {
        Phase.SETTLED: f"{item.name} runs version {update.version} {since}{lacking}",
        Phase.CANARY: (
            f"{item.name} is testing version {update.version} on canary replicas: {progress}, {since}"
        ),
        Phase.ROLLING: f"{item.name} is updating to version {update.version}: {progress}, {since}",
        Phase.REVERTING: f"{item.name} is rolling back to version {update.version}: {progress}, {since}",
        Phase.PAUSED: f"the update of {item.name} is paused: {progress}, {since}",
    }[update.phase]
    waits = f"; {why_waiting(update)}" if update.why else ""
    return f"{words}{failed}{waits}{stuck}"


def add_trigger(parser: Parser) -> None:
    """Add the options of ``trigger``."""
    add_common(parser)
    parser.add_argument("workload", nargs="+", help=_WORKLOAD)
    parser.add_argument(
        "--failed",
        action="store_true",
        help="run only the failed tasks of a batch again; the others keep their logs and outputs",
    )
    parser.set_defaults(run=trigger)


def trigger(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Run scheduled workloads once outside their schedule, and ended batches again."""

    def trigger_one(name: str) -> None:
        item = api.workloads.retry(name) if args.failed else api.workloads.trigger(name)
        replica = next((replica for replica in item.assignments if replica.state not in TERMINAL), None)
        if args.failed:
            when = f"is retrying its failed tasks; {item.succeeded} of {item.wanted} have succeeded"
        elif ends_by_itself(item.spec):
            when = "runs again"
        elif replica is None:
            when = "will run as soon as a suitable node is available"
        elif replica.node_state is not NodeState.READY:
            when = f"will run as soon as {replica.node} is back; that node is {replica.node_state}"
        elif replica.state is AssignmentState.RUNNING:
            when = f"will run again on {replica.node} when the current run has finished"
        else:
            when = f"runs now on {replica.node}"
        render.out(f"{item.name} {when}")
        render.say(f"next: stratoswarm logs -f {item.name}")

    return with_each(args.workload, trigger_one, render)


def add_migrate(parser: Parser) -> None:
    """Add the options of ``migrate``."""
    add_common(parser)
    parser.add_argument("workload", help=f"{_WORKLOAD}; or an app whose services run together on one node")
    parser.add_argument("--to", required=True, metavar="NODE", help="the node to move the replica to")
    parser.add_argument(
        "--replica", type=whole, metavar="N", help="the replica to move (needed if there are several)"
    )
    parser.add_argument(
        "--leave-volumes",
        action="store_true",
        help="leave the replica's volumes behind: it starts on the new node with empty volumes",
    )
    _add_waiting(parser)
    parser.set_defaults(run=migrate)


def migrate(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Move a replica to another node; where possible, the new copy starts before the old one ends."""
    args.workload, args.replica = replicas.meant(api, args.workload, args.replica)
    if not args.leave_volumes and _moves_with_volumes(args, api, render):
        return Exit.DONE
    request = MigrateRequest(node=args.to, replica=args.replica, leave_volumes=args.leave_volumes)
    item = api.workloads.migrate(args.workload, request)
    if args.detach:
        render.out(f"{item.name} is moving to {args.to}")
        return Exit.DONE
    policy = item.spec.update
    limit = wait.PLACE_S + policy.deadline_s + policy.healthy_for_s + item.spec.stop_grace_s
    limit = limit if args.timeout is None else float(length_of_time(args.timeout))
    item = wait_until(
        lambda: api.workloads.get(item.workload_id),
        lambda workload: bool(workload.stuck) or _has_moved(workload),
        timeout_s=limit,
        late=partial(wait.late, limit),
        say=render.say,
    )
    if item.stuck:
        raise error(Code.MOVE_FAILED, workload=item.name, reason=item.stuck)
    live = [replica for replica in item.assignments if replica.state not in TERMINAL]
    render.out(f"{item.name}: {wait.places(live)}")
    return Exit.DONE


def _moves_with_volumes(args: argparse.Namespace, api: Api, render: Renderer) -> bool:
    """Move an application, or a replica that has volumes; return false for anything else."""
    from swarmlet.client import transfers  # noqa: PLC0415 - other changes need none of it

    limit_s = _read_limit(args)
    job = transfers.begin_move(api, args.to, args.workload, args.replica)
    if job is not None and args.detach:
        render.out(f"{args.workload} is moving to {args.to}")
    elif job is not None:
        render.out(transfers.follow(api, render, job, limit_s).stage)
    return job is not None


def _has_moved(item: WorkloadView) -> bool:
    """Return whether the wanted number of replicas runs, and none is starting or stopping."""
    live = [replica for replica in item.assignments if replica.state not in TERMINAL]
    return (
        not item.leaving
        and len(live) == item.wanted
        and all(replica.state is AssignmentState.RUNNING and not replica.stop for replica in live)
    )
