"""A file that a user pastes in place of deploying it from a folder, and what it asks for."""

import enum
from typing import Annotated, Final

import msgspec

from swarmlet.model.objects import ObjectsRequest
from swarmlet.model.requests import DeployRequest, Name
from swarmlet.model.responses import View
from swarmlet.model.spec import Called, PathFromRoot, PortNumber, limits
from swarmlet.model.warning_classes import WarningText

#: Most bytes of a text that the cluster saves, with its variables.
LONGEST_KEPT: Final = 256 * 1024

_Text = Annotated[str, limits(max_length=1024 * 1024, private=True)]


class PastedFile(msgspec.Struct, frozen=True, kw_only=True):
    """``POST /v1/deployments/translation``: a Compose file, a deploy file, manifests or ``docker run``.

    ``variables`` stands for the ``.env`` of a Compose file, and ``project`` for the name of its folder, or
    for the namespace of manifests. The other fields are options of ``stratoswarm deploy``.
    """

    text: _Text
    variables: _Text = ""
    project: Name = ""
    privileged: bool | msgspec.UnsetType = msgspec.UNSET
    use_shared: bool | msgspec.UnsetType = msgspec.UNSET
    no_copy: Annotated[tuple[PathFromRoot, ...], limits(max_length=200)] | msgspec.UnsetType = msgspec.UNSET

    def __repr__(self) -> str:
        """Return no part of the texts, which may have passwords."""
        return "PastedFile(...)"


class FileSource(enum.StrEnum):
    """What has deployed a saved text."""

    DASHBOARD = "dashboard"
    COMMAND = "command"


class KeptFile(PastedFile, frozen=True, kw_only=True, omit_defaults=True):
    """``PUT /v1/workloads/{ref}/file``: a text that was deployed; the options of ``deploy`` are not saved.

    ``read_only`` says why the dashboard cannot deploy it, and what to do instead. ``partly`` says that only
    its domains or its backup schedule were deployed, to an app that differs from it in other ways.
    """

    source: FileSource = FileSource.DASHBOARD
    read_only: Annotated[str, limits(max_length=1024)] = ""
    partly: bool = False


class FaultView(msgspec.Struct, frozen=True, gc=False):
    """What is refused at a line, from 1 on."""

    line: int
    path: str
    text: str


class TranslationView(View, frozen=True, kw_only=True):
    """What a pasted file asks for; all values are the sender's own.

    Attributes:
        request: For ``POST /v1/deployments``; ``None`` while there are faults, and for manifests.
        namespaces: For ``POST /v1/namespaces/{name}/objects``: what manifests ask for.
        faults: The first of all that is refused.
        warnings: What is not kept, or differs.
        compose: The Compose file that a ``docker run`` stands for; the lines of faults are its lines.
        secrets: The secrets to set before the request, by name.
        contents: The files to upload before the request, by digest.
        needs_privileges: Whether ``privileged`` would allow some of the faults.
        shared_later: The shared folders that would take the place of volumes of the application.
    """

    request: DeployRequest | None = None
    namespaces: tuple[ObjectsRequest, ...] = ()
    faults: tuple[FaultView, ...] = ()
    warnings: tuple[WarningText, ...] = ()
    compose: str = ""
    secrets: dict[str, bytes] = msgspec.field(default_factory=dict)
    contents: dict[str, bytes] = msgspec.field(default_factory=dict)
    needs_privileges: bool = False
    shared_later: tuple[str, ...] = ()


class FileView(View, frozen=True, kw_only=True):
    """A file that deploys a workload with the rest of its application.

    ``kept_by`` deployed it at ``kept_ms``, by the ``source`` ``dashboard`` or ``command``; without these it
    was made from the workloads. ``read_only`` says why the dashboard cannot deploy it, and what to do.
    ``note`` says that the app has gone back to an earlier version since.
    """

    text: str
    variables: str = ""
    project: str = ""
    kept_by: str = ""
    kept_ms: int | None = None
    source: str = ""
    read_only: str = ""
    note: str = ""

    def __repr__(self) -> str:
        """Return no part of the texts, which may have passwords."""
        return "FileView(...)"


class DomainEdit(msgspec.Struct, frozen=True, kw_only=True):
    """A domain of a service; ``port`` is that of the program."""

    name: Annotated[str, limits(min_length=1, max_length=254)]
    path: Annotated[str, limits(max_length=512)] = "/"
    port: PortNumber | None = None


class ScheduleEdit(msgspec.Struct, frozen=True, kw_only=True):
    """The whole backup schedule of an app; a field that is left out or empty gets its default."""

    schedule: Annotated[str, limits(min_length=1, max_length=256)]
    timezone: Annotated[str, limits(max_length=64)] = ""
    folder: Called
    node: Annotated[str, limits(max_length=63)] = ""
    keep: Annotated[int, limits(ge=1, le=1000)] | None = None


class EditRequest(msgspec.Struct, frozen=True, kw_only=True):
    """``POST /v1/deployments/edit``: a text, and one change of it.

    ``add_domain`` and ``remove_domain`` need the ``service``. A ``backup`` of ``null`` removes the schedule.
    """

    text: _Text
    service: Annotated[str, limits(max_length=255)] = ""
    add_domain: DomainEdit | msgspec.UnsetType = msgspec.UNSET
    remove_domain: DomainEdit | msgspec.UnsetType = msgspec.UNSET
    backup: ScheduleEdit | msgspec.UnsetType | None = msgspec.UNSET

    def __repr__(self) -> str:
        """Return no part of the text, which may have passwords."""
        return "EditRequest(...)"


class EditedView(View, frozen=True, kw_only=True):
    """The text with the change. Nothing was stored or deployed."""

    text: str

    def __repr__(self) -> str:
        """Return no part of the text, which may have passwords."""
        return "EditedView(...)"
