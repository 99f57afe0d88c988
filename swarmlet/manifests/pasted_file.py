"""Translates a pasted file into a request, as ``loader.py`` does for files in a folder. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final

from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.manifests import docker_run
from swarmlet.manifests.device_kinds import with_kinds
from swarmlet.manifests.document import Fault, FaultyError
from swarmlet.manifests.facts import Facts
from swarmlet.manifests.files import Files
from swarmlet.manifests.kubernetes.detection import any_manifest
from swarmlet.manifests.loader import load, load_file
from swarmlet.manifests.options import LoadOptions
from swarmlet.manifests.pasted_folder import PastedFolder
from swarmlet.manifests.variables import raw_variables
from swarmlet.model.names import few
from swarmlet.model.pasted_file import FaultView, PastedFile, TranslationView
from swarmlet.model.requests import DeployRequest
from swarmlet.model.warning_classes import Harmless, WarningText

_MOST_FAULTS: Final = 50
_NO_NAME: Final = "the app needs a name: enter one, or add  name:  at the top of the file"
#: The project of a Compose file that names none.
_UNNAMED: Final = "unnamed-pasted-file"


def translate(pasted: PastedFile, facts: Facts) -> TranslationView:
    """Return what a pasted file asks of a cluster, or its faults."""
    try:
        compose = docker_run.to_compose(pasted.text) if docker_run.is_docker_run(pasted.text) else ""
    except FaultyError as unreadable:
        return TranslationView(faults=_views([unreadable.fault]))
    data, folder = (
        (compose or pasted.text).encode(),
        PastedFolder(pasted.project or _UNNAMED, pasted.variables),
    )
    files = Files(["-"], {"-": data}, folder, unnamed="line")
    if any_manifest([data]):
        return _of_manifests(files, facts, pasted.project)
    options = LoadOptions(
        privileged=bool(pasted.privileged), use_shared=bool(pasted.use_shared), no_copy=pasted.no_copy or ()
    )
    bundle = load_file(files, _environment(compose, pasted.variables), facts, options)
    faults = [*bundle.faults]
    faults += (
        needed.where.fault("Python packages cannot be installed from a pasted file: use  stratoswarm deploy")
        for needed in bundle.requirements.values()
    )
    if not faults and bundle.requests[0].app == _UNNAMED:
        faults.append(Fault(1, "", _NO_NAME))
    if compose and not faults:
        faults += _list_clashes(compose, bundle.requests[0], facts)
    warnings = _with_lines(bundle.warnings)
    if "env_file" in compose and not pasted.variables:
        warnings.append(
            Harmless.ADVICE.note("--env-file is ignored: paste the lines of that file under Variables")
        )
    if folder.mounted:
        warnings.append(
            Harmless.AS_ORIGINAL.note(
                "a pasted file has no project folder, so these mounts start empty:"
                f" {few([*folder.mounted], 5)}"
            )
        )
    shared_later = tuple(dict.fromkeys(one.host_path for one in bundle.shared_later))
    if faults:
        needs_privileges = bundle.as_privileged is not None
        return TranslationView(
            faults=_views(faults),
            warnings=tuple(warnings),
            compose=compose,
            needs_privileges=needs_privileges,
            shared_later=shared_later,
        )
    copies = tuple(
        one
        for one in bundle.shared_later
        if pasted.use_shared and one.host_path not in (pasted.no_copy or ())
    )
    request = replace(bundle.requests[0], privileged=pasted.privileged or UNSET, copies=copies or UNSET)
    return TranslationView(
        request=with_kinds(request, lambda: facts.nodes),
        shared_later=shared_later,
        warnings=tuple(warnings),
        compose=compose,
        secrets=dict(bundle.secrets),
        contents=bundle.uploads.contents,
    )


def _with_lines(warnings: Iterable[WarningText]) -> list[WarningText]:
    """Return warnings with ``line 3`` for their place, since a pasted file has no name."""
    return [WarningText(warning.replace("line:", "line ", 1)) for warning in warnings]


def _list_clashes(compose: str, request: DeployRequest, facts: Facts) -> Iterator[Fault]:
    """Yield where a ``docker run`` would get other data than under Docker."""
    specs = [item.spec for item in facts.all_workloads]
    if "container_name" not in compose and any(spec.app == request.app for spec in specs):
        yield Fault(
            1,
            "",
            f"the app {request.app} exists already. To replace it and keep its data, add  --name"
            f" {request.app}  to the command. To run a second app, add another name",
        )
    own = {volume.name for spec in specs if spec.app == request.app for volume in spec.volumes}
    taken = {volume.name for spec in specs for volume in spec.volumes} - own
    if names := sorted(taken.intersection(request.app_volumes or ())):
        yield Fault(
            1,
            "",
            f"this app would not share {few(names, 5)} with other apps, because each app has separate"
            " volumes. To start empty, give the volume another name. To share files, mount the same host"
            " folder in both apps, or put both services into one Compose file",
        )


def _environment(compose: str, variables: str) -> dict[str, str]:
    """Return an environment in which variables that are only for ``--env-file`` are not read as ``.env``."""
    if "env_file" not in compose or "$" in compose:
        return {}
    return raw_variables(variables, {}) | {"COMPOSE_DISABLE_ENV_FILE": "true"}


def _of_manifests(files: Files, facts: Facts, namespace: str) -> TranslationView:
    """Return a request for each namespace; those without workloads come first, as in ``deploy``."""
    bundle = load(files, {}, facts, LoadOptions(namespace=namespace or None))
    warnings = tuple(_with_lines(bundle.warnings))
    if bundle.faults or bundle.manifests is None:
        return TranslationView(faults=_views(bundle.faults), warnings=warnings)
    empty = sorted(bundle.manifests.namespaces - {request.app for request in bundle.requests})
    requests = [DeployRequest(app=name, workloads=()) for name in empty]
    requests += (with_kinds(request, lambda: facts.nodes) for request in bundle.requests)
    return TranslationView(
        namespaces=tuple(map(bundle.manifests.whole, requests)),
        warnings=warnings,
        secrets=dict(bundle.secrets),
        contents=bundle.uploads.contents,
    )


def _views(faults: Iterable[Fault]) -> tuple[FaultView, ...]:
    distinct = sorted({(int(one.line), one.path, one.refusal()) for one in faults})
    return tuple(FaultView(*one) for one in distinct[:_MOST_FAULTS])
