"""The results of a schedule's runs, and how many of them are kept. Pure."""

from collections.abc import Iterable

import msgspec


class Ran(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """The result of one run of a schedule.

    Attributes:
        due: The planned time of the run, in Unix seconds; it identifies the run.
        ended_ms: The end of the run, in cluster time.
        reason: How the run ended, or why it was skipped.
        exit_code: The exit code as a shell reports it; ``None`` for a run that did not begin.
        failed: Whether the run failed.
        lost: The number of earlier runs whose results are lost.
    """

    due: int
    ended_ms: int
    reason: str = ""
    exit_code: int | None = None
    failed: bool = False
    lost: int = 0


#: The most runs of a schedule that are stored.
MOST_RUNS = 100


def last_runs(runs: Iterable[Ran]) -> tuple[Ran, ...]:
    """Return each run once, in order, the last :data:`MOST_RUNS`; the first counts the dropped ones."""
    ordered = sorted({run.due: run for run in runs}.values(), key=lambda run: run.due)
    dropped, kept = ordered[:-MOST_RUNS], ordered[-MOST_RUNS:]
    if dropped:
        lost = len(dropped) + sum(run.lost for run in dropped)
        kept[0] = msgspec.structs.replace(kept[0], lost=kept[0].lost + lost)
    return tuple(kept)
