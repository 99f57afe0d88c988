"""``stratoswarm deploy``: applies a file to the cluster, and follows the changes to their end."""

from __future__ import annotations

import argparse
from collections.abc import Iterable, Sequence
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING

from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.cli import habits
from swarmlet.cli.parser import Parser, add_common, add_output
from swarmlet.cli.render import Renderer
from swarmlet.client.api import Api
from swarmlet.client.deploy import image_fetch, kept_secrets, lent_devices, ports
from swarmlet.client.rollout import follow
from swarmlet.client.uploads import Uploads
from swarmlet.errors import Code, Exit, SwarmletError, usage_error
from swarmlet.model.deployment_view import Change, ChangeView, DeploymentView
from swarmlet.model.file_volumes import why_not_kept, with_plain_files, written_files
from swarmlet.model.names import few
from swarmlet.model.requests import DeployRequest
from swarmlet.model.views import FINISHED
from swarmlet.model.workload import ends_by_itself
from swarmlet.model.workload_requests import SubmitRequest
from swarmlet.system.pip_commands import missing_package
from swarmlet.tokens.durations import length_of_time

if TYPE_CHECKING:
    from swarmlet.client.deploy.manifests import Manifests
    from swarmlet.client.docker.adoption import Adoption

#: Failures that say that the coordinator does not answer.
_AWAY = frozenset({Code.COORDINATOR_NOT_RUNNING, Code.COORDINATOR_AWAY})
_GONE = "is no longer in the file and keeps running; to stop it, add --prune"


def add_deploy(parser: Parser) -> None:
    """Add the options of ``deploy``."""
    parser.habits = habits.DEPLOY
    add_common(parser)
    parser.add_argument(
        "file",
        nargs="*",
        metavar="FILE",
        help="YAML, JSON or TOML, a Compose file, or files and folders with manifests of Kubernetes; - for "
        "stdin. Several Compose files lie over each other. "
        "Without a name, the Compose file of this folder",
    )
    parser.add_argument(
        "--dry-run", action="store_true", help="only show what would change, and on which nodes"
    )
    parser.add_argument(
        "--prune",
        action="store_true",
        help="stop workloads of the application that are no longer in the file",
    )
    parser.add_argument(
        "--detach", "-d", action="store_true", help="return as soon as the cluster has accepted the file"
    )
    parser.add_argument(
        "--without",
        metavar="KEYS",
        default="",
        help="leave out what the cluster refuses of these keys of a Compose file, such as "
        "privileged,cap_add, or of these fields and kinds of manifests",
    )
    parser.add_argument(
        "--namespace", "-n", metavar="NAME", help="the application of manifests that name no namespace"
    )
    parser.add_argument(
        "--together",
        action="store_true",
        help="run the pods of manifests on one node, where they find their Services by name",
    )
    parser.add_argument(
        "--spread", action="store_true", help="spread the pods of manifests over nodes, without those names"
    )
    parser.add_argument(
        "--adopt",
        action="store_true",
        help="take the project over from Docker Compose on this machine, with its data",
    )
    parser.add_argument(
        "--replace", action="store_true", help="with --adopt: destroy the data that it has here"
    )
    image_fetch.add_options(parser)
    parser.add_argument("--timeout", metavar="TIME", help="stop waiting after this time and exit with 7")
    add_output(parser, ("table", "json", "name"))
    parser.set_defaults(run=deploy)


def deploy(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Deploy a file and follow its workloads until each got through or failed."""
    limit_s = None if args.timeout is None else float(length_of_time(args.timeout))

    def choose(workload: SubmitRequest, requirements: Sequence[str], folder: Path) -> SubmitRequest:
        from swarmlet.client.deploy.packages import packages  # noqa: PLC0415 - loads what runs pip

        return packages(api, workload, requirements, folder, render.say, send=not args.dry_run)

    _refuse_contradictions(args)
    try:
        from swarmlet.client.deploy.reader import read_file, read_manifests, read_request  # noqa: PLC0415 - loads yaml
    except ImportError:
        raise missing_package("deploy", "yaml") from None
    read = cache(read_file)  # standard input and pipes can be read once
    if manifests := read_manifests(args, api, render, read):
        return _deploy_manifests(manifests, args, api, render, limit_s)
    request, around = read_request(args, api, render, choose, read)
    request = _for_coordinator(api, request, render)
    adoption = _adoption(args, api, render, request, around) if args.adopt else None
    if request.app_volumes and not args.adopt:
        from swarmlet.client.docker import compose_data_check  # noqa: PLC0415 - for Compose files alone

        compose_data_check.warn(api, request, render)
    request = _prepared(request, around, args, api, render, limit_s)
    kept_secrets.keep(api, {} if request.dry_run else around.secrets)
    if adoption is not None and not request.dry_run:
        return adoption.run(request, lambda changes: follow_changes(changes, api, render, limit_s))
    return _report(_send(api, request), args, api, render, limit_s)


def _send(api: Api, request: DeployRequest) -> DeploymentView:
    return api.deployments.apply(request)


def _for_coordinator(api: Api, request: DeployRequest, render: Renderer) -> DeployRequest:
    """Return a request without ``compose`` and single files if the coordinator is of ``32b09f17``."""
    if request.compose:
        try:
            _send(api, DeployRequest(workloads=(), dry_run=True, compose=request.compose))
        except SwarmletError as refusal:
            if refusal.code != Code.REQUEST_REFUSED:
                raise
            for workload in filter(written_files, request.workloads):
                render.warn(why_not_kept(workload.name or "", written_files(workload)))
            stored = api.workloads.list(ended=True).items
            files = {
                item.spec.own_name: item.spec.files for item in stored[::-1] if item.spec.app == request.app
            }
            plain = (with_plain_files(item, files.get(item.name or "", ())) for item in request.workloads)
            return replace(request, compose=UNSET, workloads=tuple(plain))
    return request


def _prepared(  # noqa: PLR0913, PLR0917 - the request, and all that the command has
    request: DeployRequest,
    around: Uploads,
    args: argparse.Namespace,
    api: Api,
    render: Renderer,
    limit_s: float | None,
) -> DeployRequest:
    """Return a request whose files and images are in the cluster; no workload or secret has changed yet."""
    request = _bring(
        api, image_fetch.with_options(lent_devices.with_kinds(api, request), args), around, render
    )
    if not (request.dry_run or args.adopt):  # Compose has the ports of a project until it is stopped
        new_secrets = kept_secrets.changed(api, around.secrets) if around.secrets else request.new_secrets
        ports.check_free(api, replace(request, new_secrets=new_secrets), render)
    if image_fetch.fetches_first(request, detach=args.detach):
        request = _fetched(api, request, around, render, limit_s)
    return request


def _deploy_manifests(
    manifests: Manifests, args: argparse.Namespace, api: Api, render: Renderer, limit_s: float | None
) -> Exit:
    """Deploy each namespace, after the coordinator has accepted all of them in a dry run."""
    around = manifests.around
    trial = kept_secrets.changed(api, around.secrets)
    for request in () if args.dry_run else manifests.requests:
        _send(api, replace(lent_devices.with_kinds(api, request), dry_run=True, new_secrets=trial or UNSET))
    requests = [_prepared(request, around, args, api, render, limit_s) for request in manifests.requests]
    kept_secrets.keep(api, {} if args.dry_run else around.secrets)
    if trial:
        render.say(f"{'would set' if args.dry_run else 'has set'} the secrets {few(trial, 5)}")
    views = manifests.send(requests, render)
    view = DeploymentView(
        app=views[0].app if len(views) == 1 else "",
        items=tuple(item for view in views for item in view.items),
        dry_run=args.dry_run,
        warnings=tuple(warning for view in views for warning in view.warnings),
    )
    return _report(view, args, api, render, limit_s)


def _report(
    view: DeploymentView, args: argparse.Namespace, api: Api, render: Renderer, limit_s: float | None
) -> Exit:
    """Show the changes of a deployment, and follow them unless the user does not want to wait."""
    if view.dry_run:
        return report_dry_run(view, args.output, render, tries_ports=not args.adopt)
    _show(view, args.output, render)
    if args.detach:
        return ports.check_accepted(api, view.items, render)
    try:
        return follow_changes(view.items, api, render, limit_s)
    except KeyboardInterrupt:
        render.say("the deployment goes on without being watched; look: stratoswarm ps")
        raise
    except SwarmletError as failure:
        if failure.code in _AWAY:
            render.say("the deployment was accepted, and goes on as soon as the coordinator is back")
        raise


def report_dry_run(view: DeploymentView, output: str, render: Renderer, *, tries_ports: bool = True) -> Exit:
    """Show what would change and on which nodes; return the exit code, which says whether nodes fit."""
    _show(view, output, render)
    ports.warn_taken(view.items if tries_ports else (), render)
    homeless = [item for item in view.items if item.reason and not item.nodes]
    return Exit.NO_NODE_FITS if homeless else Exit.DONE


def _refuse_contradictions(args: argparse.Namespace) -> None:
    if args.together and args.spread:
        raise usage_error("--together and --spread say the opposite", "leave one of them out")
    if args.replace and not args.adopt:
        raise usage_error("--replace is for --adopt", "leave it out: a deployment replaces what has changed")
    if args.adopt and (args.detach or args.pull):
        detail = "--adopt keeps the images that run, and waits to see whether they get well"
        raise usage_error(detail, f"leave {'--detach' if args.detach else '--pull'} out")


def _adoption(
    args: argparse.Namespace, api: Api, render: Renderer, request: DeployRequest, around: Uploads
) -> Adoption:
    from swarmlet.client.docker.adoption import Adoption  # noqa: PLC0415 - once for each application

    trial = replace(request, new_secrets=kept_secrets.changed(api, around.secrets))
    return Adoption(api, render, trial, replaces=args.replace, built=around.builds)


def _bring(api: Api, request: DeployRequest, around: Uploads, render: Renderer) -> DeployRequest:
    """Send the files of the workloads, and return the request with the images that were built.

    For a dry run nothing is sent, and the request names the secrets that would change.
    """
    if around.builds:
        from swarmlet.client.docker.builds import with_images  # noqa: PLC0415 - few files need it

        request = with_images(api, render, request, around.builds, around.folder)
    if not request.dry_run:
        around.bring(api)
    elif around.secrets:
        return replace(request, new_secrets=kept_secrets.changed(api, around.secrets))
    return request


def _fetched(
    api: Api, request: DeployRequest, around: Uploads, render: Renderer, limit_s: float | None
) -> DeployRequest:
    """Let nodes fetch the images of a request, before its secrets are set; return it with what tags mean."""
    # What a dry run would build has no registry.
    workloads = tuple(
        replace(workload, pull="never") if request.dry_run and workload.name in around.builds else workload
        for workload in request.workloads
    )
    trial = replace(request, workloads=workloads, new_secrets=kept_secrets.changed(api, around.secrets))
    found = image_fetch.fetch(api, trial, render, limit_s)
    return request if found is None else replace(request, found=found)


# ---- what is shown


def _show(view: DeploymentView, output: str, render: Renderer) -> None:
    render.emit(
        view,
        output,
        table=lambda _wide: table(view.items, places=view.dry_run),
        names=lambda: [item.name for item in view.items],
    )
    for item in view.items:
        if item.change is Change.GONE:
            render.warn(f"{item.name} {_GONE}")
    for warning in view.warnings:
        render.warn(warning)


def table(items: Iterable[ChangeView], *, places: bool) -> tuple[list[str], list[list[str]]]:
    """Return a row for each workload and its change; with ``places`` also the nodes of new replicas."""
    rows = [[item.name, item.change, *([_nodes(item)] if places else []), _what(item)] for item in items]
    return ["NAME", "CHANGE", *(["WHERE"] if places else []), "WHAT"], rows


def _nodes(item: ChangeView) -> str:
    return ", ".join(f"{count} on {node}" for node, count in sorted(item.nodes.items())) or "-"


def _what(item: ChangeView) -> str:
    waits = f"others wait: {item.reason}" if item.nodes and item.reason else item.reason
    return "; ".join(filter(None, (item.detail, item.order, waits))) or "-"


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
            render.say(f"to run it again:  stratoswarm trigger {result.item.name}")
        if result.failure is None:
            is_new = result.told.change is Change.CREATE and bool(result.item.running)
            code = max(code, ports.check_open(api, result.item, render, is_new=is_new))
    if code is Exit.DONE:
        ports.check_listening(api, changed, render)
    return code
