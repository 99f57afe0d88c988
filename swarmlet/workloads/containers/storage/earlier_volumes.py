"""Finds the volumes that earlier agents of this device left in its engine, by their labels."""

from __future__ import annotations

import contextlib
from collections import defaultdict
from collections.abc import Collection
from typing import Final
from urllib.parse import quote

import msgspec

from swarmlet.errors import SwarmletError
from swarmlet.model.volumes import Key
from swarmlet.workloads.containers.engine import Engine
from swarmlet.workloads.containers.identity import LABEL_NODE
from swarmlet.workloads.containers.storage.volumes import LABEL_VOLUME, ask_engine

#: Seconds in which a container of a removed node may end by itself.
_GRACE_S: Final = 30


async def find(engine: Engine, keys: Collection[Key], node_uids: Collection[str]) -> dict[Key, str]:
    """Return the engine's name of each volume that these nodes left exactly once.

    Raises:
        SwarmletError: ``SWL-503``, ``SWL-507``: the engine does not answer, or refuses.
    """
    names: defaultdict[str, list[str]] = defaultdict(list)
    for node_uid in node_uids:
        listed = await ask_engine(engine, "GET", f"/volumes?filters={_of_node(node_uid)}") or {}
        for volume in listed.get("Volumes") or ():
            names[(volume.get("Labels") or {}).get(LABEL_VOLUME, "")].append(str(volume["Name"]))
    return {key: left[0] for key in keys if len(left := names[".".join(map(str, key))]) == 1}


async def inherit(engine: Engine, keys: Collection[Key], node_uids: Collection[str]) -> dict[Key, str]:
    """Find the volumes of removed nodes, as :func:`find` does.

    Their containers are removed first: one that runs on must not share its data with a successor.
    """
    found = await find(engine, keys, node_uids)
    for node_uid in node_uids if found else ():
        for container in await ask_engine(
            engine, "GET", f"/containers/json?all=1&filters={_of_node(node_uid)}"
        ):
            if container.get("State") == "running":
                await ask_engine(engine, "POST", f"/containers/{container['Id']}/stop?t={_GRACE_S}")
            await engine.remove(str(container["Id"]))
        with contextlib.suppress(SwarmletError):  # a network that stays costs only its addresses
            for network in await ask_engine(engine, "GET", f"/networks?filters={_of_node(node_uid)}"):
                await ask_engine(engine, "DELETE", f"/networks/{network['Id']}")
    return found


def _of_node(node_uid: str) -> str:
    return quote(msgspec.json.encode({"label": [f"{LABEL_NODE}={node_uid}"]}))
