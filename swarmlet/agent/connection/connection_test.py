"""Implements ``test-connection``: finds out what answers at an address, without joining, without state.

With a token or an identity the cluster's key is known, so the answer proves whether it is that cluster.
Without them the key is only reported. In both cases this sends only a TLS handshake.
"""

from __future__ import annotations

import secrets

import msgspec

from swarmlet import _native
from swarmlet.agent.connection.dialer import THROUGH_PROXY, Dialer
from swarmlet.clock import SystemClock
from swarmlet.config.node_settings import Config
from swarmlet.discovery.direct import Resolver, candidates
from swarmlet.errors import Code, SwarmletError, error, usage_error
from swarmlet.identity.store import look_at
from swarmlet.link.close_reasons import ending_of
from swarmlet.link.engine import Connection, ConnectionClosedError, Link
from swarmlet.link.events import keys_in
from swarmlet.link.messages import Challenge
from swarmlet.tokens.claims import Claims

_TIMEOUT_S = 8.0
_CLOCK = SystemClock()


class ReachView(msgspec.Struct, frozen=True):
    """The result for one address.

    ``trusted`` is true when the key is the expected one, ``None`` when no key was expected. ``key`` is
    ``SHA256:`` and 64 hex digits, as ``stratoswarm cluster status`` shows it. ``skew_s`` are the seconds by
    which this machine's clock is ahead, known only from a trusted coordinator.
    """

    address: str
    tried: str
    reached: bool
    rtt_ms: float | None = None
    key: str | None = None
    trusted: bool | None = None
    cluster: str | None = None
    seen: str | None = None
    skew_s: float | None = None
    problem: str | None = None
    code: str | None = None


class Known(msgspec.Struct, frozen=True):
    """The known facts about the expected cluster."""

    pins: tuple[bytes, ...] = ()
    cluster_id: str = ""
    endpoints: tuple[str, ...] = ()


def cluster_facts(config: Config, token: _native.Token | None) -> Known:
    """Return the facts about the cluster from a token, or else from the identity on disk."""
    if token is not None:
        claims = Claims.from_tuple(token.claims)
        return Known(claims.ca_pins, claims.cluster_id.hex(), claims.endpoints)
    try:
        credentials = look_at(config.data_dir)
    except SwarmletError:
        return Known()
    if credentials is None:
        return Known()
    settings = credentials.memory.settings
    return Known(settings.ca_pins, settings.cluster_id, settings.endpoints)


async def test_connection(config: Config, expected: Known) -> tuple[ReachView, ...]:
    """Try every address and return the results.

    Raises:
        SwarmletError: ``SWL-400`` when no address is known.
    """
    configured = () if config.cluster is None else (config.cluster,)
    names = candidates(config.discovery_port, configured) or candidates(
        config.discovery_port, expected.endpoints
    )
    if not names:
        raise usage_error("no cluster address is configured", "swarmlet test-connection --cluster HOST:PORT")
    link = Link(lambda _event: None)
    dialer = Dialer(config, link, Resolver())
    views = []
    try:
        for name in names:
            try:
                addresses = await dialer.resolve(name)
            except SwarmletError as failure:
                views.append(ReachView(name, name, reached=False, problem=failure.what, code=failure.code))
                continue
            direct = [address for address in addresses if not address.endswith(THROUGH_PROXY)]
            tried = [await _try(dialer, name, address, expected) for address in direct[:2]]
            if addresses[len(direct) :] and not any(view.reached for view in tried):
                proxied = await _try(dialer, name, addresses[-1], expected)
                tried = [proxied] if proxied.reached else [*tried, proxied]
            views += tried
    finally:
        await link.stop()
    return tuple(views)


async def _try(dialer: Dialer, name: str, address: str, expected: Known) -> ReachView:
    # Without a known pin a random one is expected: then the handshake fails by design, and reports the key.
    pins = expected.pins or (secrets.token_bytes(32),)
    tls = _native.ClientTls(pins, None, expected.cluster_id, None)
    started = _CLOCK.boot()
    try:
        connection = dialer.dial(address, tls, _TIMEOUT_S)
        await connection.opened(_TIMEOUT_S)
        rtt_ms = (_CLOCK.boot() - started) * 1000
        key = f"SHA256:{expected.pins[0].hex()}" if len(expected.pins) == 1 else None
        return await _with_challenge(
            connection, ReachView(name, address, reached=True, rtt_ms=rtt_ms, key=key)
        )
    except ConnectionClosedError as failure:
        return _refused(name, address, failure, (_CLOCK.boot() - started) * 1000, expected)
    except _native.NativeError as fault:
        return ReachView(name, address, reached=False, problem=fault.args[1], code=Code.UNREACHABLE)
    except TimeoutError:
        return ReachView(
            name, address, reached=False, problem="the connection timed out", code=Code.UNREACHABLE
        )


async def _with_challenge(connection: Connection, view: ReachView) -> ReachView:
    challenge = await connection.receive(_TIMEOUT_S)
    connection.close()
    if not isinstance(challenge, Challenge):
        return msgspec.structs.replace(view, problem="the server sent an unexpected message")
    skew_s = (_CLOCK.wall_ms() - challenge.time_ms) / 1000
    return msgspec.structs.replace(
        view,
        trusted=True,
        cluster=challenge.cluster_name,
        seen=challenge.seen,
        skew_s=skew_s,
    )


def _refused(
    name: str, address: str, failure: ConnectionClosedError, rtt_ms: float, expected: Known
) -> ReachView:
    ending = ending_of(failure.closed.reason, failure.closed.detail, name)
    problem = error(ending.code, **ending.fields).what
    if ending.code != Code.PIN_MISMATCH:
        return ReachView(name, address, reached=False, problem=problem, code=ending.code)
    key = keys_in(failure.closed.detail).get("found")
    if not expected.pins:
        return ReachView(name, address, reached=True, rtt_ms=rtt_ms, key=key)
    return ReachView(
        name,
        address,
        reached=True,
        rtt_ms=rtt_ms,
        key=key,
        trusted=False,
        problem=problem,
        code=ending.code,
    )
