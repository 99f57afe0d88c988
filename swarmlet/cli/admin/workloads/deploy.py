"""``stratoswarm deploy``: applies a file to the cluster, and follows the changes to their end."""

from __future__ import annotations

import argparse
from collections.abc import Iterable

from swarmlet.cli import foreign_commands
from swarmlet.cli.admin.workloads.open_ports import check_accepted, check_open
from swarmlet.cli.parser import Parser, add_common, add_output
from swarmlet.cli.render import Renderer
from swarmlet.client.api import Api
from swarmlet.client.deploy import ports
from swarmlet.client.deploy.options import DeployOptions
from swarmlet.client.deploy.plan import apply, plan
from swarmlet.client.rollout import follow
from swarmlet.errors import Code, Exit, SwarmletError, error
from swarmlet.model.deployment_view import Change, ChangeView, DeploymentView
from swarmlet.model.requests import DeployRequest
from swarmlet.model.states import FINISHED
from swarmlet.model.warning_classes import Harmless
from swarmlet.model.workload import ends_by_itself
from swarmlet.tokens.durations import length_of_time

#: Failures that say that the coordinator does not answer.
_AWAY = frozenset({Code.COORDINATOR_NOT_RUNNING, Code.COORDINATOR_AWAY})
_GONE = "was skipped or is no longer in the file, but keeps running; to stop it, add --prune"


def add_deploy(parser: Parser) -> None:
    """Add the options of ``deploy``."""
    parser.equivalents = foreign_commands.DEPLOY
    add_common(parser)
    parser.add_argument(
        "file",
        nargs="*",
        metavar="FILE",
        help="a deploy file (YAML, JSON or TOML), a Compose file, or files and folders with Kubernetes"
        " manifests; - for stdin. Later Compose files override earlier ones. The default is the Compose"
        " file in the current folder",
    )
    parser.add_argument(
        "--project-name",
        "-p",
        metavar="NAME",
        help="the app name for a Compose file; it overrides COMPOSE_PROJECT_NAME and the file's name",
    )
    parser.add_argument(
        "--dry-run", action="store_true", help="only show what would change, and on which nodes"
    )
    parser.add_argument(
        "--prune",
        action="store_true",
        help="stop workloads of the app that are no longer in the file, and a fleet on the devices that"
        " no longer match",
    )
    parser.add_argument(
        "--canary",
        action="append",
        default=[],
        metavar="CONDITION",
        help="update only the devices of a fleet that match, such as ring==test, until  update resume",
    )
    parser.add_argument(
        "--detach", "-d", action="store_true", help="return as soon as the cluster has accepted the file"
    )
    parser.add_argument(
        "--without",
        metavar="KEYS",
        default="",
        help="skip the unsupported parts of these Compose keys (such as privileged,cap_add), or of these"
        " Kubernetes fields and kinds. A service's name skips that service",
    )
    parser.add_argument(
        "--privileged",
        action="store_true",
        help="give services the host access that they request, such as the Docker socket; only for "
        "administrators, and on nodes that allow it",
    )
    parser.add_argument(
        "--build",
        action="store_true",
        help="build all services that have a build section, even those that also specify an image",
    )
    parser.add_argument(
        "--use-shared",
        action="store_true",
        help="switch from volumes to host folders that were shared after the first deployment: stop the "
        "app, copy its data into the folders, and restart it. Existing files are never overwritten",
    )
    parser.add_argument(
        "--no-copy",
        action="append",
        default=[],
        metavar="PATH",
        help="with --use-shared: use this host folder as it is, without copying the volume's data into it "
        "(repeat for more)",
    )
    parser.add_argument(
        "--namespace",
        "-n",
        metavar="NAME",
        help="the app name for Kubernetes manifests that have no namespace",
    )
    parser.add_argument(
        "--together",
        action="store_true",
        help="run all pods of Kubernetes manifests on one node, where they can also reach each other by IP "
        "address",
    )
    parser.add_argument(
        "--spread",
        action="store_true",
        help="spread the pods of Kubernetes manifests over nodes, even pods that would otherwise run on one "
        "node",
    )
    parser.add_argument(
        "--adopt",
        action="store_true",
        help="move a project from Docker Compose on this machine into the cluster, with its data",
    )
    parser.add_argument(
        "--no-backup",
        action="store_true",
        help="do not back up the app before a job or a new image touches its data",
    )
    parser.add_argument(
        "--no-adopt",
        action="store_true",
        help="deploy without the data that Docker Compose has for this project on this machine",
    )
    parser.add_argument(
        "--replace",
        action="store_true",
        help="with --adopt: overwrite the app's existing data in the cluster",
    )
    parser.add_argument(
        "--in-place",
        action="store_true",
        help="bind-mount a Compose project's folders and files instead of copying them; the app runs on "
        "this machine's node",
    )
    parser.add_argument(
        "--overwrite",
        action="append",
        default=[],
        metavar="VOLUME",
        help="overwrite files in this volume with your local version, if both you and a service have "
        "changed them",
    )
    parser.add_argument(
        "--pull",
        action="store_true",
        help="pull the latest image for each tag, and update the services whose image changed",
    )
    parser.add_argument(
        "--every",
        metavar="TIME",
        help="pull new images automatically: night, hour, day, week, a schedule such as '30 2 * * sat', or"
        " off",
    )
    parser.add_argument(
        "--timezone", metavar="ZONE", help="the time zone of --every (default: this machine's)"
    )
    parser.add_argument("--timeout", metavar="TIME", help="stop waiting after this time and exit with code 7")
    add_output(parser, ("table", "json", "name"))
    parser.set_defaults(run=deploy)


def options_of(args: argparse.Namespace) -> DeployOptions:
    """Return the options of a command line."""
    same = {name: value for name, value in vars(args).items() if name in DeployOptions._fields}
    limit_s = None if args.timeout is None else float(length_of_time(args.timeout))
    return DeployOptions(**same | {"without": args.without.split(",")}, timeout_s=limit_s)


def deploy(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Deploy a file and follow its workloads until each got through or failed."""
    options, codes = options_of(args), list[Exit]()

    def follow_adopted(changes: Iterable[ChangeView]) -> Exit:
        codes.append(follow_changes(changes, api, render, options.timeout_s))
        return codes[0]

    planned = plan(api, args.file, options, render)
    view = apply(planned, follow_adopted)
    if not any(codes) and lacks_backup(planned.requests, view):
        render.say("the app's volumes have no scheduled backup; to add one, see docs/guides/backups.md")
    return codes[0] if codes else _report(view, args, api, render, options.timeout_s)


def lacks_backup(requests: Iterable[DeployRequest], view: DeploymentView) -> bool:
    """Return whether a first deployment brings volumes for data, and no schedule for their backups."""
    workloads = [workload for request in requests for workload in request.workloads]
    has_data = any(not (volume.file or volume.listing) for one in workloads for volume in one.volumes)
    is_first = not view.dry_run and all(item.change is Change.CREATE for item in view.items)
    return is_first and has_data and not any(one.backup and one.backup.schedule for one in workloads)


def _report(
    view: DeploymentView, args: argparse.Namespace, api: Api, render: Renderer, limit_s: float | None
) -> Exit:
    """Show the changes of a deployment, and follow them unless the user does not want to wait."""
    if view.dry_run:
        return report_dry_run(view, args.output, render, tries_ports=not args.adopt)
    _show(view, args.output, render)
    if args.detach:
        return check_accepted(api, view.items, render)
    try:
        return follow_changes(view.items, api, render, limit_s)
    except KeyboardInterrupt:
        render.say("the deployment continues in the background; to check on it, run  stratoswarm ps")
        raise
    except SwarmletError as failure:
        if failure.code in _AWAY:
            render.say("the deployment was accepted, and continues as soon as the coordinator is back")
        raise


def report_dry_run(view: DeploymentView, output: str, render: Renderer, *, tries_ports: bool = True) -> Exit:
    """Show what would change and on which nodes; return the exit code, which says whether nodes fit."""
    _show(view, output, render)
    if isinstance(view.devices, int):
        render.say(f"{view.app} would run on {view.devices} device{'s' * (view.devices != 1)}")
    ports.warn_taken(view.items if tries_ports else (), render)
    ports.tell_public(view.items, render)
    ports.tell_domains(view.items, render)
    for item in view.items:
        if item.reason and not item.nodes:
            detail = {"app": view.app or item.name, "workloads": item.name, "reasons": item.reason}
            hint = item.remedy or "change the file, or add a node that can run the workload"
            return render.fail(error(Code.NO_NODE_FOR_APPLICATION, **detail, hint=hint))
    return Exit.DONE


# ---- what is shown


def _show(view: DeploymentView, output: str, render: Renderer) -> None:
    render.emit(
        view,
        output,
        table=lambda _wide: table(view.items, places=view.dry_run and not view.devices),
        names=lambda: [item.name for item in view.items],
    )
    for item in view.items:
        if item.change is Change.GONE:
            render.warn(Harmless.AS_ORIGINAL.note(f"{item.name} {_GONE}"))
    for warning in view.warnings:
        render.warn(warning)


def table(items: Iterable[ChangeView], *, places: bool) -> tuple[list[str], list[list[str]]]:
    """Return a row for each workload and its change; with ``places`` also the nodes of new replicas."""
    rows = [[item.name, item.change, *([_nodes(item)] if places else []), _what(item)] for item in items]
    return ["NAME", "CHANGE", *(["WHERE"] if places else []), "WHAT"], rows


def _nodes(item: ChangeView) -> str:
    return ", ".join(f"{count} on {node}" for node, count in sorted(item.nodes.items())) or "-"


def _what(item: ChangeView) -> str:
    waits = f"the other replicas are pending: {item.reason}" if item.nodes and item.reason else item.reason
    access = f"host access: {', '.join(item.privileges)}" if item.privileges else ""
    return "; ".join(filter(None, (item.detail, item.order, access, waits))) or "-"


# ---- to the end


def follow_changes(items: Iterable[ChangeView], api: Api, render: Renderer, limit_s: float | None) -> Exit:
    """Report the progress of each workload until it succeeds or fails; return the worst exit code."""
    code, changed = Exit.DONE, []
    changes = [item for item in items if item.change is not Change.GONE]
    for result in follow(api, changes, render, limit_s):
        if result.failure is not None:
            code = max(code, render.fail(result.failure))
        elif result.told.change is not Change.UNCHANGED:
            render.say(f"{result.item.name} {result.said}")
            changed.append(result.item)
        elif ends_by_itself(result.item.spec) and result.item.state in FINISHED:
            again = f"stratoswarm trigger {result.item.spec.full_name}"
            render.say(f"{result.item.name} is already done; to run it again:  {again}")
        elif result.item.condition:
            render.warn(
                Harmless.AS_BEFORE.note(
                    f"{result.item.name} is unchanged, and {result.item.condition}: {result.item.reason}"
                )
            )
        elif result.was_awaited:
            render.say(f"{result.item.name} {result.said}")
        if result.failure is None:
            is_new = result.told.change is Change.CREATE and bool(result.item.running)
            code = max(code, check_open(api, result.item, render, is_new=is_new))
    if code is Exit.DONE:
        ports.check_listening(api, changed, render)
    return code
