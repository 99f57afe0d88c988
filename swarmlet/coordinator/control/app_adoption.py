"""Gives the apps of a store from 0.4.0 their records, once no coordinator can go back to that version."""

from __future__ import annotations

import asyncio
import logging
from typing import Final

from swarmlet.coordinator.control.access.roles import Role
from swarmlet.coordinator.control.context import Context, Services
from swarmlet.coordinator.store.command import ACTOR
from swarmlet.coordinator.store.work_commands import AdoptApps
from swarmlet.errors import SwarmletError
from swarmlet.model.coordinators import OF_NODES

logger = logging.getLogger("swarmlet.coordinator.app_adoption")

_RETRY_S: Final = 10


async def run(services: Services) -> None:
    """Return once the store keeps apps. Until then the state in memory works their records out."""
    while not services.cluster.cluster.keeps_apps:
        try:
            if await _are_versions_settled(services):
                await services.state_writer.apply(AdoptApps(at_ms=services.clock.wall_ms(), actor=ACTOR))
                return
        except SwarmletError as refusal:  # another coordinator is older, or the disk is full
            logger.debug("the apps are not adopted yet", extra={"reason": refusal.what})
        await asyncio.sleep(_RETRY_S)


async def _are_versions_settled(services: Services) -> bool:
    """Return whether every coordinator answers, and none is testing a new version."""
    from swarmlet.coordinator.control.coordinator_updates import programs  # noqa: PLC0415 - once for a cluster

    now = await programs(Context.of_coordinator(services, Role.ADMIN))
    names = (member.name for member in now.group.items if member.part not in OF_NODES)
    return all(name in now.programs and not now.programs[name].updates.on_trial for name in names)
