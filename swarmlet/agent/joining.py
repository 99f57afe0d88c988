"""Joins a cluster, from a token to credentials on disk. Connects the join stage to this device."""

from __future__ import annotations

import asyncio
from typing import NamedTuple

from swarmlet import __version__
from swarmlet._native import ClientTls, KeyPair, Token
from swarmlet.agent import step_texts
from swarmlet.agent.connection.dialer import Dialer
from swarmlet.agent.host import datadir
from swarmlet.agent.host.device import Device
from swarmlet.agent.host.durability import contained, how_fleeting
from swarmlet.config.check import check_tls
from swarmlet.discovery.direct import candidates
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.hardware.network import require_addresses
from swarmlet.identity import store as cr
from swarmlet.identity.store import Credentials, Vault
from swarmlet.join.join import Application, join
from swarmlet.join.plan import Plan
from swarmlet.join.steps import Steps
from swarmlet.link.engine import Connection
from swarmlet.link.messages import Admitted
from swarmlet.model.ephemeral import is_ephemeral_jti
from swarmlet.tokens.claims import OFFERED, Claims, list_allowed

#: Seconds that an approved device tries while nothing answers; its token is valid for twice that time.
_APPROVED_S = 300.0
#: The refusals that have texts of their own for an ephemeral token.
_OF_GROUP = {Code.TOKEN_EXPIRED: Code.GROUP_TOKEN_EXPIRED, Code.TOKEN_USED_UP: Code.GROUP_FULL}


class JoiningDevice:
    """Connects with the token's pins and without an identity; implements ``join.World``."""

    def __init__(
        self, device: Device, dialer: Dialer, vault: Vault, claims: Claims, names: tuple[str, ...]
    ) -> None:
        self._names = names
        self._device = device
        self._dialer = dialer
        self._vault = vault
        self._claims = claims
        self.credentials: Credentials | None = None

    async def resolve(self, name: str) -> tuple[str, ...]:
        """Return the addresses of a name."""
        return await self._dialer.resolve(name)

    def dial(self, address: str, timeout_s: float, greeting_s: float) -> Connection:
        """Connect to a coordinator with the token's key; the first join ignores certificate dates (C10)."""
        tls = ClientTls(self._claims.ca_pins, None, self._claims.cluster_id.hex(), None)
        return self._dialer.dial(address, tls, timeout_s, greeting_s)

    async def key(self) -> KeyPair:
        """Return the key for the request, from the disk; create it if it is missing."""
        return await asyncio.to_thread(self._vault.joining, self._claims.jti)

    async def forget(self) -> None:
        """Remove the key of the request from disk."""
        await asyncio.to_thread(self._vault.forget_joining)

    async def save(self, key: KeyPair, admitted: Admitted) -> int:
        """Write the identity to disk, synced, before anything is reported."""
        self._device.cluster_time.learn(admitted.time_ms)
        credentials = cr.admission(
            key,
            admitted,
            self._device.clock,
            self._device.boot_id,
            self._names,
            allow_exec="exec" in self._claims.allow,
            birth=self._device.birth(self._claims.jti),
        )
        await asyncio.to_thread(self._vault.save, credentials)
        self.credentials = credentials
        return credentials.identity.not_after_ms


class Newcomer(NamedTuple):
    """A device that is about to join."""

    device: Device
    dialer: Dialer
    vault: Vault
    token: Token
    timeout_s: float | None = None
    paired: bool = False
    #: Whether the data directory was found writable a moment ago.
    is_checked: bool = False


async def become_member(newcomer: Newcomer, steps: Steps) -> Credentials:
    """Join the token's cluster; return the credentials, which are on disk then.

    Raises:
        SwarmletError: The join failed. Unless the cluster refused, the key of a sent request is kept for the
            next attempt with this token (T5); nothing else was changed on this device.
    """
    device, config = newcomer.device, newcomer.dialer.config
    claims = Claims.from_tuple(newcomer.token.claims)
    configured = () if config.cluster is None else (config.cluster,)
    names = candidates(config.discovery_port, configured, claims.endpoints)
    for name in names:
        check_tls(tls_enabled=config.tls_enabled, address=name)
    # Check this before the token is used.
    if config.bind_interface is not None:
        require_addresses(config.bind_interface)
    if not newcomer.is_checked:
        await asyncio.to_thread(datadir.check_writable, config.data_dir)
    plan = Plan(
        names=names,
        name=device.profile.node_id,
        cluster_id=claims.cluster_id.hex(),
        pins=claims.ca_pins,
        expires_s=claims.expires_s,
        data_dir=config.data_dir,
        # The token of a paired device exists only here: without it people would have to compare a code again.
        timeout_s=_APPROVED_S if newcomer.paired and newcomer.timeout_s is None else newcomer.timeout_s,
        resumes=not newcomer.paired,
    )
    # An agent in a container sees only an engine whose socket its owner has mounted.
    is_offered = config.names_engine or (device.profile.container_engine is not None and contained())
    application = Application(
        token=newcomer.token,
        name=device.profile.node_id,
        profile=device.profile,
        version=__version__,
        capabilities=(*step_texts.capabilities(device.profile), *([OFFERED] if is_offered else [])),
        boot_id=device.boot_id,
        limits=config.limits(),
    )
    joining = JoiningDevice(device, newcomer.dialer, newcomer.vault, claims, names)
    try:
        await join(plan, application, joining, device.clock, steps)
    except SwarmletError as failure:
        if is_ephemeral_jti(claims.jti) and failure.code in _OF_GROUP:
            raise error(_OF_GROUP[failure.code], **failure.fields) from None
        if failure.code == Code.TOKEN_USED_UP and how_fleeting(config.data_dir):
            step = step_texts.rejoin_after_loss(device.profile.node_id)
            raise error(failure.code, **failure.fields, instead=step) from None
        raise
    if joining.credentials is None:  # join() returns only after the identity was saved
        raise RuntimeError("a join finished without credentials")
    if is_ephemeral_jti(claims.jti):
        await asyncio.to_thread(newcomer.vault.keep_token, newcomer.token)
    engine = device.engine.report
    if "docker" not in list_allowed(claims.allow, is_offered=is_offered) and (
        engine.version or engine.closed
    ):
        steps.warn(step_texts.containers_not_allowed(joining.credentials.memory.name))
    return joining.credentials
