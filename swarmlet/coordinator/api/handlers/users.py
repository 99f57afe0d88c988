"""Handlers for people, robots and their logins."""

from __future__ import annotations

from collections.abc import AsyncGenerator

from swarmlet.coordinator.control import (
    people,
)
from swarmlet.coordinator.http.call import Call, Nothing
from swarmlet.model.people import (
    CredentialRequest,
    CredentialView,
    GrantRequest,
    LoginRequest,
    LoginView,
    MeView,
    UserList,
    UserRequest,
    UserView,
)


async def me(call: Call[None]) -> MeView:
    """``GET /v1/me``."""
    return await people.me(call.context)


async def listing(call: Call[None]) -> UserList:
    """``GET /v1/users``."""
    return await people.users(call.context)


async def add(call: Call[UserRequest]) -> UserView:
    """``POST /v1/users``."""
    return await people.add(call.context, call.body)


async def remove(call: Call[Nothing]) -> UserList:
    """``DELETE /v1/users/{name}``."""
    return await people.remove(call.context, call.params["name"])


async def grant(call: Call[GrantRequest]) -> UserView:
    """``POST /v1/users/{name}/grant``."""
    return await people.grant(call.context, call.params["name"], call.body)


async def add_credential(call: Call[CredentialRequest]) -> CredentialView:
    """``POST /v1/users/{name}/credentials``."""
    return await people.add_credential(call.context, call.params["name"], call.body)


async def revoke(call: Call[Nothing]) -> UserList:
    """``DELETE /v1/credentials/{id}``."""
    return await people.revoke(call.context, call.params["id"])


async def authority(call: Call[None]) -> AsyncGenerator[bytes, None]:
    """``GET /v1/ca``."""
    reach = call.context.services.reach()
    text = call.context.services.local_authority() if reach is None else reach.certificate

    async def once() -> AsyncGenerator[bytes, None]:
        yield text.encode()

    return once()


async def login(call: Call[LoginRequest]) -> LoginView:
    """``POST /v1/login``."""
    return await people.login(call.context, call.body)
