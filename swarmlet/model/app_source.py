"""The project that an app was deployed from. Pure."""

from __future__ import annotations

import re
from typing import Annotated, Final

import msgspec

from swarmlet.model.field_limits import limits

#: The host and path of a Git remote in either notation: ``ssh://git@host:22/path`` or ``git@host:path``.
_REMOTE: Final = re.compile(r"(?:[\w+]+://(?:.*@)?([^/:]+)(?::\d*)?/|(?:[^/]*@)?([^/:]+):(?!//))([^?#]*)")


class AppSource(msgspec.Struct, frozen=True, omit_defaults=True):
    """A project's ``folder`` as ``MACHINE:PATH``, and its ``repository`` as ``HOST/PATH``, if any."""

    folder: Annotated[str, limits(min_length=1, max_length=4400)]
    repository: Annotated[str, limits(max_length=4400)] = ""

    def is_same_project(self, other: AppSource) -> bool:
        """Return whether two sources are clones of one project, or else are one folder."""
        if self.repository and other.repository:
            return self.repository == other.repository
        return self.folder == other.folder

    def describe(self) -> str:
        """Return the name by which a person recognizes the project."""
        return self.repository or self.folder


def name_repository(remote: str, prefix: str) -> str:
    """Return one name for all URLs of a Git remote, without any login; a local remote has none.

    Args:
        remote: The URL of the remote.
        prefix: The project's folder within the repository.
    """
    if (parts := _REMOTE.match(remote)) is None:
        return ""
    path = parts[3].strip("/").removesuffix(".git")
    return f"{parts[1] or parts[2]}/{path}".lower() + f"/{prefix}".rstrip("/")
