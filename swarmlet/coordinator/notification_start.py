"""Starts to send notifications once the cluster has a receiver; their code is imported only then."""

from __future__ import annotations

import asyncio

from swarmlet.coordinator.control.context import Services
from swarmlet.coordinator.store import receivers
from swarmlet.coordinator.store.commands import SetReceiver


async def run(services: Services) -> None:
    """Notify receivers until cancelled."""
    has_receiver = asyncio.Event()
    services.on_changed(lambda command, _: has_receiver.set() if isinstance(command, SetReceiver) else None)
    if not await services.store.read(receivers.receivers):
        await has_receiver.wait()
    from swarmlet.coordinator.control.notification_loop import NotificationLoop  # noqa: PLC0415 - its job

    await NotificationLoop(services).run()
