"""Passes the progress and the warnings of operations to ``logging``."""

from __future__ import annotations

import contextvars
import logging
import sys

from swarmlet.model.warning_classes import WarningText

logger = logging.getLogger("swarmlet.client")


class LogReporter:
    """Logs progress as ``INFO``, and warnings as ``WARNING``, which Python shows by default."""

    def say(self, text: str) -> None:
        """Log progress or advice."""
        logger.info(text)

    def warn(self, text: WarningText) -> None:
        """Log a warning; in a notebook, under the cell that runs now."""
        if "ipykernel" in sys.modules:  # the context of a background task names the cell that started it
            contextvars.Context().run(logger.warning, text)
        else:
            logger.warning(text)
