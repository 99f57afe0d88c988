"""Searches for a cluster in a separate process, which ends before the agent starts.

So modules of the search, and data from strangers, never enter the agent's memory. Only a short result comes
back through a pipe.
"""

from __future__ import annotations

import asyncio
import os
import signal
import sys
from collections.abc import Callable
from typing import TYPE_CHECKING

import msgspec

from swarmlet._native import Token
from swarmlet.agent.options import Search
from swarmlet.config.node_settings import Config
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.names import few
from swarmlet.model.text import printable

if TYPE_CHECKING:
    from swarmlet.discovery.report import DiscoveryView


class Candidate(msgspec.Struct, frozen=True):
    """A cluster that answered: its address, its key (64 hex digits), its announced name."""

    address: str
    key: str
    name: str


class Told(msgspec.Struct, frozen=True, kw_only=True):
    """The result of the search, for the process that joins.

    Args:
        proven: The address at which the expected cluster proved its key; empty when it was not found.
        known: Whether this device knew that address already.
        cluster: The cluster's name.
        ways: The ways that found it.
        others: The number of other addresses.
        hint: A description of what was found, as the beginning of a sentence.
        why: Why the cluster was not found.
        candidates: The clusters that answered; with a configured address, those that answered there.
        unreached: Why nothing answered at the configured address.
    """

    proven: str
    known: bool
    cluster: str
    ways: tuple[str, ...]
    others: int
    hint: str
    why: str
    candidates: tuple[Candidate, ...]
    unreached: str


def search_apart(config: Config, token: Token | None, how: Search) -> Told:
    """Search in a separate process and return the result.

    Args:
        config: Settings.
        token: The token of the expected cluster; without it the cluster of the identity on disk, or any.
        how: How to search; the search ends at the first address that proves to be of the expected cluster.

    Raises:
        SwarmletError: ``SWL-799``; the search failed.
    """
    reader, writer = os.pipe()
    child = os.fork()
    if child == 0:
        os.close(reader)
        _search_and_end(writer, lambda: _search(config, token, how))
    os.close(writer)
    # The first process of a container ends only by signals that it handles.
    old_handler = signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        with os.fdopen(reader, "rb") as pipe:
            output = pipe.read()
    except KeyboardInterrupt:
        os.kill(child, signal.SIGKILL)
        raise
    finally:
        signal.signal(signal.SIGTERM, old_handler)
        os.waitpid(child, 0)
    try:
        return msgspec.msgpack.decode(output, type=Told)
    except (msgspec.MsgspecError, UnicodeDecodeError):
        raise error(
            Code.INTERNAL,
            detail=output.decode(errors="replace")[:300] or "the search process exited unexpectedly",
        ) from None


def _search_and_end(writer: int, search: Callable[[], Told]) -> None:
    """Search in the child process: write the result to a pipe, and exit."""
    code = 1
    try:
        output, code = msgspec.msgpack.encode(search()), 0
    except KeyboardInterrupt:
        output = b"interrupted"
    except SwarmletError as failure:
        output = failure.what.encode()
    except BaseException as failure:  # noqa: BLE001 - the parent reports it, and the child must exit here
        output = f"{type(failure).__name__}: {failure}".encode()
    try:
        with os.fdopen(writer, "wb") as pipe:
            pipe.write(output)
    finally:
        sys.stderr.flush()
        os._exit(code)


def _search(config: Config, token: Token | None, how: Search) -> Told:
    from swarmlet.agent.connection import connection_test, search_methods  # noqa: PLC0415 - never in the agent's own process
    from swarmlet.discovery.sightings import DIRECT  # noqa: PLC0415 - as above

    expected = connection_test.cluster_facts(config, token)
    how = how._replace(until_trusted=bool(expected.pins))
    view = asyncio.run(search_methods.search(config, expected, how))
    proven = next((sighting for sighting in view.found if sighting.trusted), None)
    return Told(
        proven=proven.tried if proven else "",
        known=proven is not None and DIRECT in proven.ways,
        cluster=_plain(proven.cluster) if proven else "",
        ways=proven.ways if proven else (),
        others=len(view.found) + len(view.unreached) - (proven is not None),
        hint=_hint(view),
        why=_why(view),
        candidates=_candidates(view, DIRECT if config.cluster else ""),
        unreached=next(
            (_plain(sighting.problem) for sighting in view.unreached if DIRECT in sighting.ways), ""
        ),
    )


def _candidates(view: DiscoveryView, way: str) -> tuple[Candidate, ...]:
    """Return each cluster once, by its nearest address; with ``way`` only those that it found."""
    by_key: dict[str, Candidate] = {}
    for sighting in view.found:
        key = sighting.key.removeprefix("SHA256:")
        if key and (not way or way in sighting.ways):
            by_key.setdefault(key, Candidate(sighting.tried, key, _plain(sighting.cluster)))
    return tuple(by_key.values())


def _hint(view: DiscoveryView) -> str:
    """Describe the clusters that were found, as the beginning of a sentence."""
    names = dict.fromkeys(
        f"{_plain(sighting.cluster) or 'a cluster'} at {sighting.address}" for sighting in view.found
    )
    if not names:
        return "no cluster was found on this network"
    return f"found {few(list(names), 3)} on this network"


def _why(view: DiscoveryView) -> str:
    if view.found:
        return f"found {len(view.found)} other cluster(s), but none has the token's key"
    if view.unreached:
        first = view.unreached[0]
        return f"tried {len(view.unreached)} address(es); {first.address}: {_plain(first.problem)}"
    return "; ".join(f"{way.way}: {_plain(way.why)}" for way in view.ways if way.why) or "no response"


def _plain(text: str) -> str:
    """Return text of strangers in a form that is safe for a terminal."""
    return printable(text[:300])
