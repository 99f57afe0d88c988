"""Reports the Services that select no pod, in problems and in the views of pods: no workload knows them."""

from __future__ import annotations

from itertools import islice
from typing import Final

from msgspec.structs import replace

from swarmlet.coordinator.control.access.roles import Role
from swarmlet.coordinator.control.context import Context, Services
from swarmlet.coordinator.kube.mirror import owners_of
from swarmlet.coordinator.kube.records import records_of
from swarmlet.coordinator.kube.views.values import mapping
from swarmlet.manifests.kubernetes.names import namespace_of
from swarmlet.manifests.kubernetes.object_reader import part_of
from swarmlet.manifests.kubernetes.service_faults import why_without_pods
from swarmlet.manifests.kubernetes.services import Service
from swarmlet.model.notes import Note
from swarmlet.model.problems import ProblemKind
from swarmlet.model.views import NetworkView, ReachView, WorkloadView

#: The most Services that a view names.
_MOST: Final = 100
#: Milliseconds in which the pods of a new Service may still be applied.
_NEW_MS: Final = 20_000


async def with_empty_services(context: Context, view: WorkloadView) -> WorkloadView:
    """Return the view of a pod with the Services of its namespace that select no pod, and so have no name."""
    namespace, records = namespace_of(view.spec.app), await records_of(context)
    services = [
        Service(key, part_of(mapping(record.manifest, "spec")))
        for key, record in records.items()
        if (key.kind, key.namespace) == ("Service", namespace)
    ]
    pods = (await owners_of(context)).labels_in(namespace) if services else {}
    network = view.network or NetworkView()
    taken = {view.spec.own_name, *(name for reach in network.reaches for name in reach.names)}
    reasons = ((_name_of(service, taken), why_without_pods(service, pods)) for service in services)
    empty = [*islice((ReachView(name, (name,), why=why) for name, why in reasons if why), _MOST)]
    return replace(view, network=replace(network, reaches=(*network.reaches, *empty))) if empty else view


def _name_of(service: Service, taken: set[str]) -> str:
    """Return the short name of a Service, or its full one if a workload has the short one."""
    return service.names[-1 if service.key.name in taken else 0]


async def notes(services: Services) -> list[Note]:
    """Return a note for each Service without pods in a namespace whose other pods may need it."""
    context, found = Context.of_coordinator(services, Role.OPERATOR), []
    records, owners = await records_of(context), await owners_of(context)
    active = {key.namespace for key, owner in owners.by_key.items() if owner.rows}
    pods = {namespace: owners.labels_in(namespace) for namespace in active}
    for key, record in records.items():
        if key.kind != "Service" or key.namespace not in active:
            continue
        service = Service(key, part_of(mapping(record.manifest, "spec")))
        is_due = service.selector and context.now_ms() - record.created_ms >= _NEW_MS
        if is_due and (why := why_without_pods(service, pods[key.namespace])):
            summary = f"the Service {key.name} in the namespace {key.namespace} has no pods behind it"
            step = "correct its selector and apply it again, or delete the Service"
            name = f"service:{key.namespace}/{key.name}"
            found.append(Note(name, summary, why, step, ProblemKind.WORK_UNREACHABLE))
    return found
