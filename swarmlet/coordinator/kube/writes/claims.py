"""Refuses to delete a claim that stands for the data of a replica, with the command that destroys it."""

from __future__ import annotations

from http import HTTPStatus

from aiohttp import web

from swarmlet.coordinator.kube import mirror
from swarmlet.coordinator.kube.call import KubeCall
from swarmlet.coordinator.kube.protocol.status import StatusError
from swarmlet.coordinator.kube.records import records_of
from swarmlet.coordinator.kube.views.claims import DESTROY
from swarmlet.coordinator.kube.views.values import dig
from swarmlet.coordinator.kube.writes import handlers


async def delete_claim(kube: KubeCall) -> web.Response:
    """``DELETE``: remove a claim that was applied."""
    key = mirror.key_for(kube.resource, kube.namespace, kube.name)
    command = dig(await mirror.find(kube.context, key), "metadata", "annotations", DESTROY)
    if command and key not in await records_of(kube.context):
        message = f"kubectl cannot delete data: once no pod uses {key.name}, delete it with  {command}"
        raise StatusError(HTTPStatus.METHOD_NOT_ALLOWED, message)
    return await handlers.delete(kube)
