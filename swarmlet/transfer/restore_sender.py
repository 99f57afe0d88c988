"""Sends the volumes of a restore to a node."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import NamedTuple

from swarmlet.model.backup_layout import VOLUMES
from swarmlet.transfer.channel import Channel
from swarmlet.transfer.messages import Tree
from swarmlet.transfer.sender import Sender
from swarmlet.transfer.tree_reader import Item


class Source(NamedTuple):
    """A volume of a restore: its tree, about its bytes, and a function that reads its entries.

    ``origin`` tells one that comes from a backup from all others.
    """

    tree: Tree
    size: int
    items: Callable[[], Iterable[Item]]
    origin: str = ""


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
            sender.send_tree(source.tree, source.items(), source.origin)
    sender.finish(whole=not ahead)
