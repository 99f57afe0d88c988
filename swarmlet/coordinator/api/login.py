"""Handlers for users who have an invitation and no token yet."""

from __future__ import annotations

from collections.abc import AsyncGenerator

from swarmlet.coordinator.control import people
from swarmlet.coordinator.control.access.roles import access_of
from swarmlet.coordinator.control.call import Call
from swarmlet.coordinator.store.commands import AddCredential
from swarmlet.errors import Code, error
from swarmlet.model.people import LoginRequest, LoginView, Proof
from swarmlet.tokens.access import digest_of, id_of


async def authority(call: Call) -> AsyncGenerator[bytes, None]:
    """``GET /v1/ca``: the certificate that verifies the port's own; empty if its owner brought one."""
    reach = call.services.reach()
    text = call.services.local_authority if reach is None else reach.certificate

    async def once() -> AsyncGenerator[bytes, None]:
        yield text.encode()

    return once()


async def login(call: Call) -> LoginView:
    """``POST /v1/login``: exchange an invitation for a token, whose secret the client makes and keeps."""
    request: LoginRequest = call.body
    services, now_ms = call.services, call.services.clock.wall_ms()
    principals = services.cluster.people
    code = digest_of(request.code)
    invitation = principals.credential(Proof.INVITATION, code, now_ms)
    # A client that missed the answer repeats the request: the token exists, and the store knows the key.
    credential = invitation or principals.credential(Proof.TOKEN, request.digest, now_ms)
    principal = None if credential is None else principals.find(credential.name)
    if credential is None or principal is None:
        raise error(Code.INVITATION_OVER)
    await services.state_writer.apply(
        AddCredential(
            at_ms=now_ms,
            actor=access_of(principal).actor,
            key=call.key,
            intent=call.intent(secret=True),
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
    return LoginView(user=people.show(call, principal), cluster=cluster, expires_ms=token.expires_ms)
