"""The routes of the objects of Kubernetes that a deployment stores."""

from __future__ import annotations

from typing import TYPE_CHECKING

from swarmlet.client.transport import Routes, part, query_of
from swarmlet.model.deployment_view import DeploymentView
from swarmlet.model.objects import ObjectList

if TYPE_CHECKING:
    from swarmlet.model.objects import ObjectsRequest


class ObjectsRoutes(Routes):
    """One method for each route; all raise as :meth:`~swarmlet.client.transport.Transport.change`."""

    def list(self, namespace: str, *, prune: bool = False) -> ObjectList:
        """Return the objects that run nothing; with ``prune`` only those that it leaves."""
        return self._transport.get(
            ObjectList, f"/v1/namespaces/{part(namespace)}/objects", **query_of(prune=prune)
        )

    def apply(self, namespace: str, request: ObjectsRequest) -> DeploymentView:
        """Store objects, and deploy their workloads."""
        return self._transport.change(
            DeploymentView, "POST", f"/v1/namespaces/{part(namespace)}/objects", request
        )

    def remove(self, namespace: str) -> ObjectList:
        """Remove the objects of a namespace."""
        return self._transport.change(ObjectList, "DELETE", f"/v1/namespaces/{part(namespace)}/objects")
