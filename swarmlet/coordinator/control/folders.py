"""Lists the folders that owners lend."""

from __future__ import annotations

from collections import defaultdict

from swarmlet.coordinator.control.context import Context
from swarmlet.model.folder_list import FolderList, FolderView
from swarmlet.model.membership import PAST


async def listing(context: Context) -> FolderList:
    """List the folders that containers may use, and where."""
    cluster = context.services.cluster
    nodes: defaultdict[tuple[str, str, bool], list[str]] = defaultdict(list)
    for node in cluster.nodes.values():
        for lent in () if node.state in PAST else cluster.devices(node.node_uid):
            if lent.path:
                nodes[lent.name, lent.path, bool(lent.read_only)].append(node.name)
    apps: defaultdict[str, set[str]] = defaultdict(set)
    for row in cluster.listed.values() if nodes else ():
        for folder in row.spec.folders or ():
            if folder.host_path:
                apps[folder.host_path].add(row.spec.app)
    return FolderList(
        items=tuple(
            FolderView(
                name=name,
                path=path,
                read_only=read_only,
                nodes=tuple(sorted(on)),
                apps=tuple(sorted(apps[path])),
            )
            for (name, path, read_only), on in sorted(nodes.items())
        )
    )
