"""Finds the Ingresses that are served to anyone, although today they would be refused."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping

from swarmlet.coordinator.control.access.roles import Role
from swarmlet.coordinator.control.context import Context, Services
from swarmlet.coordinator.kube.records import Record, records_of
from swarmlet.manifests.kubernetes.ingresses import ingress_in
from swarmlet.manifests.kubernetes.names import Key
from swarmlet.manifests.kubernetes.object_reader import part_of
from swarmlet.model.names import few
from swarmlet.model.notes import Note


async def find_notes(services: Services) -> list[Note]:
    """Return a note for each such Ingress whose pods were deployed before ``guarded``."""
    specs = [row.spec for row in services.cluster.listed.values() if not row.stopping]
    pods = (spec for spec in specs if spec.pod and not spec.guarded)
    names = {domain.name for spec in pods for domain in spec.domains or () if not domain.visitors}
    if not (names and any(spec.proxy for spec in specs)):
        return []
    return [*list_open_ingresses(await records_of(Context.of_coordinator(services, Role.OPERATOR)), names)]


def list_open_ingresses(records: Mapping[Key, Record], open_names: Collection[str]) -> Iterator[Note]:
    """Yield a note for each stored Ingress that has a refusal, and a host among ``open_names``."""
    for key in (key for key in records if key.kind == "Ingress"):
        top = part_of(records[key].manifest)
        ingress_in(key, top)
        hosts = {rule.at("host").text().lower() for rule in top.quiet().at("spec", "rules").items()}
        if top.remarks.refusals and (served := sorted(hosts.intersection(open_names))):
            summary = f"{key} admits clients from the internet at {few(served, 5)}"
            detail = str(top.remarks.refusals[0])
            yield Note(
                f"unguarded:{key.namespace}/{key}", summary, detail, "correct the Ingress, and apply it"
            )
