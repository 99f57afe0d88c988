"""Finds the symptoms of fleets: one for each failed rollout, and for each trouble of devices. Pure."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from typing import Final

from swarmlet.coordinator.apps.records import App, Fleet
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.instances import list_unstopped
from swarmlet.coordinator.views.fleets import find_tally
from swarmlet.coordinator.views.problems.symptoms import Symptom
from swarmlet.model.digest import sha256_hex
from swarmlet.model.fleets import DeviceState
from swarmlet.model.names import few
from swarmlet.model.problems import ProblemKind

_NAMED: Final = 5
#: For each state that needs help: the kind of its problem, and what is said of the app.
_TROUBLES: Final = {
    DeviceState.FAILED: (ProblemKind.WORK_AILING, "has failed to update on"),
    DeviceState.BLOCKED: (ProblemKind.WORK_WAITS, "cannot be deployed to"),
    DeviceState.UNHEALTHY: (ProblemKind.WORK_DOWN, "does not work on"),
}


def of_fleets(cluster: ClusterState) -> Iterator[Symptom]:
    """Yield the symptoms of all fleets that are not stopped."""
    for app_id, fleet in cluster.apps.fleets.items():
        app = cluster.apps.apps[app_id]
        if list_unstopped(cluster, cluster.apps.find_instance(app.name)):
            of_rollout = _of_rollout(app, fleet) if cluster is cluster.whole else ()
            for symptom in (*of_rollout, *_of_devices(cluster, app, fleet)):
                yield symptom._replace(fleet=app.name)


def _of_rollout(app: App, fleet: Fleet) -> Iterator[Symptom]:
    rollout, name = fleet.rollout, app.name
    if rollout.failure:
        summary = f"The rollout of {name} revision {rollout.target.revision} has stopped"
        step = f"stratoswarm update resume {name}  tries again, and  stratoswarm rollback {name}  goes back"
    elif rollout.reverted:
        summary = f"Revision {rollout.reverted} of {name} was rolled back to {rollout.target.revision}"
        step = "fix the error and deploy again"
    else:
        return
    key, detail = f"rollout:{app.app_id}:{rollout.number}", rollout.failure or rollout.why_reverted
    yield Symptom(key, ProblemKind.WORK_FAILED, key, detail, step, summary=summary)


def _of_devices(cluster: ClusterState, app: App, fleet: Fleet) -> Iterator[Symptom]:
    """Yield one symptom for all devices with the same trouble."""
    tally = find_tally(cluster, app.app_id)
    if not (tally.standings or cluster.whole.standings.is_busy(app.app_id)) and cluster is cluster.whole:
        key, summary = f"fleet:{app.app_id}", f"No node matches the fleet {app.name}"
        detail = f"it runs where {', '.join(fleet.settings.where)}"
        yield Symptom(
            key,
            ProblemKind.WORK_WAITS,
            key,
            detail,
            "stratoswarm nodes label NODE KEY=VALUE",
            summary=summary,
        )
    for state, (kind, verb) in _TROUBLES.items():
        names = defaultdict[str, list[str]](list)
        for node_uid in tally.by_state[state]:
            names[tally.standings[node_uid].detail].append(cluster.called(node_uid))
        for detail, nodes in names.items():
            key = f"fleet:{app.app_id}:{sha256_hex(detail.encode())[:16]}"
            summary = f"{app.name} {verb} {few(sorted(nodes), _NAMED)}"
            yield Symptom(key, kind, key, detail, f"stratoswarm update status {app.name}", summary=summary)
