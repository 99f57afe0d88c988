"""The routes of nodes; ``ref`` is a name, an id or its beginning."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, TypeVar

from swarmlet.client.transport import Joined, Routes, part, query_of
from swarmlet.model.usage import HistoryView
from swarmlet.model.views import NodeList, NodeView, RenamedView, RoundTripView

if TYPE_CHECKING:
    from swarmlet.model.requests import (
        AvailabilityRequest,
        LabelsRequest,
        ReadmitRequest,
        RebootRequest,
        RenameRequest,
        ShellRequest,
    )

T = TypeVar("T")


class NodesRoutes(Routes):
    """One method for each route; all raise as :meth:`~swarmlet.client.transport.Transport.change`."""

    def list(self) -> NodeList:
        """Return all members."""
        return self._transport.get(NodeList, "/v1/nodes")

    def page(self, kind: type[T], **query: str) -> T:
        """Return some nodes as ``kind``, by ``limit``, ``after``, ``view``, ``all`` and ``where``."""
        return self._transport.get(kind, "/v1/nodes", **query)

    def get(self, ref: str) -> NodeView:
        """Return a node."""
        return self._transport.get(NodeView, f"/v1/nodes/{part(ref)}")

    def remove(self, ref: str, *, block: bool = False, leave_volumes: bool = False) -> NodeView:
        """Remove a node; with ``block`` its device cannot join again."""
        return self._transport.change(
            NodeView, "DELETE", f"/v1/nodes/{part(ref)}", **query_of(block=block, leave_volumes=leave_volumes)
        )

    def allow(self, ref: str) -> NodeView:
        """Let a blocked device join again."""
        return self._transport.change(NodeView, "POST", f"/v1/nodes/{part(ref)}/allow")

    def readmit(self, ref: str, request: ReadmitRequest) -> NodeView:
        """Admit a node that joined after the backup from which the cluster was restored."""
        return self._transport.change(NodeView, "POST", f"/v1/nodes/{part(ref)}/readmit", request)

    def rename(self, ref: str, request: RenameRequest) -> RenamedView:
        """Give a node another name."""
        return self._transport.change(RenamedView, "POST", f"/v1/nodes/{part(ref)}/rename", request)

    def label(self, ref: str, request: LabelsRequest) -> NodeView:
        """Set and remove labels of a node."""
        return self._transport.change(NodeView, "PATCH", f"/v1/nodes/{part(ref)}/labels", request)

    def set_availability(self, ref: str, request: AvailabilityRequest) -> NodeView:
        """Cordon, drain or uncordon a node."""
        return self._transport.change(NodeView, "POST", f"/v1/nodes/{part(ref)}/availability", request)

    def shell(self, ref: str, request: ShellRequest) -> Joined:
        """Start a shell or a command as root on a node, and connect to it (``model/exec_frames.py``)."""
        return self._transport.join(f"/v1/nodes/{part(ref)}/shell", request)

    def reboot(self, ref: str, request: RebootRequest) -> NodeView:
        """Reboot a node's host, and return the node as it was; it is back when its ``boot_id`` differs."""
        return self._transport.change(NodeView, "POST", f"/v1/nodes/{part(ref)}/reboot", request)

    def round_trip(self, ref: str, other: str) -> RoundTripView:
        """Return the time of a round trip between two nodes."""
        return self._transport.get(RoundTripView, f"/v1/nodes/{part(ref)}/rtt/{part(other)}")

    def history(self, ref: str, *, span: str | None = None) -> HistoryView:
        """Return the measurements of a node, of the last ``hour`` or ``week``."""
        return self._transport.get(HistoryView, f"/v1/nodes/{part(ref)}/history", **query_of(span=span))

    def lines(self, ref: str, **query: str) -> Iterator[bytes]:
        """Yield the log of a node's agent (``model/log_lines.py``), by ``follow``, ``tail`` and ``since``."""
        return self._transport.stream(f"/v1/nodes/{part(ref)}/lines", **query)

    def metrics(self, ref: str) -> Iterator[bytes]:
        """Yield a node's metrics in the text format of Prometheus."""
        return self._transport.stream(f"/v1/nodes/{part(ref)}/metrics")
