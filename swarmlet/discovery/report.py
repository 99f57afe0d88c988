"""Reports the result of a search to people and programs. Pure.

``swarmlet discover -o json`` prints ``DiscoveryView``: fields may be added, never renamed or removed.
Announced names and keys are shown where nothing better is known, and are not confirmed.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

import msgspec

from swarmlet.discovery.cluster_probe import Proof
from swarmlet.discovery.finder import Outcome, Trial
from swarmlet.discovery.methods import Way
from swarmlet.discovery.sightings import BROADCAST, MDNS
from swarmlet.model.responses import View

ANSWERED, SILENT, IDLE, FAILED = "answered", "silent", "idle", "failed"
#: Ways that a container's own network limits to that network.
_LOCAL = (MDNS, BROADCAST)
_BRIDGED = (
    "this container is on a bridge network and cannot search the host's network: start it with --network host"
)


class FoundView(msgspec.Struct, frozen=True, kw_only=True):
    """One address at which a cluster answered.

    Args:
        cluster: The name of the cluster: its own statement when ``trusted`` is true, else as announced.
        cluster_id: Likewise.
        address: ``host:port``.
        tried: The tried address as ``ip:port``.
        ways: The ways that found the address.
        ms: Milliseconds from the first packet to the end of the handshake.
        key: SHA-256 of the public key: ``SHA256:`` and 64 hex digits, as tokens pin it.
        trusted: Whether the key is that of the token or identity; ``None`` when there is neither.
        problem: The problem with the cluster; empty when there is none.
    """

    cluster: str
    cluster_id: str
    address: str
    tried: str
    ways: tuple[str, ...]
    ms: float | None
    key: str
    trusted: bool | None
    problem: str = ""


class UnreachedView(msgspec.Struct, frozen=True, kw_only=True):
    """One address that was announced or given, at which no cluster answered, with the reason."""

    address: str
    ways: tuple[str, ...]
    problem: str


class WayView(msgspec.Struct, frozen=True, kw_only=True):
    """The result of one way of discovery.

    Args:
        way: The name of the way.
        state: ``answered``, ``silent`` (nothing found), ``idle`` (nothing to search), ``failed`` (could not
            search).
        addresses: The number of addresses that it reported.
        why: The reason why it was silent, idle or failed.
        ignored: The number of useless messages, by reason.
    """

    way: str
    state: str
    addresses: int
    why: str = ""
    ignored: dict[str, int] = {}


class DiscoveryView(View, frozen=True, kw_only=True):
    """A search: clusters that answered, trusted and nearest first; the other addresses; the ways."""

    found: tuple[FoundView, ...]
    unreached: tuple[UnreachedView, ...]
    ways: tuple[WayView, ...]
    seconds: float

    @property
    def usable(self) -> tuple[FoundView, ...]:
        """The clusters that may be the wanted one."""
        return tuple(cluster for cluster in self.found if cluster.trusted is not False)


def report(outcome: Outcome, ways: Sequence[Way], *, seconds: float, bridged: bool) -> DiscoveryView:
    """Return the result of a search.

    Args:
        outcome: The results of the search.
        ways: The ways that it used.
        seconds: The time limit of the search.
        bridged: Whether this is a container with its own network.
    """
    clusters = [
        _found(trial, trial.proof) for trial in outcome.trials if trial.proof and _answered(trial.proof)
    ]
    clusters.sort(
        key=lambda cluster: (cluster.trusted is not True, cluster.trusted is False, cluster.ms or 0.0)
    )
    unreached = [
        _unreached(trial) for trial in outcome.trials if not (trial.proof and _answered(trial.proof))
    ]
    return DiscoveryView(
        found=tuple(clusters),
        unreached=tuple(unreached),
        ways=tuple(_way(way, outcome, seconds, bridged=bridged) for way in ways),
        seconds=seconds,
    )


def _answered(proof: Proof) -> bool:
    return proof.trusted is not None or bool(proof.key)


def _found(trial: Trial, proof: Proof) -> FoundView:
    sightings = trial.sightings
    keys = {sighting.key for sighting in sightings if sighting.key}
    problem = proof.problem
    if not problem and keys and proof.key and proof.key not in keys:
        problem = "the server's key differs from the announced key"
    return FoundView(
        cluster=proof.cluster_name or _first(sighting.cluster_name for sighting in sightings),
        cluster_id=proof.cluster_id or _first(sighting.cluster_id for sighting in sightings),
        address=proof.address,
        tried=proof.tried,
        ways=tuple(sighting.way for sighting in sightings),
        ms=None if proof.ms is None else round(proof.ms, 1),
        key=f"SHA256:{proof.key}" if proof.key else "",
        trusted=proof.trusted,
        problem=problem,
    )


def _unreached(trial: Trial) -> UnreachedView:
    problem = "the search ended before this address was tried" if trial.proof is None else trial.proof.problem
    address = trial.sightings[0].address
    return UnreachedView(
        address=address, ways=tuple(sighting.way for sighting in trial.sightings), problem=problem
    )


def _way(way: Way, outcome: Outcome, seconds: float, *, bridged: bool) -> WayView:
    count = sum(any(sighting.way == way.name for sighting in trial.sightings) for trial in outcome.trials)
    ignored = dict(way.ignored)
    if outcome.too_many[way.name]:
        ignored["too many addresses"] = outcome.too_many[way.name]
    state, why = ANSWERED, ""
    if not count:
        state = IDLE if way.idle else FAILED if way.trouble else SILENT
        why = way.trouble or f"no response within {seconds:g} s"
        if bridged and way.name in _LOCAL:
            why = f"{why}; {_BRIDGED}"
    return WayView(way=way.name, state=state, addresses=count, why=why, ignored=ignored)


def _first(texts: Iterable[str]) -> str:
    return next(filter(None, texts), "")
