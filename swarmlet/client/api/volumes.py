"""The routes of volumes, with their backups, restores and moves."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from swarmlet.client.transport import Joined, Routes, part, query_of
from swarmlet.model.backups import BackupList, BackupPlan, RestorePlan, TransferList, UploadView
from swarmlet.model.volume_list import VolumeList

if TYPE_CHECKING:
    from swarmlet.model.backups import (
        BackedUpRequest,
        BackupRequest,
        ExportRequest,
        FetchRequest,
        FolderRestoreRequest,
        MoveRequest,
        RecoverRequest,
        RestoreOptions,
        RestoreRequest,
    )


class VolumesRoutes(Routes):
    """One method for each route; all raise as :meth:`~swarmlet.client.transport.Transport.change`."""

    def list(self) -> VolumeList:
        """Return the volumes of all nodes."""
        return self._transport.get(VolumeList, "/v1/volumes")

    def remove(self, node: str, workload: str, replica: int, name: str) -> VolumeList:
        """Destroy a volume that nothing uses."""
        return self._transport.change(
            VolumeList, "DELETE", f"/v1/nodes/{part(node)}/volumes/{part(workload)}/{replica}/{part(name)}"
        )

    def transfers(self) -> TransferList:
        """Return the backups, restores and moves that run, or ended lately."""
        return self._transport.get(TransferList, "/v1/transfers")

    def move(self, request: MoveRequest) -> TransferList:
        """Begin to move replicas with their volumes."""
        return self._transport.change(TransferList, "POST", "/v1/moves", request)

    def backup_plan(self, app: str) -> BackupPlan:
        """Return the sources of an application's backup."""
        return self._transport.get(BackupPlan, f"/v1/backups/{part(app)}")

    def back_up(self, app: str, request: BackupRequest) -> TransferList:
        """Begin a backup into a folder that a node lends."""
        return self._transport.change(TransferList, "POST", f"/v1/backups/{part(app)}", request)

    def export(self, app: str, request: ExportRequest) -> Joined:
        """Connect to the sender of one source of a backup."""
        return self._transport.join(f"/v1/backups/{part(app)}/export", request)

    def record_backup(self, app: str, request: BackedUpRequest) -> TransferList:
        """Record that a backup was written."""
        return self._transport.change(TransferList, "POST", f"/v1/backups/{part(app)}/done", request)

    def fetch_backup(self, name: str, request: FetchRequest) -> Joined:
        """Connect to the sender of a backup that lies in a lent folder."""
        return self._transport.join(f"/v1/backups/{part(name)}/fetch", request)

    def backups(self, folder: str, node: str = "") -> BackupList:
        """Return the backups in a lent folder; ``node`` is needed where several lend it."""
        return self._transport.get(BackupList, f"/v1/folders/{part(folder)}/backups", node=node)

    def download_backup(self, folder: str, name: str, node: str = "") -> Iterator[bytes]:
        """Yield the bytes of a backup in a lent folder; ``node`` is needed where several lend it."""
        return self._transport.stream(f"/v1/folders/{part(folder)}/backups/{part(name)}", node=node)

    def restore_backup(self, name: str, request: FolderRestoreRequest) -> TransferList:
        """Begin to restore a backup that lies in a lent folder."""
        return self._transport.change(TransferList, "POST", f"/v1/backups/{part(name)}/restore", request)

    def restore_plan(self, request: RestoreRequest) -> RestorePlan:
        """Return the nodes for a restore whose deployment is a dry run."""
        return self._transport.change(RestorePlan, "POST", "/v1/restores", request)

    def receive(self, node: str, transfer: str) -> Joined:
        """Connect to the node that receives volumes of a restore."""
        return self._transport.join(f"/v1/nodes/{part(node)}/transfers/{part(transfer)}", {})

    def restore(self, request: RestoreRequest) -> TransferList:
        """Put the received volumes in place, and deploy."""
        return self._transport.change(TransferList, "POST", "/v1/restores", request)

    def upload(self, name: str, data: Iterator[bytes], length: int, *, offset: int, size: int) -> UploadView:
        """Upload ``length`` bytes of a backup of ``size`` bytes to the coordinator, from ``offset`` on."""
        path = f"/v1/restores/uploads/{part(name)}"
        return self._transport.send(UploadView, path, data, length, **query_of(offset=offset, size=size))

    def restore_upload(self, name: str, options: RestoreOptions) -> TransferList:
        """Begin to restore the uploaded backup."""
        return self._transport.change(TransferList, "POST", f"/v1/restores/uploads/{part(name)}", options)

    def recover(self, node: str, request: RecoverRequest) -> TransferList:
        """Begin to restore the applications of a lost node."""
        return self._transport.change(TransferList, "POST", f"/v1/nodes/{part(node)}/recover", request)

    def cancel(self, transfer: str) -> TransferList:
        """Ask a backup, a restore or a recovery to end."""
        return self._transport.change(TransferList, "DELETE", f"/v1/transfers/{part(transfer)}")
