"""Converts objects of Kubernetes to the workloads and secrets of the cluster. Pure.

An object is converted among the others of its namespace, which may arrive in any order. It is refused for its
own faults, and it waits while a ConfigMap, a Secret or a claim that it needs is missing.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Mapping
from types import MappingProxyType
from typing import Final, NamedTuple

from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.manifests.budget import MOST_FAULTS, Budget, TooLargeError
from swarmlet.manifests.kubernetes import tables
from swarmlet.manifests.kubernetes.differences import warn_of_differences
from swarmlet.manifests.kubernetes.drafts import Sources
from swarmlet.manifests.kubernetes.ingress_domains import check_ingress
from swarmlet.manifests.kubernetes.names import HELM_RELEASE, Key, Manifest, app_of, secret_name
from swarmlet.manifests.kubernetes.namespaces import Namespace, Options
from swarmlet.manifests.kubernetes.network_policies import NETWORK_POLICY, check_policy
from swarmlet.manifests.kubernetes.object_reader import Effect, Part, Remark, Wait, part_of
from swarmlet.manifests.kubernetes.objects import WORKLOAD_KINDS, Pod, data_of, pod_in, row_of
from swarmlet.manifests.kubernetes.pods import drafts_of
from swarmlet.manifests.kubernetes.references import count_references
from swarmlet.manifests.kubernetes.services import Service, read_clients
from swarmlet.model.names import is_node_name
from swarmlet.model.requests import MOST_SECRET, DeployRequest
from swarmlet.model.text import HIDDEN
from swarmlet.model.warning_classes import Harmless
from swarmlet.model.workload_requests import SubmitRequest

__all__ = ["Converted", "Options", "convert", "convert_all", "deployment", "too_large"]

_NAME: Final = re.compile(r"[a-z0-9]([a-z0-9.-]{0,251}[a-z0-9])?\Z")
_NO_OPTIONS: Final = Options()


class Converted(NamedTuple):
    """The result for one object.

    Attributes:
        workloads: One for each container; none if the object is refused or waits.
        contents: The contents of the workloads' files by digest, which the cluster needs first.
        secrets: The values of a Secret by their names in the cluster; an empty value has none.
        uses: The ConfigMaps, Secrets, claims, Services and Ingresses of the workloads, missing ones too.
        claims: The names of the volumes that other objects may use as well.
        refusals: The faults of the object.
        waits: The places that name a missing object.
        warnings: The places that have no effect here, or another one.
        is_idle: Whether the object asks for no replicas, or is suspended; its workloads then say one.
    """

    workloads: tuple[SubmitRequest, ...] = ()
    contents: Mapping[str, bytes] = MappingProxyType({})
    secrets: Mapping[str, bytes] = MappingProxyType({})
    uses: frozenset[Key] = frozenset()
    claims: frozenset[str] = frozenset()
    refusals: tuple[Remark, ...] = ()
    waits: tuple[Wait, ...] = ()
    warnings: tuple[Remark, ...] = ()
    is_idle: bool = False

    @property
    def is_ready(self) -> bool:
        """Whether the object is not refused, and waits for nothing."""
        return not (self.refusals or self.waits)


def convert(key: Key, objects: Mapping[Key, Manifest], options: Options = _NO_OPTIONS) -> Converted:
    """Return the result for one of ``objects``.

    A Secret among the others needs its keys alone: an empty value stands for the one in ``stored_secrets``.
    """
    try:
        return convert_all(objects, options, [key])[key]
    except TooLargeError as excess:
        return too_large(excess)


def convert_all(
    objects: Mapping[Key, Manifest], options: Options = _NO_OPTIONS, only: Collection[Key] | None = None
) -> dict[Key, Converted]:
    """Return the result for each object, or for ``only`` some of them.

    Raises:
        TooLargeError: Their references grow too large together; its path names the object at the limit.
    """
    keys, budget = objects if only is None else only, Budget()
    namespaces = {name: Namespace(name, objects, options, budget) for name in {key.namespace for key in keys}}
    results: dict[Key, Converted] = {}
    try:
        for key in keys:
            if refused := _counted(key, objects[key], namespaces[key.namespace]):
                results[key] = refused
        for key in keys:
            results[key] = results.get(key) or _convert_object(key, objects[key], namespaces[key.namespace])
    except TooLargeError as excess:
        raise excess.at(1, f"{key.kind[:63]}/{key.name[:63]}") from None
    return {key: results[key] for key in keys}


def too_large(excess: TooLargeError) -> Converted:
    """Return the result for an object that passes a limit, or is converted with others that do."""
    return Converted(refusals=(Remark("spec", f"{excess.path}: {excess}".removeprefix(": ")),))


def _counted(key: Key, manifest: Manifest, namespace: Namespace) -> Converted | None:
    """Spend the references of an object; return its refusal if it has too many by itself."""
    if key.kind not in WORKLOAD_KINDS:
        return None
    try:
        count = count_references(pod_in(key, part_of(manifest)), namespace)
    except TooLargeError as excess:
        return too_large(excess)
    namespace.budget.spend(values=count)
    return None


def deployment(namespace: str, results: Iterable[Converted]) -> DeployRequest:
    """Return the request for objects of a namespace; the first workload with a claim owns its volume."""
    owners: dict[str, str] = {}
    workloads = []
    for result in results:
        names = {workload.name for workload in result.workloads}
        for workload in result.workloads:
            volumes = []
            for volume in workload.volumes:
                is_claim = volume.name in result.claims
                owner = owners.setdefault(volume.name, workload.name) if is_claim else workload.name
                volumes.append(volume if owner in names else replace(volume, of=owner, per_replica=UNSET))
            workloads.append(replace(workload, volumes=tuple(volumes)))
    return DeployRequest(
        app=app_of(namespace),
        workloads=tuple(workloads),
        app_volumes=tuple(owners) or UNSET,
        volume_owners=owners or UNSET,
    )


def _convert_object(key: Key, manifest: Manifest, namespace: Namespace) -> Converted:
    top, row, result = part_of(manifest), row_of(manifest), Converted()
    if row.effect is Effect.REFUSED:
        top.at("kind").refuse(row.text, key.kind, is_typo=row.is_typo)
    elif key.kind == "Ingress" and key.kind in namespace.options.without:
        top.at("kind").warn(Harmless.AS_WRITTEN, "is ignored because of --without")
    elif row.effect is Effect.WARNED:
        top.at("kind").warn(Harmless.FAILS_OPENLY, f"is ignored: {row.text}")
        if key.kind == NETWORK_POLICY:
            check_policy(top, namespace.pods)
    else:
        _check_names(key, top)
        result = _convert_kind(key, top, namespace)
    without = namespace.options.without
    left_out = {
        remark: None for remark in top.remarks.refusals if remark.without and remark.without in without
    }
    warnings = [
        *top.remarks.warnings,
        *(Remark(remark.path, "is ignored because of --without") for remark in left_out),
    ]
    result = result._replace(
        refusals=_first(remark for remark in top.remarks.refusals if remark not in left_out),
        waits=tuple(dict.fromkeys(top.remarks.waits))[:MOST_FAULTS],
        warnings=_first(warnings),
    )
    return result if result.is_ready else result._replace(workloads=(), contents={}, secrets={})


def _first(remarks: Iterable[Remark]) -> tuple[Remark, ...]:
    """Return the first of some remarks, each once, and one that tells of the rest."""
    distinct = tuple(dict.fromkeys(remarks))
    rest = (Remark("", "more messages like these are not shown"),) if distinct[MOST_FAULTS:] else ()
    return distinct[:MOST_FAULTS] + rest


def _check_names(key: Key, top: Part) -> None:
    metadata = top.at("metadata")
    if not key.name and metadata.at("generateName"):
        metadata.at("generateName").refuse("the cluster does not generate names: write  name")
    elif metadata.at("name").required() and not _NAME.match(key.name):
        metadata.at("name").refuse(
            f"{key.name[:40]!r} is not a valid name: use lowercase letters and digits, with . or - between "
            "them"
        )
    if key.namespace and not is_node_name(key.namespace):
        place = metadata.at("name" if key.kind == "Namespace" else "namespace")
        place.refuse(
            f"{key.namespace[:40]!r} is not a valid namespace: use lowercase letters and digits, with "
            "hyphens between them"
        )
    metadata.check_known(tables.METADATA)
    metadata.at("annotations", tables.TOGETHER).flag()


def _convert_kind(key: Key, top: Part, namespace: Namespace) -> Converted:
    if key.kind in WORKLOAD_KINDS:
        return _convert_pod(pod_in(key, top), namespace)
    if key.kind == "Secret":
        return Converted(secrets=_secrets(key, top))
    if key.kind == "Service":
        namespace.check(Service(key, top.at("spec")))
        read_clients(top)
    elif key.kind == "Ingress":
        check_ingress(key, top, namespace)
    elif key.kind == "ConfigMap":
        data_of(top)
    elif key.kind == "PersistentVolumeClaim":
        _check_claim(top.at("spec"))
    return Converted()


def _convert_pod(pod: Pod, namespace: Namespace) -> Converted:
    sources = Sources(namespace)
    requests = [draft.request() for draft in drafts_of(pod, sources)]
    warn_of_differences(pod)
    own = pod.workload_names
    if len(set(own)) < len(own):
        pod.spec.at("containers").refuse("two containers have the same name: rename one")
    for other in namespace.pods:
        for name in set(own).intersection(other.workload_names) if other.key != pod.key else ():
            pod.top.at("metadata", "name").refuse(
                f"{other.key} would get the same workload name, {name}: rename one of them"
            )
    return Converted(
        workloads=tuple(request for request in requests if request is not None),
        contents=sources.contents,
        uses=frozenset(sources.uses),
        claims=frozenset(sources.claims),
        is_idle=pod.is_idle,
    )


def _secrets(key: Key, top: Part) -> dict[str, bytes]:
    secrets: dict[str, bytes] = {}
    for name, value in data_of(top).items():
        entry, stored = top.at("stringData", name) or top.at("data", name), secret_name(*key[1:], name)
        if stored in secrets:
            entry.refuse("another key differs from this key only in upper and lower case: rename one of them")
        elif HIDDEN.encode() in value:
            entry.refuse(f"{HIDDEN} is a placeholder for a hidden value: replace it with the real value")
        elif len(value) > MOST_SECRET and top.at("type").text() != HELM_RELEASE:
            entry.refuse(
                f"the value has {len(value)} bytes, but the limit for a secret is {MOST_SECRET}: split the "
                "value"
            )
        elif value:
            secrets[stored] = value
    return secrets


def _check_claim(spec: Part) -> None:
    spec.at("resources", "requests", "storage").quantity()
    if spec.at("volumeMode").text() == "Block":
        spec.at("volumeMode").refuse("block volumes are not supported: write Filesystem")
    for name in ("dataSource", "dataSourceRef", "selector", "volumeName"):
        if spec.at(name):
            spec.at(name).refuse(tables.KINDS["PersistentVolume"].row.text, name, has_data=True)
