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

UPDATE_NODES: Final = "run  stratoswarm nodes update"
REINSTALL_AGENT: Final = (
    "install the new agent on the node, which keeps its identity:  stratoswarm cluster create-join-token"
    "  prints the command"
)
UPDATE_COORDINATOR: Final = (
    "update the coordinators first, with  stratoswarm cluster update RELEASE  or by hand, or return this"
    " program to their version (docs/operate/upgrade.md)"
)

#: The query parameter in which a client names its protocol number and its version, as ``2-0.5.0``. A
#: coordinator of 0.4.0 refuses a parameter that it does not know, and so carries out no such request.
CLIENT_PARAMETER: Final = "client"
#: The header of every response with the coordinator's protocol number.
PROTOCOL_HEADER: Final = "Swarmlet-Protocol"
#: The requests that start a cluster, update it and show the progress: each method with its paths, in which
#: ``*`` is one part. They keep their form, so that the installed command can run a newer coordinator.
_FOR_EVERY_VERSION: Final = {
    "GET": "cluster nodes coordinators coordinators/programs agents/update content/*",
    "POST": "tokens coordinators/lead coordinators/*/update agents/update agents/update/*",
    "PUT": "content/*",
}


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


def describe_outdated(version: str) -> str:
    """Return the reason for users why a node whose agent has an earlier protocol number gets no work."""
    update = f"its agent is updated from {version} to {__version__}"
    return f"the node gets no new or changed workloads until {update}"


def may_direct(protocol: int) -> bool:
    """Return whether this agent takes workloads from a coordinator with this protocol number.

    An earlier coordinator would stop the workloads that it does not expect this agent to run.
    """
    return protocol >= PROTOCOL


def is_for_every_version(method: str, path: str) -> bool:
    """Return whether a client may send a request to a coordinator with another protocol number."""
    parts = path.removeprefix("/v1/").split("/")
    patterns = (pattern.split("/") for pattern in _FOR_EVERY_VERSION.get(method, "").split())
    return any(
        len(pattern) == len(parts)
        and all(one in {"*", part} for one, part in zip(pattern, parts, strict=True))
        for pattern in patterns
    )


def mismatch_error(*, address: str, coordinator: str, peer: str, step: str) -> SwarmletError:
    """Return the error for a program that does not work with a coordinator.

    Args:
        address: The coordinator's address or name.
        coordinator: The coordinator's version.
        peer: The version of the program that shows the error.
        step: How to update the older of the two.
    """
    return error(Code.PROTOCOL_VERSION, address=address, theirs=coordinator, ours=peer, instead=step)
