"""Asks the agent of ``stratoswarm up`` to give up its port, over that agent's control socket."""

from __future__ import annotations

import asyncio
import contextlib
import os
import socket
from pathlib import Path

import msgspec

from swarmlet.model import coordinator_paths
from swarmlet.system.port_holders import overlap

#: Seconds for an answer of the agent, and its most bytes.
_ANSWER_S = 2.0
_MOST_ANSWER = 4096


class _Answer(msgspec.Struct):
    """The answer of the agent; a refusal has no result."""

    result: int | None = None


class LocalAgent:
    """The agent whose data directory lies in a coordinator's ``directory``; there may be none."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory / coordinator_paths.NODE

    async def yields(self, address: str, port: int) -> bool:
        """Return whether the agent has a TCP port at an address, and would give it up."""
        is_local = overlap(address, "127.0.0.1") or overlap(address, "::1")
        return is_local and await asyncio.to_thread(self._ask, "yielding-port") == port

    async def give_up(self, address: str, port: int) -> int | None:
        """Make the agent give up a TCP port, if it yields it; return the new port of its local API."""
        return (
            await asyncio.to_thread(self._ask, "give-up-port") if await self.yields(address, port) else None
        )

    def _ask(self, command: str) -> int | None:
        with contextlib.suppress(OSError, msgspec.MsgspecError), contextlib.ExitStack() as stack:
            folder = os.open(self._directory, os.O_PATH | os.O_DIRECTORY)  # its path may be too long
            stack.callback(os.close, folder)
            connection = stack.enter_context(socket.socket(socket.AF_UNIX, socket.SOCK_STREAM))
            connection.settimeout(_ANSWER_S)
            connection.connect(f"/proc/self/fd/{folder}/{coordinator_paths.AGENT_SOCKET}")
            connection.sendall(msgspec.json.encode({"do": command}) + b"\n")
            line = stack.enter_context(connection.makefile("rb")).readline(_MOST_ANSWER)
            return msgspec.json.decode(line, type=_Answer).result
        return None
