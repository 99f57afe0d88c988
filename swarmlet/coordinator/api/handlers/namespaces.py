"""Handlers for the objects of Kubernetes that ``deploy`` stores; ``kube/`` is imported once there are any."""

from __future__ import annotations

from typing import Any

from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.http.call import Call, Nothing
from swarmlet.coordinator.store import objects
from swarmlet.model.deployment_view import DeploymentView
from swarmlet.model.objects import ObjectList, ObjectsRequest


async def stored(call: Call[Any]) -> ObjectList:
    """``GET /v1/namespaces/{name}/objects``: the objects that pods can use; with ``prune`` what it leaves."""
    return await usable(call.context, call.params["name"], prune=call.query.flag("prune"))


async def usable(context: Context, namespace: str, *, prune: bool = False) -> ObjectList:
    """Return the objects of a namespace that pods can use."""
    if not await context.reader.read(objects.has_any, namespace):
        return ObjectList()
    from swarmlet.coordinator.kube import deploys  # noqa: PLC0415 - most clusters never need it

    return await deploys.usable(context, namespace, prune=prune)


async def deploy(call: Call[ObjectsRequest]) -> DeploymentView:
    """``POST /v1/namespaces/{name}/objects``: store objects and deploy their workloads, all or none."""
    from swarmlet.coordinator.kube import deploys  # noqa: PLC0415 - as above

    return await deploys.deploy(call.context, call.params["name"], call.body)


async def prune(call: Call[Nothing]) -> ObjectList:
    """``DELETE /v1/namespaces/{name}/objects``: remove what ``--prune`` would; return what pods can use."""
    if await call.context.reader.read(objects.has_any, call.params["name"]):
        from swarmlet.coordinator.kube import deploys  # noqa: PLC0415 - as above

        await deploys.prune(call.context, call.params["name"])
    return await stored(call)
