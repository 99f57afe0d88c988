"""Detects two devices that use one identity, such as after copying a memory card (C5). Pure.

A device that loses its connection connects again and replaces the old connection, which is normal. Two
devices replace each other's connection in turns. A boot that has ended never returns, so a boot id that
returns after another one belongs to a second device. Two agents of one boot (a copied volume on one host) are
detected only by replacing each other faster than any network failure would.
"""

from __future__ import annotations

from collections import OrderedDict
from typing import Final

#: Most boot ids kept of a node.
_MOST_BOOTS: Final = 8
#: Number of replaced healthy connections of one node, and the seconds within which they prove two devices.
_TURNS: Final = 3
_WITHIN_S: Final = 600.0
#: Seconds that a suspicion lasts after its last evidence, and after which it is recorded again.
LASTS_S: Final = 3600.0
#: Most nodes that are watched; those that connected longest ago are dropped first.
_MOST_NODES: Final = 20_000


class _History:
    """The history of one node, in tuples because thousands of quiet nodes have one each."""

    __slots__ = ("boots", "recorded", "suspected", "turns")

    def __init__(self) -> None:
        self.boots: tuple[str, ...] = ()
        self.turns: tuple[float, ...] = ()
        self.suspected: tuple[float, str] | None = None
        self.recorded: float | None = None


class Clones:
    """Watches the hellos of nodes. Seconds are on the boot clock."""

    def __init__(self) -> None:
        self._nodes: OrderedDict[str, _History] = OrderedDict()
        #: Suspected nodes; :meth:`suspected` drops those whose suspicion has ended.
        self._suspects: set[str] = set()

    def greeted(self, node_uid: str, boot_id: str, *, replaced: bool, now: float) -> str | None:
        """Record a hello.

        Args:
            node_uid: The node that the certificate names.
            boot_id: The boot id of the device.
            replaced: Whether it replaced a healthy connection, other than for a renewal.
            now: The time of the hello.

        Returns:
            The suspicion to record, if it is new or was recorded long ago.
        """
        history = self._nodes.setdefault(node_uid, _History())
        self._nodes.move_to_end(node_uid)
        if len(self._nodes) > _MOST_NODES:
            self._nodes.popitem(last=False)
        evidence = _evidence(history, boot_id, replaced=replaced, now=now)
        if evidence is None:
            return None
        history.suspected = (now, evidence)
        self._suspects.add(node_uid)
        if history.recorded is not None and now - history.recorded < LASTS_S:
            return None
        history.recorded = now
        return evidence

    def suspicion(self, node_uid: str, now: float) -> str | None:
        """Return the recent evidence that two devices use this node's identity, if there is any."""
        history = self._nodes.get(node_uid)
        if history is None or history.suspected is None or now - history.suspected[0] > LASTS_S:
            return None
        return history.suspected[1]

    def suspected(self, now: float) -> dict[str, str]:
        """Return every suspected node with the evidence."""
        suspicions = ((node_uid, self.suspicion(node_uid, now)) for node_uid in self._suspects)
        suspected = {node_uid: evidence for node_uid, evidence in suspicions if evidence is not None}
        self._suspects = set(suspected)
        return suspected


def _evidence(history: _History, boot_id: str, *, replaced: bool, now: float) -> str | None:
    """Record one hello; return the evidence of two devices, if it gives any."""
    before = history.boots[-1] if history.boots else boot_id
    returned = boot_id != before and boot_id in history.boots
    if boot_id != before or not history.boots:
        older_boots = (boot for boot in history.boots if boot != boot_id)
        history.boots = (*older_boots, boot_id)[-_MOST_BOOTS:]
    if returned:
        return (
            f"the node connected with boot id {boot_id[:8]} again after boot id {before[:8]}, so there are"
            " two devices"
        )
    if not replaced:
        return None
    history.turns = (*history.turns, now)[-_TURNS:]
    if len(history.turns) == _TURNS and now - history.turns[0] <= _WITHIN_S:
        return (
            f"the node's connection was replaced by a new one {_TURNS} times in {_WITHIN_S / 60:.0f} minutes"
        )
    return None
