"""Gives pods the domains of the Ingresses that lead to them, and warns of routes that lead nowhere. Pure."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import islice
from typing import Final

from swarmlet.manifests.domain_validation import needs_certificate
from swarmlet.manifests.kubernetes.drafts import Draft
from swarmlet.manifests.kubernetes.ingress_annotations import SERVERS_SCHEME, UPSTREAMS
from swarmlet.manifests.kubernetes.ingresses import INGRESS, Route, ingress_in
from swarmlet.manifests.kubernetes.names import Key, secret_name
from swarmlet.manifests.kubernetes.namespaces import NO_PODS, Namespace
from swarmlet.manifests.kubernetes.object_reader import Part, Topic
from swarmlet.manifests.kubernetes.objects import Pod
from swarmlet.manifests.kubernetes.services import Service, protocol_of, target_of
from swarmlet.model.network_spec import MOST_DOMAINS, Upstream
from swarmlet.model.warning_classes import Harmless

_TLS_KEYS: Final = {"certificate": "tls.crt", "key": "tls.key"}
_TOO_MANY: Final = (
    f"a pod can have at most {MOST_DOMAINS} Ingress hosts and paths: combine paths under a common prefix"
)


def set_domains(draft: Draft) -> None:
    """Set the domains of a pod at its first container."""
    pod, namespace = draft.pod, draft.sources.namespace
    labels = pod.template.at("metadata", "labels")
    if _has_too_many(namespace, pod):
        labels.refuse(_TOO_MANY)
        return
    for route, domain in _domains(namespace, pod):
        secrets = (Key("Secret", namespace.name, name) for name in namespace.routing.secrets[route.host])
        draft.sources.uses.update((route.ingress, *secrets))
        draft.add("domains", domain, labels)


def behind_ingresses(namespace: Namespace) -> set[Key]:
    """Return the pods of all Services to which an Ingress leads."""
    services = (service for service in namespace.services if service.key.name in namespace.routing.by_service)
    return {pod.key for service in services for pod in namespace.selected(service)}


def _has_too_many(namespace: Namespace, pod: Pod) -> bool:
    return any(islice(_domains(namespace, pod), MOST_DOMAINS, None))


def _domains(namespace: Namespace, pod: Pod) -> Iterator[tuple[Route, dict[str, object]]]:
    for service in namespace.services:
        routes = namespace.routing.by_service.get(service.key.name, ())
        for route in routes if routes and service.selects_all(pod) else ():
            port, certificate = _port_of(route, service), _certificate(namespace, route.host)
            if port and not _why_unreached(port, pod) and (certificate or not needs_certificate(route.host)):
                domain = {
                    **dict(zip(("name", "path", "exact"), route.place, strict=True)),
                    "port": None if pod.is_process else target_of(port, pod),
                    "from": list(route.settings.visitors),
                    "upstream": (route.settings.upstream or _upstream(namespace, service, port)).value,
                }
                yield route, domain | certificate


def _port_of(route: Route, service: Service) -> Part | None:
    """Return the entry of a Service's ``ports`` that a route names."""
    name, number = route.backend.at("port", "name").text(), route.backend.at("port", "number").whole()
    for port in (port for port in service.ports if not protocol_of(port)):
        if port.at("name").text() == name if name else port.at("port").whole() == number:
            return port
    return None


def _why_unreached(port: Part, pod: Pod) -> str:
    """Return why no domain leads through a port of a Service to a pod; empty if one does."""
    if pod.mode not in {"service", "daemon"}:
        return f"{pod.key} is not a long-running workload"
    if not 0 < (target := target_of(port, pod)) <= 65535:
        return f"{pod.key} has no port {port.at('targetPort').text()[:40]}: correct the Service's targetPort"
    own = [entry for container in pod.containers[:1] for entry in container.quiet().at("ports").items()]
    if pod.is_process and own and own[0].at("containerPort").whole() != target:
        return f"{pod.key} runs as a process, which can be reached only on its first port: use that port"
    return ""


def _upstream(namespace: Namespace, service: Service, port: Part) -> Upstream:
    scheme = namespace.objects[service.key].at("metadata", "annotations", SERVERS_SCHEME)
    return UPSTREAMS.get((scheme or port.at("appProtocol")).text().lower(), Upstream.HTTP)


def _certificate(namespace: Namespace, host: str) -> dict[str, str]:
    """Return the fields of a domain for the certificate of a host; none if an authority issues it."""
    return next(filter(None, (_pair(namespace, name) for name in namespace.routing.secrets[host])), {})


def _pair(namespace: Namespace, name: str) -> dict[str, str]:
    """Return the cluster's secrets for the certificate and the key in a Secret; none unless it has both."""
    options, data = namespace.options, namespace.data("Secret", name)
    is_unseen = options.may_lack_secrets and namespace.find("Secret", name) is None
    stored = {key: secret_name(namespace.name, name, key) for key in _TLS_KEYS.values()}
    has_both = all(
        data.get(key) or ((is_unseen or key in data) and stored[key] in options.stored_secrets)
        for key in stored
    )
    return {field: stored[key] for field, key in _TLS_KEYS.items()} if has_both else {}


# ---- remarks


def check_ingress(key: Key, top: Part, namespace: Namespace) -> None:
    """Add the remarks about an Ingress; ``--without`` leaves it out only as a whole."""
    own = top.quiet()
    ingress = ingress_in(key, own)
    for route in ingress.routes:
        _check_route(route, namespace)
    for _, name in ingress.secrets:
        if namespace.find("Secret", name.text()) is not None and not _pair(namespace, name.text()):
            name.warn(
                Harmless.FAILS_OPENLY, "is ignored: the Secret must have values for tls.crt and tls.key"
            )
    names = {route.service for route in ingress.routes}
    services = (service for service in namespace.services if service.key.name in names)
    pods = {pod.key: pod for service in services for pod in namespace.selected(service)}
    if crowded := next((pod for pod in pods.values() if _has_too_many(namespace, pod)), None):
        own.at("spec", "rules").refuse(f"{crowded.key} would have too many routes: {_TOO_MANY}")
    top.remarks.warnings += own.remarks.warnings
    top.remarks.refusals += (remark._replace(without=INGRESS) for remark in own.remarks.refusals)


def _check_route(route: Route, namespace: Namespace) -> None:
    first, *others = namespace.routing.by_place[route.place] or [route]
    address = route.host + route.place[1].rstrip("/")[:80]
    if (first.ingress, first.backend.path) != (route.ingress, route.backend.path):
        if first.is_default or not route.is_default:
            route.backend.warn(
                Harmless.ADVICE, f"is ignored: {first.ingress} also defines {address}; remove one of them"
            )
        return
    for rival in (other for other in others[:1] if other.ingress != route.ingress and not other.is_default):
        route.backend.warn(
            Harmless.AS_WRITTEN,
            f"this backend now gets the requests for {address} instead of {rival.ingress}",
        )
    reason, topic = _why_nowhere(route, namespace)
    if reason:
        route.backend.warn(Harmless.FAILS_OPENLY, f"{address} is not served: {reason}", topic)


def _why_nowhere(route: Route, namespace: Namespace) -> tuple[str, Topic]:
    """Return why a route leads to no pod; empty if it leads to one."""
    if needs_certificate(route.host) and not _certificate(namespace, route.host):
        return "a wildcard needs a certificate; create the Secret that  tls  names", Topic.OTHER
    service = next((service for service in namespace.services if service.key.name == route.service), None)
    if service is None:
        return f"the Service {route.service[:63]} does not exist yet", Topic.OTHER
    if service.type == "ExternalName" or not service.spec.at("selector") or service.replica is not None:
        what = "pods only" if service.replica is None else "all pods of a workload"
        count = "none" if service.replica is None else "one"
        return f"a domain can route to {what}, but {service.key} selects {count}", Topic.OTHER
    if (port := _port_of(route, service)) is None:
        return f"{service.key} has no such TCP port; use one of its  ports", Topic.OTHER
    reasons = [_why_unreached(port, pod) for pod in namespace.selected(service)]
    if not reasons:
        return f"{service.key} exists, but {NO_PODS}", Topic.NO_PODS_YET
    return reasons[0] if all(reasons) else "", Topic.OTHER
