"""Collects the files that nodes need while a deployment is read. Pure."""

from __future__ import annotations

from swarmlet.manifests.files import Folder
from swarmlet.model.digest import sha256_hex
from swarmlet.model.spec import File


class UploadList:
    """The ``FileSource`` of ``deploy_file/sources.py`` that remembers what it was asked for.

    Attributes:
        paths: The digests of files and folders, by the paths that name them.
        contents: The texts that stand in the files themselves, by digest.
    """

    def __init__(self, folder: Folder) -> None:
        self._folder = folder
        self.paths: dict[str, str] = {}
        self.contents: dict[str, bytes] = {}

    def path(self, name: str, target: str) -> File:
        """Return the request for a file or folder; without a target it keeps its name.

        Raises:
            ValueError: It cannot be read, with the reason.
        """
        request = self._folder.measure(name, target)
        self.paths[name] = request.digest
        return request

    def text(self, content: str, target: str) -> File:
        """Return the request for a file with this text."""
        data = content.encode()
        return File(path=target, digest=self.add(data), size=len(data))

    def add(self, data: bytes) -> str:
        """Keep the content of a file, and return its digest."""
        digest = sha256_hex(data)
        self.contents[digest] = data
        return digest
