"""The routes of deployments, and what a client asks and uploads before one."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from swarmlet.client.transport import Routes, part, query_of
from swarmlet.model.backups import TransferList
from swarmlet.model.deployment_view import DeploymentView
from swarmlet.model.folder_list import FolderList
from swarmlet.model.responses import View
from swarmlet.model.uploads import ContentView, InterpreterList

if TYPE_CHECKING:
    from swarmlet.model.pasted_file import EditedView, EditRequest, FileView, PastedFile, TranslationView
    from swarmlet.model.requests import DeployRequest
    from swarmlet.model.versions import AppRollbackRequest, RevisionList
    from swarmlet.model.workload_requests import SubmitRequest


class DeploymentsRoutes(Routes):
    """One method for each route; all raise as :meth:`~swarmlet.client.transport.Transport.change`."""

    def apply(self, request: DeployRequest) -> DeploymentView:
        """Apply an application's workloads, or show what that would change."""
        return self._transport.change(DeploymentView, "POST", "/v1/deployments", request)

    def apply_with_copies(self, request: DeployRequest) -> TransferList:
        """Begin to copy volumes into shared folders, and to deploy after that."""
        return self._transport.change(TransferList, "POST", "/v1/deployments/copies", request)

    def apply_domains(self, request: DeployRequest) -> DeploymentView:
        """Apply only the domains of an application's workloads."""
        return self._transport.change(DeploymentView, "POST", "/v1/deployments/domains", request)

    def apply_schedule(self, request: DeployRequest) -> DeploymentView:
        """Apply only the backup schedule of an application's workloads."""
        return self._transport.change(DeploymentView, "POST", "/v1/deployments/schedule", request)

    def start(self, app: str) -> DeploymentView:
        """Start a stopped application again."""
        return self._transport.change(DeploymentView, "POST", f"/v1/applications/{part(app)}/start")

    def stop(self, app: str) -> DeploymentView:
        """Stop all workloads of an application, and return at once."""
        return self._transport.change(DeploymentView, "POST", f"/v1/applications/{part(app)}/stop")

    def revisions(self, app: str) -> RevisionList:
        """Return the revisions that an application can be rolled back to."""
        from swarmlet.model.versions import RevisionList  # noqa: PLC0415 - few commands need it

        return self._transport.get(RevisionList, f"/v1/applications/{part(app)}/revisions")

    def roll_back(self, app: str, request: AppRollbackRequest) -> DeploymentView:
        """Undo the last deployment of an application, or give it an earlier revision."""
        return self._transport.change(
            DeploymentView, "POST", f"/v1/applications/{part(app)}/rollback", request
        )

    def restart(self, app: str) -> DeploymentView:
        """Restart all running services of an application."""
        return self._transport.change(DeploymentView, "POST", f"/v1/applications/{part(app)}/restart")

    def remove(self, app: str) -> DeploymentView:
        """Stop an application and remove it; its volumes stay."""
        return self._transport.change(DeploymentView, "DELETE", f"/v1/applications/{part(app)}")

    def remove_with_volumes(self, app: str) -> TransferList:
        """Begin to remove an application and to delete its volumes."""
        return self._transport.change(TransferList, "DELETE", f"/v1/applications/{part(app)}/volumes")

    def dry_run(self, request: SubmitRequest) -> DeploymentView:
        """Return where a single workload would run."""
        return self._transport.change(DeploymentView, "POST", "/v1/workloads/dry-run", request)

    def file_of(self, ref: str) -> FileView:
        """Return a file in which a workload can be changed: the one that was deployed, or one like it."""
        from swarmlet.model.pasted_file import FileView  # noqa: PLC0415 - no command needs it

        return self._transport.get(FileView, f"/v1/workloads/{part(ref)}/file")

    def keep_file(self, ref: str, pasted: PastedFile) -> View:
        """Keep the text that the application of a workload was deployed from."""
        return self._transport.change(View, "PUT", f"/v1/workloads/{part(ref)}/file", pasted)

    def translate(self, pasted: PastedFile) -> TranslationView:
        """Return the request that a text stands for, as the dashboard does; it has no folder."""
        from swarmlet.model.pasted_file import TranslationView  # noqa: PLC0415 - no command needs it

        return self._transport.change(TranslationView, "POST", "/v1/deployments/translation", pasted)

    def edit(self, request: EditRequest) -> EditedView:
        """Return the text of a file with another domain or backup schedule; nothing is deployed."""
        from swarmlet.model.pasted_file import EditedView  # noqa: PLC0415 - no command needs it

        return self._transport.change(EditedView, "POST", "/v1/deployments/edit", request)

    def fetch_images(self, request: DeployRequest) -> Iterator[bytes]:
        """Let nodes fetch a deployment's images; yield their progress, one JSON object to a line."""
        return self._transport.stream("/v1/deployments/images", request)

    def interpreters(self, request: SubmitRequest) -> InterpreterList:
        """Return the Python interpreters of the nodes that may run a workload."""
        return self._transport.change(InterpreterList, "POST", "/v1/interpreters", request)

    def folders(self) -> FolderList:
        """Return the folders that owners lend."""
        return self._transport.get(FolderList, "/v1/folders")

    def content(self, digest: str) -> ContentView:
        """Return how much the cluster has of a file."""
        return self._transport.get(ContentView, f"/v1/content/{part(digest)}")

    def upload(
        self, digest: str, data: Iterator[bytes], length: int, *, offset: int, size: int
    ) -> ContentView:
        """Upload ``length`` bytes of a file of ``size`` bytes, from ``offset`` on."""
        return self._transport.send(
            ContentView, f"/v1/content/{part(digest)}", data, length, **query_of(offset=offset, size=size)
        )
