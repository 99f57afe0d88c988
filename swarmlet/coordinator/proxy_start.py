"""Starts to follow the proxy of domains once the cluster has one; ``domains/`` is imported only then."""

from __future__ import annotations

import asyncio

from swarmlet.coordinator.control.context import Services
from swarmlet.coordinator.store.commands import AnyCommand
from swarmlet.coordinator.store.results import Result


async def run(services: Services) -> None:
    """Keep the proxy configured until cancelled."""
    workloads, has_proxy = services.cluster.workloads, asyncio.Event()

    def note(_command: AnyCommand, result: Result) -> None:
        if any(workloads[key].spec.proxy for key in result.workloads if key in workloads):
            has_proxy.set()

    if not any(row.spec.proxy for row in workloads.values()):
        services.on_changed(note)
        await has_proxy.wait()
    from swarmlet.coordinator.domains.proxy_loop import ProxyLoop  # noqa: PLC0415 - its job

    await ProxyLoop(services).run()
