"""Follows a workload that was submitted until it is placed, or to its end."""

from __future__ import annotations

import re
import time
from collections import Counter
from collections.abc import Callable, Sequence
from functools import partial

from swarmlet.client.api import Api
from swarmlet.client.polling import wait_until
from swarmlet.client.reporter import Reporter
from swarmlet.client.shells import in_a_shell
from swarmlet.errors import CATALOGUE, CatalogueEntry, Code, SwarmletError, WorkError, error
from swarmlet.model.causes import Cause, CauseKind, cause_of
from swarmlet.model.rollout import Phase
from swarmlet.model.states import FINISHED, TERMINAL, WorkloadState
from swarmlet.model.views import AssignmentView, Goal, WaitsFor, WorkloadView
from swarmlet.model.warning_classes import Harmless

#: Seconds for a workload to be placed and started when the user does not wait for its end.
PLACE_S = 30.0
#: Seconds in which a program that misses a file has ended.
_FIRST_S = 1.5
#: Replicas, or nodes, that a message names one by one.
_ONE_BY_ONE = 4


def until_placed(api: Api, item: WorkloadView, reporter: Reporter, limit_s: float | None) -> WorkloadView:
    """Wait until every replica runs or has ended, or waits only for room.

    Raises:
        SwarmletError: ``SWL-500`` when no present node could take it, ``SWL-511`` after :data:`PLACE_S`,
            or after ``limit_s`` if that is longer.
    """
    # A short limit is meant for the run, and must not fail a workload that waits for a node.
    limit_s = max(PLACE_S, limit_s or 0)
    report_delay = delay_reporter(api, reporter)
    try:
        item = wait_until(
            lambda: report_delay(api.workloads.get(item.workload_id, wait=Goal.STARTED)),
            _is_settled,
            timeout_s=limit_s,
            late=partial(late, limit_s),
            say=reporter.say,
        )
    except Exception:
        reporter.say(
            f"the cluster accepted {item.name}, which continues in the background; to check on it: "
            f"stratoswarm inspect {item.name}"
        )
        raise
    if item.state is not WorkloadState.PENDING:
        when = f"; {item.reason}" if item.state is WorkloadState.SCHEDULED and item.reason else ""
        reporter.say(_placement(item) + when)
        warn_of_replicas(item, reporter)
    elif item.waits_for is WaitsFor.ROOM:
        reporter.say(_waiting(item))
    else:
        raise no_node_fits(item)
    return item


def after_first_moments(api: Api, item: WorkloadView) -> WorkloadView:
    """Return a workload after the moments in which a program that misses its file fails."""
    until = time.monotonic() + _FIRST_S
    while item.state is WorkloadState.RUNNING and time.monotonic() < until:
        time.sleep(_FIRST_S / 10)
        item = api.workloads.get(item.workload_id)
    return item


def until_over(
    api: Api,
    item: WorkloadView,
    reporter: Reporter,
    limit_s: float | None,
    observe: Callable[[WorkloadView], None] | None = None,
) -> WorkloadView:
    """Wait until a workload ends, however long it waits for a node; print when it waits and where it runs.

    ``observe`` is called with each state that is fetched.

    Raises:
        SwarmletError: ``SWL-500`` when nothing of it runs and no node will ever fit, ``SWL-511`` after
            ``limit_s`` seconds.
    """
    report_state, report_delay = _state_reporter(reporter), delay_reporter(api, reporter)

    goal = Goal.STARTED

    def fetch() -> WorkloadView:
        nonlocal goal
        workload = report_delay(api.workloads.get(item.workload_id, wait=goal))
        if workload.assignments and _is_settled(workload):
            goal = Goal.ENDED
        report_state(workload)
        if observe is not None:
            observe(workload)
        return workload

    item = wait_until(
        fetch,
        lambda workload: is_over(workload) or is_hopeless(workload),
        timeout_s=limit_s,
        late=partial(late, limit_s),
        say=reporter.say,
    )
    if not is_over(item):
        raise no_node_fits(item)
    return item


def is_over(item: WorkloadView) -> bool:
    """Return whether a workload ended, or only nodes that are away have not reported its end."""
    all_ended = not item.is_fleet and all(replica.state in TERMINAL for replica in item.assignments)
    return item.state in FINISHED or (item.state is WorkloadState.STOPPING and all_ended)


def exit_code_of(item: WorkloadView) -> int:
    """Return the exit code of a workload that has ended; 1 if it did not succeed and has none."""
    if item.exit_code is not None:
        return item.exit_code
    return int(item.state is not WorkloadState.SUCCEEDED)


def _is_settled(item: WorkloadView) -> bool:
    # A workload without a reason was not scheduled yet.
    return item.state is not WorkloadState.STARTING and not _is_new(item)


def _is_new(item: WorkloadView) -> bool:
    return item.state is WorkloadState.PENDING and not item.reason


def is_hopeless(item: WorkloadView) -> bool:
    """Return whether no replica runs, and no node accepts one at present."""
    if item.state is not WorkloadState.PENDING or not item.reason:
        return False
    never = item.waits_for not in {WaitsFor.ROOM, WaitsFor.NODE}
    return never and all(replica.state in TERMINAL for replica in item.assignments)


def _state_reporter(reporter: Reporter) -> Callable[[WorkloadView], None]:
    """Return a function that prints once that a workload waits, and once where it runs."""
    reported: set[bool] = set()

    def report(item: WorkloadView) -> None:
        waits = item.state is WorkloadState.PENDING
        if not _is_settled(item) or waits in reported or is_hopeless(item):
            return
        reported.add(waits)
        reporter.say(_waiting(item) if waits else _placement(item))

    return report


def delay_reporter(api: Api, reporter: Reporter) -> Callable[[WorkloadView], WorkloadView]:
    """Return a function that prints once why a workload is still starting, such as a pull that fails."""
    reported: list[str] = []
    advise = push_adviser(api, reporter)

    def report(item: WorkloadView) -> WorkloadView:
        if item.state is WorkloadState.STARTING and item.reason and not reported:
            reported.append(item.reason)
            has_run = any(replica.exit_code is not None for replica in item.assignments)
            reporter.say(f"{item.name} {'has exited' if has_run else 'is starting'}: {item.reason}")
        advise(item)
        return item

    return report


def _placement(item: WorkloadView) -> str:
    verb = "has" if item.state in {WorkloadState.FAILED, WorkloadState.SUCCEEDED} else "is"
    newest = {replica.replica: replica for replica in sorted(item.assignments, key=lambda one: one.epoch)}
    return f"{item.name} {verb} {item.state}: {places([newest[number] for number in sorted(newest)])}"


def push_adviser(api: Api, reporter: Reporter) -> Callable[[WorkloadView], None]:
    """Return a function that advises a push once, when nodes try in vain to pull a local image."""
    asked: set[str] = set()

    def advise(item: WorkloadView) -> None:
        waiting = (cause_of(replica) for replica in item.assignments if replica.state not in TERMINAL)
        missing = [cause for cause in waiting if cause.code == Code.IMAGE_NOT_FOUND]
        image = _missing_image(item, missing) if missing else None
        if not image or image in asked:
            return
        from swarmlet.client.docker.local_engine import has_image  # noqa: PLC0415 - rarely needed

        asked.add(image)
        if has_image(image):
            step = f"stratoswarm image push {image}, then start {item.name} again"
            if api.users.me().scope:
                step = f"push the image to a registry, or ask an administrator to run  {step}"
            reporter.say(f"the image {image} exists on this machine; next: {step}")

    return advise


def _missing_image(item: WorkloadView, causes: Sequence[Cause]) -> str | None:
    """Return the image of the step that one of the causes names, or else the workload's own."""
    from swarmlet.model.oci import short_name  # noqa: PLC0415 - rarely needed

    named = {short_name(cause.fields.get("image", "")) for cause in causes}
    of_steps = (step.image for step in item.spec.before or () if step.image)
    return next((image for image in of_steps if short_name(image) in named), item.spec.image)


def warn_of_replicas(item: WorkloadView, reporter: Reporter) -> None:
    """Warn of what nodes say of running replicas: a misplaced volume, a kept file, a failing check."""
    if item.unplaced and item.state is WorkloadState.RUNNING:
        reporter.warn(Harmless.STATE.note(f"{item.name}: {item.reason}"))
    for reason, cause in {replica.reason: cause_of(replica) for replica in item.assignments}.items():
        if cause.is_warning or (item.running and cause.kind == CauseKind.CHECK_FAILED):
            reporter.warn(Harmless.STATE.note(f"{item.name}: {reason}"))


def _waiting(item: WorkloadView) -> str:
    missing = "a node that is offline" if item.waits_for is WaitsFor.NODE else "free resources"
    return (
        f"{item.name} is waiting for {missing} and will then start automatically: "
        f"{item.reason}{remedy_of(item)}"
    )


def remedy_of(item: WorkloadView) -> str:
    """Return the advice for a waiting workload, as the end of a sentence."""
    return f"; next: {item.remedy}" if item.remedy else ""


def no_node_fits(item: WorkloadView) -> SwarmletError:
    """Return the error of a workload that no node will accept unless something changes."""
    more = {"first": f"{item.remedy};  or  "} if item.remedy else {}
    return error(Code.NO_NODE_FITS, workload=item.name, reasons=item.reason, **more)


def not_started(item: WorkloadView) -> SwarmletError | None:
    """Return the error of a workload that failed without having run: its command or image is missing."""
    if item.state is not WorkloadState.FAILED:
        return None
    for replica in item.assignments:
        code = cause_of(replica).code
        entry = CATALOGUE.get(code)
        if replica.exit_code is None and entry is not None and issubclass(entry.kind, WorkError):
            shell = (
                in_a_shell(item.spec.command, item.spec.image or "") if code == Code.COMMAND_NOT_FOUND else ""
            )
            hint = shell or _next_of(entry, replica)
            return error(Code.NOT_STARTED, workload=item.name, reason=replica.reason, hint=hint)
    return None


def _next_of(entry: CatalogueEntry, replica: AssignmentView) -> str:
    """Return the advice for the error in a replica's reason, with the values that the reason names."""
    values = {**cause_of(replica).fields, "node": replica.node}
    needed = set(re.findall(r"\{(\w+)\}", entry.next))
    return entry.next.format(**values) if needed <= set(values) else f"on {replica.node} run  swarmlet doctor"


def late(seconds: float | None, item: WorkloadView) -> SwarmletError:
    """Return the error of a workload that did not get ready in time."""
    word = str(item.condition or item.state)
    state = f"{word} ({item.reason})" if item.reason else word
    fields = {"workload": item.name, "seconds": f"{seconds or 0:g}", "state": state}
    if item.remedy:
        fields["instead"] = item.remedy
    if item.update is None:
        return error(Code.WAIT_OVER, **fields, command="stop")
    # There is a version that works, which no advice may end.
    is_new = item.update.phase in {Phase.CANARY, Phase.ROLLING}
    return error(Code.WAIT_OVER, **fields, command="rollback" if is_new else "why")


def why_failed(item: WorkloadView) -> str:
    """Return the command that shows why a workload failed: its logs, if it ran."""
    failed = next((replica for replica in item.assignments if replica.exit_code), None)
    if failed is None:
        return f"stratoswarm inspect {item.name}"
    return f"stratoswarm logs {item.name}" + (f" --replica {failed.replica}" if failed.replica else "")


def places(replicas: Sequence[AssignmentView]) -> str:
    """Return the nodes of replicas: one by one, or counted by node when there are many."""
    if len(replicas) <= _ONE_BY_ONE:
        return ", ".join(f"replica {replica.replica} on {replica.node}" for replica in replicas)
    counts = Counter(replica.node for replica in replicas).most_common()
    shown = ", ".join(f"{count} on {node}" for node, count in counts[:_ONE_BY_ONE])
    more = f" and {len(counts) - _ONE_BY_ONE} more nodes" if len(counts) > _ONE_BY_ONE else ""
    return f"{len(replicas)} replicas, {shown}{more}"
