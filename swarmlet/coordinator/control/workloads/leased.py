"""Renews the lease of a workload that runs only while its client does, and stops it when that lapses."""

from __future__ import annotations

import asyncio
import logging
from typing import Final

from swarmlet.coordinator.control import lookup
from swarmlet.coordinator.control.access.roles import Role
from swarmlet.coordinator.control.context import Context, Services
from swarmlet.coordinator.control.workloads import streams, submissions
from swarmlet.coordinator.control.workloads.status import show_workload
from swarmlet.errors import SwarmletError, invalid_request
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.views import WorkloadView

logger = logging.getLogger(__name__)

#: Seconds between two searches for lapsed leases.
_LOOK_S: Final = 5.0


async def renew(context: Context, ref: str) -> WorkloadView:
    """Begin the lease of the sender's workload anew, and return the workload."""
    row = _own(context, ref)
    context.services.client_leases.renew(row.workload_id, context.services.clock.boot())
    return show_workload(context, row)


async def worker(context: Context, ref: str, replica: int | None) -> streams.Upgrade:
    """Connect to the port of a replica without the right to exec: the sender chose what runs there."""
    return await streams.port(context, _own(context, ref).workload_id, None, replica)


def _own(context: Context, ref: str) -> WorkloadRecord:
    row = lookup.workload(context, ref)
    if not row.spec.lease_s or row.created_by != context.actor:
        detail = f"{row.spec.full_name} is not a workload that you started with lease_s"
        raise invalid_request(detail, f"stratoswarm inspect {row.spec.full_name}")
    return row


async def run(services: Services) -> None:
    """Stop the workloads whose leases lapse, until cancelled."""
    while True:
        await asyncio.sleep(_LOOK_S)
        await stop_lapsed(services)


async def stop_lapsed(services: Services) -> None:
    """Stop the workloads whose leases have lapsed; a stop that fails is tried at the next call."""
    context = Context.of_coordinator(services, Role.OPERATOR)
    for lapsed in services.client_leases.lapsed(services.cluster.listed.values(), services.clock.boot()):
        try:
            view = await submissions.stop(context, lapsed)
        except SwarmletError as failure:
            logger.warning(
                "failed to stop a workload whose client has disconnected", extra={"why": failure.what}
            )
        else:
            logger.info("stopping a workload whose client has disconnected", extra={"workload": view.name})
