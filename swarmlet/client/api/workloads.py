"""The routes of workloads; ``ref`` is a name, an id or its beginning."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, TypeVar

from swarmlet.client.transport import Joined, Routes, part, query_of

if TYPE_CHECKING:
    from swarmlet.model.requests import (
        AttachRequest,
        ExecRequest,
        FilesRequest,
        MigrateRequest,
        OneOffRequest,
        OutputsRequest,
        ScaleRequest,
        SteerRequest,
    )
    from swarmlet.model.versions import RollbackRequest, VersionList
    from swarmlet.model.views import Goal, WorkloadList, WorkloadView
    from swarmlet.model.workload_requests import SubmitRequest

T = TypeVar("T")


def _view() -> type[WorkloadView]:
    from swarmlet.model.views import WorkloadView  # noqa: PLC0415 - ``ps`` needs no whole specification

    return WorkloadView


class WorkloadsRoutes(Routes):
    """One method for each route; all raise as :meth:`~swarmlet.client.transport.Transport.change`."""

    def list(self, *, ended: bool = False, node: str | None = None, app: str | None = None) -> WorkloadList:
        """Return the workloads, or those on a node or of an app, newest first; ``ended`` ones if asked."""
        from swarmlet.model.views import WorkloadList  # noqa: PLC0415 - as in _view

        return self._transport.get(WorkloadList, "/v1/workloads", **query_of(all=ended, node=node, app=app))

    def page(self, kind: type[T], **query: str) -> T:
        """Return workloads as ``kind``, by ``limit``, ``after``, ``view``, ``all``, ``node`` and ``app``."""
        return self._transport.get(kind, "/v1/workloads", **query)

    def get(self, ref: str, *, wait: Goal | None = None) -> WorkloadView:
        """Return a workload with its replicas; ``wait`` gives it up to half a second to reach that goal."""
        return self._transport.get(_view(), f"/v1/workloads/{part(ref)}", **query_of(wait=wait))

    def submit(self, request: SubmitRequest) -> WorkloadView:
        """Start a workload."""
        return self._transport.change(_view(), "POST", "/v1/workloads", request)

    def scale(self, ref: str, request: ScaleRequest) -> WorkloadView:
        """Change the number of replicas."""
        return self._transport.change(_view(), "POST", f"/v1/workloads/{part(ref)}/scale", request)

    def restart(self, ref: str) -> WorkloadView:
        """Replace every replica by a new one."""
        return self._transport.change(_view(), "POST", f"/v1/workloads/{part(ref)}/restart")

    def steer_update(self, ref: str, request: SteerRequest) -> WorkloadView:
        """Pause, resume or revert an update."""
        return self._transport.change(_view(), "POST", f"/v1/workloads/{part(ref)}/update", request)

    def versions(self, ref: str) -> VersionList:
        """Return the last versions of a workload, the newest first."""
        from swarmlet.model.versions import VersionList  # noqa: PLC0415 - few commands need it

        return self._transport.get(VersionList, f"/v1/workloads/{part(ref)}/versions")

    def roll_back(self, ref: str, request: RollbackRequest) -> WorkloadView:
        """Deploy an earlier version again, as a new one."""
        return self._transport.change(_view(), "POST", f"/v1/workloads/{part(ref)}/rollback", request)

    def migrate(self, ref: str, request: MigrateRequest) -> WorkloadView:
        """Move a replica to another node, without its volumes."""
        return self._transport.change(_view(), "POST", f"/v1/workloads/{part(ref)}/migrate", request)

    def trigger(self, ref: str) -> WorkloadView:
        """Run a scheduled workload now, or an ended batch again."""
        return self._transport.change(_view(), "POST", f"/v1/workloads/{part(ref)}/trigger")

    def retry(self, ref: str) -> WorkloadView:
        """Run the failed tasks of a batch again, under their numbers."""
        return self._transport.change(_view(), "POST", f"/v1/workloads/{part(ref)}/retry")

    def stop(self, ref: str) -> WorkloadView:
        """Stop a workload."""
        return self._transport.change(_view(), "POST", f"/v1/workloads/{part(ref)}/stop")

    def rebalance(self, ref: str) -> WorkloadView:
        """Move replicas from crowded nodes to idle ones."""
        return self._transport.change(_view(), "POST", f"/v1/workloads/{part(ref)}/rebalance")

    def logs(self, ref: str, **query: str) -> Iterator[bytes]:
        """Yield the output of one replica as it is, by ``follow``, ``tail``, ``replica`` and ``previous``."""
        return self._transport.stream(f"/v1/workloads/{part(ref)}/logs", **query)

    def lines(self, ref: str, **query: str) -> Iterator[bytes]:
        """Yield lines (``log_lines.py``), by ``follow``, ``tail``, ``replica``, ``since`` and ``parts``."""
        return self._transport.stream(f"/v1/workloads/{part(ref)}/lines", **query)

    def port(self, ref: str, **query: str) -> Joined:
        """Connect to a port of a replica, by ``port`` and ``replica``."""
        return self._transport.join(f"/v1/workloads/{part(ref)}/port", **query)

    def worker(self, ref: str, **query: str) -> Joined:
        """Connect to the port of a ``replica`` of the caller's own workload with a lease."""
        return self._transport.join(f"/v1/workloads/{part(ref)}/worker", **query)

    def renew(self, ref: str) -> WorkloadView:
        """Renew the lease of the caller's own workload."""
        return self._transport.change(_view(), "POST", f"/v1/workloads/{part(ref)}/renew")

    def exec(self, ref: str, request: ExecRequest) -> Joined:
        """Start a command in a replica, and connect to it (``model/exec_frames.py``)."""
        return self._transport.join(f"/v1/workloads/{part(ref)}/exec", request)

    def one_off(self, ref: str, request: OneOffRequest) -> WorkloadView:
        """Create a task that runs one command like a service, once :meth:`attach` starts it."""
        return self._transport.change(_view(), "POST", f"/v1/workloads/{part(ref)}/one-off", request)

    def attach(self, ref: str, request: AttachRequest) -> Joined:
        """Start a one-off task, and connect to it (``model/exec_frames.py``)."""
        return self._transport.join(f"/v1/workloads/{part(ref)}/attach", request)

    def outputs(self, ref: str, request: OutputsRequest) -> Joined:
        """Start a copy from the outputs of an ended task, and connect to it, as :meth:`files`."""
        return self._transport.join(f"/v1/workloads/{part(ref)}/outputs", request)

    def files(self, ref: str, request: FilesRequest) -> Joined:
        """Start a copy into a replica or out of it, and connect to it (``model/exec_frames.py``)."""
        return self._transport.join(f"/v1/workloads/{part(ref)}/files", request)
