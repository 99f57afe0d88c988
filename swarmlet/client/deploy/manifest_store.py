"""Deploys manifests of Kubernetes, and stores their objects where the cluster can do that."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from swarmlet.client.api import Api
from swarmlet.client.reporter import Reporter
from swarmlet.errors import Code, SwarmletError
from swarmlet.manifests.kubernetes.deployments import Manifests
from swarmlet.model.deployment_view import Change, DeploymentView
from swarmlet.model.names import few
from swarmlet.model.objects import ObjectsRequest
from swarmlet.model.requests import DeployRequest
from swarmlet.model.warning_classes import Harmless

#: Refusals that may be about the objects alone: their form or size, too many, another coordinator's version.
_NOT_STORED: Final = frozenset(
    {Code.REQUEST_REFUSED, Code.TOO_MANY_OBJECTS, Code.OTHER_COORDINATOR_AWAY, Code.COORDINATOR_OLDER}
)


class ObjectStore:
    """Deploys manifests; a coordinator that ``can_store`` objects gets those too."""

    def __init__(self, api: Api, manifests: Manifests, reporter: Reporter, *, can_store: bool) -> None:
        self._api, self._manifests, self._reporter, self._can_store = api, manifests, reporter, can_store

    def send(self, requests: Sequence[DeployRequest], *, dry_run: bool) -> list[DeploymentView]:
        """Deploy the prepared requests and store the objects; return the changes of each request."""
        manifests = self._manifests
        if others := sorted(map(str, manifests.stored_uses)):
            self._reporter.say(
                f"the deployment uses objects that are already in the cluster: {few(others, 5)}; --prune "
                "removes objects from earlier files"
            )
        for namespace in () if dry_run else sorted(manifests.namespaces - {item.app for item in requests}):
            self._deploy(manifests.whole(DeployRequest(app=namespace, workloads=())))
        return [self._send(manifests.whole(request)) for request in requests]

    def _send(self, request: ObjectsRequest) -> DeploymentView:
        """Deploy a namespace; its workloads that come from other files are only named."""
        view = self._deploy(request)
        for key in self._manifests.idle(view.app):
            self._reporter.say(f"{key} has no replicas or is suspended: none of its pods run")
        items, others = [], []
        for item in view.items:
            if item.change is not Change.GONE:
                items.append(item)
            elif item.workload_id in request.stop:
                items.append(replace(item, change=Change.REMOVE, detail=""))
            else:
                others.append(item.name)
        if others:
            self._reporter.say(
                f"{view.app} also contains {few(others, 5)}; to stop workloads that are not in these files, "
                "add --prune"
            )
        return replace(view, items=tuple(items))

    def _deploy(self, request: ObjectsRequest) -> DeploymentView:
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
        self._reporter.warn(
            Harmless.DETAIL.note(
                f"the Kubernetes objects of {deployment.app} were not stored ({reason}); to make them visible"
                " to kubectl, run  kubectl apply"
            )
        )
        return view

    def _deploy_workloads(self, request: ObjectsRequest) -> DeploymentView:
        deployment = request.deployment
        view = self._api.deployments.apply(deployment)
        for workload_id in () if deployment.dry_run or deployment.prune else request.stop:
            self._api.workloads.stop(workload_id)
        return view
