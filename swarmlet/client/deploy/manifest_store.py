"""Reads and stores the objects of Kubernetes in the cluster for ``deploy``, where the cluster can do that."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Final

from swarmlet.cli.admin.workloads.apps import NO_OBJECTS, objects_path
from swarmlet.client.transport import Transport
from swarmlet.errors import Code, SwarmletError
from swarmlet.manifests.kubernetes.names import Key, Manifest, key_of
from swarmlet.model.deployment_view import DeploymentView
from swarmlet.model.names import is_node_name
from swarmlet.model.objects import ObjectList, ObjectsRequest
from swarmlet.model.views import WorkloadView

#: Refusals that may be about the objects alone: their form or size, too many, another coordinator's version.
_NOT_STORED: Final = frozenset(
    {Code.REQUEST_REFUSED, Code.TOO_MANY_OBJECTS, Code.OTHER_COORDINATOR_AWAY, Code.COORDINATOR_OLDER}
)


class ObjectStore:
    """The stored objects of some namespaces.

    Attributes:
        manifests: Those that run nothing; with ``prune`` only the ones that it leaves.
    """

    def __init__(self, admin: Transport, namespaces: Iterable[str], *, prune: bool) -> None:
        self.manifests: dict[Key, Manifest] = {}
        self._admin, self._can_store = admin, True
        try:
            for namespace in filter(is_node_name, namespaces):
                items = admin.get(ObjectList, objects_path(namespace), prune=str(prune)).items
                self.manifests |= {key_of(item, namespace): item for item in items}
        except SwarmletError as refusal:
            if refusal.code not in NO_OBJECTS:
                raise
            self._can_store = False

    def deploy(self, request: ObjectsRequest, warn: Callable[[str], None]) -> DeploymentView:
        """Deploy workloads and store their objects; the workloads alone if the cluster cannot do both."""
        deployment = request.deployment
        if deployment.dry_run or not self._can_store:
            return self._deploy_workloads(request)
        try:
            return self._admin.change(DeploymentView, "POST", objects_path(deployment.app), request)
        except SwarmletError as refusal:
            if refusal.code not in _NOT_STORED:
                raise
            reason = refusal.fields.get("detail") if refusal.code == Code.REQUEST_REFUSED else refusal.what
        view = self._deploy_workloads(request)
        warn(f"the objects of {deployment.app} are not stored ({reason}); for kubectl run  kubectl apply")
        return view

    def _deploy_workloads(self, request: ObjectsRequest) -> DeploymentView:
        deployment = request.deployment
        view = self._admin.change(DeploymentView, "POST", "/v1/deployments", deployment)
        for workload_id in () if deployment.dry_run or deployment.prune else request.stop:
            self._admin.change(WorkloadView, "POST", f"/v1/workloads/{workload_id}/stop")
        return view
