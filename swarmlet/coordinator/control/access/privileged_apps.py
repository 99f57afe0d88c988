"""Lets only administrators change or enter an application that has a privileged workload. Pure.

The whole application counts, because its services share volumes and a network. The proxy of domains
is treated alike while it serves the dashboard, because it sees the tokens of administrators.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from swarmlet.coordinator.control.access.roles import Role
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.instances import list_members
from swarmlet.coordinator.store.command import ACTOR
from swarmlet.errors import Code, error, invalid_request
from swarmlet.model.oci import short_name, untagged
from swarmlet.model.proxy_workload import APP
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.steps import all_images
from swarmlet.model.workload import WorkloadSpec, host_access


def refuse_privileged(context: Context, specs: Iterable[WorkloadSpec], app: str = "") -> None:
    """Refuse to create, change or enter workloads that are privileged, or belong to one that is.

    A workload also belongs to an earlier one of its name, whose volumes it would get.

    Raises:
        SwarmletError: ``SWL-554``, or as :func:`refuse_dashboard_proxy`.
    """
    if _is_trusted(context):
        return
    cluster, apps, specs = context.services.cluster.whole, {app}, list(specs)
    refuse_dashboard_proxy(context, specs, app)
    for spec in specs:
        named = _newest(cluster, cluster.names.named(spec.name))
        if host_access(spec) or any(_is_privileged(cluster, row) for row in named):
            raise error(Code.PRIVILEGED_APP, name=spec.app or spec.name)
        apps |= {spec.app, spec.one_off.app if spec.one_off else "", *(row.spec.app for row in named)}
    for name in sorted(apps - {""}):
        if any(
            _is_privileged(cluster, row) for row in list_members(cluster, cluster.apps.find_instance(name))
        ):
            raise error(Code.PRIVILEGED_APP, name=name)


def refuse_dashboard_proxy(context: Context, specs: Iterable[WorkloadSpec], app: str = "") -> None:
    """Refuse to touch a proxy, its application or its volumes while the dashboard has a domain.

    Raises:
        SwarmletError: ``SWL-608``.
    """
    cluster = context.services.cluster.whole
    if not cluster.dashboard or _is_trusted(context):
        return
    proxies = [row.spec for row in cluster.listed.values() if row.spec.proxy]
    apps, names = {APP, *(spec.app for spec in proxies)} - {""}, {spec.name for spec in proxies}
    if app in apps or any(
        spec.proxy or spec.name in names or spec.app in apps or (spec.one_off and spec.one_off.app in apps)
        for spec in specs
    ):
        raise invalid_request(
            "only an administrator may change or access the proxy while the dashboard has a domain",
            "ask an administrator",
        )


def refuse_privileged_image(context: Context, image: str) -> None:
    """Refuse to push or remove any tag of an image that a privileged application uses.

    Raises:
        SwarmletError: ``SWL-554``.
    """
    if _is_trusted(context):
        return
    cluster, wanted = context.services.cluster.whole, untagged(short_name(image))
    users = (
        row.spec
        for row in _newest(cluster, cluster.listed)
        if any(untagged(short_name(one.image)) == wanted for one in _images(cluster, row) if one.image)
    )
    refuse_privileged(context, users)


def _is_trusted(context: Context) -> bool:
    """Return whether the sender is an administrator, or the coordinator, which pulls images by itself."""
    return (context.role is Role.ADMIN and not context.access.scope) or context.actor == ACTOR


def _newest(cluster: ClusterState, ids: Iterable[str]) -> list[WorkloadRecord]:
    """Return the newest workload of each name, also a stopped one, unless it was removed."""
    rows = sorted(map(cluster.workloads.__getitem__, ids), key=lambda row: row.created_ms)
    return [row for row in {row.spec.name: row for row in rows}.values() if not row.rollout.dropped]


def _versions(cluster: ClusterState, row: WorkloadRecord) -> Iterator[WorkloadSpec]:
    """Yield the versions of a workload that run, or may come to run without a new command."""
    yield row.spec
    for number in (row.rollout.next, row.rollout.good if row.rollout.active else None):
        if number is not None:
            yield cluster.version(row.workload_id, number).spec


def _is_privileged(cluster: ClusterState, row: WorkloadRecord) -> bool:
    return any(map(host_access, _versions(cluster, row)))


def _images(cluster: ClusterState, row: WorkloadRecord) -> Iterator[WorkloadSpec]:
    return (image for spec in _versions(cluster, row) for image in all_images(spec))
