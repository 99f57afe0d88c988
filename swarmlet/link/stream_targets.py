"""The targets on a node that the coordinator can connect a stream to. Values only."""

import enum

import msgspec

from swarmlet.model.backup_layout import NO_ORIGIN, Origin
from swarmlet.model.releases import Release
from swarmlet.model.spec import Folder
from swarmlet.model.updates import TRIAL_S
from swarmlet.model.volumes import FolderCopy, Kept, Verified
from swarmlet.model.workload import WorkloadSpec


class StreamTarget(msgspec.Struct, frozen=True, tag_field="k", omit_defaults=True):
    """Base of every target on a node."""


class PortTarget(StreamTarget, frozen=True, tag="port"):
    """A connection to a port of a replica; by default to the replica's own port.

    Args:
        assignment_id: The id of the replica's assignment.
        port: The port.
        visitor: The IPv4 address from which a container should see the connection.
        by_name: Whether another workload connects, to a port that the node has reported.
        reusable: Whether the node may offer the stream for further connections.
    """

    assignment_id: str
    port: int | None = None
    visitor: str = ""
    by_name: bool = False
    reusable: bool = False


class CallerTarget(StreamTarget, frozen=True, tag="caller"):
    """The connection for which the node has sent a ``ConnectWant`` with this ticket."""

    ticket: int


class DatagramsTarget(StreamTarget, frozen=True, tag="datagrams"):
    """Datagrams to and from a UDP port of a replica; the bytes are as in ``native/core/src/datagrams.rs``.

    With ``has_outsiders``, some of the clients may have addresses that are not private.
    """

    assignment_id: str
    port: int | None = None
    has_outsiders: bool = False


class ContentTarget(StreamTarget, frozen=True, tag="content"):
    """The file that the node requested, from ``offset`` on."""

    digest: str
    offset: int


class CommandTarget(StreamTarget, frozen=True, tag="command"):
    """A command inside a replica, within the replica's limits; the bytes are as in ``model/exec_frames.py``.

    Args:
        assignment_id: The id of the replica's assignment.
        command: The program and its arguments; none starts the container of a one-off task.
        terminal: Rows and columns of the command's terminal; without them the command has pipes.
    """

    assignment_id: str
    command: tuple[str, ...]
    terminal: tuple[int, int] | None = None


class FilesTarget(StreamTarget, frozen=True, tag="files"):
    """A path inside a replica, to copy ``into`` or out of; the bytes are as for :class:`CommandTarget`."""

    assignment_id: str
    path: str
    into: bool = False


class OutputsTarget(StreamTarget, frozen=True, tag="outputs"):
    """A path among the outputs of an ended task, to copy out as by :class:`FilesTarget`.

    ``workload`` is the task's name for errors: the node no longer has its specification.
    """

    assignment_id: str
    path: str
    workload: str


class UsageTarget(StreamTarget, frozen=True, tag="usage"):
    """The current usage of all replicas on the node: one ``model/usage.py: NodeUsage``, and then the end."""


class VolumesTarget(StreamTarget, frozen=True, tag="volumes"):
    """The volumes of the node: one ``model/volumes.py: NodeVolumes``, and then the end.

    ``remove`` names a volume to delete first, by its workload, replica and name. The node first takes over
    those volumes in ``inherit`` that its engine has from the removed nodes with the uids in ``earlier``.
    """

    remove: tuple[str, int, str] | None = None
    inherit: tuple[Kept, ...] = ()
    earlier: tuple[str, ...] = ()


class ImageTarget(StreamTarget, frozen=True, tag="image"):
    """The image of a specification, for the node to fetch: lines of ``model/pull_progress.py``, then the end.

    Args:
        spec: Names the image, and the login for its registry.
        anew: Whether to ask the registry though an image of that name is there, which keeps the name.
        of: An assignment whose container has the image in question, if it has one.
        keep: Fetch nothing, and remove the images that were pulled anew in this repository but these digests.
        meant: The one among them that the image's name shall mean.
        any_origin: Whether the image of ``of`` counts also if no registry gave it.
        remove: Fetch nothing, and remove the images with these names that the node has fetched.
    """

    spec: WorkloadSpec
    anew: bool = False
    of: str = ""
    keep: tuple[str, ...] | None = None
    meant: str = ""
    any_origin: bool = False
    remove: tuple[str, ...] = ()


class MetricsTarget(StreamTarget, frozen=True, tag="metrics"):
    """The node's own metrics: the text of its ``/metrics``, compressed by zlib, and then the end."""


class UpdateTarget(StreamTarget, frozen=True, tag="update"):
    """Another version of the agent, which the node checks, requests as content, and unpacks.

    The stream has no bytes. It ends when the version is ready to start, or with the error that prevents it.

    Args:
        release: The signed description of the file.
        attempt: With an id the node starts that version after the end of the stream, and names the id in
            ``Hello.updates`` if it has gone back. Without one the node only gets it ready.
        trial_s: Seconds in which the new version has to connect.
    """

    release: Release
    attempt: str = ""
    trial_s: int = TRIAL_S


class ShellTarget(StreamTarget, frozen=True, tag="shell"):
    """A command as root on the node's host; the bytes are as in ``model/exec_frames.py``.

    Args:
        command: The program and its arguments; none starts root's login shell.
        terminal: Rows and columns of the command's terminal; without them the command has pipes.
    """

    command: tuple[str, ...] = ()
    terminal: tuple[int, int] | None = None


class RebootTarget(StreamTarget, frozen=True, tag="reboot"):
    """A reboot of the node's host, which begins a second after the stream has opened.

    The answer has the errors and the exit code of the system's command, as in ``model/exec_frames.py``.
    """


# ---- copies of volumes (ADR 39)


class CopiedFolder(msgspec.Struct, frozen=True, omit_defaults=True):
    """A host folder in a backup or a restore.

    Attributes:
        folder: The folder, as a workload mounts it.
        most_bytes: The size above which a backup is refused; 0 for any size.
        replaces: Whether a restore replaces files that differ. If not, it is refused for them.
        deletes: Whether a restore deletes the files that the backup lacks.
    """

    folder: Folder
    most_bytes: int = 0
    replaces: bool = False
    deletes: bool = False


class Owner(msgspec.Struct, frozen=True, omit_defaults=True):
    """A replica whose volumes are copied.

    Attributes:
        workload: The name of its workload in the cluster.
        replica: Its number.
        tree: The path below which a transfer has each of its volumes, by name.
        only: The name of the one volume that is meant; empty for all that are not host folders.
        folder: The host folder whose files are copied for that volume.
    """

    workload: str
    replica: int
    tree: str
    only: str = ""
    folder: CopiedFolder | None = None

    def has(self, volume: Kept) -> bool:
        """Return whether a volume is among those that are copied."""
        is_meant = volume.name == self.only if self.only else not volume.folder
        return is_meant and volume.key[:2] == (self.workload, self.replica)


class Passes(enum.StrEnum):
    """The passes of an export."""

    DRAFT = "draft"  # content and entries as they are found, while the replicas run
    AHEAD = "ahead"  # only content, while the replicas run
    LAST = "last"  # all that is there at one moment, after the content was sent ahead
    ALL = "all"


class ExportTarget(StreamTarget, frozen=True, tag="export"):
    """The sender of the volumes of some replicas; those that run are paused during the last pass.

    ``commands`` run first, each inside the replica with that assignment id.
    """

    owners: tuple[Owner, ...]
    source: str
    passes: Passes = Passes.ALL
    commands: dict[str, tuple[str, ...]] = {}


class Ahead(msgspec.Struct, frozen=True):
    """The volumes that a receiver may write while they come, for an :class:`InstallTarget` that follows.

    ``trees`` are in the order of the sender, each with its name, ``in_engine`` and ``held``.
    """

    owners: tuple[Owner, ...]
    trees: tuple[tuple[str, bool, bool], ...]


class ReceiveTarget(StreamTarget, frozen=True, tag="receive"):
    """The receiver of the transfer ``name``: for volumes of the node, or for a backup in a lent ``folder``.

    The node first takes in the volumes that it has of ``similar``, so that only what differs has to come.
    """

    name: str
    folder: str = ""
    similar: tuple[Owner, ...] = ()
    ahead: Ahead | None = None
    origin: Origin = NO_ORIGIN


class DraftTarget(StreamTarget, frozen=True, tag="draft"):
    """Writes the received trees of ``source`` as far as there is room, and replaces no volume.

    An :class:`InstallTarget` for the same ``owners`` then writes only what a later listing changes. Without
    owners the draft is removed. The answer is one :class:`Installed`, and then the end.
    """

    name: str
    source: str = ""
    owners: tuple[Owner, ...] = ()


class InstallTarget(StreamTarget, frozen=True, tag="install"):
    """Makes the received trees of ``source`` the volumes of ``owners``, all or none.

    Without owners the transfer is discarded. ``used_ms`` becomes the time of their last use. With ``exact``
    the node refuses a copy that lacks anything. ``backed_up_ms`` is the time of the backup that they come
    from. The answer is one :class:`Installed`, and then the end.
    """

    name: str
    source: str = ""
    owners: tuple[Owner, ...] = ()
    used_ms: int = 0
    exact: bool = False
    backed_up_ms: int = 0


class Installed(msgspec.Struct, frozen=True, omit_defaults=True):
    """All volumes of a node, and what its file systems did not keep of the new ones.

    ``extras`` counts the entries that stay in each restored host folder, although its backup lacks them.
    """

    items: tuple[Kept, ...]
    losses: tuple[str, ...] = ()
    extras: dict[str, int] = {}


class ArchiveTarget(StreamTarget, frozen=True, tag="archive"):
    """Writes the received trees of ``sources`` as a backup, and keeps the last ``keep`` ones, or all.

    ``backed_up`` has the trees that had a backup before (``transfer/backup_folder.py``). The node first adds
    its ``own`` volumes, if they fit on its disk. The answer is one :class:`Written`, and then the end.
    """

    name: str
    folder: str
    sources: tuple[str, ...]
    made_ms: int
    keep: int = 0
    backed_up: tuple[str, ...] | None = None
    origin: Origin = NO_ORIGIN
    own: ExportTarget | None = None


class Written(msgspec.Struct, frozen=True, kw_only=True):
    """A backup in a folder, with the names of the earlier ones that were ``deleted`` or ``protected``."""

    path: str
    size: int
    deleted: tuple[str, ...] = ()
    protected: str = ""


class FetchTarget(StreamTarget, frozen=True, tag="fetch-backup"):
    """The sender of a backup in a lent ``folder``: the file ``name``, or the last of that application."""

    name: str
    folder: str


class BackupFileTarget(StreamTarget, frozen=True, tag="backup-file"):
    """The bytes of the backup ``name`` in a lent ``folder``: an ``Offer``, every ``Chunk``, and ``Done``."""

    name: str
    folder: str


class SummaryPart(msgspec.Struct, frozen=True, tag="summary"):
    """All of a backup except its volumes and uploads."""


class UploadPart(msgspec.Struct, frozen=True, tag="upload"):
    """A file or a part of a pushed image in a backup, from ``offset`` on."""

    digest: str
    offset: int


class VolumesPart(msgspec.Struct, frozen=True, tag="volumes"):
    """Some trees of a backup, each with the name under which it is sent."""

    names: dict[str, str]


BackupPart = SummaryPart | UploadPart | VolumesPart


class BackupPartTarget(StreamTarget, frozen=True, tag="backup-part"):
    """The sender of a part of a backup, which is named as in :class:`FetchTarget` and checked first.

    With ``early`` its checksum is not waited for: the coordinator asks for that in another stream.
    """

    name: str
    folder: str
    part: BackupPart
    early: bool = False


class ProgressTarget(StreamTarget, frozen=True, tag="progress"):
    """How far the receiver or the check with this name is; the answer has the bytes so far, and of all."""

    name: str


class BackupFile(msgspec.Struct, frozen=True, array_like=True):
    """The bytes of a backup, whether its node has read it back whole, and its origin."""

    size: int
    verified: bool
    origin: Origin = NO_ORIGIN


class BackupsTarget(StreamTarget, frozen=True, tag="backups"):
    """The newest backups in a lent ``folder``; the answer has a :class:`BackupFile` for each name.

    ``verified`` is always true: without it an agent of 0.4.0 would send only the bytes. With a ``name`` it
    needs only the backups that begin with that.
    """

    folder: str
    verified: bool = False
    name: str = ""


class ForgetTarget(StreamTarget, frozen=True, tag="forget-backups"):
    """Deletes the backups that a device has made of a fleet before deployments; answers as ``volumes``."""

    app: str


class MarkTarget(StreamTarget, frozen=True, tag="mark"):
    """Records the last backup of some replicas' volumes, and a use of unused ones; answers as ``volumes``."""

    owners: tuple[Owner, ...]
    backed_up_ms: int = 0
    used_ms: int = 0
    verified: Verified | None = None


class FolderCopiesTarget(StreamTarget, frozen=True, tag="folder-copies"):
    """Copies unused volumes into shared folders; the answer is one :class:`FoldersCopied`."""

    copies: tuple[FolderCopy, ...]


class FoldersCopied(msgspec.Struct, frozen=True, omit_defaults=True):
    """What the copies did not keep. With ``conflicts`` nothing was copied.

    These are some of the files that differ between a volume and its folder, by the path of the folder.
    """

    conflicts: dict[str, tuple[str, ...]] = {}
    losses: tuple[str, ...] = ()


#: Targets that copy volumes.
TransferTarget = (
    ExportTarget
    | ReceiveTarget
    | DraftTarget
    | InstallTarget
    | ArchiveTarget
    | FetchTarget
    | BackupFileTarget
    | BackupsTarget
    | ForgetTarget
    | MarkTarget
    | BackupPartTarget
    | ProgressTarget
    | FolderCopiesTarget
)
#: Targets in one replica, and those that concern all workloads of a node.
ReplicaTarget = PortTarget | DatagramsTarget | CommandTarget | FilesTarget
NodeTarget = UsageTarget | VolumesTarget | ImageTarget | TransferTarget | OutputsTarget
#: Targets that count as connections, of which a node has thousands.
ConnectionTarget = PortTarget | CallerTarget
#: Targets that the workloads of a node serve.
WorkTarget = ReplicaTarget | NodeTarget | ContentTarget | CallerTarget
#: Targets on the node's host, which need its owner's consent to root access.
RootTarget = ShellTarget | RebootTarget
#: Every kind of target.
AnyTarget = WorkTarget | MetricsTarget | UpdateTarget | RootTarget
