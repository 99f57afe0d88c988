"""Converts the records of a namespace, and finds the workloads that a change can affect. Pure."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Mapping
from typing import Final

import msgspec
from msgspec.structs import replace

from swarmlet.coordinator.kube.protocol.status import Object
from swarmlet.coordinator.kube.records import Record
from swarmlet.manifests.budget import TooLargeError
from swarmlet.manifests.kubernetes.convert import Converted, Options, convert_all, too_large
from swarmlet.manifests.kubernetes.ingress_domains import behind_ingresses
from swarmlet.manifests.kubernetes.names import Key
from swarmlet.manifests.kubernetes.namespaces import Namespace
from swarmlet.manifests.kubernetes.objects import WORKLOAD_KINDS
from swarmlet.manifests.kubernetes.tables import TOGETHER
from swarmlet.model.digest import sha256_hex

#: The kinds that ``kubectl scale`` changes.
SCALED: Final = frozenset({"Deployment", "StatefulSet", "ReplicaSet", "ReplicationController"})
_CLAIM: Final = re.compile(r'"claimname":"[^"]*"')


def converted(records: Mapping[Key, Record], keys: Collection[Key], options: Options) -> dict[Key, Converted]:
    """Return the results for ``keys`` among ``records``, each with the options that ``deploy`` had for it."""
    manifests, results = _manifests(records), dict[Key, Converted]()
    options = _with_own(options, records)
    for without in {records[key].without for key in keys}:
        alike = [key for key in keys if records[key].without == without]
        try:
            results |= convert_all(manifests, options._replace(without=without), alike)
        except TooLargeError as excess:
            return dict.fromkeys(keys, too_large(excess))
    return results


def _with_own(options: Options, records: Mapping[Key, Record]) -> Options:
    return options._replace(own_without={key: record.without for key, record in records.items()})


def _manifests(records: Mapping[Key, Record]) -> dict[Key, Object]:
    """Return the manifests of records; ``--together`` and ``--spread`` become the annotation for that."""
    manifests = {}
    for key, record in records.items():
        manifests[key] = manifest = record.manifest
        if record.together is not None:
            annotations = {TOGETHER: record.together} | manifest["metadata"].get("annotations", {})
            manifests[key] = manifest | {"metadata": manifest["metadata"] | {"annotations": annotations}}
    return manifests


def is_together(key: Key, records: Mapping[Key, Record]) -> bool:
    """Return whether the records of a namespace ask that the pods of one of them run together."""
    namespace = Namespace(key.namespace, _manifests(records), Options())
    return any(namespace.is_together(pod) for pod in namespace.pods if pod.key == key)


def digest_of(key: Key, result: Converted) -> str:
    """Return a digest of an object's requests, without a number of replicas that scaling sets."""
    requests = [
        replace(request, replicas=1) if key.kind in SCALED else request for request in result.workloads
    ]
    is_suspended = result.is_idle and key.kind not in SCALED
    return sha256_hex(msgspec.json.encode((requests, is_suspended), order="sorted"))[:32]


def affected(
    changed: Collection[Key], before: Mapping[Key, Record], after: Mapping[Key, Record], options: Options
) -> set[Key]:
    """Return the objects of ``after`` that run something, and whose requests may differ from those before.

    These are the pods that changed, name a changed object, are selected by a changed Service, or begin or
    cease to run together. A Service changes with the pods that it selects, a ConfigMap with the Services that
    it names. Pods without service addresses get them with any change, since others need those from then on.
    A changed Ingress or certificate affects the pods of all Ingresses, which may share hosts. All objects
    are of one namespace.
    """
    namespace = next(iter(changed)).namespace
    old, new = (
        Namespace(namespace, _manifests(records), _with_own(options, records)) for records in (before, after)
    )
    pods = [pod for pod in (*old.pods, *new.pods) if pod.key in changed]
    services = [
        service
        for service in (*old.services, *new.services)
        if service.key in changed or any(map(service.selects, pods))
    ]
    hosts = {service.key.name for service in services}
    names = hosts | {key.name for key in changed if key.kind not in WORKLOAD_KINDS}
    names |= {key.name for key in after if hosts and key.kind == "ConfigMap" and _has(after[key], hosts)}
    variables = {name.lower() for service in services for name in service.variables}
    was_together = {pod.key: old.is_together(pod) for pod in old.pods}
    claims = {claim for pod in pods if pod.key in before for claim in _claims(before[pod.key])}
    routed = {key for side in (old, new) if _changes_routes(changed, side) for key in behind_ingresses(side)}
    return {
        pod.key
        for pod in new.pods
        if pod.key in changed
        or pod.key in routed
        or _has(after[pod.key], names | claims | variables)
        or any(service.selects(pod) or service.type == "ExternalName" for service in services)
        or was_together.get(pod.key) != new.is_together(pod)
        or new.lacks_services(pod)
    }


def services_of(key: Key, records: Mapping[Key, Record]) -> list[Key]:
    """Return the Services that select the pods of an object or have its name; none for a task."""
    namespace = Namespace(key.namespace, _manifests(records), Options())
    pods = [pod for pod in namespace.pods if pod.key == key and pod.mode in {"service", "daemon"}]
    return [
        service.key
        for service in namespace.services
        if any(service.selects(pod) or service.key.name == key.name for pod in pods)
    ]


def _changes_routes(changed: Collection[Key], namespace: Namespace) -> bool:
    secrets = {name for names in namespace.routing.secrets.values() for name in names}
    return any(key.kind == "Ingress" or (key.kind == "Secret" and key.name in secrets) for key in changed)


def with_partners(keys: Iterable[Key], records: Mapping[Key, Record]) -> set[Key]:
    """Return some objects with all that share claims with them, also by way of others."""
    chosen = set(keys)
    if not any(_claims(records[key]) for key in chosen):
        return chosen
    claims = {key: _claims(record) for key, record in records.items() if key.kind in WORKLOAD_KINDS}
    while True:
        shared = {claim for key in chosen for claim in claims.get(key, ())}
        partners = {key for key, own in claims.items() if own & shared}
        if partners <= chosen:
            return chosen
        chosen |= partners


def _text(record: Record) -> str:
    return msgspec.json.encode((record.manifest.get("spec"), record.manifest.get("data"))).decode().lower()


def _has(record: Record, words: Collection[str]) -> bool:
    text = _text(record) if words else ""
    return any(word in text for word in words)


def _claims(record: Record) -> set[str]:
    return set(_CLAIM.findall(_text(record)))
