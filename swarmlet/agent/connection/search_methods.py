"""Searches for a cluster from this device: connects the ways of discovery to the link. Has no rules.

An agent that reaches its cluster never loads this module.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from swarmlet._native import ClientTls
from swarmlet.agent.connection.connection_test import Known
from swarmlet.agent.connection.dialer import Dialer
from swarmlet.agent.host.durability import contained
from swarmlet.agent.options import Search
from swarmlet.clock import SystemClock
from swarmlet.config.node_settings import Config
from swarmlet.discovery.broadcast import Broadcast
from swarmlet.discovery.cluster_probe import Prover
from swarmlet.discovery.direct import Resolver, candidates
from swarmlet.discovery.dns_txt import Dns
from swarmlet.discovery.finder import Finder, Given, Outcome
from swarmlet.discovery.mdns import Multicast
from swarmlet.discovery.methods import Way
from swarmlet.discovery.report import DiscoveryView, report
from swarmlet.identity.store import Memory
from swarmlet.link.engine import Connection, Link
from swarmlet.link.interfaces import bridged
from swarmlet.model.address import is_loopback, parse_address
from swarmlet.model.discovery_datagrams import PORT

#: Seconds that a member searches for a cluster that moved.
FIND_S: Final = 5.0


async def search(config: Config, expected: Known, how: Search) -> DiscoveryView:
    """Search for all clusters, or for the expected one, in every way.

    Args:
        config: Settings.
        expected: The facts about the cluster from a token or an identity; empty for any cluster.
        how: How to search.
    """
    ways = _ways(config, expected, how)
    outcome = await _search(config, expected, ways, how)
    return report(outcome, ways, seconds=how.timeout_s, bridged=contained() and bridged())


async def find(config: Config, memory: Memory) -> str | None:
    """Search for the cluster of a member that no longer reaches it, as it may have moved.

    The search tries earlier addresses, and asks the neighbours on the network for this cluster. An answer has
    to prove the cluster's key; the answering device learns only that somebody searches for it.

    Args:
        config: Settings.
        memory: The member's stored facts about its cluster.

    Returns:
        An address at which it answers, or ``None``.
    """
    settings = memory.settings
    expected = Known(settings.ca_pins, settings.cluster_id, settings.endpoints)
    ways: list[Way] = [Given([(address, "earlier") for address in memory.earlier])]
    # A cluster that was always on this machine is not searched on the network.
    if not all(
        is_loopback(parse_address(address).host) for address in (*settings.endpoints, *memory.earlier)
    ):
        ways.append(Broadcast((PORT, config.discovery_port), config.bind_interface, settings.cluster_id))
    outcome = await _search(config, expected, ways, Search(FIND_S, until_trusted=True))
    return next(
        (trial.proof.address for trial in outcome.trials if trial.proof and trial.proof.trusted), None
    )


async def _search(config: Config, expected: Known, ways: Sequence[Way], how: Search) -> Outcome:
    link = Link(lambda _event: None)
    resolver = Resolver()
    dialer = Dialer(config, link, resolver)

    def dial(address: str, pins: tuple[bytes, ...], timeout_s: float) -> Connection:
        return dialer.dial(address, ClientTls(pins, None, expected.cluster_id, None), timeout_s)

    try:
        prover = Prover(expected.pins, dial, resolver.resolve, SystemClock())
        finder = Finder(ways, expected.pins, prover)
        return await finder.search(how.timeout_s, until_trusted=how.until_trusted)
    finally:
        await link.stop()


def _ways(config: Config, expected: Known, how: Search) -> tuple[Way, ...]:
    configured = () if config.cluster is None else (config.cluster,)
    addresses = candidates(config.discovery_port, configured, expected.endpoints)
    return (
        Given(
            [(address, "settings" if address in configured else "token or identity") for address in addresses]
        ),
        Dns(how.domains),
        Multicast(config.bind_interface),
        Broadcast((PORT, config.discovery_port), config.bind_interface, expected.cluster_id),
    )
