"""Refuses a workload that would not see the data of the other users of a volume. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from swarmlet.coordinator.scheduling.colocation import current_seat
from swarmlet.coordinator.scheduling.shared_volumes import rows_of
from swarmlet.coordinator.scheduling.volume_affinity import home_of
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.instances import list_members
from swarmlet.coordinator.state.names import is_over
from swarmlet.coordinator.state.volume_owners import name_volume
from swarmlet.errors import usage_error
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.spec import Mode
from swarmlet.model.volumes import Key, key_of
from swarmlet.model.workload import WorkloadSpec


def refuse_apart(cluster: ClusterState, specs: Sequence[WorkloadSpec]) -> None:
    """Refuse a workload that gets a further volume, if its volumes would then be on several nodes."""
    rows = (
        [row for row in rows_of(cluster, cluster.apps.find_instance(specs[0].app)) if not row.stopping]
        if specs
        else []
    )
    for spec in (spec for spec in specs if spec.mode is not Mode.DAEMON):
        own = [row for row in rows if row.spec.name == spec.name]
        if _keys([spec]) <= _keys(row.spec for row in own):
            continue
        running = [row for row in own if not is_over(cluster, row)]
        places = {node: (name, workload) for node, name, workload in _places(cluster, spec, running, rows)}
        if len(places) > 1:
            (node, (name, _)), (other, (other_name, workload)), *_ = places.items()
            raise usage_error(
                f"{spec.own_name} would not find the data of all its volumes: {name} is on {node}, and"
                f" {other_name} is on {other}",
                f"move the volumes to one node with  stratoswarm migrate {workload} --to {node}  and try"
                " again",
            )


def refuse_split(cluster: ClusterState, specs: Sequence[WorkloadSpec]) -> None:
    """Refuse a service that joins its app, if its earlier data is on another node than the app's.

    An app that was removed is on the node where it used a volume last.
    """
    members = list_members(cluster, cluster.apps.find_instance(specs[0].app)) if specs else []
    members = sorted((row for row in members if row.spec.together), key=lambda row: is_over(cluster, row))
    is_running = any(not is_over(cluster, row) for row in members)
    present = {row.spec.name for row in members if not (is_running and is_over(cluster, row))}
    joining = [
        (spec, key, uses)
        for spec in specs
        if spec.together and spec.name not in present and spec.mode is not Mode.DAEMON
        for key in sorted({*_keys([spec]), *cluster.homes.list_keys(spec.name)})
        if (uses := {uid: one.used_ms for uid, one in cluster.homes.copies(key).items() if not one.lost})
    ]
    if members:
        seat = current_seat(cluster, specs[0].app, [row for row in members if row.spec.name in present])
        home = seat.node.node_uid if seat and seat.node else ""
    else:
        home = max(((ms, uid) for _, _, uses in joining for uid, ms in uses.items()), default=(0, ""))[1]
    for spec, key, uses in (one for one in joining if home and home not in one[2]):
        node = cluster.called(max(uses, key=uses.__getitem__))
        way = f"run  stratoswarm migrate {spec.app} --to {node}" if members else "add  x-together: false"
        raise usage_error(
            f"{spec.own_name} would not run with the rest of {spec.app} on {cluster.called(home)}, because"
            f" its volume {key[2]} is on {node}",
            f"to go on with that data, {way};  to start empty, run  stratoswarm volume rm"
            f" {name_volume(cluster, key)} --node {node}",
        )


def _keys(specs: Iterable[WorkloadSpec]) -> set[Key]:
    return {key_of(spec, 0, volume) for spec in specs for volume in spec.volumes}


def _places(
    cluster: ClusterState, spec: WorkloadSpec, own: Sequence[WorkloadRecord], rows: Sequence[WorkloadRecord]
) -> Iterator[tuple[str, str, str]]:
    """Yield the nodes that a workload needs, each with the name of a volume there and of a user of that."""
    for key in sorted(_keys([spec])):
        users = (row for row in rows if key in _keys([row.spec]))
        homes = [(home.name, row.spec) for row in users if (home := home_of(cluster, row, 0)) is not None]
        for node, user in homes[:1]:
            yield node, key[2], f"{user.app}/{user.own_name}"
    for row in own:  # a replica stays on the node of its earlier volumes
        if home := home_of(cluster, row, 0):
            yield home.name, row.spec.volumes[0].name, f"{spec.app}/{spec.own_name}"
