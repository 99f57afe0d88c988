"""Follows the rollout of a fleet, and says how far it has got."""

from __future__ import annotations

import time
from collections.abc import Iterator, Sequence
from typing import Final

from swarmlet.client.api import Api
from swarmlet.client.polling import wait_until
from swarmlet.client.reporter import Reporter
from swarmlet.errors import Code, NotFoundError, SwarmletError, error, unfinished, usage_error
from swarmlet.model.fleets import (
    TROUBLED,
    UNDER_WAY,
    DeviceRow,
    DeviceState,
    FleetView,
    NodeValuesView,
    RolloutState,
)
from swarmlet.model.names import few
from swarmlet.model.warning_classes import Harmless

#: Seconds for which a user waits for slow lines alone, once another device has the change.
_PATIENCE_S: Final = 60.0
#: The least seconds between two lines of progress.
_LINE_S: Final = 2.0
_NAMED: Final = 5
#: More devices than a cluster has.
_ALL_DEVICES: Final = 100_000
_COUNTED: Final = {
    DeviceState.SWITCHING: "switching",
    DeviceState.FETCHING: "downloading",
    DeviceState.QUEUED: "queued",
    DeviceState.FAILED: "failed",
}


def find(api: Api, name: str) -> FleetView | None:
    """Return the fleet that a name means, which is that of an app or of one of its services."""
    try:
        return api.fleets.get(name.partition("/")[0])
    except SwarmletError as refusal:
        if isinstance(refusal, NotFoundError) or refusal.code == Code.REQUEST_REFUSED:
            return None
        raise


def fetch_all(api: Api, app: str, where: Sequence[str] = ()) -> FleetView:
    """Return a fleet with all of its devices, or all that meet some conditions; refuse those if none does."""
    view = api.fleets.get(app, state="all", limit=_ALL_DEVICES, where=where)
    if where and not view.devices:
        raise usage_error(f"no device of {app} matches {', '.join(where)}", f"{_name_status(app)} --all")
    return view


def follow(api: Api, app: str, reporter: Reporter, limit_s: float | None = None) -> FleetView:
    """Wait until no device of a fleet is about to change, report the result, and return the fleet.

    Raises:
        SwarmletError: ``SWL-515``: the change has failed, on a device or as a whole; ``SWL-205`` after
            ``limit_s``.
    """
    progress = _Progress(reporter)
    view = wait_until(
        lambda: api.fleets.get(app),
        progress.is_over,
        timeout_s=limit_s,
        late=lambda _view: unfinished(f"the rollout of {app}", limit_s or 0, _name_status(app)),
        say=reporter.say,
    )
    if failure := find_failure(view):
        raise failure
    reporter.say(f"{app} {summarize(view)}")
    for state, names, detail in _group(view):
        if state in TROUBLED:
            reporter.warn(Harmless.STATE.note(f"{names}: {detail}"))
        else:
            reporter.say(f"{names}: {detail}")
    if step := advise(view):
        reporter.say(f"next: {step}")
    return view


def follow_device(api: Api, node: str, reporter: Reporter, *, waits: bool = True) -> NodeValuesView:
    """Return the fleets of a node; with ``waits`` once none of them is about to change there."""
    return wait_until(
        lambda: api.fleets.values(node),
        lambda view: not (waits and view.is_busy),
        timeout_s=None,
        late=lambda _view: unfinished(node, 0),
        say=reporter.say,
    )


class _Progress:
    """Prints the progress of a rollout."""

    def __init__(self, reporter: Reporter) -> None:
        self._reporter, self._said = reporter, ""
        self._said_s = self._switched_s = time.monotonic()

    def is_over(self, view: FleetView) -> bool:
        now_s = time.monotonic()
        if not (view.updated and UNDER_WAY.intersection(view.states) == {DeviceState.FETCHING}):
            self._switched_s = now_s
        if not view.is_busy or now_s - self._switched_s > _PATIENCE_S:
            return True
        counts = [f"{view.states[state]} {word}" for state, word in _COUNTED.items() if state in view.states]
        text = f"{view.app} {summarize(view)}; {', '.join(counts)}"
        if counts and text != self._said and now_s - self._said_s >= _LINE_S:
            self._reporter.say(text)
            self._said, self._said_s = text, now_s
        return False


def summarize(view: FleetView) -> str:
    """Return on how many devices the newest revision of a fleet runs."""
    if view.state is RolloutState.STOPPED:
        return f"is stopped on {_count(view.total, 'device')}"
    if view.state is RolloutState.TESTING:
        return f"revision {view.revision} runs on {_count(view.updated, 'test device')}"
    paused = ", and is paused" if view.state is RolloutState.PAUSED else ""
    return f"revision {view.revision} runs on {view.updated} of {_count(view.total, 'device')}{paused}"


def advise(view: FleetView) -> str:
    """Return the commands that a fleet waits for, if any."""
    if view.state in {RolloutState.TESTING, RolloutState.PAUSED, RolloutState.FAILED}:
        return f"stratoswarm update resume {view.app},  or  stratoswarm rollback {view.app}"
    return f"stratoswarm start {view.app}" if view.state is RolloutState.STOPPED else ""


def describe_device(row: DeviceRow) -> str:
    """Return the state of a device in words."""
    pin = f"pinned to {row.pin}" if row.pin and row.state is not DeviceState.PINNED else ""
    is_named = row.state in {DeviceState.OFFLINE, DeviceState.UNHEALTHY, DeviceState.BLOCKED}
    state = ": ".join(filter(None, (row.state * is_named, row.detail))) or row.state
    return "; ".join(filter(None, (state, pin)))


def find_failure(view: FleetView) -> SwarmletError | None:
    """Return the error of a rollout that has failed, or has left a device worse than its file allows."""
    troubles = [f"{names}: {detail}" for state, names, detail in _group(view) if state in TROUBLED]
    is_nowhere = not view.updated and DeviceState.WAITING not in view.states
    is_bad = (view.failed and not view.is_tolerated) or (troubles and is_nowhere)
    if not (view.failure or is_bad):
        return None
    first = next((row.node for row in view.devices if row.state is DeviceState.FAILED), "")
    logs = f";  stratoswarm logs --app {view.app} --node {first}" if first else ""
    reason, others = (view.failure, troubles) if view.failure else ("".join(troubles[:1]), troubles[1:])
    return error(
        Code.UPDATE_FAILED,
        subject=f"revision {view.reverted or view.revision} of {view.app}",
        reason=reason or "a device has been silent since its update",
        serves=f"{'it was rolled back, and ' * bool(view.reverted)}{summarize(view)}",
        look=_name_status(view.app) + logs,
        also="\n".join(others[:_NAMED]),
    )


def _group(view: FleetView) -> Iterator[tuple[DeviceState, str, str]]:
    """Yield the state, the names and the description of each group of devices that lack a revision alike."""
    groups: dict[tuple[DeviceState, str], list[str]] = {}
    is_held = view.state in {RolloutState.TESTING, RolloutState.PAUSED, RolloutState.FAILED}
    for row in view.devices if view.state is not RolloutState.STOPPED else ():
        if not (is_held and row.state is DeviceState.WAITING):
            groups.setdefault((row.state, describe_device(row)), []).append(row.node)
    for (state, detail), names in groups.items():
        yield state, few(names, _NAMED), detail


def _count(number: int, noun: str) -> str:
    return f"{number} {noun}{'s' * (number != 1)}"


def _name_status(app: str) -> str:
    return f"stratoswarm update status {app}"
