"""The routes of the cluster as a whole: its overview, events and audit log."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

from swarmlet.client.transport import Routes, part, query_of
from swarmlet.model.problems import ProblemList
from swarmlet.model.uploads import KeyView
from swarmlet.model.views import AuditList, ClusterView, EventList

if TYPE_CHECKING:
    from swarmlet.model.people import ApiPortRequest, ApiPortView
    from swarmlet.model.requests import EventRequest, PairingRequest


class ClusterRoutes(Routes):
    """One method for each route; all raise as :meth:`~swarmlet.client.transport.Transport.change`."""

    def get(self) -> ClusterView:
        """Return the overview of the cluster."""
        return self._transport.get(ClusterView, "/v1/cluster")

    def problems(self, *, with_dismissed: bool = False) -> ProblemList:
        """Return what is wrong, one problem for each cause, the worst first."""
        return self._transport.get(ProblemList, "/v1/problems", **({"all": "true"} if with_dismissed else {}))

    def dismiss_problem(self, problem_id: str) -> ProblemList:
        """Dismiss a problem for all users until it happens again."""
        return self._transport.change(ProblemList, "POST", f"/v1/problems/{part(problem_id)}/dismissal")

    def restore_problem(self, problem_id: str) -> ProblemList:
        """Show a dismissed problem again."""
        return self._transport.change(ProblemList, "DELETE", f"/v1/problems/{part(problem_id)}/dismissal")

    def metrics(self) -> Iterator[bytes]:
        """Yield the cluster's metrics in the text format of Prometheus."""
        return self._transport.stream("/v1/metrics")

    def targets(self) -> list[dict[str, Any]]:
        """Return the nodes as targets for the service discovery of Prometheus."""
        return self._transport.get(list[dict[str, Any]], "/v1/targets")

    def authority(self) -> Iterator[bytes]:
        """Yield the certificate that verifies the port for other machines; nothing for a public one."""
        return self._transport.stream("/v1/ca")

    def description(self) -> dict[str, Any]:
        """Return the OpenAPI document of all routes."""
        return self._transport.get(dict[str, Any], "/v1/openapi.json")

    def set_pairing(self, request: PairingRequest) -> ClusterView:
        """Let devices without a token ask to join, or end that."""
        return self._transport.change(ClusterView, "POST", "/v1/cluster/pairing", request)

    def set_api(self, request: ApiPortRequest) -> ApiPortView:
        """Let other machines use the cluster, or shut them out."""
        from swarmlet.model.people import ApiPortView  # noqa: PLC0415 - few commands need it

        return self._transport.change(ApiPortView, "POST", "/v1/cluster/api", request)

    def rotate_key(self) -> KeyView:
        """Seal all secrets with a new key."""
        return self._transport.change(KeyView, "POST", "/v1/cluster/key")

    def events(self, *, limit: int | None = None, after: int | None = None, work: bool = False) -> EventList:
        """Return the newest events, or the first ones after a number; with ``work`` of workloads too."""
        query = query_of(limit=limit, after=after) | ({"work": "true"} if work else {})
        return self._transport.get(EventList, "/v1/events", **query)

    def send_event(self, request: EventRequest) -> EventList:
        """Send a message to all nodes."""
        return self._transport.change(EventList, "POST", "/v1/events", request)

    def audit(self, **query: str) -> AuditList:
        """Return a page of the audit log, by the parameters of ``GET /v1/audit``."""
        return self._transport.get(AuditList, "/v1/audit", **query)
