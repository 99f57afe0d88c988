"""The agent's ports on loopback. The agent gives its default port up to a workload that has no other way."""

from __future__ import annotations

import asyncio
import os
from collections.abc import Callable, Collection, Mapping

from swarmlet.config.node_settings import Config
from swarmlet.model import coordinator_paths
from swarmlet.report.http import LocalServer
from swarmlet.report.ports import Bound, bind_loopback
from swarmlet.report.requests import Route
from swarmlet.system.port_holders import holder_of
from swarmlet.workloads.caller_check import is_workload

_API, _METRICS = "SWARM_API_PORT", "SWARM_METRICS_PORT"


class LocalPorts:
    """Holds the ports of the local API and of the metrics, until :meth:`close`.

    Args:
        config: The settings with the ports.
        chosen: The fields of the settings that a person chose; such a port never changes.
        warn: Shows that the local API has another port than the usual one.

    Raises:
        SwarmletError: ``SWL-304`` or ``SWL-305``: a chosen port cannot be opened.
    """

    def __init__(self, config: Config, chosen: Collection[str], warn: Callable[[str], None]) -> None:
        self._warn = warn
        self._is_default = "api_port" not in chosen
        self._yields = self._is_default and is_beside_coordinator(config.data_dir)
        self._moved = asyncio.Event()
        self._given_up: list[Bound] = []
        #: Why the local API has another port than the usual one, if it has.
        self.note = ""
        self.api = bind_loopback(config.api_port, _API, insisted="api_port" in chosen)
        self.metrics: Bound | None = None
        try:
            if config.metrics_port is not None:
                self.metrics = bind_loopback(config.metrics_port, _METRICS, insisted="metrics_port" in chosen)
        except BaseException:
            self.api.close()
            raise
        if (usual := self.api.moved_from) is not None:
            holder = holder_of(usual, "127.0.0.1")
            self._say_moved(usual, holder and f"{usual} is used{holder}")

    @property
    def yielding(self) -> int | None:
        """The port that this agent gives up when a workload needs it, if there is one."""
        return self.api.port if self._yields else None

    def give_up(self, needed: Collection[int | None], *, is_sole: bool = False) -> int:
        """Move the local API to a free port if its own is ``needed`` and yields; return its port.

        On every node a default port yields to one that ``is_sole``, the only way to its workload.
        """
        if (self._yields or (is_sole and self._is_default)) and self.api.port in needed:
            former, self.api = self.api, bind_loopback(0, _API, insisted=True)
            former.stop_listening()  # the port is free at once; the event loop still watches its sockets
            self._given_up.append(former)
            self._moved.set()
            self._say_moved(former.port, f"the agent released port {former.port} for a workload")
        return self.api.port

    async def serve(self, routes: Mapping[str, Route], metrics_routes: Mapping[str, Route]) -> None:
        """Answer requests until cancelled."""
        async with asyncio.TaskGroup() as group:
            if self.metrics is not None:
                group.create_task(LocalServer(self.metrics, metrics_routes, is_workload).serve())
            while True:
                self._moved.clear()
                self._close_given_up()
                serving = group.create_task(LocalServer(self.api, routes, is_workload).serve())
                await self._moved.wait()
                serving.cancel()
                await asyncio.wait({serving})

    def close(self) -> None:
        """Close all ports."""
        self._close_given_up()
        for bound in filter(None, (self.api, self.metrics)):
            bound.close()

    def _close_given_up(self) -> None:
        while self._given_up:
            self._given_up.pop().close()

    def _say_moved(self, usual: int, why: str) -> None:
        self.note = f"port {usual} is in use; the local API is on {self.api.port} instead{why and f': {why}'}"
        self._warn(self.note)


def is_beside_coordinator(data_dir: str) -> bool:
    """Return whether a data directory is that of the node of ``stratoswarm up``."""
    parent, name = os.path.split(os.path.normpath(data_dir))
    return name == coordinator_paths.NODE and os.path.exists(f"{parent}/{coordinator_paths.DATABASE}")  # noqa: PTH110
