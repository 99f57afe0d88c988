"""Sends the volumes of a restore to the nodes that a plan has chosen."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from functools import partial
from typing import NamedTuple

from swarmlet.model.backups import VOLUMES, RestorePlan
from swarmlet.transfer.archive import Archive, Listed
from swarmlet.transfer.channel import Channel
from swarmlet.transfer.messages import Tree
from swarmlet.transfer.sender import Sender
from swarmlet.transfer.tree_reader import Item


class Source(NamedTuple):
    """A volume of a restore: its tree, about its bytes, and a function that reads its entries."""

    tree: Tree
    size: int
    items: Callable[[], Iterable[Item]]

    @classmethod
    def of_backup(cls, backup: Archive, tree: Listed, name: str = "") -> Source:
        """Return a volume of a backup, as the tree ``name`` if one is given."""
        sent = Tree(name or tree.name, tree.in_engine, tree.held)
        return cls(sent, tree.size, partial(backup.items, tree.name))


def by_node(plan: RestorePlan, sources: Iterable[Source]) -> dict[str, list[Source]]:
    """Return the volumes for each node by its name."""
    found: dict[str, list[Source]] = {}
    for source in sources:
        if source.tree.name in plan.nodes:
            found.setdefault(plan.nodes[source.tree.name], []).append(source)
    return found


def left_out(tree: str) -> str:
    """Return the warning for a tree for which a plan has no node."""
    _, workload, place, name = tree.split("/")
    return f"{workload}/{name} is left out: this cluster has no node {place.removeprefix('on-')}"


def send_sources(
    sources: Sequence[Source],
    on_progress: Callable[[int, int], None],
    channel: Channel,
    *,
    ahead: bool = False,
) -> None:
    """Send volumes to one node; with ``ahead`` only their content, as they are still in use.

    ``on_progress`` is called with the bytes that were read, and those of all volumes.
    """
    size = sum(source.size for source in sources)
    sender = Sender(channel, VOLUMES, on_read=lambda read: on_progress(read, size))
    sender.begin_pass(size)
    for source in sources:
        if ahead:
            sender.send_ahead(source.items())
        else:
            sender.send_tree(source.tree, source.items())
    sender.finish(whole=not ahead)
