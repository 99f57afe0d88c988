"""Handlers for people and robots. No secret is sent here: the client makes it, and sends its SHA-256."""

from __future__ import annotations

from msgspec.structs import replace

from swarmlet.coordinator.control.call import Call
from swarmlet.coordinator.store.commands import (
    AddCredential,
    AddPrincipal,
    Grant,
    RemovePrincipal,
    RevokeCredential,
)
from swarmlet.errors import Code, error, invalid_request
from swarmlet.model.people import (
    INVITED_S,
    CredentialRecord,
    CredentialRequest,
    CredentialView,
    Granted,
    GrantRequest,
    MeView,
    PrincipalRecord,
    Proof,
    UserList,
    UserRequest,
    UserView,
)
from swarmlet.tokens.access import id_of


async def me(call: Call) -> MeView:
    """``GET /v1/me``: the user of the request, so that a page offers nothing that it would be refused."""
    access = call.access
    return MeView(name=access.shown, role=Granted[access.role.name], exec=access.exec, scope=access.scope)


async def users(call: Call) -> UserList:
    """``GET /v1/users``."""
    return UserList(
        items=tuple(show(call, principal) for principal in call.services.cluster.people.everybody())
    )


async def add(call: Call) -> UserView:
    """``POST /v1/users``: add a person or a robot."""
    request: UserRequest = call.body
    await call.services.state_writer.apply(
        AddPrincipal(
            at_ms=_now_ms(call),
            actor=call.actor,
            key=call.key,
            name=request.name,
            kind=request.kind,
            role=request.role,
            exec=request.exec,
            scope=_scope(request.role, request.scope),
        )
    )
    return show(call, _named(call, request.name))


async def grant(call: Call) -> UserView:
    """``POST /v1/users/{name}/grant``: set the permissions of a user."""
    request: GrantRequest = call.body
    principal = _named(call, call.params["name"])
    name, scope = principal.name, principal.scope if request.scope is None else request.scope
    await call.services.state_writer.apply(
        Grant(
            at_ms=_now_ms(call),
            actor=call.actor,
            key=call.key,
            name=name,
            role=request.role,
            exec=request.exec,
            scope=_scope(request.role, scope),
        )
    )
    return show(call, _named(call, name))


def _scope(role: Granted, scope: str) -> str:
    """Return the label of the nodes that a user may use, if the user's role accepts one.

    Raises:
        SwarmletError: ``SWL-608``: the role is for the whole cluster.
    """
    if scope and role not in {Granted.VIEWER, Granted.OPERATOR}:
        raise invalid_request(f"the role {role} is for the whole cluster, not for {scope} alone", "--on all")
    return scope


async def remove(call: Call) -> UserList:
    """``DELETE /v1/users/{name}``: remove a user with all tokens; return the other users."""
    await call.services.state_writer.apply(
        RemovePrincipal(at_ms=_now_ms(call), actor=call.actor, key=call.key, name=call.params["name"])
    )
    return await users(call)


async def add_credential(call: Call) -> CredentialView:
    """``POST /v1/users/{name}/credentials``: add a token, or an invitation to get one."""
    request: CredentialRequest = call.body
    name, now_ms = _named(call, call.params["name"]).name, _now_ms(call)
    reach = call.services.reach()
    invites = request.proof is Proof.INVITATION
    if invites and reach is None:
        raise error(Code.API_OFF)
    record = CredentialRecord(
        id_of(request.digest),
        name,
        request.proof,
        request.digest,
        now_ms,
        now_ms + 1000 * (INVITED_S if invites else request.lasts_s),
        request.lasts_s if invites else 0,
    )
    await call.services.state_writer.apply(
        AddCredential(
            at_ms=now_ms,
            actor=call.actor,
            key=call.key,
            intent=call.intent(),
            credential_id=record.credential_id,
            name=name,
            proof=record.proof,
            digest=record.digest,
            expires_ms=record.expires_ms,
            lasts_s=record.lasts_s,
        )
    )
    view = _credential(record, now_ms)
    if reach is None:
        return view
    return replace(view, endpoints=reach.endpoints, pin=reach.pin)


async def revoke(call: Call) -> UserList:
    """``DELETE /v1/credentials/{id}``: refuse a token from now on, and end the requests that it has open."""
    people, credential_id = call.services.cluster.people, call.params["id"]
    credentials = [
        credential
        for principal in people.everybody()
        for credential in principal.credentials
        if credential.credential_id == credential_id
    ]
    name = credentials[0].name if credentials else ""
    await call.services.state_writer.apply(
        RevokeCredential(
            at_ms=_now_ms(call),
            actor=call.actor,
            key=call.key,
            intent=call.intent(),
            credential_id=credential_id,
            name=name,
        )
    )
    return await users(call)


def show(call: Call, principal: PrincipalRecord) -> UserView:
    """Return the view of a user."""
    now_ms = _now_ms(call)
    used_ms = call.services.cluster.people.used_ms
    credentials = tuple(
        replace(_credential(credential, now_ms), used_ms=used_ms.get(credential.credential_id))
        for credential in principal.credentials
    )
    return UserView(
        name=principal.name,
        kind=principal.kind,
        role=principal.role,
        exec=principal.exec,
        credentials=credentials,
        scope=principal.scope,
    )


def _credential(credential: CredentialRecord, now_ms: int) -> CredentialView:
    return CredentialView(
        credential_id=credential.credential_id,
        name=credential.name,
        proof=credential.proof,
        created_ms=credential.created_ms,
        expires_ms=credential.expires_ms,
        expired=credential.expires_ms <= now_ms,
    )


def _named(call: Call, name: str) -> PrincipalRecord:
    principal = call.services.cluster.people.find(name)
    if principal is None:
        raise error(Code.USER_NOT_FOUND, name=name)
    return principal


def _now_ms(call: Call) -> int:
    return call.services.clock.wall_ms()
