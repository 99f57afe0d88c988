"""Copies volumes over streams that go on after a cut, and follows the coordinator's jobs that do so."""

from __future__ import annotations

import contextlib
import os
import time
from collections.abc import Callable, Sequence
from functools import partial
from typing import TYPE_CHECKING

from msgspec.structs import replace

from swarmlet.client.api import Api
from swarmlet.client.polling import wait_until
from swarmlet.client.reporter import Reporter
from swarmlet.client.transport import AWAY, Joined
from swarmlet.errors import Code, SwarmletError, error, retold
from swarmlet.model.backups import (
    FIRST_STAGE,
    INTERRUPTED,
    MoveRequest,
    RestorePlan,
    RestoreRequest,
    TransferView,
)
from swarmlet.model.sizes import amount

if TYPE_CHECKING:
    from swarmlet.transfer.channel import Channel
    from swarmlet.transfer.restore_sender import Source
    from swarmlet.transfer.staging import Staging

#: Seconds for which a transfer waits for a connection, between two tries, and between two lines of progress.
_PATIENCE_S, _RETRY_S, _PROGRESS_S = 300.0, 1.0, 5.0


class Progress:
    """Says how far a copy is, every few seconds."""

    def __init__(self, what: str, reporter: Reporter) -> None:
        self._what = what
        self._reporter = reporter
        self._next = time.monotonic() + _PROGRESS_S

    def __call__(self, done: int, size: int) -> None:
        """Take the bytes that are copied, of about ``size``."""
        if time.monotonic() >= self._next:
            self._next = time.monotonic() + _PROGRESS_S
            self._reporter.say(f"{self._what}: {amount(done)} of {amount(max(done, size))}")


def converse(connect: Callable[[], Joined], reporter: Reporter, work: Callable[[Channel], None]) -> None:
    """Run one end of a transfer over a new connection, again after each interruption.

    Raises:
        SwarmletError: The failure of either end; also if they find no contact for five minutes.
    """
    from swarmlet.transfer.channel import Channel  # noqa: PLC0415 - moves need none of it

    until, is_announced = time.monotonic() + _PATIENCE_S, False
    while True:
        began = time.monotonic()
        try:
            connection, received = connect()
            with connection:
                is_announced, channel = False, Channel(connection, received)
                with channel.reporting():
                    return work(channel)
        except SwarmletError as failure:
            until += max(0.0, time.monotonic() - began - _RETRY_S)
            if failure.code not in AWAY | INTERRUPTED or time.monotonic() >= until:
                raise
            if not is_announced:
                reporter.say(f"{failure.what}; the transfer will resume automatically")
            is_announced = True
        time.sleep(_RETRY_S)


def follow(api: Api, reporter: Reporter, job: TransferView, limit_s: float | None = None) -> TransferView:
    """Say the stages of a job of the coordinator, and return it once it has ended well. Ctrl+C cancels it.

    Raises:
        SwarmletError: Its failure; ``SWL-582``: the coordinator has restarted; ``SWL-579`` after ``limit_s``.
    """
    return succeeded(until_ended(api, reporter, job, limit_s))


def succeeded(job: TransferView) -> TransferView:
    """Return a job that has ended, or raise its failure."""
    if job.code:
        raise retold(job.code, job.fields)
    return job


def until_ended(
    api: Api, reporter: Reporter, job: TransferView, limit_s: float | None = None, *, with_notes: bool = True
) -> TransferView:
    """Do as :func:`follow`, but also return a job that has failed."""
    last, progress = replace(job, notes=()), Progress(job.stage, reporter)

    def fetch() -> TransferView:
        nonlocal last, progress
        now = next((item for item in api.volumes.transfers().items if item.id == job.id), None)
        if now is None:
            raise error(Code.TRANSFER_FORGOTTEN, name=job.name)
        for note in now.notes[len(last.notes) :] if with_notes else ():
            reporter.say(note)
        if now.stage not in {last.stage, FIRST_STAGE} and not now.ended:
            reporter.say(now.stage)
            progress = Progress(now.stage, reporter)
        elif now.size:
            progress(now.done, now.size)
        last = now
        return now

    def late(now: TransferView) -> SwarmletError:
        return error(Code.TRANSFER_TIMEOUT, name=now.name, seconds=f"{limit_s:g}", stage=now.stage)

    try:
        ended = wait_until(fetch, lambda now: now.ended, timeout_s=limit_s, late=late, say=reporter.say)
    except KeyboardInterrupt:
        reporter.say(f"{job.name} {'was cancelled' if _cancel(api, last) else 'continues in the background'}")
        raise
    for warning in ended.warnings:
        reporter.warn(warning)
    return ended


def _cancel(api: Api, job: TransferView) -> bool:
    """Ask a job to end, and return whether it does."""
    with contextlib.suppress(SwarmletError):
        return job.can_cancel and not api.volumes.cancel(job.id).items[0].ended
    return False


def begin_move(api: Api, node: str, workload: str = "", replica: int | None = None) -> TransferView | None:
    """Begin a move as ``MoveRequest`` says; return ``None`` if it has no volumes, or the user may not."""
    request = MoveRequest(node=node, workload=workload, replica=replica)
    try:
        return next(iter(api.volumes.move(request).items), None)
    except SwarmletError as refusal:
        if refusal.code != Code.OUTSIDE_THE_SCOPE:
            raise
        return None


def plan_restore(api: Api, request: RestoreRequest, over_data: str) -> RestorePlan:
    """Return the nodes for a restore, or raise its refusal; ``over_data`` is the advice if data is there."""
    trial = replace(request, deployment=replace(request.deployment, dry_run=True))
    try:
        return api.volumes.restore_plan(trial)
    except SwarmletError as refusal:
        if refusal.code == Code.RESTORE_OVER_DATA:
            refusal.fields["hint"] = over_data
        raise


def send_volumes(
    api: Api, reporter: Reporter, plan: RestorePlan, sources: Sequence[Source], *, ahead: bool = False
) -> None:
    """Send volumes to their nodes; with ``ahead`` only their content, as they are still in use."""
    from swarmlet.transfer.restore_sender import send_sources  # noqa: PLC0415 - as above

    for node in dict.fromkeys(filter(None, (plan.nodes.get(source.tree.name) for source in sources))):
        on_node = [source for source in sources if plan.nodes.get(source.tree.name) == node]
        connect, progress = (
            partial(api.volumes.receive, node, plan.name),
            Progress(f"uploading to {node}", reporter),
        )
        converse(connect, reporter, partial(send_sources, on_node, progress, ahead=ahead))


def finish_restore(api: Api, reporter: Reporter, request: RestoreRequest, plan: RestorePlan) -> TransferView:
    """Put the sent volumes in place and deploy; return the ended job, which has the changes."""
    (job,) = api.volumes.restore(replace(request, nodes=plan.nodes)).items
    return follow(api, reporter, job)


def receive_into(staged: Staging, progress: Progress, channel: Channel) -> None:
    """Store what a sender sends on this machine."""
    from swarmlet.transfer.receiver import receive  # noqa: PLC0415 - as above
    from swarmlet.transfer.staging import unwritable  # noqa: PLC0415 - as above

    try:
        receive(channel, staged, on_progress=progress)
    except OSError as failure:
        raise unwritable(os.path.dirname(staged.path), failure) from failure  # noqa: PTH120 - a text
