"""Finds the directory in memory that systemd keeps for this service from one start to the next.

With ``DynamicUser=``, systemd empties the service's part of ``/dev/shm`` whenever the service ends.
"""

from __future__ import annotations

import os
from typing import Final

#: Ends the name of that directory in Swarmlet's units. Other units may not preserve theirs.
SUFFIX: Final = "-kept"


def runtime_directory() -> str | None:
    """Return the directory by its real path, which a container engine finds too; ``None`` without one."""
    paths = os.environ.get("RUNTIME_DIRECTORY", "").split(":")
    return next((os.path.realpath(path) for path in paths if path.endswith(SUFFIX)), None)
