"""Lists the requests for streams of a pod, and finds the replica that each one means."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from functools import partial

from aiohttp import web

from swarmlet.coordinator.control.access.roles import Role
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.kube.call import KubeCall, KubeRoute
from swarmlet.coordinator.kube.pods import Located, locate
from swarmlet.coordinator.kube.streams import commands, logs, ports

Stream = Callable[[web.Request, Context, Located], Awaitable[web.StreamResponse]]


async def _of_replica(stream: Stream, kube: KubeCall) -> web.StreamResponse:
    container = await locate(kube, kube.request.query.get("container", ""))
    return await stream(kube.request, kube.context, container)


def _enter(subresource: str, stream: Stream) -> KubeRoute:
    handler = partial(_of_replica, stream)
    return KubeRoute("get create", "Pod", Role.OPERATOR, handler, subresource, exec=True, part=True)


ROUTES: tuple[KubeRoute, ...] = (
    KubeRoute("get", "Pod", Role.VIEWER, partial(_of_replica, logs.logs), "log", part=True),
    _enter("exec", commands.execute),
    _enter("attach", commands.attach),
    _enter("portforward", ports.forward),
)
