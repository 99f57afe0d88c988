"""Why a replica or a workload is in its state, as data. Pure.

A ``reason`` is a sentence for people. Code decides by the :class:`Cause` that comes with it.
"""

# Annotations stay values here, as in ``spec.py``.
import enum
from typing import Final, NamedTuple, Protocol

import msgspec

from swarmlet.errors import SwarmletError
from swarmlet.model.text import printable

#: The most characters of one field of an error.
_LONGEST_FIELD: Final = 500


class CauseKind(enum.StrEnum):
    """The kinds of causes; later versions may add some."""

    EXITED = "exited"  # the program exited by itself, or a signal ended it
    OUT_OF_MEMORY = "out-of-memory"
    INTERRUPTED = "interrupted"  # its node ended the run: a boot, the engine, a replaced device
    OVER_LIMIT = "over-limit"  # it took longer, or wrote more, than it may
    ERROR = "error"  # it could not start; ``code`` and ``fields`` are those of the error
    NO_IMAGE = "no-image"  # the image of a new version could not be pulled before the update
    CHECK_PENDING = "check-pending"  # the health check of its image has not passed yet
    CHECK_FAILED = "check-failed"  # its health check has used up its retries
    STEP_RUNS = "step-runs"
    WAITING = "waiting"  # for the workload in ``fields["name"]``
    BLOCKED = "blocked"  # the workload in ``fields["name"]`` has failed
    NOT_LISTENING = "not-listening"  # it runs, and does not accept connections on its ports
    NEWER_ON_NODE = "newer-on-node"  # its node has run a version that a restored cluster does not know
    NO_NAMES = "no-names"  # it runs, and does not find other services by name
    OLD_DNS = "old-dns"  # it runs with DNS servers that its node no longer uses
    ROLLED_BACK = "rolled-back"  # it was stopped, because its deployment failed with ``fields["failure"]``
    UNSEEN = "unseen"  # its engine is away, so its node sees neither that it runs nor how it ended


#: The ways in which a program itself fails.
CRASHES: Final = frozenset({CauseKind.EXITED, CauseKind.OUT_OF_MEMORY, CauseKind.CHECK_FAILED})
#: The causes of a running replica whose health check does not pass.
UNHEALTHY: Final = frozenset({CauseKind.CHECK_PENDING, CauseKind.CHECK_FAILED})


class Cause(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """The cause behind a reason; without a ``kind``, no code needs to know it.

    Attributes:
        kind: A value of :class:`CauseKind`.
        code: The code of the error, such as ``SWL-503``.
        fields: The values that the reason names.
        step: The number of the step that runs or has failed, from 1; else 0.
        retry_s: Seconds until the next try, 0 during it; ``None`` if none follows.
        output: The part of the reason that a program printed. It never goes into notifications.
        is_warning: Whether the reason of a running replica warns of a risk to its data.
        since_ms: When the coordinator learned that a running replica has it, in Unix milliseconds; else 0.
    """

    kind: str = ""
    code: str = ""
    fields: dict[str, str] = {}
    step: int = 0
    retry_s: int | None = None
    output: str = ""
    is_warning: bool = False
    since_ms: int = 0

    @property
    def other(self) -> str:
        """The name of the workload that it waits for, or that has failed."""
        return self.fields.get("name", "") if self.kind in {CauseKind.WAITING, CauseKind.BLOCKED} else ""

    @property
    def retry_text(self) -> str:
        """The end of the reason that announces the next try."""
        if not self.retry_s:
            return "" if self.retry_s is None else "; is being tried again"
        return f"; {'is tried' if self.kind == CauseKind.ERROR else 'starts'} again in {self.retry_s} s"


NO_CAUSE: Final = Cause()


class Why(NamedTuple):
    """A reason with its cause."""

    reason: str = ""
    cause: Cause = NO_CAUSE


class Explained(Protocol):
    """Something with a reason, such as an observation, a record or a view."""

    @property
    def reason(self) -> str:
        """The sentence for people."""

    @property
    def cause(self) -> Cause | msgspec.UnsetType:
        """Its cause."""


def cause_of(item: Explained) -> Cause:
    """Return the cause of a reason; one that was stored before 0.4.0 has none."""
    return item.cause if item.reason and item.cause is not msgspec.UNSET else NO_CAUSE


def is_unseen(item: Explained) -> bool:
    """Return whether the node of a replica cannot confirm its state."""
    return cause_of(item).kind == CauseKind.UNSEEN


def of_error(failure: SwarmletError) -> Cause:
    """Return the cause of a replica that could not start."""
    fields = {name: printable(str(value), _LONGEST_FIELD) for name, value in failure.fields.items()}
    return Cause(CauseKind.ERROR, failure.code, fields)


def without_retry(item: Explained) -> str:
    """Return a reason without its announcement of the next try."""
    return item.reason.removesuffix(cause_of(item).retry_text)


def without_output(text: str, cause: Cause) -> str:
    """Return a text that quotes a reason, without what a program printed."""
    return text.replace(f": {cause.output}", "") if cause.output else text


def names_error(text: str, code: str) -> bool:
    """Return whether a text quotes an error. Its code, unlike its wording, never changes."""
    return code in text
