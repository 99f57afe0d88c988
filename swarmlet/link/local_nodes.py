"""Finds out which nodes share this machine's ports."""

from __future__ import annotations

import functools

from swarmlet.clock import boot_id
from swarmlet.link.interfaces import own_addresses
from swarmlet.model.address import is_loopback

#: Needed at each change of a node, and constant while this process runs.
_this_boot = functools.cache(boot_id)


def is_here(boot: str, seen: str) -> bool:
    """Return whether an agent runs on this machine and in its network: a container has its own ports.

    Args:
        boot: The boot id that the agent sent.
        seen: The address that the agent connects from.
    """
    if not seen or not boot or boot != _this_boot():
        return False
    return is_loopback(seen) or any(own.address == seen for own in own_addresses())
