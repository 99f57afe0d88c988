"""Groups workloads into apps, for ``stratoswarm apps`` and the dashboard. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from graphlib import CycleError, TopologicalSorter
from typing import Final, Protocol, TypeVar

import msgspec

from swarmlet.model.brief_views import WorkloadRow, shown_state, shown_wanted
from swarmlet.model.membership import NodeState
from swarmlet.model.spec import Mode, Together
from swarmlet.model.states import TERMINAL
from swarmlet.model.views import WorkloadView
from swarmlet.model.workload import WorkloadSpec, ends_by_itself

READY: Final = ("running", "scheduled", "succeeded")
#: An app has the first of these states that one of its workloads has. All other states are errors, and win.
_STATES: Final = ("pending", "starting", "stopping", "stopped", *READY)


class _Workload(Protocol):
    @property
    def spec(self) -> WorkloadSpec: ...

    @property
    def created_ms(self) -> int: ...


_W = TypeVar("_W", bound=_Workload)


class AppView(msgspec.Struct, frozen=True, kw_only=True):
    """An app in the topics ``apps`` and ``app``; the list has brief rows for its ``workloads``.

    ``key`` is its name. A service without an app counts as one, and is ``single``; its key is its ID.
    """

    key: str
    name: str
    single: bool
    state: str
    reason: str
    workloads: Sequence[WorkloadRow | WorkloadView]


def newest(items: Iterable[_W]) -> list[_W]:
    """Return the newest workload of each name that is, or was, a part of an app."""
    oldest_first = sorted((item for item in items if not item.spec.one_off), key=lambda item: item.created_ms)
    by_name = {(item.spec.app, item.spec.own_name): item for item in oldest_first}
    return [item for _, item in sorted(by_name.items()) if item.spec.app or _is_service(item.spec)]


def _is_service(spec: WorkloadSpec) -> bool:
    return not (ends_by_itself(spec) or spec.lease_s)


def grouped(items: Iterable[_W]) -> list[tuple[str, list[_W]]]:
    """Return the name and the workloads of each app, sorted by name."""
    groups: dict[tuple[str, str], list[_W]] = {}
    for item in items:
        groups.setdefault((item.spec.app or item.spec.own_name, item.spec.app), []).append(item)
    return [(name, members) for (name, _), members in sorted(groups.items())]


def state_of_app(members: Sequence[tuple[str, WorkloadRow | WorkloadView]]) -> tuple[str, str]:
    """Return the state of an app and the reason, from its workloads and their names."""
    is_serving = any(shown_state(item) == "running" for _, item in members)
    deciding = [(name, item) for name, item in members if not (is_serving and _is_offline_schedule(item))]
    # The failure of a job whose deployment was rolled back says nothing about what runs now.
    deciding = [(name, item) for name, item in deciding if not item.taken_back] or deciding
    name, worst = min(deciding, key=lambda member: _rank(shown_state(member[1])))
    state = str(shown_state(worst))
    if state == "stopped" and any(shown_state(item) in {"running", "scheduled"} for _, item in members):
        return "partly-stopped", f"{name} is stopped"
    if state == "running":
        return state, next((f"{name}: {why}" for name, item in members if (why := _why_degraded(item))), "")
    return state, "" if state in {"stopped", *READY} else f"{name}: {worst.reason or state}"


def _is_offline_schedule(item: WorkloadRow | WorkloadView) -> bool:
    """Return whether a scheduled job's nodes are down, which does not take the app's services down."""
    return item.down and item.spec.mode == Mode.CRON and not item.condition


def _why_degraded(item: WorkloadRow | WorkloadView) -> str:
    """Return why a workload of a running app lacks replicas, or may do so; empty if it has all of them."""
    if _is_offline_schedule(item):
        return item.reason or "its node is down"
    if shown_state(item) != "running":
        return ""
    if item.running + item.succeeded < (wanted := shown_wanted(item)):
        count = f"{item.running} of {wanted}"
        running = f"runs on {count} devices" if item.is_fleet else f"{count} replicas are running"
        return "; ".join(filter(None, (running, item.reason)))
    places = (one for one in item.assignments if one.state not in TERMINAL)
    return next(
        (f"{one.node} is not responding" for one in places if one.node_state is NodeState.SUSPECT), ""
    )


def _rank(state: str) -> int:
    return _STATES.index(state) if state in _STATES else -1


def in_start_order(items: Iterable[_W], others: Iterable[_W] = ()) -> list[_W]:
    """Return workloads so that each comes after those that it depends on, also by way of ``others``."""
    items, graph = [*items], TopologicalSorter[tuple[str, str]]()
    for spec in {item.spec.name: item.spec for item in (*others, *items)}.values():
        together = spec.together or Together()
        graph.add(("", spec.name), *((spec.app, name) for name in together.after))
        graph.add(("", spec.name), *((spec.app, name) for name in spec.after or ()))
        for name in together.names or (spec.own_name,):
            graph.add((spec.app, name), ("", spec.name))
    try:
        places = {key: place for place, key in enumerate(graph.static_order())}
    except CycleError:
        return items
    return sorted(items, key=lambda item: places["", item.spec.name])
