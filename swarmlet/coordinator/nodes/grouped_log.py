"""Logs events that happen to many nodes at once as one line.

Nobody reads a thousand lines about joined devices, and each line costs as much as the change that it reports.
``stratoswarm nodes`` and the audit log have every node.
"""

from __future__ import annotations

import asyncio
import logging
from typing import Final

#: Most names in a line.
NAMED: Final = 10


class GroupedLog:
    """Logs one event of any number of nodes, at the end of the event loop's turn.

    Args:
        logger: The logger.
        one: The message for one node.
        many: The message for several nodes; their number goes before it.
    """

    def __init__(self, logger: logging.Logger, one: str, many: str) -> None:
        self._logger = logger
        self._one = one
        self._many = many
        self._waiting: list[tuple[str, dict[str, str]]] = []

    def add(self, node: str, **about: str) -> None:
        """Log the event for a node; ``about`` is logged when it is the only one."""
        if not self._waiting:
            asyncio.get_running_loop().call_soon(self._log_waiting)
        self._waiting.append((node, about))

    def _log_waiting(self) -> None:
        waiting, self._waiting = self._waiting, []
        if len(waiting) == 1:
            ((node, about),) = waiting
            self._logger.info(self._one, extra={"node": node, **about})
            return
        names = ", ".join(node for node, _ in waiting[:NAMED]) + (", ..." if len(waiting) > NAMED else "")
        self._logger.info("%d %s", len(waiting), self._many, extra={"nodes": names})
