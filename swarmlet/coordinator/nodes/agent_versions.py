"""Applies the rule for versions (``model/compatibility.py``) to the agents that connect. Pure."""

from __future__ import annotations

from typing import Final

from swarmlet import __version__
from swarmlet.errors import SwarmletError
from swarmlet.link.messages import Hello
from swarmlet.model.agent_facts import FACTS, Agent
from swarmlet.model.compatibility import (
    REINSTALL_AGENT,
    UPDATE_COORDINATOR,
    UPDATE_NODES,
    Program,
    Standing,
    is_supported,
    judge_agent,
    mismatch_error,
)
from swarmlet.model.spec import DAY_S
from swarmlet.model.text import printable

#: The most characters that are shown of an agent's version, and of its reason for taking no updates.
_LONGEST_VERSION: Final = 40
_LONGEST_STEP: Final = 300
_LONGEST_ZONE: Final = 64
_JOIN_COMMAND: Final = (
    "stratoswarm cluster create-join-token  prints the join command, which installs the new agent; the node"
    " keeps its identity and workloads"
)


def judge_hello(hello: Hello) -> Agent | None:
    """Return what the coordinator keeps of an agent's hello; ``None`` if it refuses the agent's version."""
    facts = FACTS.intersection(hello.facts)
    match judge_agent(Program(hello.version, hello.protocol)):
        case Standing.CURRENT:
            offset_s = max(-DAY_S, min(hello.offset_s or 0, DAY_S))
            return Agent(facts, zone=printable(hello.zone or "", _LONGEST_ZONE), offset_s=offset_s)
        case Standing.OUTDATED:
            return Agent(facts, _describe_update(hello.updates.refusal if hello.updates else ""))
        case Standing.REFUSED:
            return None


def _describe_update(refusal: str) -> str:
    """Return how to update an agent, given its reason for taking no updates; that is empty if it does."""
    if not refusal:
        return UPDATE_NODES
    return f"{printable(refusal, _LONGEST_STEP).replace('VERSION', __version__)};  {_JOIN_COMMAND}"


def refuse_agent(version: str) -> SwarmletError:
    """Return the error for an agent whose version does not work with this coordinator."""
    return mismatch_error(
        address="this address",
        coordinator=__version__,
        peer=printable(version, _LONGEST_VERSION),
        step=UPDATE_COORDINATOR if is_supported(version) else REINSTALL_AGENT,
    )
