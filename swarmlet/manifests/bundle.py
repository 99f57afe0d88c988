"""What the loader makes of files."""

from __future__ import annotations

import enum
from collections.abc import Mapping, Sequence
from types import MappingProxyType
from typing import TYPE_CHECKING, NamedTuple

from swarmlet.manifests.compose.build import Build
from swarmlet.manifests.deploy_file.scripts import Needed
from swarmlet.manifests.document import Fault
from swarmlet.manifests.uploads import UploadList
from swarmlet.model.requests import DeployRequest
from swarmlet.model.volumes import FolderCopy
from swarmlet.model.warning_classes import WarningText

if TYPE_CHECKING:
    from swarmlet.manifests.compose.project import Project
    from swarmlet.manifests.kubernetes.deployments import Manifests


class Format(enum.Enum):
    """What kind of files were read."""

    DEPLOY_FILE = enum.auto()
    COMPOSE = enum.auto()
    KUBERNETES = enum.auto()


class Droppable(NamedTuple):
    """The keys with which the option ``without`` leaves faults out.

    Attributes:
        keys: All of them.
        forbidden: Those that no owner of a device can allow.
        is_all: Whether no other fault remains.
        services: Those of them that leave out a whole service.
    """

    keys: Sequence[str] = ()
    forbidden: Sequence[str] = ()
    is_all: bool = False
    services: Sequence[str] = ()


class Bundle(NamedTuple):
    """All that a deployment needs; with faults, nothing of it may be deployed.

    Attributes:
        format: What the files are.
        uploads: What the cluster needs before the requests.
        requests: One for each application.
        secrets: The values to set, by their names in the cluster.
        builds: The images to build, by workload.
        spare_builds: Those that are built only if no node can pull the image that their service names.
        requirements: The Python packages to choose, by workload.
        warnings: Sentences about what is not kept, each with its place.
        faults: All that is refused.
        is_too_large: Whether the only fault is a limit of ``docs/reference/limits.md``.
        droppable: The faults that can be left out.
        as_privileged: Those that remain with the option ``privileged``, if that allows any of the faults.
        compose_files: The files of a Compose project, with one that nobody named.
        included: The paths in the folder that gave variables, secrets or services.
        manifests: The objects of Kubernetes, which are stored with the requests.
        shared_later: The volumes of the application whose place a shared folder would take.
        project: The Compose project, with its files and its variables.
    """

    format: Format
    uploads: UploadList
    requests: tuple[DeployRequest, ...] = ()
    secrets: Mapping[str, bytes] = MappingProxyType({})
    builds: Mapping[str, Build] = MappingProxyType({})
    requirements: Mapping[str, Needed] = MappingProxyType({})
    warnings: Sequence[WarningText] = ()
    faults: Sequence[Fault] = ()
    is_too_large: bool = False
    droppable: Droppable = Droppable()
    compose_files: Sequence[str] = ()
    included: Sequence[str] = ()
    manifests: Manifests | None = None
    spare_builds: Mapping[str, Build] = MappingProxyType({})
    as_privileged: Droppable | None = None
    shared_later: tuple[FolderCopy, ...] = ()
    project: Project | None = None
