"""Turns a backup and the options of a restore into a request, and words the advice for refusals. Pure."""

from __future__ import annotations

import shlex
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Final, NamedTuple

from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.errors import usage_error
from swarmlet.model.backup_layout import ON_NODE
from swarmlet.model.backups import FolderRestoreRequest, RestoreOptions, RestoreRequest
from swarmlet.model.fleets import AT_NODE
from swarmlet.model.names import few, is_node_name, to_node_name
from swarmlet.model.oci import short_name as short_image
from swarmlet.model.redeploy_request import as_copy, image_of_copy, rename_images
from swarmlet.model.steps import all_images
from swarmlet.model.workload import WorkloadSpec
from swarmlet.transfer.archive import Manifest
from swarmlet.transfer.backup_description import Description

_OVER_DATA: Final = (
    "--replace  overwrites the existing data with the backup;  --as NAME  restores a copy under another name"
)


class Choice(NamedTuple):
    """What a restore takes from a backup.

    Attributes:
        request: The request for the coordinator.
        trees: The name in that request of each chosen tree of the backup.
        images: The digest of each pushed image, by the name that it gets.
        is_copy: Whether the application gets another name.
        spared: The volumes of daemons that are not restored on other nodes than the requested one.
    """

    request: RestoreRequest
    trees: dict[str, str]
    images: dict[str, str]
    is_copy: bool
    spared: tuple[str, ...] = ()


def check_options(options: RestoreOptions) -> None:
    """Refuse options that fit no backup, before one is read.

    Raises:
        SwarmletError: ``SWL-400``.
    """
    if options.name is not None and not is_node_name(options.name):
        hint = f"--as {to_node_name(options.name) or 'shop-copy'}"
        raise usage_error("the name for --as may contain only lowercase letters, digits and hyphens", hint)


def choose(manifest: Manifest, described: Description, options: RestoreOptions) -> Choice:
    """Return what some options take from a backup.

    Raises:
        SwarmletError: ``SWL-400``: a name in ``only`` fits no volume, or those of several workloads.
    """
    volumes, deployment, images, identities, done = described
    chosen = _chosen([tree.name for tree in volumes], options.only, manifest.name)
    spared = _of_other_nodes(chosen, options)
    chosen -= spared
    name = "" if options.name in {None, manifest.name} else options.name or ""
    if name:
        own = {image: image_of_copy(image, name) for image in images}
        deployment, images = (
            as_copy(deployment, name, own, [tree.name for tree in volumes]),
            {own[one]: images[one] for one in own},
        )
    only_workload = "" if deployment.app else name
    trees = {tree.name: _tree_of(tree.name, only_workload) for tree in volumes if tree.name in chosen}
    request = RestoreRequest(
        deployment=replace(deployment, privileged=options.privileged or UNSET),
        trees=tuple(trees.values()),
        node=options.to,
        replace=options.replace,
        only=bool(options.only),
        clean=options.clean or UNSET,
        partial=options.partial or UNSET,
        identities={only_workload or one: identity for one, identity in identities.items()} or UNSET,
        done=UNSET if done is None else done,
        made_ms=UNSET if name else manifest.made_ms,
        device=manifest.origin.app.partition(AT_NODE)[2] or UNSET,
    )
    return Choice(request, trees, images, bool(name), tuple(sorted({*map(short_name, spared)})))


def spare_shared_images(
    choice: Choice, present: Mapping[str, str], running: Iterable[WorkloadSpec]
) -> Choice:
    """Give an app its own names for the images of its backup whose names other workloads use for others."""
    deployment = choice.request.deployment
    app = deployment.app or deployment.workloads[0].name
    others = (spec for spec in running if (spec.app or spec.name) != app)
    used = {short_image(image.image) for spec in others for image in all_images(spec) if image.image}
    own = {
        name: image_of_copy(name, to_node_name(app) or "restored")
        for name, digest in choice.images.items()
        if short_image(name) in used and present.get(short_image(name), digest) != digest
    }
    return choice._replace(
        request=replace(choice.request, deployment=rename_images(deployment, own)),
        images={own.get(name, name): digest for name, digest in choice.images.items()},
    )


def _of_other_nodes(chosen: set[str], options: RestoreOptions) -> set[str]:
    """Return the volumes of daemons that a restore to one node leaves alone: each node has its own."""
    if not options.to or not (options.replace or options.only):
        return set()
    places = {tree: tree.split("/")[2] for tree in chosen}
    others = {
        tree for tree, place in places.items() if place.startswith(ON_NODE) and place != ON_NODE + options.to
    }
    if others and others == chosen:
        nodes = few(sorted({places[tree].removeprefix(ON_NODE) for tree in others}), 5)
        raise usage_error(
            f"a daemon's volumes are restored only on their own nodes, and these are from {nodes}",
            "specify one of those nodes with  --to",
        )
    return others


def _chosen(trees: Sequence[str], only: Sequence[str], application: str) -> set[str]:
    chosen = set() if only else set(trees)
    for name in only:
        found = [tree for tree in trees if name in _names(tree, application)]
        matches = sorted({short_name(tree) for tree in found})
        if len(matches) != 1:
            detail = f"the backup has {'several volumes' if matches else 'no volume'} named {name}"
            known = matches or sorted({short_name(tree) for tree in trees})
            raise usage_error(detail, f"specify one of {few(known, 20)}")
        chosen.update(found)
    return chosen


def _names(tree: str, application: str) -> set[str]:
    _, workload, place, name = tree.split("/")
    return {name, short_name(tree), f"{workload}/{place}/{name}", f"{application}/{workload}/{name}"}


def short_name(tree: str) -> str:
    """Return the tree of a volume as ``WORKLOAD/NAME``."""
    _, workload, _, name = tree.split("/")
    return f"{workload}/{name}"


def _tree_of(tree: str, workload: str) -> str:
    """Return a tree as that of another workload, if one is named."""
    first, own, rest = tree.split("/", 2)
    return f"{first}/{workload or own}/{rest}"


def advice(file: str, options: RestoreOptions, trees: Collection[str], fields: Mapping[str, str]) -> str:
    """Return the commands that work when a restore is refused, with these fields, for data that is there."""
    given = {"--as": options.name, "--to": options.to or fields.get("to")}
    if isinstance(options, FolderRestoreRequest):
        given = {"--folder": options.folder, "--node": options.node, **given}
    words = [word for flag, value in given.items() if value for word in (flag, value)]
    command = shlex.join(["stratoswarm", "volume", "restore", file, *words])
    if away := fields.get("away"):
        return f"{away}; if its data is gone permanently:  {command} --replace"
    missing = fields.get("missing", "").split()
    if not missing:
        return _OVER_DATA
    staying = {short_name(tree) for tree in trees if tree not in missing}
    names = (tree.partition("/")[2] if short_name(tree) in staying else short_name(tree) for tree in missing)
    only = "".join(f" --only {name}" for name in dict.fromkeys(names))
    return f"{command}{only}  restores only what is missing;  {_OVER_DATA}"


def refuse_other_application(request: RestoreRequest, running: Iterable[WorkloadSpec]) -> None:
    """Refuse a copy that would become part of an application, or replace its workloads unasked.

    Raises:
        SwarmletError: ``SWL-400``.
    """
    app, own = request.deployment.app, {workload.name for workload in request.deployment.workloads}
    present = {spec.own_name for spec in running if (spec.app == app if app else spec.name in own)}
    if present - own or (present and not (request.replace or request.only)):
        name = app or min(own)
        detail = f"{name} is already running, with {few(sorted(present), 5)}"
        raise usage_error(detail, f"give the copy a different name:  --as {name[:50]}-copy")
