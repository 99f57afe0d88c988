"""Stores why a coordinator ended for good, so that later commands on its machine can say it."""

from __future__ import annotations

import contextlib
from pathlib import Path
from typing import Final

import msgspec

from swarmlet.coordinator.host.disk import replace
from swarmlet.errors import Code, SwarmletError, error
from swarmlet.model import coordinator_paths

#: Errors that a restart only repeats: restored elsewhere, and removed.
_FOR_GOOD: Final = frozenset({Code.RESTORED_ELSEWHERE, Code.COORDINATOR_REMOVED})


class _Ended(msgspec.Struct, frozen=True):
    code: str
    fields: dict[str, str]


def note_end(directory: Path, failure: SwarmletError) -> None:
    """Store a failure if it ends the coordinator for good, and if the disk allows it."""
    if failure.code in _FOR_GOOD:
        with contextlib.suppress(SwarmletError):
            replace(
                directory / coordinator_paths.ENDED, msgspec.json.encode(_Ended(failure.code, failure.fields))
            )


def forget_end(directory: Path) -> None:
    """Remove the stored failure, if the disk allows it."""
    with contextlib.suppress(OSError):
        (directory / coordinator_paths.ENDED).unlink()


def read_end(directory: Path) -> SwarmletError | None:
    """Return the failure that ended the coordinator in ``directory`` for good, if there is one."""
    with contextlib.suppress(OSError, msgspec.MsgspecError, UnicodeDecodeError):
        ended = msgspec.json.decode((directory / coordinator_paths.ENDED).read_bytes(), type=_Ended)
        if ended.code in _FOR_GOOD and (directory / coordinator_paths.DATABASE).exists():
            return error(ended.code, **{**ended.fields, "path": str(directory)})
    return None
