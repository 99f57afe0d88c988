"""Reads and stores the objects of Kubernetes in the cluster for ``deploy``, where the cluster can do that."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Final

from swarmlet.client.api import Api
from swarmlet.client.applications import NO_OBJECTS
from swarmlet.errors import Code, SwarmletError
from swarmlet.manifests.kubernetes.names import Key, Manifest, key_of
from swarmlet.model.deployment_view import DeploymentView
from swarmlet.model.names import is_node_name
from swarmlet.model.objects import ObjectsRequest

#: Refusals that may be about the objects alone: their form or size, too many, another coordinator's version.
_NOT_STORED: Final = frozenset(
    {Code.REQUEST_REFUSED, Code.TOO_MANY_OBJECTS, Code.OTHER_COORDINATOR_AWAY, Code.COORDINATOR_OLDER}
)


class ObjectStore:
    """The stored objects of some namespaces.

    Attributes:
        manifests: Those that run nothing; with ``prune`` only the ones that it leaves.
    """

    def __init__(self, api: Api, namespaces: Iterable[str], *, prune: bool) -> None:
        self.manifests: dict[Key, Manifest] = {}
        self._api, self._can_store = api, True
        try:
            for namespace in filter(is_node_name, namespaces):
                items = api.objects.list(namespace, prune=prune).items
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
            return self._api.objects.apply(deployment.app, request)
        except SwarmletError as refusal:
            if refusal.code not in _NOT_STORED:
                raise
            reason = refusal.fields.get("detail") if refusal.code == Code.REQUEST_REFUSED else refusal.what
        view = self._deploy_workloads(request)
        warn(f"the objects of {deployment.app} are not stored ({reason}); for kubectl run  kubectl apply")
        return view

    def _deploy_workloads(self, request: ObjectsRequest) -> DeploymentView:
        deployment = request.deployment
        view = self._api.deployments.apply(deployment)
        for workload_id in () if deployment.dry_run or deployment.prune else request.stop:
            self._api.workloads.stop(workload_id)
        return view
