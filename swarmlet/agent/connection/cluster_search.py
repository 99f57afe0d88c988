"""Searches for the cluster that a device wants to join, or of which it is a member."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from swarmlet._native import Token
from swarmlet.agent.connection.search_process import Candidate, search_apart
from swarmlet.agent.options import Ask, Search
from swarmlet.config.node_settings import Config
from swarmlet.errors import Code, error
from swarmlet.join.steps import Steps
from swarmlet.model.names import few

#: Seconds to search without a token: every answer counts, so the search uses all of this time.
_ANY_S: Final = 3.0
#: Seconds to search as a member: it knows the last address, and its workloads wait.
_AGAIN_S: Final = 1.5


def find(
    config: Config, token: Token | None, how: Search, steps: Steps, *, is_new: bool
) -> tuple[str | None, Ask | None]:
    """Search for the cluster; return its address, and for a new device without a token the cluster to ask.

    Raises:
        SwarmletError: ``SWL-212``; the token's cluster was not found. ``SWL-117``, ``SWL-123``; there is no
            token, and no cluster to ask or more than one. ``SWL-200``; nothing answers at the configured
            address.
    """
    if not is_new:
        return _find_again(config, how, steps), None
    if token is not None:
        return _find_cluster(config, token, how, steps), None
    ask = _find_any(config, how, steps)
    return ask.address, ask


def _find_again(config: Config, how: Search, steps: Steps) -> str | None:
    """Return the current address of this member's cluster; the configured address if it has not moved."""
    result = search_apart(config, None, how._replace(timeout_s=min(how.timeout_s, _AGAIN_S)))
    if not result.proven or result.known:
        return config.cluster
    steps.note(f"the cluster {result.cluster} is now at {result.proven}")
    return result.proven


def _find_cluster(config: Config, token: Token, how: Search, steps: Steps) -> str:
    """Return the address at which the token's cluster proved its key."""
    seconds = f"{how.timeout_s:g}"
    steps.note(f"looking for the token's cluster for up to {seconds} s")
    view = search_apart(config, token, how)
    if not view.proven:
        raise error(Code.CLUSTER_NOT_FOUND, seconds=seconds, detail=view.why)
    rest = (
        f"; {view.others} other address(es) could not be verified as that cluster,"
        " and were not sent the token"
    )
    steps.note(
        f"found {view.cluster} at {view.proven} via {', '.join(view.ways)}{rest if view.others else ''}"
    )
    return view.proven


def _find_any(config: Config, how: Search, steps: Steps) -> Ask:
    """Return the only cluster that can be asked without a token."""
    steps.note("no join token given; looking for a cluster where an administrator can approve this device")
    result = search_apart(config, None, how._replace(timeout_s=min(how.timeout_s, _ANY_S)))
    if not result.candidates and config.cluster:
        # The address was configured: a token would not make a cluster answer there.
        raise error(Code.UNREACHABLE, address=config.cluster, detail=result.unreached or "no response")
    if not result.candidates:
        raise error(Code.JOIN_NEEDS_TOKEN, found=result.hint)
    if len(result.candidates) > 1:
        raise error(Code.PAIRING_CHOICE, found=_choice(result.candidates))
    (candidate,) = result.candidates
    return Ask(candidate.address, bytes.fromhex(candidate.key))


def _choice(candidates: Sequence[Candidate]) -> str:
    """Return the list of clusters to choose from, as the beginning of a sentence."""
    shown = [
        f"{candidate.name or 'a cluster'} at {candidate.address} (key SHA256:{candidate.key[:16]}...)"
        for candidate in candidates
    ]
    return f"found {len(shown)} clusters on this network: {few(shown, 3)}"
