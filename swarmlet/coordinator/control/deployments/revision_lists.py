"""Lists the revisions of an app, each with what it changed; no value of a variable is shown."""

from __future__ import annotations

from collections.abc import Iterator

from swarmlet.coordinator.apps.definitions import is_job
from swarmlet.coordinator.apps.records import Instance, Revision, Target
from swarmlet.coordinator.apps.targets import compare
from swarmlet.coordinator.control.access.roles import name_of
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.deployments.differences import changed_fields
from swarmlet.coordinator.control.deployments.rollbacks import find_instance
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.rendering import find_definition
from swarmlet.model.deployment_view import Change
from swarmlet.model.versions import RevisionList, RevisionPart, RevisionView


async def listing(context: Context, name: str) -> RevisionList:
    """List the revisions that an app offers, the newest first."""
    cluster, instance = context.services.cluster, find_instance(context, name)
    revisions = cluster.apps.apps[instance.app_id].revisions
    views, before = list[RevisionView](), None
    for revision in revisions:
        views.append(_show(cluster, instance, revision, before))
        before = before if revision.failure and before else revision.target
    return RevisionList(items=tuple(reversed(views)))


def _show(
    cluster: ClusterState, instance: Instance, revision: Revision, before: Target | None
) -> RevisionView:
    target = revision.target
    parts = [*_list_parts(cluster, instance, before, target)]
    back = _list_parts(cluster, instance, instance.target, target)
    return RevisionView(
        revision=target.revision,
        at_ms=revision.at_ms or None,
        by=name_of(revision.actor),
        parts=tuple(parts),
        rollback=tuple(part for part in back if not part.is_job),
        is_current=target.revision == instance.target.revision,
        failure=revision.failure
        if cluster is cluster.whole or not revision.failure
        else "it was rolled back",
        failed_ms=revision.failed_ms or None,
    )


def _list_parts(
    cluster: ClusterState, instance: Instance, before: Target | None, after: Target
) -> Iterator[RevisionPart]:
    """Yield the services that differ between two targets; all of them if the first one is no longer kept."""
    for service, number in compare(before or Target(), after).items():
        old = find_definition(cluster, instance, service, before.services.get(service, 0) if before else 0)
        new = find_definition(cluster, instance, service, number)
        if (shown := new if number else old) is None:
            continue
        specs = [cluster.unseal(one.record) for one in (old, new) if one]
        is_created = service not in before.services if before else after.revision == 1
        yield RevisionPart(
            service=service,
            change=Change.CREATE if is_created else Change.UPDATE if number else Change.REMOVE,
            version=shown.record.version,
            image=shown.record.spec.image,
            changes=tuple(changed_fields(*specs)) if specs[1:] else None,
            is_job=is_job(shown),
        )
