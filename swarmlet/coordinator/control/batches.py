"""Runs a workload again that has run to its end."""

from __future__ import annotations

import secrets

from swarmlet.coordinator.control.access.permissions import permitted
from swarmlet.coordinator.control.call import Call
from swarmlet.coordinator.control.contents import refuse_missing
from swarmlet.coordinator.control.deployments.stored_specs import sealer_for
from swarmlet.coordinator.control.reads import show_workload
from swarmlet.coordinator.control.secrets import with_secrets
from swarmlet.coordinator.state.names import shown_name
from swarmlet.coordinator.store.work_commands import SubmitWorkload
from swarmlet.errors import Code, SwarmletError, error, invalid_request
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.views import WorkloadView


async def run_again(call: Call, row: WorkloadRecord) -> WorkloadView:
    """Submit an ended workload anew under its name, with today's values of its secrets.

    The earlier run keeps its id, its exit code and its output.

    Raises:
        SwarmletError: ``SWL-608`` while a workload of its name has not ended; as a submission otherwise.
    """
    services = call.services
    (allowed,) = await permitted(call, [services.cluster.whole_spec(row.workload_id)], is_repeated=True)
    spec = await with_secrets(services.store, allowed)
    services.publishing.refuse_taken([spec])
    await refuse_missing(services, [spec])
    asked = (await sealer_for(services, [spec])).asked(secrets.token_hex(8), spec)
    command = SubmitWorkload(
        at_ms=services.clock.wall_ms(),
        actor=call.actor,
        key=call.key,
        intent=f"again:{spec.name}",
        workload_id=asked.workload_id,
        spec=asked.spec,
        env=asked.env,
    )
    try:
        result = await services.state_writer.apply(command)
    except SwarmletError as refusal:
        if refusal.code != Code.NAME_TAKEN:
            raise
        name = shown_name(services.cluster, spec)
        detail = f"{name} has not ended, and two runs never go on at a time"
        raise invalid_request(detail, f"stratoswarm logs -f {name}") from None
    # A repeated request returns the workload of the first one.
    new = services.cluster.workloads.get(result.workloads[0])
    if new is None:
        raise error(Code.WORKLOAD_NOT_FOUND, name=result.workloads[0])
    return show_workload(call, new)
