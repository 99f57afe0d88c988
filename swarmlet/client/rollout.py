"""Follows changed workloads until each change succeeded or failed; ``progress.py`` decides that."""

from __future__ import annotations

import time
from collections.abc import Iterable, Iterator, Sequence
from functools import partial
from itertools import chain

from msgspec.structs import replace

from swarmlet.client import wait
from swarmlet.client.api import Api
from swarmlet.client.progress import (
    ChangeStatus,
    End,
    Ended,
    Neighbours,
    awaited_tasks,
    awaits_its_turn,
    change_status,
    failure,
    in_application,
    is_first_start,
    timed_out,
    with_doubts,
)
from swarmlet.client.reporter import Reporter
from swarmlet.client.transport import riding
from swarmlet.errors import Code
from swarmlet.model.causes import cause_of
from swarmlet.model.deployment_view import Change, ChangeView
from swarmlet.model.names import few
from swarmlet.model.rollout import PROBATION_MS, Obstacle, Phase
from swarmlet.model.views import WaitsFor, WorkloadView
from swarmlet.model.volumes import LOST
from swarmlet.model.warning_classes import Harmless
from swarmlet.model.workload import is_service

_PAUSE_S = 0.3
#: Seconds that a step of an update may take beyond what its own policy allows.
_MORE_S = 60.0


def until_settled(
    api: Api, item: WorkloadView, reporter: Reporter, limit_s: float | None = None
) -> WorkloadView:
    """Wait until all replicas of a workload are as ``item`` has them, and return the workload.

    Args:
        api: The coordinator.
        item: The workload as the change left it.
        reporter: Prints the progress.
        limit_s: Seconds to wait at most; without it, the time that the update may take.

    Raises:
        SwarmletError: ``SWL-515`` the version failed, ``SWL-516`` another user changed the workload,
            ``SWL-500`` no node fits, ``SWL-588`` the update waits, ``SWL-511`` after ``limit_s``.
    """
    if item.is_fleet:
        _follow_fleet(api, item.spec.app, reporter, limit_s)
        return api.workloads.get(item.workload_id)
    settled = item.update is None or item.update.phase is Phase.SETTLED
    change = Change.SCALE if settled else Change.UPDATE
    expected = ChangeView(name=item.name, change=change, workload_id=item.workload_id, version=item.version)
    (outcome,) = follow(api, [expected], reporter, limit_s, is_deployed=False)
    if outcome.failure is not None:
        raise outcome.failure
    return outcome.item


def follow(
    api: Api,
    changes: Iterable[ChangeView],
    reporter: Reporter,
    limit_s: float | None = None,
    *,
    is_deployed: bool = True,
) -> Iterator[Ended]:
    """Check all workloads in turn, print their progress, and yield each when it succeeded.

    Failures come last, as one result for each app, whose error has the last log lines of what failed.
    After ``limit_s`` the wait ends with the failure ``SWL-511``.
    A version that ``is_deployed`` is watched for longer if it may soon die: the cluster would take it back.

    Raises:
        SwarmletError: The coordinator's refusal, or the failure of a fleet, which is followed last.
    """
    failed, changes = list[Ended](), [*changes]
    for result in _follow_each(
        api, [one for one in changes if not one.fleet], reporter, limit_s, is_deployed=is_deployed
    ):
        if result.failure is None:
            yield result
        else:
            failed.append(result)
    if failed:
        from swarmlet.client.failure_report import report_failures  # noqa: PLC0415 - rarely needed

        yield from report_failures(api, failed)
    for app in dict.fromkeys(one.fleet for one in changes if one.fleet):
        _follow_fleet(api, app, reporter, limit_s)


def _follow_fleet(api: Api, app: str, reporter: Reporter, limit_s: float | None) -> None:
    from swarmlet.client import fleets  # noqa: PLC0415 - for fleets alone

    fleets.follow(api, app, reporter, limit_s)


def _follow_each(
    api: Api, changes: Iterable[ChangeView], reporter: Reporter, limit_s: float | None, *, is_deployed: bool
) -> Iterator[Ended]:
    """Yield each workload as soon as its change has succeeded or failed."""
    began = time.monotonic()
    pending = [_Followed(change, is_deployed=is_deployed) for change in changes]
    neighbours = Neighbours(awaited=set(), failed=set())
    advise, results = wait.push_adviser(api, reporter), list[Ended]()
    while pending:
        items = {
            one: riding(partial(api.workloads.get, one.told.workload_id), reporter.say)() for one in pending
        }
        neighbours.awaited.update(awaited_tasks(items.values()))
        for followed, item in items.items():
            status, now = followed.poll(item, time.monotonic(), reporter, neighbours), time.monotonic()
            advise(item)
            if limit_s is None and item.update is not None and item.update.obstacle is Obstacle.IMAGE:
                began = now  # an image may take as long as the line needs
            # The room that an update waits for may come from the others.
            stalled = (other.waits or awaits_its_turn(items[other]) for other in pending)
            if status is not None and (status.end is not End.WAITS or all(stalled)):
                pending.remove(followed)
                if status.end is not End.THROUGH and item.spec.together and not item.running:
                    neighbours.failed.update(item.spec.together.names)
                wait.warn_of_replicas(item, reporter)
                error = failure(followed.told, item, status)
                if error is not None and pending:  # the error is printed when the others have ended too
                    followed.announce_failure(item, status, reporter)
                results.append(Ended(followed.told, item, status.said, error, followed.was_awaited))
                yield results[-1]
                is_lost = status.end is End.HOMELESS and cause_of(item).code == LOST
                is_last_stalled = status.end is End.WAITS and not any(other.waits for other in pending)
                if pending and (is_lost or is_last_stalled):
                    # Those that need it would wait for as long as a person takes to decide.
                    reporter.say(
                        "the deployment continues in the background; to check on it, run  stratoswarm ps"
                    )
                    return
            elif now - began > (limit := _longest_s(item) if limit_s is None else limit_s):
                queued = (one.told for one in results if one.item.waits_for is WaitsFor.ROOM)
                others = chain(items.values(), (api.workloads.get(one.workload_id) for one in queued))
                late = timed_out(followed.told, item, limit, others)
                yield Ended(followed.told, item, "", late, followed.was_awaited)
                return
        pending = pending or [_Followed(told, is_deployed=False) for told in _taken_back(api, results)]
        time.sleep(_PAUSE_S if pending else 0)
    _warn_of_mixed_versions(api, results, reporter)
    if is_deployed:
        _mention_probation(results, reporter)


def _mention_probation(results: Sequence[Ended], reporter: Reporter) -> None:
    """Say that an update which has succeeded so far can still be rolled back."""
    is_updated = any(one.told.change is Change.UPDATE and is_service(one.item.spec) for one in results)
    if is_updated and not any(one.failure for one in results):
        minutes = PROBATION_MS // 60_000
        reporter.say(
            f"the update can still fail in the next {minutes} minutes; if it does,  stratoswarm problems"
            "  reports it"
        )


def _taken_back(api: Api, results: Sequence[Ended]) -> list[ChangeView]:
    """Return the updates that went back after they were through, if no failure was seen."""
    if any(result.failure for result in results):
        return []
    updates = (one.told for one in results if one.told.change is Change.UPDATE)
    return [told for told in updates if api.workloads.get(told.workload_id).version < told.version]


def _warn_of_mixed_versions(api: Api, results: Sequence[Ended], reporter: Reporter) -> None:
    """Name the updates that stay beside a part that has failed, unless the cluster's reason does."""
    failed = [one for one in results if one.failure is not None and one.failure.code != Code.UPDATE_WAITS]
    if not failed or any(result.item.version < result.told.version for result in failed):
        return
    updates = (one.told for one in results if one.failure is None and one.told.change is Change.UPDATE)
    if new := [one.name for one in updates if api.workloads.get(one.workload_id).version == one.version]:
        reporter.warn(
            Harmless.STATE.note(
                f"{failed[0].item.name} failed, but the update of {few(new, 8)} succeeded and was not rolled"
                f" back. To roll it back, run  stratoswarm update revert {new[0]}"
            )
        )


def _longest_s(item: WorkloadView) -> float:
    return item.spec.update.deadline_s * (item.wanted + 1) + _MORE_S


class _Followed:
    """A workload whose change is followed."""

    def __init__(self, told: ChangeView, *, is_deployed: bool) -> None:
        self._is_deployed = is_deployed
        self.told = told
        #: Whether its update could not go on at the last check.
        self.waits = False
        self._printed: str | None = None
        self._well_since: float | None = None

    @property
    def was_awaited(self) -> bool:
        """Whether a line of progress was printed."""
        return self._printed is not None

    def poll(
        self, item: WorkloadView, moment_s: float, reporter: Reporter, neighbours: Neighbours
    ) -> ChangeStatus | None:
        """Return the status once the change has ended; until then print new progress."""
        if self._is_deployed and item.spec.together and is_first_start(self.told, item):
            self.told = replace(self.told, change=Change.CREATE)
        status = in_application(change_status(self.told, item), item, neighbours)
        if status.end is End.THROUGH and self._is_deployed and self.told.change is Change.UPDATE:
            status = with_doubts(status, item)
        if status.end is None or self.waits != (status.end is End.WAITS):
            self._well_since = None
        self.waits = status.end is End.WAITS
        if status.end is not None:
            self._well_since = moment_s if self._well_since is None else self._well_since
            # Of fewer replicas than before none is new.
            fewer = self._printed is None and self.told.change is Change.SCALE
            if fewer or moment_s - self._well_since >= status.well_s:
                return status
            if status.end is End.THROUGH and (item.update is None or item.update.obstacle is None):
                status = status._replace(
                    said=f"{status.said}; checking that it stays up for {status.well_s:g} s"
                )
        if status.said != self._printed:
            reporter.say(f"{item.name} {status.said}")
        self._printed = status.said
        return None

    def announce_failure(self, item: WorkloadView, status: ChangeStatus, reporter: Reporter) -> None:
        """Print why the change has failed, unless the last line of progress says so."""
        if status.said != self._printed:
            reporter.say(f"{item.name}: {status.said}")
