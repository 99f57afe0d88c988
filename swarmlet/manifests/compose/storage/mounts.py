"""Reads the entries of a service's ``volumes``, and says what has to be known of their paths. Pure."""

from __future__ import annotations

import posixpath
from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple, Protocol

from swarmlet.manifests.document import Value
from swarmlet.manifests.files import LocalPaths, PathKind
from swarmlet.manifests.values import parts_of, text_of, truth_of
from swarmlet.model.spec import Access, Listing, Volume
from swarmlet.model.volumes import FolderCopy


class LentPath(NamedTuple):
    """A folder that the owner of a device lends: its name, whether containers may only read, its path."""

    name: str
    read_only: bool = False
    path: str = ""


class Paths(LocalPaths, Protocol):
    """The paths of this machine, and those that devices lend."""

    #: Whether all volumes get their data from Docker Compose.
    adopts: bool
    #: Whether the paths of the project are mounted where they are.
    in_place: bool
    #: Whether shared folders take the place of volumes.
    uses_shared: bool
    #: The shared folders that are used as they are, without the data of those volumes.
    no_copy: frozenset[str]

    def with_named(self, volumes: Iterable[str]) -> Paths:
        """Return the paths of a file that mounts these named volumes, which therefore stand for no path."""
        ...

    def lent(self, app: str, path: str, name: str = "") -> LentPath | None:
        """Return the shared folder that an application gets for a path from the root, if there is one."""
        ...

    def keeps_volume(self, app: str, path: str, name: str = "") -> bool:
        """Return whether an application goes on with a volume for a folder that was shared later."""
        ...

    def shared_later(self, app: str, path: str, name: str = "") -> FolderCopy | None:
        """Return the volume that an application has used for a path, if that is a shared folder now.

        ``name`` is the volume name that the path has among those of the file.
        """
        ...

    def left_volume(self, app: str, path: str, name: str) -> FolderCopy | None:
        """Return a volume that an application once had for a shared path, and does not mount now."""
        ...

    def replaced(self, app: str, service: str, target: str, path: str) -> FolderCopy | None:
        """Return the volume that a service has written to at a place, if a shared folder would hide it."""
        ...

    def overlapping(self, app: str, service: str, mount: Mount) -> list[tuple[str, Volume]]:
        """Return the written volumes, with their owners, that lie inside or around a mount."""
        ...

    def volumes_at(self, app: str, service: str) -> dict[str, str]:
        """Return the names of the volumes that a service was last deployed with, by their paths in it."""
        ...

    def find_host_path(self, app: str, service: str, target: str) -> str:
        """Return the path of the host that the volume at a place of a service stands for, if it is known."""
        ...

    def was_shared(self, app: str, path: str, target: str) -> bool:
        """Return whether an application was last deployed with a shared folder for a path."""
        ...

    def lent_around(self, path: str) -> str:
        """Return the path of a lent folder that holds a path from the root, or lies in it; else nothing."""
        ...

    def has_volume(self, app: str, volume: str) -> bool:
        """Return whether an application has a volume, whatever it began with."""
        ...

    def was_file(self, app: str, volume: str) -> bool:
        """Return whether an application has a volume that holds one file."""
        ...

    def has_data(self, app: str, volume: str) -> bool:
        """Return whether a volume of an application has its data otherwise than from its folder here."""
        ...

    def volumes_of_others(self, app: str) -> set[str]:
        """Return the names of the volumes of all other applications."""
        ...

    def apps_with_volume(self, path: str) -> set[str]:
        """Return the running applications that write to a volume in place of a path from the root."""
        ...


class NoPaths:
    """A machine where nothing is there."""

    adopts = in_place = uses_shared = False
    no_copy = frozenset[str]()

    # ruff: noqa: D102 - as in ``Paths``
    def kind(self, path: str) -> PathKind:  # noqa: ARG002 - as above
        return PathKind.MISSING

    def access(self, path: str) -> Access:  # noqa: ARG002 - as above
        return Access()

    def listing(self, path: str) -> Listing | None:  # noqa: ARG002 - as above
        return None

    def trouble(self, path: str) -> str:  # noqa: ARG002 - as above
        return ""

    def left_out(self, path: str) -> list[str]:  # noqa: ARG002 - as above
        return []

    def with_named(self, volumes: Iterable[str]) -> NoPaths:  # noqa: ARG002 - as above
        return self

    def whole(self, path: str) -> str:
        return path

    def lent(self, app: str, path: str, name: str = "") -> LentPath | None:  # noqa: ARG002 - as above
        return None

    def keeps_volume(self, app: str, path: str, name: str = "") -> bool:  # noqa: ARG002 - as above
        return False

    def shared_later(self, app: str, path: str, name: str = "") -> FolderCopy | None:  # noqa: ARG002 - as above
        return None

    def left_volume(self, app: str, path: str, name: str) -> None:  # noqa: ARG002 - as above
        return None

    def replaced(self, app: str, service: str, target: str, path: str) -> None:  # noqa: ARG002 - as above
        return None

    def overlapping(self, app: str, service: str, mount: Mount) -> list[tuple[str, Volume]]:  # noqa: ARG002 - as above
        return []

    def volumes_at(self, app: str, service: str) -> dict[str, str]:  # noqa: ARG002 - as above
        return {}

    def find_host_path(self, app: str, service: str, target: str) -> str:  # noqa: ARG002 - as above
        return ""

    def was_shared(self, app: str, path: str, target: str) -> bool:  # noqa: ARG002 - as above
        return False

    def real(self, path: str) -> str:
        return path

    def spellings(self, path: str) -> Sequence[str]:  # noqa: ARG002 - as above
        return ()

    def lent_around(self, path: str) -> str:  # noqa: ARG002 - as above
        return ""

    def has_volume(self, app: str, volume: str) -> bool:  # noqa: ARG002 - as above
        return False

    def was_file(self, app: str, volume: str) -> bool:  # noqa: ARG002 - as above
        return False

    def has_data(self, app: str, volume: str) -> bool:  # noqa: ARG002 - as above
        return False

    def volumes_of_others(self, app: str) -> set[str]:  # noqa: ARG002 - as above
        return set()

    def apps_with_volume(self, path: str) -> set[str]:  # noqa: ARG002 - as above
        return set()


NO_PATHS: Final = NoPaths()


class Mount(NamedTuple):
    """One entry of a service's ``volumes``.

    Attributes:
        where: The entry.
        source: The name of a volume, or a path; empty for a volume without a name.
        target: The path in the container.
        read_only: Whether the service may only read.
        is_path: Whether the source is a path.
        of: The service whose entry it is, if another one has it by ``volumes_from``.
    """

    where: Value
    source: str
    target: str
    read_only: bool = False
    is_path: bool = False
    of: str = ""

    @property
    def is_beside(self) -> bool:
        """Whether the source is a path from the folder of the Compose file."""
        return self.is_path and not self.source.startswith(("/", "~"))

    def option(self, kind: str, name: str) -> str:
        """Return an option of the long form in lower case, such as ``nocopy`` of ``volume``."""
        return text_of(parts_of(parts_of(self.where).get(kind)).get(name)).lower()


def mount_of(entry: Value) -> Mount:
    """Return an entry of ``volumes``, in either form."""
    parts = parts_of(entry)
    if parts:
        source, target = (text_of(parts.get(key)) for key in ("source", "target"))
        read_only = bool(truth_of(parts.get("read_only")))
    else:
        first, *others = text_of(entry).split(":")
        source, target = (first, others[0]) if others else ("", first)
        read_only = "ro" in ",".join(others[1:]).split(",")
    is_path = text_of(parts.get("type")) == "bind" or source.startswith(("/", ".", "~"))
    return Mount(entry, normal_path(source) if is_path else source, target, read_only, is_path)


def normal_path(path: str) -> str:
    """Return a path in one form; a relative one begins with a dot, which no name of a volume does."""
    if path.startswith("~"):  # a home is no folder that ``..`` takes back
        home, _, rest = path.partition("/")
        return f"{home}/{posixpath.normpath(rest.lstrip('/'))}".removesuffix("/.")
    path = posixpath.normpath(path)
    return path if path.startswith(("/", "..")) or path == "." else f"./{path}"
