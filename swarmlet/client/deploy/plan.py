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
from swarmlet.errors import Code, Exit, SwarmletError, usage_error
from swarmlet.manifests.device_kinds import with_kinds
from swarmlet.model.deployment_view import Change, ChangeView, DeploymentView
from swarmlet.model.exact_starts import losses, with_restarts, without_options
from swarmlet.model.file_volumes import (
    listed_paths,
    why_not_kept,
    why_unlisted,
    with_plain_files,
    without_listings,
    written_files,
)
from swarmlet.model.names import few
from swarmlet.model.requests import DeployRequest, Placing
from swarmlet.model.workload import host_access, without_start_details
from swarmlet.system import portable
from swarmlet.system.pip_commands import missing_package

if TYPE_CHECKING:
    from swarmlet.client.deploy.in_place import OwnNode
    from swarmlet.client.deploy.manifest_store import ObjectStore
    from swarmlet.client.deploy.reader import Source
    from swarmlet.client.docker.adoption import Adoption
    from swarmlet.manifests.bundle import Bundle

_OLD_ORDER = (
    "this coordinator is too old to fully support  depends_on:  it applies the order only at the first "
    "start, and ignores the health checks of images. To update it:  stratoswarm cluster update"
)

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
    if bundle.manifests is not None:
        from swarmlet.client.deploy.manifest_store import ObjectStore  # noqa: PLC0415 - for manifests alone

        store = ObjectStore(api, bundle.manifests, reporter, can_store=stores_objects)
        return Plan(bundle.requests, options, api, reporter, bundle, uploads, source, store)
    request = folder_volumes.overwriting(bundle.requests[0], options.overwrite)
    if options.use_shared:
        from swarmlet.client.deploy import shared_folders  # noqa: PLC0415 - once for each application

        request = shared_folders.with_copies(request, bundle.shared_later, options.no_copy, reporter)
    request, adoption = _for_coordinator(api, _with_host_access(api, request, options), reporter), None
    if warning := image_fetch.other_night(request, options):
        reporter.warn(warning)
    if node is not None:
        if not request.compose:
            raise usage_error("the coordinator is too old for --in-place", "stratoswarm cluster update")
        request = node.checked(request, uploads.folder)
    if options.adopt:
        from swarmlet.client.docker.adoption import Adoption  # noqa: PLC0415 - once for each application

        trial = replace(request, new_secrets=kept_secrets.changed(api, bundle.secrets))
        adoption = Adoption(api, reporter, trial, replaces=options.replace, built=bundle.builds)
    elif request.app_volumes:
        from swarmlet.client.docker import compose_data_check  # noqa: PLC0415 - for Compose files alone

        compose_data_check.warn(api, request, reporter)
    return Plan((request,), options, api, reporter, bundle, uploads, source, adoption=adoption, node=node)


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
    kept_secrets.keep(plan.api, {} if dry_run else plan.bundle.secrets)
    if request.copies:
        from swarmlet.client.deploy import shared_folders  # noqa: PLC0415 - as above

        return shared_folders.apply(plan.api, request, plan.reporter)
    if plan.adoption is None or dry_run:
        return plan.api.deployments.apply(request)
    changes = plan.adoption.run(request, follow or partial(until_running, plan))
    return DeploymentView(app=request.app, items=tuple(changes), dry_run=False)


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


def _is_known(api: Api, probe: DeployRequest) -> bool:
    """Return whether the coordinator knows the fields of an empty dry run."""
    try:
        api.deployments.apply(probe)
    except SwarmletError as refusal:
        if refusal.code != Code.REQUEST_REFUSED:
            raise
        return False
    return True


def _with_host_access(api: Api, request: DeployRequest, options: DeployOptions) -> DeployRequest:
    """Return a request with ``--privileged``, and without the fields that a coordinator of 0.3.0 lacks.

    Raises:
        SwarmletError: ``SWL-400``: it is privileged, and the coordinator is too old for that.
    """
    older = tuple(map(without_start_details, request.workloads))
    is_privileged = any(map(host_access, older))
    if not is_privileged and older == request.workloads:
        return request
    if _is_known(api, DeployRequest(workloads=(), dry_run=True, privileged=False)):
        return replace(request, privileged=options.privileged or UNSET)
    if request.copies:
        raise usage_error(
            "the coordinator is too old to copy volumes into folders", "stratoswarm cluster update"
        )
    if is_privileged:
        raise usage_error("the coordinator is too old for privileged apps", "stratoswarm cluster update")
    return replace(request, workloads=older)


def _for_coordinator(api: Api, request: DeployRequest, reporter: Reporter) -> DeployRequest:
    """Return a request without the fields that a coordinator of ``32b09f17`` lacks, if it is one."""
    if request.compose or any(workload.domains for workload in request.workloads):
        probe = DeployRequest(workloads=(), dry_run=True, compose=request.compose or Placing.FITTING)
        if not _is_known(api, probe):
            request = _without_domains(request)
            for workload in filter(written_files, request.workloads):
                reporter.warn(why_not_kept(workload.name or "", written_files(workload)))
            for workload in filter(listed_paths, request.workloads):
                reporter.warn(why_unlisted(workload.name or "", listed_paths(workload)))
            stored = api.workloads.list(ended=True).items
            files = {
                item.spec.own_name: item.spec.files for item in stored[::-1] if item.spec.app == request.app
            }
            plain = (
                with_plain_files(without_listings(item), files.get(item.name or "", ()))
                for item in request.workloads
            )
            if any(item.together and item.together.after for item in request.workloads):
                reporter.warn(_OLD_ORDER)
            known = (
                replace(item, together=item.together and item.together.for_node(), spread_by=UNSET)
                for item in plain
            )
            return _with_old_starts(api, replace(request, compose=UNSET, workloads=tuple(known)), reporter)
    return request


def _without_domains(request: DeployRequest) -> DeployRequest:
    """Return a request without the domains that labels imply, for a coordinator of ``32b09f17``.

    Raises:
        SwarmletError: ``SWL-400`` if the file asks for a domain itself.
    """
    domains = (domain for workload in request.workloads for domain in workload.domains or ())
    if names := sorted({domain.name for domain in domains if not domain.implied}):
        detail = f"the coordinator is too old for domains, but the file uses {few(names, 5)}"
        raise usage_error(detail, "stratoswarm cluster update")
    return replace(request, workloads=tuple(replace(item, domains=UNSET) for item in request.workloads))


def _with_old_starts(api: Api, request: DeployRequest, reporter: Reporter) -> DeployRequest:
    """Return a request whose services start as ``32b09f17`` can, where all ``sysctls`` need a permission."""
    workloads = [with_restarts(without_options(replace(item, names=UNSET))) for item in request.workloads]
    if any(item.names for item in request.workloads):
        reporter.warn("this coordinator is too old for service names across nodes or apps: update it")
    has_sysctls = any(item.container and item.container.sysctls for item in workloads)
    if has_sysctls and not any("net-admin" in node.capabilities for node in api.nodes.list().items):
        workloads = [
            replace(item, container=item.container and replace(item.container, sysctls={}))
            for item in workloads
        ]
    for warning in losses(zip(request.workloads, workloads, strict=True)):
        reporter.warn(warning)
    if names := sorted({name for names in (request.unquoted or {}).values() for name in names}):
        reporter.warn(
            f"{few(names, 5)}: this older coordinator keeps unquoted values as written, while Docker "
            "Compose would turn True into true"
        )
    return replace(request, workloads=tuple(workloads), unquoted=UNSET)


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
