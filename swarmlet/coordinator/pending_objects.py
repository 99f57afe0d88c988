"""Deploys objects of Kubernetes that wait, and removes those of an app that is stopped.

Waiting ones are tried when this coordinator takes the lead, and when a secret is set. ``kube/`` is imported
only if there are such objects.
"""

from __future__ import annotations

import asyncio
import logging

import msgspec

from swarmlet.coordinator.control.access.roles import Role
from swarmlet.coordinator.control.context import Context, Services
from swarmlet.coordinator.store import objects
from swarmlet.coordinator.store.commands import AnyCommand
from swarmlet.coordinator.store.results import Result
from swarmlet.coordinator.store.work_commands import SetSecret

logger = logging.getLogger("swarmlet.coordinator.api.pending_objects")


class _Waits(msgspec.Struct):
    """The one field of a ``kube.records.Record`` that is read here."""

    waits: tuple[str, ...] = ()


async def run(services: Services) -> None:
    """Deploy the objects that no longer have to wait, until cancelled."""
    is_due = asyncio.Event()

    def note(command: AnyCommand, _result: Result) -> None:
        if isinstance(command, SetSecret):
            is_due.set()

    services.on_changed(note)
    while True:
        try:
            await _resume(services)
        except Exception:  # no object may end the coordinator; the next change in its namespace tries again
            logger.exception("failed to deploy pending Kubernetes objects")
        await is_due.wait()
        is_due.clear()


async def _resume(services: Services) -> None:
    namespaces = set()
    for item in await services.store.read(objects.objects):
        value = services.keys.unseal(item.value or b"", "object", item.kind, item.namespace, item.name)
        if msgspec.json.decode(value, type=_Waits).waits:
            namespaces.add(item.namespace)
    if namespaces:
        from swarmlet.coordinator.kube.writes import delayed_start  # noqa: PLC0415 - most clusters never need it

        await (
            services.transfers.await_nodes()
        )  # one that has not said what it can run would refuse a workload
        await delayed_start.resume(Context.of_coordinator(services, Role.ADMIN), namespaces)


async def remove_of_app(context: Context, app: str) -> None:
    """Remove the objects that could start workloads of a stopped app again; a restricted user has none."""
    has_objects = not context.access.scope and await context.reader.read(objects.has_any, app)
    if app and has_objects:
        from swarmlet.coordinator.kube import deploys  # noqa: PLC0415 - most clusters never need it

        await deploys.prune(context, app)
