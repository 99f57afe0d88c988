"""Lets a machine with an ephemeral token drop an identity that is spent, so that it joins anew."""

from __future__ import annotations

import asyncio
import os
from pathlib import Path

from swarmlet._native import Token
from swarmlet.agent.connection.node import Node
from swarmlet.agent.factories import supervisor
from swarmlet.agent.host.device import Device
from swarmlet.config.node_settings import Config
from swarmlet.identity.store import Birth, Vault
from swarmlet.identity.succession import why_anew
from swarmlet.tokens.claims import Claims


def has_volumes(data_dir: str) -> bool:
    """Return whether this node knows of any volume. Blocks."""
    places = (Path(data_dir, name) for name in ("volumes", "volumes-known"))
    return any(files for place in places for _, _, files in os.walk(place))


def why_spent(config: Config, birth: Birth, token: Token, device: Device) -> str:
    """Return why this machine must join anew with ``token``, or an empty text. Blocks."""
    was_removed, volumes = Vault(config.data_dir).was_removed, has_volumes(config.data_dir)
    now = device.birth(Claims.from_tuple(token.claims).jti)
    return why_anew(birth, now, was_removed=was_removed, has_volumes=volumes)


async def shed(config: Config, node: Node, device: Device) -> None:
    """End the work of a spent identity and remove the identity, without a word to the cluster.

    The identity may be that of another machine, which still runs. Volumes stay.
    """
    workloads = supervisor(config, node, device.clock)
    await workloads.start()
    try:
        await workloads.stop_all("the machine is joining as a new node")
    finally:
        await workloads.close()
    # Not the agent's own vault: one that has wiped saves nothing more.
    await asyncio.to_thread(Vault(config.data_dir).wipe, keep_token=True)
