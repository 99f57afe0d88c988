"""Joins without a token: connects the exchange of ``join/pairing.py`` to this device; has no rules."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

from swarmlet import __version__
from swarmlet._native import ClientTls, Token
from swarmlet.agent import step_texts
from swarmlet.agent.connection.dialer import Dialer
from swarmlet.agent.host import datadir
from swarmlet.agent.host.device import Device
from swarmlet.config.check import check_tls
from swarmlet.errors import invalid_request
from swarmlet.join.pairing import Asker, pair
from swarmlet.join.steps import Steps
from swarmlet.link.engine import Connection
from swarmlet.model.names import to_node_name
from swarmlet.model.pairing import MOST_HARDWARE
from swarmlet.model.text import printable

if TYPE_CHECKING:
    from swarmlet.agent.options import Ask


async def approved(device: Device, dialer: Dialer, ask: Ask, steps: Steps) -> Token:
    """Ask a cluster to admit this device; return the token that the administrator's approval created.

    Raises:
        SwarmletError: As :func:`swarmlet.join.pairing.pair`.
    """
    # Check this before people have to compare a code.
    check_tls(tls_enabled=dialer.config.tls_enabled, address=ask.address)
    await asyncio.to_thread(datadir.check_writable, dialer.config.data_dir)
    name = to_node_name(device.profile.node_id)
    if name is None:
        raise invalid_request("this device has no name that is valid for a node", "set SWARM_NODE_NAME")
    asker = Asker(
        address=ask.address,
        key=ask.key,
        name=name,
        node_class=device.profile.classification.node_class,
        hardware=printable(step_texts.hardware(device.profile), MOST_HARDWARE),
        version=__version__,
    )

    def dial(timeout_s: float) -> Connection:
        return dialer.dial(ask.address, ClientTls((ask.key,), None, "", None), timeout_s)

    return await pair(asker, dial, device.clock, steps)
