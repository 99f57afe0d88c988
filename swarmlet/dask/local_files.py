"""Lets Dask's readers and writers use the paths of this machine while a cluster runs on the nodes."""

from __future__ import annotations

import os
import sys
from functools import partial
from typing import Any, ClassVar

import fsspec
from fsspec.implementations.local import LocalFileSystem

from swarmlet.client.environment.places import Places
from swarmlet.errors import usage_error


class ProjectFileSystem(LocalFileSystem):
    """The local files. Arrow uses a class of another name instead of opening paths itself.

    A node unpickles it as its own file system, which finds these paths in its copy of the project.
    """

    #: The places of the running clusters.
    in_use: ClassVar[list[Places]] = []

    def __reduce__(self) -> tuple[Any, ...]:
        return partial(fsspec.filesystem, "file", **self.storage_options), ()

    def rm(self, path: Any, *arguments: Any, **options: Any) -> None:
        """Remove files; but not for a writer of Dask whose tasks could not write the new ones."""
        is_of_dask = str(sys._getframe(1).f_globals.get("__name__")).startswith("dask.")  # noqa: SLF001 - documented
        for one in map(self._strip_protocol, path if isinstance(path, list) else [path]):
            if is_of_dask and self.in_use and not self.in_use[-1].is_output(os.path.normpath(one)):
                raise usage_error(
                    f"Dask would delete {one}, but its workers cannot write there",
                    'list the folder when you create the cluster, as in  SwarmCluster(outputs=["results"])',
                )
        super().rm(path, *arguments, **options)


def add_cluster(places: Places) -> None:
    """Use :class:`ProjectFileSystem` for local paths, until :func:`remove_cluster`."""
    ProjectFileSystem.in_use.append(places)
    fsspec.register_implementation("file", ProjectFileSystem, clobber=True)


def remove_cluster(places: Places) -> None:
    """Undo :func:`add_cluster`."""
    ProjectFileSystem.in_use.remove(places)
    if not ProjectFileSystem.in_use:
        fsspec.register_implementation("file", LocalFileSystem, clobber=True)
