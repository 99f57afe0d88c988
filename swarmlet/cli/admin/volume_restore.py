"""``stratoswarm volume restore``: brings an application back from a backup, with its volumes."""

from __future__ import annotations

import argparse
import contextlib
import shlex
import tempfile
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from pathlib import Path

from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.cli.admin.volume_backup import receive_into
from swarmlet.cli.admin.workloads.deploy import follow_changes
from swarmlet.cli.numbers import instant
from swarmlet.cli.parser import Parser, add_common
from swarmlet.cli.render import Renderer
from swarmlet.client import transfers
from swarmlet.client.api import Api
from swarmlet.client.deploy.plan import own_node
from swarmlet.client.uploads import Local, bring
from swarmlet.client.wait import is_over
from swarmlet.errors import Code, Exit, SwarmletError, usage_error
from swarmlet.model.backups import (
    FetchRequest,
    RestorePlan,
    RestoreRequest,
)
from swarmlet.model.in_place import why_not_copied
from swarmlet.model.names import few, is_node_name, to_node_name
from swarmlet.model.oci import short_name
from swarmlet.model.redeploy_request import as_copy, differences_of_copy, image_of_copy, unpublished
from swarmlet.model.requests import DeployRequest, ImageRequest
from swarmlet.model.sizes import amount
from swarmlet.model.spec import File
from swarmlet.transfer.archive import Archive, check_archive
from swarmlet.transfer.backup_description import image_warnings, read_description, uploads_of
from swarmlet.transfer.backup_fetch import write_backup
from swarmlet.transfer.restore_sender import Source, left_out
from swarmlet.transfer.staging import staging

_OVER_DATA = "--replace  puts the backup in its place;  --as NAME  restores it beside that"


def add_restore(parser: Parser) -> None:
    """Add the options of ``volume restore``."""
    add_common(parser)
    parser.add_argument(
        "file",
        metavar="FILE",
        help="a file that  volume backup  wrote; with --folder its name, or an application's for the last",
    )
    parser.add_argument("--folder", metavar="NAME", help="take it from this folder that a node lends")
    parser.add_argument("--node", default="", metavar="NODE", help="that node, where several lend the folder")
    parser.add_argument(
        "--only",
        action="append",
        default=[],
        metavar="VOLUME",
        help="restore only this volume, as NAME or WORKLOAD/NAME, and keep the version that runs; repeatable",
    )
    parser.add_argument(
        "--as", dest="name", metavar="NAME", help="restore the application under another name"
    )
    parser.add_argument(
        "--to", default="", metavar="NODE", help="the node; by default where it is, or the best"
    )
    parser.add_argument(
        "--replace", action="store_true", help="destroy the data that the application has now"
    )
    parser.add_argument("--dry-run", action="store_true", help="only check the file, and say what goes where")
    parser.add_argument("--detach", "-d", action="store_true", help="do not wait until the application runs")
    parser.set_defaults(run=restore)


def restore(args: argparse.Namespace, api: Api, render: Renderer) -> Exit:
    """Check a backup, send its volumes to nodes, and deploy its application as it was."""
    if args.name is not None and not is_node_name(args.name):
        hint = f"--as {to_node_name(args.name) or 'shop-copy'}"
        raise usage_error("--as takes a name of small letters, digits and hyphens", hint)
    if args.node and not args.folder:
        raise usage_error("--node names the node that lends a folder", f"--to {args.node}  restores on it")
    with _fetched(args, api, render) if args.folder else _opened(args.file) as (file, backup):
        manifest, (volumes, deployment, images, identities) = backup.manifest, read_description(backup, file)
        trees = [tree.name for tree in volumes]
        chosen = _chosen(trees, args.only, manifest.name)
        deployment = _for_own_node(api, render, deployment)
        is_copy = args.name not in {None, manifest.name}
        if is_copy:
            for sentence in differences_of_copy(deployment):
                render.say(sentence)
            own = {image: image_of_copy(image, args.name) for image in images}
            deployment, images = as_copy(deployment, args.name, own), {own[one]: images[one] for one in own}
        only_workload = args.name if is_copy and not deployment.app else ""
        sources = [
            Source.of_backup(backup, tree, _tree_of(tree.name, only_workload))
            for tree in volumes
            if tree.name in chosen
        ]
        request = RestoreRequest(
            deployment=deployment,
            trees=tuple(source.tree.name for source in sources),
            node=args.to,
            replace=args.replace,
            only=bool(args.only),
            identities={only_workload or name: identity for name, identity in identities.items()} or UNSET,
        )
        render.say(f"{file} is whole: {manifest.name} as of {instant(manifest.made_ms)}")
        request, plan = _planned(api, render, request, partial(_advice, args, file, trees), is_copy=is_copy)
        if is_copy:
            _refuse_other_application(api, request)
        for source in sources:
            _say_place(render, source, plan)
        images = _images_to_name(api, render, images, keeps_present=bool(args.only))
        if args.dry_run:
            return Exit.DONE
        for digest, size, read in uploads_of(backup):
            bring(api, Local(File(path=digest, digest=digest, size=size), digest, read))
        transfers.send_volumes(api, render, plan, sources)
        for name, digest in images.items():
            api.images.push(ImageRequest(name=name, digest=digest))
    job = transfers.finish_restore(api, render, request, plan)
    render.out(f"{args.name or manifest.name} is restored")
    return Exit.DONE if args.detach else follow_changes(job.changes, api, render, None)


def _for_own_node(api: Api, render: Renderer, deployment: DeployRequest) -> DeployRequest:
    """Return a deployment for this machine's node, if it mounts folders in place."""
    if warning := why_not_copied(deployment.workloads):
        deployment = own_node(api).restored(deployment)
        render.warn(warning)
    return deployment


@contextlib.contextmanager
def _opened(path: str) -> Iterator[tuple[str, Archive]]:
    try:
        if path == "-" or Path(path).is_fifo():
            raise usage_error("a backup is no stream: it needs a file", "write it into one, and name that")
        with Path(path).open("rb") as file:
            yield path, check_archive(file, path)
    except OSError as failure:
        detail = f"the file {path} cannot be read: {(failure.strerror or str(failure)).lower()}"
        hint = "name a file that  stratoswarm volume backup  wrote"
        if isinstance(failure, FileNotFoundError | PermissionError):
            hint += (
                ";  one in a folder that a node lends comes by"
                f"  stratoswarm volume restore {shlex.quote(Path(path).name)} --folder NAME"
            )
        raise usage_error(detail, hint) from None


@contextlib.contextmanager
def _fetched(args: argparse.Namespace, api: Api, render: Renderer) -> Iterator[tuple[str, Archive]]:
    """Yield a backup of a lent folder with its name; it is a temporary file of this machine meanwhile."""
    if "/" in args.folder:
        hint = "the name is that in  SWARM_FOLDERS=NAME=/PATH  of the node"
        raise usage_error("--folder takes the name under which a node lends a folder, and no path", hint)
    request = FetchRequest(folder=args.folder, node=args.node)
    connect = partial(api.volumes.fetch_backup, Path(args.file).name or args.file, request)
    with tempfile.TemporaryDirectory() as folder, tempfile.TemporaryFile() as file:
        try:
            with staging(f"{folder}/backup") as staged:
                progress = transfers.Progress(f"from {args.folder}", render)
                transfers.converse(connect, render, partial(receive_into, staged, progress))
                name = write_backup(staged, file)
        except SwarmletError as failure:
            if failure.code == Code.NO_ROOM_FOR_COPY:
                failure.fields["path"] = f"{tempfile.gettempdir()} (TMPDIR)"
            raise
        file.seek(0)
        yield name, check_archive(file, name)


def _chosen(trees: Sequence[str], only: Sequence[str], application: str) -> set[str]:
    """Return the trees that ``--only`` names, or all without it.

    Raises:
        SwarmletError: ``SWL-400``: a name fits no volume, or those of several workloads.
    """
    chosen = set() if only else set(trees)
    for name in only:
        found = [tree for tree in trees if name in _names(tree, application)]
        matches = sorted({_short(tree) for tree in found})
        if len(matches) != 1:
            detail = f"the backup has {'several volumes' if matches else 'no volume'} named {name}"
            known = matches or sorted({_short(tree) for tree in trees})
            raise usage_error(detail, f"name one of {few(known, 20)}")
        chosen.update(found)
    return chosen


def _names(tree: str, application: str) -> set[str]:
    _, workload, place, name = tree.split("/")
    return {name, _short(tree), f"{workload}/{place}/{name}", f"{application}/{workload}/{name}"}


def _short(tree: str) -> str:
    _, workload, _, name = tree.split("/")
    return f"{workload}/{name}"


def _advice(args: argparse.Namespace, file: str, trees: Sequence[str], fields: Mapping[str, str]) -> str:
    """Return the commands that work when a restore is refused for data that is there."""
    to = args.to or fields.get("to")
    given = {"--folder": args.folder, "--node": args.node, "--as": args.name, "--to": to}
    words = [word for flag, value in given.items() if value for word in (flag, value)]
    command = shlex.join(["stratoswarm", "volume", "restore", file, *words])
    if away := fields.get("away"):
        return f"{away}; if its data is gone for good:  {command} --replace"
    missing = fields.get("missing", "").split()
    if not missing:
        return _OVER_DATA
    staying = {_short(tree) for tree in trees if tree not in missing}
    names = (tree.partition("/")[2] if _short(tree) in staying else _short(tree) for tree in missing)
    only = "".join(f" --only {name}" for name in dict.fromkeys(names))
    return f"{command}{only}  restores only what is missing;  {_OVER_DATA}"


def _refuse_other_application(api: Api, request: RestoreRequest) -> None:
    """Refuse a copy that would become part of an application, or replace its workloads unasked."""
    deployment = request.deployment
    own = {workload.name for workload in deployment.workloads}
    present = {
        item.spec.own_name
        for item in api.workloads.list().items
        if (item.spec.app == deployment.app if deployment.app else item.spec.name in own)
        and not is_over(item)
    }
    if present - own or (present and not (request.replace or request.only)):
        name = deployment.app or min(own)
        detail = f"{name} runs already, with {few(sorted(present), 5)}"
        raise usage_error(detail, f"give the copy a name of its own:  --as {name[:50]}-copy")


def _tree_of(tree: str, workload: str) -> str:
    """Return a tree as that of another workload, if one is named."""
    first, own, rest = tree.split("/", 2)
    return f"{first}/{workload or own}/{rest}"


def _images_to_name(
    api: Api, render: Renderer, images: Mapping[str, str], *, keeps_present: bool
) -> dict[str, str]:
    """Return the pushed images of a backup that get their names; warn of each name that means another now."""
    present = {image.name: image.digest for image in api.images.list().items} if images else {}
    named = {
        name: digest for name, digest in images.items() if not (keeps_present and short_name(name) in present)
    }
    for warning in image_warnings(named, present):
        render.warn(warning)
    return named


def _planned(
    api: Api,
    render: Renderer,
    request: RestoreRequest,
    advice: Callable[[Mapping[str, str]], str],
    *,
    is_copy: bool,
) -> tuple[RestoreRequest, RestorePlan]:
    """Return the request with its plan; a copy goes without the ports if another workload has one."""
    try:
        return request, transfers.plan_restore(api, request, advice)
    except SwarmletError as refusal:
        if refusal.code != Code.PORT_PUBLISHED or not is_copy:
            raise
        render.warn(f"{refusal.what}, so the copy opens no port;  stratoswarm port-forward  reaches it")
    request = replace(request, deployment=unpublished(request.deployment))
    return request, transfers.plan_restore(api, request, advice)


def _say_place(render: Renderer, source: Source, plan: RestorePlan) -> None:
    _, workload, _, name = source.tree.name.split("/")
    if node := plan.nodes.get(source.tree.name):
        render.say(f"{workload}/{name} ({amount(source.size)}) goes to {node}")
    else:
        render.warn(left_out(source.tree.name))
