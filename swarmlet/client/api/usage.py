"""The routes of the processor and memory that replicas use."""

from __future__ import annotations

from swarmlet.client.transport import Routes, part, query_of
from swarmlet.model.usage import UsageList, WorkloadHistoryView


class UsageRoutes(Routes):
    """One method for each route; all raise as :meth:`~swarmlet.client.transport.Transport.change`."""

    def list(self) -> UsageList:
        """Return the usage of all replicas."""
        return self._transport.get(UsageList, "/v1/usage")

    def of(self, ref: str) -> UsageList:
        """Return the usage of the replicas of one workload."""
        return self._transport.get(UsageList, f"/v1/workloads/{part(ref)}/usage")

    def history(self, ref: str, *, span: str | None = None) -> WorkloadHistoryView:
        """Return the usage of a service in the last ``hour`` or ``week``."""
        path = f"/v1/workloads/{part(ref)}/history"
        return self._transport.get(WorkloadHistoryView, path, **query_of(span=span))
