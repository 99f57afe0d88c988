"""Handlers for the receivers of notifications."""

from __future__ import annotations

from swarmlet.coordinator.http.call import Call, Nothing
from swarmlet.model.notifications import ReceiverList, ReceiverRequest, ReceiverView


async def listing(call: Call[None]) -> ReceiverList:
    """``GET /v1/receivers``."""
    from swarmlet.coordinator.control import notifications  # noqa: PLC0415 - many clusters have none

    return await notifications.listing(call.context)


async def put(call: Call[ReceiverRequest]) -> ReceiverView:
    """``PUT /v1/receivers/{name}``."""
    from swarmlet.coordinator.control import notifications  # noqa: PLC0415 - as above

    return await notifications.put(call.context, call.params["name"], call.body)


async def remove(call: Call[Nothing]) -> ReceiverList:
    """``DELETE /v1/receivers/{name}``."""
    from swarmlet.coordinator.control import notifications  # noqa: PLC0415 - as above

    return await notifications.remove(call.context, call.params["name"])


async def send_trial(call: Call[Nothing]) -> ReceiverView:
    """``POST /v1/receivers/{name}/trial``."""
    from swarmlet.coordinator.control import notifications  # noqa: PLC0415 - as above

    return await notifications.send_trial(call.context, call.params["name"])
