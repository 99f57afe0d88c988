"""Which failed starts a node reports as its own fault, and for how long."""

from __future__ import annotations

from swarmlet.model.workload import Kind
from swarmlet.workloads.start_faults import COUNTS_S, StartFaults


def test_a_fault_of_the_node_counts_until_its_kind_of_work_starts_or_time_has_passed() -> None:
    faults = StartFaults()
    faults.failed(Kind.PROCESS, "SWL-501", "SWL-501: no such command", 0)
    assert not faults.current(0)
    faults.failed(Kind.CONTAINER, "SWL-503", "SWL-503: no engine", 0)
    faults.started(Kind.PROCESS)
    assert (faults.current(1), faults.current(COUNTS_S)) == ("SWL-503: no engine", "")
    faults.started(Kind.CONTAINER)
    assert not faults.current(1)
