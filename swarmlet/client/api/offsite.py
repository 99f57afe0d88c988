"""The routes of the off-site copies of backups."""

from __future__ import annotations

from swarmlet.client.transport import Routes
from swarmlet.model.offsite import DownloadRequest, OffsiteRequest, OffsiteView
from swarmlet.model.views import WorkloadView


class OffsiteRoutes(Routes):
    """One method for each route; all raise as :meth:`~swarmlet.client.transport.Transport.change`."""

    def get(self) -> OffsiteView:
        """Return where copies go, and how the last one went."""
        return self._transport.get(OffsiteView, "/v1/offsite")

    def prepare(self, request: OffsiteRequest) -> WorkloadView:
        """Create the task that opens the repository, or creates it."""
        return self._transport.change(WorkloadView, "POST", "/v1/offsite/repository", request)

    def turn_on(self, request: OffsiteRequest) -> OffsiteView:
        """Copy backups into a repository that exists, from now on."""
        return self._transport.change(OffsiteView, "POST", "/v1/offsite", request)

    def turn_off(self) -> OffsiteView:
        """Stop making copies."""
        return self._transport.change(OffsiteView, "DELETE", "/v1/offsite")

    def download(self, request: DownloadRequest) -> WorkloadView:
        """Create the task that brings a backup back into its folder."""
        return self._transport.change(WorkloadView, "POST", "/v1/offsite/downloads", request)
