"""Replicas as ``logs`` and ``top`` print them: ``web.2`` is replica 2 of ``web``."""

from __future__ import annotations

import re

from swarmlet.client.api import Api
from swarmlet.errors import NotFoundError
from swarmlet.model.fleets import at_node

_REPLICA = re.compile(r"(.+)\.([0-9]{1,9})\Z")


def meant(api: Api, text: str, replica: int | None, node: str | None = None) -> tuple[str, int | None]:
    """Return the workload and the replica that a user names; ``NAME.N`` names both.

    A workload whose own name ends like that comes first.

    Args:
        api: The cluster.
        text: The name that the user typed.
        replica: The value of ``--replica``.
        node: The value of ``--node``, which becomes a part of the workload's name.
    """
    parsed = _REPLICA.match(text) if replica is None else None
    if parsed is None or _is_there(api, text) or not _is_there(api, parsed[1]):
        return at_node(text, node), replica
    return at_node(parsed[1], node), int(parsed[2])


def _is_there(api: Api, name: str) -> bool:
    try:
        api.workloads.get(name)
    except NotFoundError:
        return False
    return True
