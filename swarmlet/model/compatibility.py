"""The rule for programs of different versions (``docs/operate/upgrade.md``). Pure.

Each release has one protocol number. Programs with the same number work together. An agent with an earlier
number stays connected and keeps its workloads, but gets no new or changed ones. Any other pair is refused
with ``SWL-208``.
"""

import enum
from typing import Final, NamedTuple

from swarmlet import __version__
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model.releases import is_higher

#: Raise it, once for a release, when a program of the last release would misread what this one sends.
PROTOCOL: Final = 2
#: The earliest release from which a running cluster can be upgraded, and its number.
OLDEST_RELEASE: Final = "0.4.0"
OLDEST_PROTOCOL: Final = 1

UPDATE_COORDINATOR: Final = "update the coordinators first:  stratoswarm cluster update"


class Program(NamedTuple):
    """The version of an agent, a coordinator or a client, and its protocol number."""

    version: str
    protocol: int


THIS_PROGRAM: Final = Program(__version__, PROTOCOL)
#: A program that does not name its version.
UNNAMED_PROGRAM: Final = Program(f"{OLDEST_RELEASE} or earlier", OLDEST_PROTOCOL)


class Standing(enum.Enum):
    """What a coordinator does with an agent."""

    CURRENT = enum.auto()
    OUTDATED = enum.auto()  # it keeps its workloads, and gets no new or changed ones
    REFUSED = enum.auto()


def is_supported(version: str) -> bool:
    """Return whether a running program of this version can be upgraded without leaving its cluster."""
    return not is_higher(OLDEST_RELEASE, version)


def judge_agent(agent: Program) -> Standing:
    """Return what this coordinator does with an agent."""
    if agent.protocol == PROTOCOL:
        return Standing.CURRENT
    is_earlier = OLDEST_PROTOCOL <= agent.protocol < PROTOCOL
    return Standing.OUTDATED if is_earlier and is_supported(agent.version) else Standing.REFUSED


def mismatch_error(*, address: str, coordinator: str, peer: str, step: str) -> SwarmletError:
    """Return the error for a program that does not work with a coordinator.

    Args:
        address: The coordinator's address or name.
        coordinator: The coordinator's version.
        peer: The version of the program that shows the error.
        step: How to update the older of the two.
    """
    return error(Code.PROTOCOL_VERSION, address=address, theirs=coordinator, ours=peer, instead=step)
