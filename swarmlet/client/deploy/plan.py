"""Plans a deployment from files, and applies it: uploads, builds, images, secrets, then the workloads."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Any

from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.client import rollout
from swarmlet.client.api import Api
from swarmlet.client.deploy import folder_volumes, image_fetch, kept_secrets, ports
from swarmlet.client.deploy.options import DeployOptions, checked
from swarmlet.client.reporter import Reporter
from swarmlet.client.uploads import Uploads
from swarmlet.errors import Exit, usage_error
from swarmlet.manifests.device_kinds import with_kinds
from swarmlet.model.deployment_view import Change, ChangeView, DeploymentView
from swarmlet.model.names import few
from swarmlet.model.requests import DeployRequest
from swarmlet.model.warning_classes import Harmless
from swarmlet.system import portable
from swarmlet.system.pip_commands import missing_package

if TYPE_CHECKING:
    from swarmlet.client.deploy.cluster_facts import ClusterFacts
    from swarmlet.client.deploy.in_place import OwnNode
    from swarmlet.client.deploy.manifest_store import ObjectStore
    from swarmlet.client.deploy.reader import Source
    from swarmlet.client.docker.adoption import Adoption
    from swarmlet.manifests.bundle import Bundle

#: Follows the changes of an adopted project, and returns whether they ended well.
Follow = Callable[[Iterable[ChangeView]], Exit]


@dataclass(frozen=True)
class Plan:
    """What files ask of a cluster, read and checked.

    Attributes:
        requests: One for each application.
        options: How they are deployed.
    """

    requests: tuple[DeployRequest, ...]
    options: DeployOptions
    api: Api
    reporter: Reporter
    bundle: Bundle
    uploads: Uploads
    source: Source
    store: ObjectStore | None = None
    adoption: Adoption | None = None
    node: OwnNode | None = None

    def __repr__(self) -> str:
        """Name the applications alone, since the variables of workloads may be secret."""
        return f"<Plan of {', '.join(request.app for request in self.requests)}>"

    def preview(self) -> DeploymentView:
        """Return what would change, and on which nodes; change nothing.

        Raises:
            SwarmletError: The coordinator's refusal.
        """
        return _deploy(self, None, dry_run=True)


def plan(
    api: Api, files: Sequence[str] | Mapping[str, Any], options: DeployOptions, reporter: Reporter
) -> Plan:
    """Read and check files; change nothing in the cluster.

    Args:
        api: The cluster.
        files: Paths of files or folders, none for the Compose file of the current folder; or the content of
            one file, whose relative paths begin in the current folder.
        options: How to deploy them.
        reporter: Takes progress and warnings, also those of :func:`apply`.

    Raises:
        SwarmletError: ``SWL-400`` for a file that cannot be opened and for options that contradict each
            other, ``SWL-405`` with the faults of all files.
    """
    options = checked(options)
    try:
        from swarmlet.client.deploy import given_files, reader  # noqa: PLC0415 - loads yaml
    except ImportError:
        raise missing_package("deploy", "yaml") from None
    given, node = given_files.Given(files), own_node(api) if options.in_place else None
    image_fetch.with_options(DeployRequest(workloads=()), options)  # refuses times that are none
    bundle, uploads, stores_objects, _, source = reader.read(api, given, options, reporter)
    _check_fleet_options(options, is_fleet=any(request.fleet for request in bundle.requests))
    if bundle.manifests is not None:
        from swarmlet.client.deploy.manifest_store import ObjectStore  # noqa: PLC0415 - for manifests alone

        store = ObjectStore(api, bundle.manifests, reporter, can_store=stores_objects)
        return Plan(bundle.requests, options, api, reporter, bundle, uploads, source, store)
    if bundle.project and (written := bundle.project.overridden_name):
        _refuse_second_name(source.facts, written, bundle.requests[0].app)
    request = folder_volumes.overwriting(bundle.requests[0], options.overwrite)
    if bundle.project:
        from swarmlet.client.deploy.project_source import find_source  # noqa: PLC0415 - for Compose files alone

        by_folder = bundle.project.is_named_by_folder
        request = replace(request, source=find_source(uploads.folder), named_by_folder=by_folder or UNSET)
    if options.use_shared:
        from swarmlet.client.deploy import shared_folders  # noqa: PLC0415 - once for each application

        request = shared_folders.with_copies(request, bundle.shared_later, options.no_copy, reporter)
    request = replace(request, privileged=options.privileged or UNSET, no_backup=options.no_backup or UNSET)
    request, adoption = replace(request, canary=(*options.canary,) or UNSET), None
    if warning := image_fetch.other_night(request, options):
        reporter.warn(Harmless.DETAIL.note(warning))
    if node is not None:
        request = node.checked(request, uploads.folder)
    if options.adopt:
        from swarmlet.client.docker.adoption import Adoption  # noqa: PLC0415 - once for each application

        trial = replace(request, new_secrets=kept_secrets.changed(api, bundle.secrets))
        adoption = Adoption(api, reporter, trial, replaces=options.replace, built=bundle.builds)
    elif request.app_volumes and not (options.no_adopt or request.fleet):
        from swarmlet.client.docker import compose_data_check  # noqa: PLC0415 - for Compose files alone

        compose_data_check.refuse_left_data(api, request)
    return Plan((request,), options, api, reporter, bundle, uploads, source, adoption=adoption, node=node)


def _check_fleet_options(options: DeployOptions, *, is_fleet: bool) -> None:
    if options.canary and not is_fleet:
        hint = "remove the option, or add  x-fleet: {where: KEY==VALUE}  at the top of the file"
        raise usage_error("--canary chooses the test devices of a fleet, but the file has no  x-fleet", hint)
    if is_fleet and (options.adopt or options.in_place):
        option = "--adopt" if options.adopt else "--in-place"
        raise usage_error(f"{option} runs an app on this machine alone, so not as a fleet", "remove it")


def _refuse_second_name(facts: ClusterFacts, written: str, app: str) -> None:
    """Refuse to create the app that ``.env`` names while the one that the file names has the data."""
    apps = {item.spec.app for item in facts.all_workloads}
    if written in apps and app not in apps:
        raise usage_error(
            f"the app {written} exists, but COMPOSE_PROJECT_NAME in .env would create an empty {app}",
            f"remove the variable to update {written}, or add  -p {app}  to create a second app",
        )


def own_node(api: Api) -> OwnNode:
    """Return the node of this machine, which alone mounts folders in place; or raise why there is none."""
    if not portable.IS_LINUX:
        raise portable.needs_linux("--in-place")
    from swarmlet.client.deploy.in_place import OwnNode  # noqa: PLC0415 - loads what reads a node's identity

    return OwnNode(api)


def apply(plan: Plan, follow: Follow | None = None) -> DeploymentView:
    """Deploy a plan, and return its changes when the cluster has accepted them; a dry run is previewed.

    An adopted project is followed to the end, and goes back to Compose unless that is good. ``follow`` does
    that in place of a wait that raises the first failure.

    Raises:
        SwarmletError: A file cannot be uploaded, an image cannot be built or fetched, or a refusal.
    """
    return _deploy(plan, follow, dry_run=plan.options.dry_run)


def _deploy(plan: Plan, follow: Follow | None, *, dry_run: bool) -> DeploymentView:
    if plan.store is not None:
        return _deploy_manifests(plan, plan.store, dry_run=dry_run)
    view = _deploy_file(plan, follow, dry_run=dry_run)
    if not dry_run:
        _keep_files(plan, [view])
    return view


def _keep_files(plan: Plan, views: Sequence[DeploymentView]) -> None:
    from swarmlet.client.deploy import file_keeping  # noqa: PLC0415 - loads yaml

    file_keeping.keep(plan.api, plan.source, plan.bundle, views)


def _deploy_file(plan: Plan, follow: Follow | None, *, dry_run: bool) -> DeploymentView:
    request = _prepared(plan, replace(plan.requests[0], dry_run=dry_run))
    if plan.node is not None and not dry_run:
        plan.node.permit(request, plan.uploads.folder)
    if (
        not dry_run
        and plan.adoption is None
        and (changed := kept_secrets.changed(plan.api, plan.bundle.secrets))
    ):
        # A deployment that is refused must leave the secrets of the running app alone.
        plan.api.deployments.apply(replace(request, dry_run=True, new_secrets=changed, pull=UNSET))
    kept_secrets.keep(plan.api, {} if dry_run else plan.bundle.secrets)
    if request.copies:
        from swarmlet.client.deploy import shared_folders  # noqa: PLC0415 - as above

        return shared_folders.apply(plan.api, request, plan.reporter)
    if plan.adoption is None or dry_run:
        return _after_backup(plan, plan.api.deployments.apply(request))
    changes = plan.adoption.run(
        request, follow or partial(until_running, plan), may_lack="volumes" in plan.options.without
    )
    return DeploymentView(app=request.app, items=tuple(changes), dry_run=False)


def _after_backup(plan: Plan, view: DeploymentView) -> DeploymentView:
    """Return the changes of a deployment once they are made; a backup may come first."""
    if not view.transfer:
        return view
    from swarmlet.client import transfers  # noqa: PLC0415 - for apps with backups alone
    from swarmlet.model.backups import TransferView  # noqa: PLC0415 - as above

    job = TransferView(
        id=view.transfer, name=f"the deployment of {view.app}", stage="backing up", can_cancel=True
    )
    return replace(view, items=transfers.follow(plan.api, plan.reporter, job).changes, transfer=UNSET)


def until_running(plan: Plan, changes: Iterable[ChangeView]) -> Exit:
    """Wait until the changed workloads run and their published ports are open; raise the first failure."""
    kept = [change for change in changes if change.change is not Change.GONE]
    for result in rollout.follow(plan.api, kept, plan.reporter, plan.options.timeout_s):
        if failure := result.failure or ports.not_open(plan.api, result.item, plan.reporter, is_new=False):
            raise failure
    return Exit.DONE


def _deploy_manifests(plan: Plan, store: ObjectStore, *, dry_run: bool) -> DeploymentView:
    """Deploy each namespace, after the coordinator has accepted all of them in a dry run."""
    api, secrets = plan.api, plan.bundle.secrets
    trial = kept_secrets.changed(api, secrets)
    for request in () if dry_run else plan.requests:
        api.deployments.apply(replace(_with_kinds(api, request), dry_run=True, new_secrets=trial or UNSET))
    requests = [_prepared(plan, replace(request, dry_run=dry_run)) for request in plan.requests]
    kept_secrets.keep(api, {} if dry_run else secrets)
    if trial:
        plan.reporter.say(f"{'would set' if dry_run else 'set'} the secrets {few(trial, 5)}")
    views = store.send(requests, dry_run=dry_run)
    if not dry_run:
        _keep_files(plan, views)
    return DeploymentView(
        app=views[0].app if len(views) == 1 else "",
        items=tuple(item for view in views for item in view.items),
        dry_run=dry_run,
        warnings=tuple(warning for view in views for warning in view.warnings),
    )


def _prepared(plan: Plan, request: DeployRequest) -> DeployRequest:
    """Return a request whose files and images are in the cluster; no workload or secret has changed yet."""
    api, bundle, options, reporter = plan.api, plan.bundle, plan.options, plan.reporter
    request = _bring(plan, image_fetch.with_options(_with_kinds(api, request), options))
    if not (request.dry_run or options.adopt):  # Compose has the ports of a project until it is stopped
        new_secrets = kept_secrets.changed(api, bundle.secrets) if bundle.secrets else request.new_secrets
        ports.check_free(api, replace(request, new_secrets=new_secrets), reporter)
    if image_fetch.fetches_first(request, detach=options.detach):
        request = _fetched(plan, request)
    return request


def _with_kinds(api: Api, request: DeployRequest) -> DeployRequest:
    return with_kinds(request, lambda: api.nodes.list().items)


def _bring(plan: Plan, request: DeployRequest) -> DeployRequest:
    """Send the files of the workloads, and return the request with the images that were built.

    For a dry run nothing is sent, and the request names the secrets that would change.
    """
    api, bundle, uploads = plan.api, plan.bundle, plan.uploads
    if not request.dry_run:
        uploads.bring(api)
    elif bundle.secrets:
        request = replace(request, new_secrets=kept_secrets.changed(api, bundle.secrets))
    return _built(plan, request) if bundle.builds or bundle.spare_builds else request


def _built(plan: Plan, request: DeployRequest) -> DeployRequest:
    """Build the images that have no name, and those with a name that no node can pull."""
    from swarmlet.client.docker.builds import needs_build, with_images  # noqa: PLC0415 - few files need it

    api, folder, spare = plan.api, plan.uploads.folder, plan.bundle.spare_builds
    if request.dry_run and request.fleet and plan.options.build:  # only a built image has a price
        built = with_images(api, plan.reporter, replace(request, dry_run=False), plan.bundle.builds, folder)
        return replace(built, dry_run=True)
    if request.dry_run and request.fleet:
        plan.reporter.say("to build the images and see what the devices would download, add  --build")
    needed = needs_build(api, request, spare)
    certain = {name: spare[name] for name, is_needed in needed.items() if is_needed}
    request = with_images(api, plan.reporter, request, {**plan.bundle.builds, **certain}, folder)
    unknown = [name for name in spare if name not in needed]
    if unknown and request.dry_run:
        plan.reporter.say(
            f"a real deploy would try to pull {few(unknown, 5)}, and build any image that no registry has"
        )
    elif unknown:
        trial = replace(request, new_secrets=kept_secrets.changed(api, plan.bundle.secrets))
        missing = image_fetch.missing_images(api, trial, plan.reporter, plan.options.timeout_s)
        builds = {name: spare[name] for name in unknown if name in missing}
        for build in builds.values():
            plan.reporter.say(f"{build.image} cannot be pulled, so it will be built")
        request = with_images(api, plan.reporter, request, builds, folder)
    return request


def _fetched(plan: Plan, request: DeployRequest) -> DeployRequest:
    """Let nodes fetch the images of a request, before its secrets are set; return it with what tags mean."""
    api, bundle = plan.api, plan.bundle
    # What a dry run would build has no registry.
    built = {*bundle.builds, *bundle.spare_builds}
    workloads = tuple(
        replace(workload, pull="never") if request.dry_run and workload.name in built else workload
        for workload in request.workloads
    )
    trial = replace(request, workloads=workloads, new_secrets=kept_secrets.changed(api, bundle.secrets))
    found = image_fetch.fetch(api, trial, plan.reporter, plan.options.timeout_s)
    return request if found is None else replace(request, found=found)
