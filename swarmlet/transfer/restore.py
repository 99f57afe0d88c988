"""Restores an application from a backup. The command, the library and the dashboard all end here.

It runs where the backup can be reached: in the client for a file there, else in the coordinator.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping
from functools import partial
from typing import NamedTuple, Protocol

from msgspec.structs import replace

from swarmlet.errors import Code, SwarmletError
from swarmlet.model import oci
from swarmlet.model.backup_layout import ON_NODE
from swarmlet.model.backups import RestoreOptions, RestorePlan, RestoreRequest
from swarmlet.model.deployment_view import ChangeView
from swarmlet.model.fleets import at_node
from swarmlet.model.in_place import why_not_copied
from swarmlet.model.names import few
from swarmlet.model.redeploy_request import differences_of_copy, replace_folders, unpublished
from swarmlet.model.requests import DeployRequest
from swarmlet.model.sizes import amount
from swarmlet.model.warning_classes import Chosen, Harmless, WarningText
from swarmlet.model.workload import WorkloadSpec
from swarmlet.tokens.durations import instant
from swarmlet.transfer import restore_choices
from swarmlet.transfer.backup_description import read_description
from swarmlet.transfer.backup_parts import Summary
from swarmlet.transfer.restore_choices import Choice, short_name


class Target(Protocol):
    """The cluster and the user, as one restore reaches them."""

    def say(self, text: str) -> None:
        """Tell the user what will happen."""

    def warn(self, text: WarningText) -> None:
        """Warn the user."""

    def in_place(self, deployment: DeployRequest) -> DeployRequest:
        """Return a deployment that mounts folders in place as it may run here, or refuse it."""

    async def plan(self, request: RestoreRequest) -> RestorePlan:
        """Return the nodes for a restore, or raise its refusal."""

    async def running(self) -> Iterable[WorkloadSpec]:
        """Return the workloads that have not ended."""

    async def images(self) -> Mapping[str, str]:
        """Return the digests of the pushed images by their names."""

    async def upload(self, digest: str, size: int) -> None:
        """Give the coordinator an upload of the backup, unless it has that."""

    async def send(self, node: str, transfer: str, trees: Mapping[str, str]) -> None:
        """Send trees of the backup to a node, each under the name that ``trees`` has for it."""

    async def wait_for_check(self) -> None:
        """Return when the backup was found whole; its check may run while it is sent."""

    async def finish(self, request: RestoreRequest, images: Mapping[str, str]) -> tuple[ChangeView, ...]:
        """Name the images, put the volumes in place and deploy. Nothing has changed before this step."""


class Restored(NamedTuple):
    """The name of a restored application, its nodes, and the changes of its workloads; none in a dry run."""

    name: str
    nodes: tuple[str, ...]
    changes: tuple[ChangeView, ...] = ()


async def restore(summary: Summary, options: RestoreOptions, target: Target) -> Restored:
    """Send the volumes of a backup to nodes, and deploy its application as it was.

    Raises:
        SwarmletError: The cluster refuses it, or a step failed.
    """
    manifest, described = summary.manifest, read_description(summary)
    if warning := why_not_copied(described.deployment.workloads):
        described = described._replace(deployment=target.in_place(described.deployment))
        target.warn(Harmless.AS_WRITTEN.note(warning))
    choice = restore_choices.choose(manifest, described, options)
    original = replace_folders(described.deployment, (tree.name for tree in described.volumes))
    for sentence in differences_of_copy(original) if choice.is_copy else ():
        target.say(sentence)
    target.say(f"{summary.file} contains {manifest.name} as of {instant(manifest.made_ms // 1000)}")
    sizes = {tree.name: tree.size for tree in described.volumes}
    running = [*await target.running()] if choice.is_copy or choice.images else []
    present = await target.images() if choice.images else {}
    if not (choice.is_copy or options.only):
        choice = restore_choices.spare_shared_images(choice, present, running)
    # The plan would take the volumes of another app for earlier data of the copy.
    running = running if choice.is_copy else []
    restore_choices.refuse_other_application(replace(choice.request, replace=True), running)
    request, plan = await _planned(
        target, choice, partial(restore_choices.advice, summary.file, options, sizes)
    )
    restore_choices.refuse_other_application(request, running)
    if (others := sizes.keys() - choice.trees.keys()) and not await _runs(target, request):
        names = few(sorted({*map(short_name, others)}), 5)
        target.warn(
            Chosen.SOME_VOLUMES.note(
                f"the backup of {names} is not restored:"
                " those volumes start empty, unless a node still has their data",
                is_chosen=bool(options.only or options.to),
            )
        )
    if choice.spared:
        target.warn(
            Chosen.ONE_NODE.note(
                f"{few(choice.spared, 5)} is not restored on nodes other than {options.to}; to restore a"
                " daemon's volumes on all nodes, omit  --to",
                is_chosen=bool(options.to),
            )
        )
    on_nodes = _announce(target, plan, choice, sizes, "would restore" if options.dry_run else "restoring")
    images = _list_images_to_name(
        target, choice.images, present, keeps_present=request.only or plan.is_device
    )
    name = at_node(request.deployment.app, min(on_nodes, default="")) if plan.is_device else manifest.name
    restored = Restored(options.name or name, tuple(sorted(on_nodes)))
    if not options.dry_run:
        for digest, size in summary.uploads.items():
            await target.upload(digest, size)
        for node, trees in on_nodes.items():
            await target.send(node, plan.name, trees)
    await target.wait_for_check()
    target.say(f"{summary.file} is intact")
    if options.dry_run:
        return restored
    return restored._replace(changes=await target.finish(replace(request, nodes=plan.nodes), images))


async def _runs(target: Target, request: RestoreRequest) -> bool:
    app, names = request.deployment.app, {one.name for one in request.deployment.workloads}
    return any(spec.app == app and spec.own_name in names for spec in await target.running())


async def _planned(
    target: Target, choice: Choice, advice: Callable[[Mapping[str, str]], str]
) -> tuple[RestoreRequest, RestorePlan]:
    """Return the request with its plan; a copy goes without the ports if another workload has one."""

    async def plan(request: RestoreRequest) -> tuple[RestoreRequest, RestorePlan]:
        try:
            return request, await target.plan(
                replace(request, deployment=replace(request.deployment, dry_run=True))
            )
        except SwarmletError as refusal:
            if refusal.code == Code.RESTORE_OVER_DATA:
                refusal.fields["hint"] = advice(refusal.fields)
            raise

    try:
        return await plan(choice.request)
    except SwarmletError as refusal:
        if refusal.code != Code.PORT_PUBLISHED or not choice.is_copy:
            raise
        target.warn(
            Harmless.FAILS_OPENLY.note(
                f"{refusal.what}, so the restored copy publishes no ports;"
                " to reach it, use  stratoswarm port-forward"
            )
        )
    return await plan(replace(choice.request, deployment=unpublished(choice.request.deployment)))


def _announce(
    target: Target, plan: RestorePlan, choice: Choice, sizes: Mapping[str, int], verb: str
) -> dict[str, dict[str, str]]:
    """Say what goes where, and return the trees for each node."""
    on_nodes = defaultdict[str, dict[str, str]](dict)
    for tree, name in choice.trees.items():
        if node := plan.nodes.get(name):
            on_nodes[node][tree] = name
            target.say(f"{verb} {short_name(name)} ({amount(sizes[tree])}) to {node}")
        else:
            missing = name.split("/")[2].removeprefix(ON_NODE)
            target.warn(
                Chosen.PARTIAL.note(
                    f"{short_name(name)} cannot be restored, because this cluster has no node {missing}",
                    is_chosen=bool(choice.request.partial),
                )
            )
    for note in plan.notes:
        target.say(note)
    for warning in plan.warnings:
        target.warn(warning)
    return on_nodes


def _list_images_to_name(
    target: Target, images: Mapping[str, str], present: Mapping[str, str], *, keeps_present: bool
) -> dict[str, str]:
    """Return the pushed images of a backup that get their names; warn of each name that means another now."""
    named = {
        name: digest
        for name, digest in images.items()
        if not (keeps_present and oci.short_name(name) in present)
    }
    for name, digest in named.items():
        if present.get(oci.short_name(name), digest) != digest:
            target.warn(
                Harmless.AS_WRITTEN.note(
                    f"{name} will point to the image from the backup;"
                    f" to get a newer image back, run:  stratoswarm image push {name}"
                )
            )
    return named
