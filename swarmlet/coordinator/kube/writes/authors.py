"""Records who has written the values of an object, and guards them against what it names. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from collections.abc import Set as AbstractSet
from typing import Final

from msgspec.structs import replace

from swarmlet.coordinator.control.access.roles import Access
from swarmlet.coordinator.kube.records import Record, RecordState, state_of
from swarmlet.coordinator.kube.writes import kept_values
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.errors import Code, error
from swarmlet.manifests.kubernetes.names import Key
from swarmlet.manifests.kubernetes.objects import WORKLOAD_KINDS
from swarmlet.model.steps import all_env
from swarmlet.model.workload import WorkloadSpec, pushed_images

#: Most authors that a record lists.
_MOST: Final = 8


def known_values(record: Record | None, access: Access) -> set[str]:
    """Return the values of a record's variables if somebody has written all of them."""
    return kept_values.values_in(record.manifest) if record and access.actor in record.authors else set()


def with_authors(record: Record, earlier: Record | None, access: Access, sent: AbstractSet[str]) -> Record:
    """Return the record of a workload with those who know all its values; the sender has ``sent`` some."""
    values = kept_values.values_in(record.manifest)
    authors = earlier.authors if earlier and values <= kept_values.values_in(earlier.manifest) else ()
    is_new = access.actor not in authors and not kept_values.may_read(access)
    if is_new and values and values <= sent | known_values(earlier, access):
        authors = (*authors, access.actor)[-_MOST:]
    return replace(record, authors=authors)


def check_image(
    cluster: ClusterState,
    stored: Mapping[Key, Record],
    spec: WorkloadSpec,
    access: Access,
    sent: AbstractSet[str],
) -> None:
    """Refuse the next version of a workload if it keeps unknown values, and an image was pushed anew.

    Raises:
        SwarmletError: ``SWL-719``.
    """
    rows = (cluster.workloads[item] for item in cluster.names.named(spec.name))
    for row in (row for row in rows if not row.stopping and pushed_images(row.spec) != pushed_images(spec)):
        record = next((item for item in stored.values() if item.fingerprints.get(row.workload_id)), None)
        values = {*all_env(cluster.whole_spec(row.workload_id)).values()} & {*all_env(spec).values()}
        if record is not None and state_of(record, cluster) is RecordState.CURRENT:
            values &= kept_values.values_in(record.manifest) - known_values(record, access)
        if values - sent - {""}:
            raise error(
                Code.KEEPS_SEALED_VALUES,
                name=spec.own_name,
                part="its image, which was pushed again,",
                user=access.shown,
            )


def configs_in(records: Mapping[Key, Record | None], namespace: str) -> kept_values.Configs:
    """Return the ConfigMaps of a namespace."""
    keys = (key for key in records if key[:2] == ("ConfigMap", namespace))
    return {key.name: record.manifest for key in keys if (record := records[key])}


def check_configs(
    cluster: ClusterState, stored: Mapping[Key, Record], staged: Mapping[Key, Record | None], access: Access
) -> None:
    """Refuse ConfigMaps that change what a workload runs whose values the sender does not know.

    Raises:
        SwarmletError: ``SWL-719``.
    """
    changed = {key.namespace for key, record in staged.items() if record and key.kind == "ConfigMap"}
    after = {**stored, **staged}
    for namespace in () if kept_values.may_read(access) else changed:
        configs = configs_in(stored, namespace), configs_in(after, namespace)
        for key in (key for key in stored if key.namespace == namespace and key.kind in WORKLOAD_KINDS):
            record = after[key]
            if record is None or not kept_values.values_in(record.manifest) - known_values(record, access):
                continue
            part = kept_values.changed_program(record.manifest, record.manifest, *configs)
            if part and state_of(stored[key], cluster) is RecordState.CURRENT:
                raise kept_values.refusal(access, key, part)
