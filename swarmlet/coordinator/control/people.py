"""Manages people and robots. No secret is sent here: the client makes it, and sends its SHA-256."""

from __future__ import annotations

from msgspec.structs import replace

from swarmlet.coordinator.control.access.roles import access_of
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.domains import domains_of
from swarmlet.coordinator.store.commands import (
    AddCredential,
    AddPrincipal,
    Grant,
    RemovePrincipal,
    ResumePrincipal,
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
    LoginRequest,
    LoginView,
    MeView,
    PrincipalRecord,
    Proof,
    UserList,
    UserRequest,
    UserView,
)
from swarmlet.model.views import DomainState
from swarmlet.tokens.access import digest_of, id_of


async def me(context: Context) -> MeView:
    """Return the sender, so that a page offers nothing that it would be refused."""
    access = context.access
    return MeView(name=access.shown, role=Granted[access.role.name], exec=access.exec, scope=access.scope)


async def users(context: Context) -> UserList:
    """List all people and robots."""
    return UserList(
        items=tuple(show(context, principal) for principal in context.services.cluster.people.everybody())
    )


async def add(context: Context, request: UserRequest) -> UserView:
    """Add a person or a robot."""
    await context.writer.apply(
        AddPrincipal(
            at_ms=context.now_ms(),
            actor=context.actor,
            key=context.key,
            name=request.name,
            kind=request.kind,
            role=request.role,
            exec=request.exec,
            scope=_scope(request.role, request.scope),
        )
    )
    return show(context, _named(context, request.name))


async def grant(context: Context, name: str, request: GrantRequest) -> UserView:
    """Set the permissions of a user."""
    principal = _named(context, name)
    name, scope = principal.name, principal.scope if request.scope is None else request.scope
    await context.writer.apply(
        Grant(
            at_ms=context.now_ms(),
            actor=context.actor,
            key=context.key,
            name=name,
            role=request.role,
            exec=request.exec,
            scope=_scope(request.role, scope),
        )
    )
    return show(context, _named(context, name))


def _scope(role: Granted, scope: str) -> str:
    """Return the label of the nodes that a user may use, if the user's role accepts one.

    Raises:
        SwarmletError: ``SWL-608``: the role is for the whole cluster.
    """
    if scope and role not in {Granted.VIEWER, Granted.OPERATOR}:
        raise invalid_request(
            f"the role {role} applies to the whole cluster, and cannot be restricted to {scope}", "--on all"
        )
    return scope


async def remove(context: Context, name: str) -> UserList:
    """Remove a user with all tokens; return the other users."""
    await context.writer.apply(
        RemovePrincipal(at_ms=context.now_ms(), actor=context.actor, key=context.key, name=name)
    )
    return await users(context)


async def resume(context: Context, name: str) -> UserView:
    """Let a user whom a restore has suspended use the cluster again, with the tokens that are listed."""
    name = _named(context, name).name
    await context.writer.apply(
        ResumePrincipal(at_ms=context.now_ms(), actor=context.actor, key=context.key, name=name)
    )
    return show(context, _named(context, name))


async def add_credential(context: Context, name: str, request: CredentialRequest) -> CredentialView:
    """Add a token, or an invitation to get one."""
    user, now_ms = _named(context, name), context.now_ms()
    name = user.name
    if user.suspended:
        raise error(Code.USER_SUSPENDED, name=name)
    reach, (dashboard, is_private) = context.services.reach(), _dashboard(context)
    invites = request.proof is Proof.INVITATION
    if invites and reach is None and not dashboard:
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
    await context.writer.apply(
        AddCredential(
            at_ms=now_ms,
            actor=context.actor,
            key=context.key,
            intent=context.intent(request),
            credential_id=record.credential_id,
            name=name,
            proof=record.proof,
            digest=record.digest,
            expires_ms=record.expires_ms,
            lasts_s=record.lasts_s,
        )
    )
    view = replace(_credential(record, now_ms), dashboard=dashboard, dashboard_is_private=is_private)
    if reach is None:
        return view
    return replace(view, endpoints=reach.endpoints, pin=reach.pin)


def _dashboard(context: Context) -> tuple[str, bool]:
    """Return the domain for sign-in links unless it fails, and whether it is a private one."""
    domains = domains_of(context.services) if context.services.cluster.dashboard else None
    if domains is None or (view := domains.dashboard()) is None or view.state is DomainState.FAILED:
        return "", False
    return view.name, domains.is_private(view.name)


async def revoke(context: Context, credential_id: str) -> UserList:
    """Refuse a token from now on, and end the requests that it has open."""
    people = context.services.cluster.people
    credentials = [
        credential
        for principal in people.everybody()
        for credential in principal.credentials
        if credential.credential_id == credential_id
    ]
    name = credentials[0].name if credentials else ""
    await context.writer.apply(
        RevokeCredential(
            at_ms=context.now_ms(),
            actor=context.actor,
            key=context.key,
            intent=context.intent(),
            credential_id=credential_id,
            name=name,
        )
    )
    return await users(context)


async def login(context: Context, request: LoginRequest) -> LoginView:
    """Exchange an invitation for a token, whose secret the client makes and keeps."""
    services, now_ms = context.services, context.services.clock.wall_ms()
    principals = services.cluster.people
    code = digest_of(request.code)
    invitation = principals.credential(Proof.INVITATION, code, now_ms)
    # A client that missed the answer repeats the request: the token exists, and the store knows the key.
    credential = invitation or principals.credential(Proof.TOKEN, request.digest, now_ms)
    principal = None if credential is None else principals.find(credential.name)
    if credential is None or principal is None:
        raise error(Code.INVITATION_OVER)
    await context.writer.apply(
        AddCredential(
            at_ms=now_ms,
            actor=access_of(principal).actor,
            key=context.key,
            intent=context.intent(request, secret=True),
            credential_id=id_of(request.digest),
            name=credential.name,
            proof=Proof.TOKEN,
            digest=request.digest,
            expires_ms=now_ms + 1000 * credential.lasts_s,
            instead_of=id_of(code),
        )
    )
    token = principals.credential(Proof.TOKEN, request.digest, now_ms)
    if token is None:
        raise error(Code.INVITATION_OVER)  # revoked in the same moment
    cluster = services.cluster.cluster.name
    return LoginView(user=show(context, principal), cluster=cluster, expires_ms=token.expires_ms)


def show(context: Context, principal: PrincipalRecord) -> UserView:
    """Return the view of a user."""
    now_ms = context.now_ms()
    used_ms = context.services.cluster.people.used_ms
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
        suspended=principal.suspended,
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


def _named(context: Context, name: str) -> PrincipalRecord:
    principal = context.services.cluster.people.find(name)
    if principal is None:
        raise error(Code.USER_NOT_FOUND, name=name)
    return principal
