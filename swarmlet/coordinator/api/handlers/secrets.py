"""Handlers for secrets."""

from __future__ import annotations

from swarmlet.coordinator.control import (
    secrets,
)
from swarmlet.coordinator.http.call import Call, Nothing
from swarmlet.model.requests import SecretRequest
from swarmlet.model.uploads import SecretList, SecretView


async def listing(call: Call[None]) -> SecretList:
    """``GET /v1/secrets``."""
    return await secrets.listing(call.context)


async def put(call: Call[SecretRequest]) -> SecretView:
    """``PUT /v1/secrets/{name}``."""
    return await secrets.put(call.context, call.params["name"], call.body)


async def remove(call: Call[Nothing]) -> SecretView:
    """``DELETE /v1/secrets/{name}``."""
    return await secrets.remove(call.context, call.params["name"])
