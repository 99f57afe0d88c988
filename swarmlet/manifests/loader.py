"""Turns deploy files, Compose projects and manifests of Kubernetes into a bundle of requests. Pure.

It reads neither disk nor environment nor cluster: it is given ``files.py``, variables and ``facts.py``.
A Compose project first becomes a deploy file (``compose/project.py``), and that becomes workloads
(``deploy_file/workloads.py``). Manifests become workloads in ``kubernetes/deployments.py``.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping

from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.errors import usage_error
from swarmlet.manifests.budget import Budget, TooLargeError
from swarmlet.manifests.bundle import Bundle, Droppable, Format
from swarmlet.manifests.compose import refusals, to_deploy_file
from swarmlet.manifests.compose.project import Project, read_first
from swarmlet.manifests.deploy_file import scripts, sources
from swarmlet.manifests.deploy_file.workloads import count_workloads, parse_workloads
from swarmlet.manifests.document import Fault, FaultyError, Value
from swarmlet.manifests.facts import ComposeFacts, Facts
from swarmlet.manifests.files import Files, Folder
from swarmlet.manifests.kubernetes.detection import any_manifest
from swarmlet.manifests.options import LoadOptions
from swarmlet.manifests.uploads import UploadList
from swarmlet.manifests.values import parts_of, truth_of
from swarmlet.model.requests import DeployRequest, Placing
from swarmlet.model.warning_classes import Chosen, Harmless


def load(files: Files, environment: Mapping[str, str], facts: Facts, options: LoadOptions) -> Bundle:
    """Return what files ask for, or their faults.

    Args:
        files: The files, and the folder with what they name.
        environment: The variables of a Compose project, which go before those of its ``.env``.
        facts: The cluster.
        options: What the user says besides.

    Raises:
        SwarmletError: ``SWL-400`` for an option that does not fit the files.
    """
    if not files.is_found and any_manifest(files.contents.values()):
        return _or_faults(Format.KUBERNETES, files, lambda: _from_manifests(files, facts, options))
    return load_file(files, environment, facts, options)


def load_file(
    files: Files, environment: Mapping[str, str], facts: ComposeFacts, options: LoadOptions
) -> Bundle:
    """Return as :func:`load`, for a deploy file or a Compose project."""
    return _or_faults(Format.DEPLOY_FILE, files, lambda: _from_first_file(files, environment, facts, options))


def _or_faults(kind: Format, files: Files, read: Callable[[], Bundle]) -> Bundle:
    """Return what ``read`` returns, or a bundle with the fault of files that cannot be read."""
    empty = Bundle(kind, UploadList(files.folder))
    try:
        return read()
    except FaultyError as unreadable:
        return empty._replace(faults=[unreadable.fault])
    except TooLargeError as excess:
        fault = Fault(excess.line or 1, excess.path[:200], str(excess))
        return empty._replace(faults=[fault], is_too_large=True)


def _from_first_file(
    files: Files, environment: Mapping[str, str], facts: ComposeFacts, options: LoadOptions
) -> Bundle:
    """Return the bundle of a deploy file or a Compose project, whichever the first file is."""
    named = {"namespace": options.namespace, "together": options.together, "spread": options.spread}
    if option := next(filter(named.get, named), None):
        raise usage_error(f"--{option} applies only to Kubernetes manifests, and none was given", "remove it")
    path, budget = files.paths[0], Budget()
    name = files.shown(path)
    root, faults = read_first(files.contents[path], "" if path == "-" else path, budget)
    if to_deploy_file.is_compose(root):
        project = Project(files, (root, faults), budget, environment, facts, options)
        return _from_compose(project, files, facts)
    if options.for_compose:
        raise usage_error(
            f"{options.for_compose} applies only to Compose files, and {name} is not a Compose file",
            f"stratoswarm deploy {path}",
        )
    if len(files.paths) > 1:
        detail = f"{path} is not a Compose file, so it cannot be combined with override files"
        raise usage_error(detail, f"stratoswarm deploy {path}")
    count_workloads(parts_of(parts_of(root).get("workloads")).values(), Budget(), ("files", "volumes"))
    bundle = _from_deploy_file(root, faults, files.folder, prune=options.prune)
    if options.prune and not (bundle.faults or bundle.requests[0].app):
        detail = f"--prune stops other workloads of the same app, but {name} does not set an app name"
        raise usage_error(detail, "write  app: NAME  at the top of the file")
    return bundle


def _from_deploy_file(root: Value, faults: list[Fault], folder: Folder, *, prune: bool) -> Bundle:
    uploads = UploadList(folder)
    root, needed, unfit = scripts.prepared(root, folder)
    root, unread = sources.resolved(root, uploads)
    deployment, invalid = parse_workloads(root)
    request = DeployRequest(
        workloads=deployment.workloads, app=deployment.app, prune=prune, fleet=deployment.fleet or UNSET
    )
    faults = [*faults, *unfit, *unread, *invalid]
    return Bundle(Format.DEPLOY_FILE, uploads, (request,), requirements=needed, faults=faults)


def _from_compose(project: Project, files: Files, facts: ComposeFacts) -> Bundle:
    options = project.options
    unknown = refusals.unknown_names(project.root, options.without)
    converted = _converted(project, files.folder, options.without)
    named = {} if options.build else {name: one for name, one in converted.builds.items() if one.image}
    secrets = project.values_of(converted.secrets, converted.faults)
    bundle = _from_deploy_file(converted.root, converted.faults, files.folder, prune=options.prune)
    together = truth_of(parts_of(project.root).get("x-together"))
    is_together, is_spread = options.adopt or together, together is False
    placing = Placing.TOGETHER if is_together else Placing.FITTING
    name = files.shown(files.paths[0])
    return bundle._replace(
        format=Format.COMPOSE,
        requests=(
            replace(
                bundle.requests[0],
                workloads=tuple(
                    replace(workload, domains=converted.implied.get(workload.name, workload.domains))
                    for workload in bundle.requests[0].workloads
                ),
                app_volumes=tuple(converted.volumes) or UNSET,
                volume_owners=dict(converted.volumes) or UNSET,
                omitted=converted.omitted or UNSET,
                compose=placing,
                unquoted=dict(converted.unquoted) or UNSET,
            ),
        ),
        secrets=secrets,
        builds={name: build for name, build in converted.builds.items() if name not in named},
        spare_builds=named if named and not options.adopt and facts.can_build else {},
        warnings=[
            *(
                Harmless.NO_EFFECT.note(f"--without {word} has no effect: {name} has no such key or service")
                for word in unknown
            ),
            *(
                notice.spell_out(
                    name, " ", is_chosen=is_spread if notice.row is Chosen.SPREAD else bool(options.without)
                )
                for notice in to_deploy_file.grouped(converted.lost)
            ),
        ],
        droppable=_droppable(project, bundle.faults) if bundle.faults else Droppable(),
        as_privileged=_as_privileged(project, files.folder, bundle.faults) if bundle.faults else None,
        compose_files=project.paths,
        included=project.named,
        shared_later=converted.shared_later,
        project=project,
    )


def _converted(project: Project, folder: Folder, without: Collection[str]) -> to_deploy_file.Converted:
    """Return the deploy file that a Compose project stands for, without refused values of some keys."""
    while True:
        converted = project.converted()
        root, unread = sources.resolved(converted.root, UploadList(folder))
        _, invalid = parse_workloads(root)
        faults = [*converted.faults, *unread, *invalid]
        if not project.leave_out([*faults, *project.unlent], without):
            warnings, refused = refusals.refuse_losses(converted.lost, without)
            return converted._replace(lost=warnings, faults=[*converted.faults, *refused])


def _as_privileged(project: Project, folder: Folder, faults: Collection[Fault]) -> Droppable | None:
    """Return what stays refused with the option ``privileged``; ``None`` if that allows none of them."""
    if project.options.privileged:
        return None
    project.options = project.options._replace(privileged=True)
    converted = _converted(project, folder, project.options.without)
    project.values_of(converted.secrets, converted.faults)
    rest = _from_deploy_file(converted.root, converted.faults, folder, prune=False).faults
    if {*faults} <= {*rest}:
        return None
    return _droppable(project, rest) if rest else Droppable(is_all=True)


def _droppable(project: Project, faults: Collection[Fault]) -> Droppable:
    keys, is_all = project.refused_keys(faults)
    if not keys:
        return Droppable()
    forbidden, _ = project.refused_keys([fault for fault in faults if fault not in project.asks])
    if project.unlent:  # or a second refusal would follow
        keys, forbidden = sorted({*keys, "devices"}), forbidden and sorted({*forbidden, "devices"})
    services = refusals.services_among(parts_of(parts_of(project.root).get("services")), keys)
    return Droppable(keys, forbidden, is_all, services)


def _from_manifests(files: Files, facts: Facts, options: LoadOptions) -> Bundle:
    from swarmlet.manifests.kubernetes.deployments import Manifests  # noqa: PLC0415 - for manifests alone

    if options.for_compose:
        raise usage_error(
            f"{options.for_compose} applies only to Compose files, not to Kubernetes manifests", "remove it"
        )
    manifests = Manifests({files.shown(path): data for path, data in files.contents.items()}, facts, options)
    uploads, name = UploadList(files.folder), files.shown(files.paths[0])
    for content in manifests.contents:
        uploads.add(content)
    notices = () if manifests.faults else manifests.notices
    return Bundle(
        Format.KUBERNETES,
        uploads,
        tuple(manifests.requests),
        manifests.secrets,
        warnings=[notice.spell_out(name, ": ", is_chosen=False) for notice in notices],
        faults=manifests.faults,
        droppable=Droppable(manifests.optional, manifests.optional, manifests.is_all_optional),
        manifests=manifests,
    )
