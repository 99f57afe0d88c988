"""Folders that owners lend, as the admin API shows them."""

from __future__ import annotations

import msgspec

from swarmlet.model.responses import View


class FolderView(msgspec.Struct, frozen=True, kw_only=True):
    """A folder that owners lend under one name and path, and the names of their nodes.

    ``apps`` have mounted it by its path, also those that are stopped or removed.
    """

    name: str
    path: str
    read_only: bool
    nodes: tuple[str, ...]
    apps: tuple[str, ...] = ()


class FolderList(View, frozen=True, kw_only=True):
    """All folders that owners lend."""

    items: tuple[FolderView, ...]
