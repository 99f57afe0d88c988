"""The guard beside this agent: a native process that ends workloads when the agent cannot.

``native/host/src/guard.rs`` implements the guard. This module starts the guard, restarts it, and tells it
which workloads may run only under the lease.
"""

from __future__ import annotations

import asyncio
import logging
from pathlib import Path

from swarmlet import _native
from swarmlet.errors import from_native
from swarmlet.workloads.driver_protocol import Node

_log = logging.getLogger(__name__)

#: The file in the data directory in which a guard stores the end of its dead agent's lease.
RECORD = "guard"
#: Seconds before a guard that was killed is started again.
AGAIN_S = 1.0


def group_of(node: Node) -> str:
    """Return the prefix of the names of a node's control groups, which also marks the node's processes."""
    return f"swarmlet-{node.node_uid[:12]}"


class Guard:
    """Keeps one guard running for as long as this agent runs."""

    def __init__(self, data_dir: str, node: Node) -> None:
        """Prepare a guard for the workloads of ``node``; :meth:`start` starts it."""
        self._record = str(Path(data_dir, RECORD))
        self._node = node
        self._native: _native.Guard | None = None
        self._closed = False
        self._starting: asyncio.Future[float] | None = None
        #: Sockets of engines with containers under the lease, and ``None`` for processes.
        self._engines: set[str | None] = set()

    async def start(self) -> float:
        """Start the guard; never raises.

        Returns:
            The end of an earlier agent's lease, in seconds of the boot clock; 0 when it is unknown.
        """
        try:
            guard = await asyncio.to_thread(
                _native.Guard, self._record, group_of(self._node), self._node.node_uid
            )
        except _native.NativeError as failure:
            _log.warning(
                "failed to start the guard process, so workloads would keep running if this agent dies: %s",
                failure.args[-1],
            )
            return 0.0
        if self._closed:
            guard.close()
            return 0.0
        self._native = guard
        asyncio.get_running_loop().add_reader(guard.exit_fd, self._lost)
        for engine in self._engines:
            guard.cover(engine)
        return guard.inherited_ms / 1000

    def cover(self, engine: str | None = None) -> None:
        """Tell the guard that a process, or a container of ``engine``, is about to run under the lease.

        Raises:
            SwarmletError: ``SWL-508``; there is no guard, so the workload must not run.
        """
        if self._native is None:
            raise from_native(
                "spawn-failed",
                "the guard process, which stops the workload if the node loses contact with the"
                " cluster, is not running",
                node=self._node.name,
            )
        self._engines.add(engine)
        self._native.cover(engine)

    async def close(self) -> None:
        """Let the guard end the remaining processes; leased containers run on until the lease ends."""
        self._closed = True
        if self._native is not None:
            asyncio.get_running_loop().remove_reader(self._native.exit_fd)
            await asyncio.to_thread(self._native.close)

    def _lost(self) -> None:
        loop = asyncio.get_running_loop()
        if self._native is not None:
            loop.remove_reader(self._native.exit_fd)
            self._native.close()
            self._native = None
        _log.warning("the guard process of this agent's workloads was killed; restarting it")
        loop.call_later(AGAIN_S, self._again)

    def _again(self) -> None:
        if not self._closed:
            self._starting = asyncio.ensure_future(self.start())
