"""Defines the rank of a restored cluster, by which it outranks the coordinators that it replaces. Pure."""

from __future__ import annotations

import msgspec


class Restore(msgspec.Struct, frozen=True):
    """A restore or a recovery of a cluster.

    Attributes:
        number: Greater than that of the restores before.
        at_ms: When it happened, in Unix milliseconds by the clock of its machine.
        machine: The name of that machine.
        copied_node: The uid of the node whose identity came out of the backup, or an empty text.
        signature: Of the other fields, by a key that only coordinators have.
    """

    number: int
    at_ms: int
    machine: str
    copied_node: str = ""
    signature: bytes = b""


class Copied(msgspec.Struct, frozen=True):
    """A node's note of the restore that copied an identity.

    Attributes:
        node_uid: The node whose identity was copied.
        number: The number of the restore.
        machine: The machine of the restore.
        is_here: Whether the identity beside this note is the restored one.
    """

    node_uid: str
    number: int
    machine: str
    is_here: bool

    def displaces(self, node_uid: str) -> bool:
        """Return whether the node with this note must not work, because its copy does."""
        return self.node_uid == node_uid and not self.is_here


def copied_by(restore: Restore, *, is_here: bool) -> Copied:
    """Return the note of a restore for the restored identity, or for the one that stayed behind."""
    return Copied(restore.copied_node, restore.number, restore.machine, is_here)


def has_moved(node_uid: str, note: Copied | None, restore: Restore) -> bool:
    """Return whether a restore gave the identity of a node with this note to another data directory."""
    return restore.copied_node == node_uid and note != copied_by(restore, is_here=True)


def outranks(restore: Restore | None, other: Restore | None) -> bool:
    """Return whether a restore is later than another one; ``None`` is a cluster that was never restored."""
    if restore is None or other is None:
        return restore is not None
    return (restore.number, restore.at_ms) > (other.number, other.at_ms)


def next_number(now_ms: int, *known: Restore | None) -> int:
    """Return the number of a new restore: the time, and more than all known ones if the clock is behind.

    A count would not do, because a backup knows nothing of the restores after it.
    """
    return max([now_ms, *(restore.number + 1 for restore in known if restore is not None)])
