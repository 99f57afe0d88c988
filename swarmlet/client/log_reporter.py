"""Passes the progress and the warnings of operations to ``logging``."""

from __future__ import annotations

import logging

logger = logging.getLogger("swarmlet.client")


class LogReporter:
    """Logs progress as ``INFO``, and warnings as ``WARNING``, which Python shows by default."""

    def say(self, text: str) -> None:
        """Log progress or advice."""
        logger.info(text)

    def warn(self, text: str) -> None:
        """Log a warning."""
        logger.warning(text)
