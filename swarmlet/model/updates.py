"""What a node or a coordinator tells about updates of its own program. Values only."""

from __future__ import annotations

from typing import Final

import msgspec

#: Seconds in which a new version has to connect, unless the request names another time.
TRIAL_S: Final = 300
#: Seconds for which a new version has to go on after it connected. Only then it is kept.
SETTLE_S: Final = 10


class FailedUpdate(msgspec.Struct, frozen=True, omit_defaults=True):
    """The last update after which the earlier version started again.

    Attributes:
        version: The version that was tried.
        attempt: The id that the request for it had.
        reason: A sentence about the new version, such as "it ended with exit code 1".
        interrupted: Whether the trial was ended from outside, as by a power cut: the version may be good.
    """

    version: str
    attempt: str
    reason: str
    interrupted: bool = False


class UpdateStatus(msgspec.Struct, frozen=True, omit_defaults=True):
    """Whether a program takes updates, and what became of the last one.

    Attributes:
        processor: The processor whose file it needs (``model/releases.py``).
        refusal: Why it takes no updates, as a sentence with the way out; empty when it does.
        on_trial: Whether this version is not kept yet; it is after :data:`SETTLE_S` with its cluster.
        failed: The last update, if the program went back from it.
    """

    processor: str = ""
    refusal: str = ""
    on_trial: bool = False
    failed: FailedUpdate | None = None
