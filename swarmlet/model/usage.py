"""The resources that replicas use now, as nodes report them on request. Values only."""

from __future__ import annotations

import msgspec

from swarmlet.model.responses import View


class Used(msgspec.Struct, frozen=True):
    """The usage of one replica: seconds of processor time since it began, and current megabytes of memory."""

    assignment_id: str
    cpu_s: float
    memory_mb: float
    processes: int


class NodeUsage(msgspec.Struct, frozen=True):
    """The usage of a node's replicas at ``at_s``, in seconds of its boot clock."""

    at_s: float
    replicas: tuple[Used, ...] = ()


class ReplicaUsage(msgspec.Struct, frozen=True, kw_only=True):
    """The usage of one replica. Two measurements give its share of the processor."""

    workload: str
    replica: int
    node: str
    assignment_id: str
    at_s: float
    cpu_s: float
    memory_mb: float
    memory_limit_mb: float | None = None
    processes: int


class UsageList(View, frozen=True, kw_only=True):
    """The usage of all replicas, or of one workload's. ``silent`` has the nodes without a report, and why."""

    items: tuple[ReplicaUsage, ...]
    silent: dict[str, str] = msgspec.field(default_factory=dict)


_Values = tuple[float | None, ...]


class HistoryView(View, frozen=True, kw_only=True):
    """Values at equal intervals, oldest first; ``None`` for unknown values.

    The first value was measured at ``from_ms``, and each other ``step_ms`` after the one before. ``network``
    is in bytes a second, both ways. The coordinator has no values from before ``begun_ms``.
    """

    node_uid: str
    begun_ms: int
    from_ms: int
    step_ms: int
    cpu_permille: _Values
    memory_permille: _Values
    temperature_c: _Values
    disk_free: _Values
    network: _Values


class WorkloadHistoryView(View, frozen=True, kw_only=True):
    """The usage of all replicas of a service at equal intervals, oldest first; ``None`` for unknown values.

    The first value is of ``from_ms``, and each other ``step_ms`` after the one before. A ``cpu_permille`` of
    1000 is one core, and ``memory_used`` is in bytes. Replicas on nodes that are offline or in low-data mode
    do not count. Tasks and scheduled workloads have no values.
    """

    from_ms: int
    step_ms: int
    cpu_permille: tuple[int | None, ...]
    memory_used: tuple[int | None, ...]
