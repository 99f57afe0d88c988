"""The routes of the processor and memory that replicas use now."""

from __future__ import annotations

from swarmlet.client.transport import Routes, part
from swarmlet.model.usage import UsageList


class UsageRoutes(Routes):
    """One method for each route; all raise as :meth:`~swarmlet.client.transport.Transport.change`."""

    def list(self) -> UsageList:
        """Return the usage of all replicas."""
        return self._transport.get(UsageList, "/v1/usage")

    def of(self, ref: str) -> UsageList:
        """Return the usage of the replicas of one workload."""
        return self._transport.get(UsageList, f"/v1/workloads/{part(ref)}/usage")
