"""Decides which nodes are in low-data mode (``docs/concepts/low-data.md``). Pure."""

from collections.abc import Mapping
from typing import Final

#: The label by which a token or an administrator switches the mode: ``true`` or ``false``.
LABEL: Final = "swarmlet/low-data"
#: The label that the coordinator keeps on a node for as long as the node may hold a long lease.
LONG_LEASE: Final = "swarmlet/long-lease"

#: The routers of mobile carriers forget a silent TCP connection after some minutes, so one minute is safe.
HEARTBEAT_MS: Final = 60_000
#: A node holds two thirds of this, and so outlasts two minutes without a coordinator.
LEASE_MS: Final = 300_000

#: The wish and the reason of a node that is on a metered line.
METERED: Final = "metered"


def wish_of(setting: str, *, is_metered: bool) -> str:
    """Return the wish that a node sends: ``true``, ``false``, ``metered`` or ``auto``."""
    return METERED if setting == "auto" and is_metered else setting


def reason_for(wish: str, labels: Mapping[str, str]) -> str:
    """Return why a node is in low-data mode, or an empty text.

    The owner's setting decides first, then the label, then the line. An agent without a wish lacks the mode.
    """
    if wish == "true":
        return "setting"
    if wish not in {"auto", METERED} or labels.get(LABEL) == "false":
        return ""
    if labels.get(LABEL) == "true":
        return "label"
    return METERED if wish == METERED else ""
