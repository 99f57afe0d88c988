"""Remembers starts that failed by a fault of this node, so that the node can report them. Pure."""

from __future__ import annotations

from typing import NamedTuple

from swarmlet.errors import Code
from swarmlet.model.node_conditions import NODE_FAULTS
from swarmlet.model.workload import Kind

#: Seconds for which a fault counts, unless a start succeeds; more than the longest pause between two tries.
COUNTS_S = 600.0
#: Faults that the readings of the disk report as long as they last.
_MEASURED = (Code.DISK_FULL, Code.DISK_NOEXEC)
#: The fault of a container engine that does not answer.
NO_ENGINE = Code.ENGINE_MISSING


class _Fault(NamedTuple):
    code: str
    reason: str
    until: float


class StartFaults:
    """The last fault of processes, and that of containers."""

    def __init__(self, lasting: str = "") -> None:
        """Begin with the reason, if there is one, for which starts will fail as long as the agent runs."""
        self._lasting = lasting
        self._faults: dict[bool, _Fault] = {}

    def failed(self, kind: Kind, code: str, reason: str, now: float) -> None:
        """Record that a start failed at ``now`` (seconds), if the error's ``code`` lies with this node."""
        if code in NODE_FAULTS and code not in _MEASURED:
            self._faults[kind.needs_engine] = _Fault(code, reason, now + COUNTS_S)

    def started(self, kind: Kind) -> None:
        """Record that a start succeeded."""
        self._faults.pop(kind.needs_engine, None)

    def engine_answers(self) -> None:
        """Forget that no container engine answered."""
        self._faults = {key: fault for key, fault in self._faults.items() if fault.code != NO_ENGINE}

    def current(self, now: float) -> str:
        """Return the reason of a fault that counts at ``now``; empty when there is none."""
        return self._lasting or next(
            (fault.reason for fault in self._faults.values() if now < fault.until), ""
        )
