"""Decides how many resources a workload without stated needs counts for. Pure.

A workload without ``--memory`` may use all free memory that is lent. So it counts as one of :data:`PARTS`
only, and small programs run side by side without stated needs. The kernel limits their sum: by the cgroup
that all processes share, and by the limits of containers, which are updated whenever one starts or ends.
Where it cannot, the agent does (``workloads/usage/memory_watch.py``).
"""

from __future__ import annotations

from typing import Final

from swarmlet.model.workload import Resources, WorkloadSpec

#: The most replicas without a stated need on a node that runs nothing else.
PARTS: Final = 8


def counted(spec: WorkloadSpec, *, cpu_cores: float | None, memory_mb: float | None) -> Resources:
    """Return the resources that a replica counts as on a node that lends these; ``None`` means no limit."""
    stated = spec.resources
    cpu, memory = stated.cpu, stated.memory_mb
    if cpu is None and cpu_cores is not None:
        cpu = cpu_cores / PARTS
    if memory is None and memory_mb is not None:
        memory = int(memory_mb / PARTS)
    return Resources(cpu=cpu, memory_mb=memory)
