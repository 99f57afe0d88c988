"""Reads the DNS servers that the engine gives a container at its start, and never updates."""

from __future__ import annotations

import asyncio
import contextlib
import re
from collections.abc import Callable
from pathlib import Path

from swarmlet.errors import SwarmletError
from swarmlet.workloads.containers.engine import Engine
from swarmlet.workloads.containers.engine_errors import GoneError

#: Seconds between two readings.
READ_S = 10.0
#: The address of systemd-resolved. Engines give containers on their default network the servers behind it.
_STUB, _BEHIND_STUB = ("127.0.0.53",), "/run/systemd/resolve/resolv.conf"
_DEFAULT_NETWORKS = {"bridge", "podman"}


def _read_servers(path: str) -> tuple[str, ...]:
    return tuple(re.findall(r"(?m)^nameserver\s+([\w.:%-]{1,64})", Path(path).read_text("latin-1")))[:8]


async def watch(engine: Engine, container_id: str, seen: Callable[[tuple[str, ...]], None]) -> None:
    """Pass the servers that a container would get now to ``seen``, again and again until cancelled."""
    networks = None
    while True:
        with contextlib.suppress(OSError, SwarmletError, GoneError):
            servers = await asyncio.to_thread(_read_servers, "/etc/resolv.conf")
            if servers == _STUB and networks is None:
                inspected = await engine.ask(f"/containers/{container_id}/json")
                networks = set(inspected["NetworkSettings"].get("Networks") or ())
            if servers == _STUB and networks and networks <= _DEFAULT_NETWORKS:
                servers = await asyncio.to_thread(_read_servers, _BEHIND_STUB)
            seen(servers)
        await asyncio.sleep(READ_S)
