"""Checks what a deployment changes in the privileges and the host folders of its workloads. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from swarmlet.coordinator.control.deployments.differences import Difference
from swarmlet.coordinator.control.images.deployment_images import NEW
from swarmlet.coordinator.feasibility.facts import demand_of
from swarmlet.coordinator.feasibility.filters import unmet
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.instances import list_latest
from swarmlet.coordinator.state.names import is_over
from swarmlet.coordinator.state.volume_owners import name_volume
from swarmlet.errors import Code, error, invalid_request
from swarmlet.model.agent_facts import MAPS_ROOT, PRIVILEGED
from swarmlet.model.in_place import advise_other_tool, list_foreign_data, sources_of, why_not_copied
from swarmlet.model.membership import PAST
from swarmlet.model.names import few
from swarmlet.model.paths import from_root
from swarmlet.model.requests import DeployRequest
from swarmlet.model.spec import Mode
from swarmlet.model.volumes import describe_other_kind, key_of
from swarmlet.model.warning_classes import Harmless, WarningText
from swarmlet.model.workload import WorkloadSpec, host_access, privileges_of


def refuse_new_privileges(cluster: ClusterState, app: str, specs: Iterable[WorkloadSpec]) -> None:
    """Refuse workloads that ask for a privilege that they do not have yet.

    Raises:
        SwarmletError: ``SWL-553``.
    """
    for spec, new in _new_privileges(cluster, app, specs):
        raise error(Code.NEW_PRIVILEGES, workload=spec.own_name, privileges=few(new, 8))


def refuse_subnets(specs: Iterable[WorkloadSpec]) -> None:
    """Refuse the subnets of a restricted user: a node sends them all its traffic to those addresses.

    Raises:
        SwarmletError: ``SWL-608``.
    """
    for network in (one for spec in specs if spec.together for one in spec.together.networks if one.subnet):
        detail = f"a restricted user cannot choose the subnet of the network {network.name}"
        raise invalid_request(detail, "remove  ipam  and  ipv4_address,  and connect services by name")


def refuse_other_kind(cluster: ClusterState, specs: Iterable[WorkloadSpec]) -> None:
    """Refuse a process that would get the volume of a container, or the reverse: it would start empty.

    Raises:
        SwarmletError: ``SWL-608``.
    """
    for spec in (spec for spec in specs if spec.volumes):
        rows = (cluster.workloads.get(key) for key in cluster.homes.ids_of(spec.name))
        last = max(filter(None, rows), key=lambda row: row.created_ms, default=None)
        if last is None or last.spec.kind.needs_engine == spec.kind.needs_engine:
            continue
        used = {volume.name for volume in last.spec.volumes}
        for volume in (volume for volume in spec.volumes if volume.name in used):
            if cluster.homes.copies(key_of(spec, 0, volume)) or not is_over(cluster, last):
                raise invalid_request(*describe_other_kind(spec, volume.name))


def _new_privileges(
    cluster: ClusterState, app: str, specs: Iterable[WorkloadSpec]
) -> Iterator[tuple[WorkloadSpec, list[str]]]:
    """Yield each workload that asks for privileges which it does not have yet, with those privileges."""
    privileged = [spec for spec in specs if host_access(spec)]
    rows = {row.spec.name: row for row in list_latest(cluster, cluster.apps.find_instance(app))}
    for spec in privileged:
        row = rows.get(spec.name)
        held = privileges_of(row.spec) if row and not row.rollout.dropped else ()
        if new := [one for one in privileges_of(spec) if {one, one.removesuffix(":ro")}.isdisjoint(held)]:
            yield spec, new


def host_warnings(
    cluster: ClusterState, request: DeployRequest, diffs: Sequence[Difference]
) -> Iterator[WarningText]:
    """Yield where folders hide data, ports open for IPv6, and privileges have no effect."""
    rows = list_latest(cluster, cluster.apps.find_instance(request.app))  # also stopped ones
    earlier, copied = {row.spec.name: row for row in rows}, {one.key for one in request.copies or ()}
    for change, spec, row, _ in diffs:
        was_ipv4 = row and row.rollout.ipv4_version == row.version and change in NEW
        if was_ipv4 and (ports := [port.publish for port in spec.ports if port.publish and not port.address]):
            yield Harmless.AS_WRITTEN.note(
                f"the published ports of {spec.own_name} are now also open on IPv6. To keep them IPv4"
                f" only, bind them to 0.0.0.0, as in  0.0.0.0:{ports[0]}:PORT"
            )
        folders = {from_root(folder.path): folder for folder in spec.folders or () if not folder.source}
        before = row or earlier.get(spec.name)
        if before and change in NEW:
            yield from map(Harmless.AS_ORIGINAL.note, left_folders(before.spec, spec))
        for volume in before.spec.volumes if before else ():
            key = key_of(spec, 0, volume)
            is_left = key not in copied and (row or cluster.homes.copies(key))
            if is_left and (folder := folders.get(from_root(volume.path))):
                yield Harmless.AS_WRITTEN.note(
                    f"{spec.own_name} now mounts the host folder {folder.host_path or folder.name} at"
                    f" {folder.path}. The data that it wrote to that path stays in the volume"
                    f" {volume.name}, and is not copied"
                )
    if any(host_access(diff.spec) for diff in diffs):
        whole = cluster.whole
        allowing = [agent.facts for agent in whole.agents.values() if PRIVILEGED in agent.facts]
        if allowing and all(MAPS_ROOT in facts for facts in allowing):
            yield Harmless.FAILS_OPENLY.note(
                "the container engine is rootless, so privileged containers get only the permissions of"
                " the engine's user. Bluetooth and most devices need an engine that runs as root"
            )


def refuse_foreign_data(specs: Sequence[WorkloadSpec]) -> None:
    """Refuse backups into a folder while the app writes data that they cannot have, and do not exclude.

    Raises:
        SwarmletError: ``SWL-608``.
    """
    if any(spec.backup and spec.backup.folder for spec in specs) and (names := list_foreign_data(specs)):
        raise invalid_request(
            f"backups cannot include what the app writes to {few(names, 5)}",
            advise_other_tool(names),
        )


def in_place_warnings(
    cluster: ClusterState, app: str, specs: Sequence[WorkloadSpec], *, is_by_user: bool
) -> Iterator[WarningText]:
    """Yield where data stays behind, and what backups lack from this deployment on.

    Raises:
        SwarmletError: ``SWL-608``: a service would go on with other data than it has written.
    """
    rows = {row.spec.name: row for row in list_latest(cluster, cluster.apps.find_instance(app))}
    is_first = sources_of(specs) != sources_of(row.spec for row in rows.values())
    if is_first and (warning := why_not_copied(specs)):
        yield Harmless.AS_WRITTEN.note(warning)
    for spec in (spec for spec in specs if spec.name in rows):
        row = rows[spec.name]
        for change, way in _changes(row.spec, spec):
            if not (row.stopping or is_over(cluster, row)):
                raise invalid_request(change, f"{way}  stratoswarm stop --app {app}  and deploy again")
            yield Harmless.KEEPS_MORE.note(change)
        if is_by_user:
            _refuse_stale_volumes(cluster, row.spec, spec)


def _refuse_stale_volumes(cluster: ClusterState, before: WorkloadSpec, after: WorkloadSpec) -> None:
    """Refuse to go from a folder in place to a volume that is left from the time before that folder."""
    for _, source, name in _pairs(before, after):
        key = next(key_of(after, 0, volume) for volume in after.volumes if volume.name == name)
        if cluster.homes.copies(key):
            raise invalid_request(
                f"without --in-place, {after.own_name} would get the older data in the volume {name}, and not"
                f" that in {source}",
                f"add --in-place. Or, to get a copy of the folder, run  stratoswarm volume rm"
                f" {name_volume(cluster, key)}  and deploy again",
            )


def _changes(before: WorkloadSpec, after: WorkloadSpec) -> Iterator[tuple[str, str]]:
    """Yield each path that gets other data than a workload has written there, and the way to go on."""
    name = after.own_name
    for path, source, volume in _pairs(before, after):
        change = (
            f"{name} mounted {source} directly, but without --in-place, {path} becomes the volume {volume},"
            " which begins as a copy of that folder"
        )
        yield change, "add --in-place. Or, to switch to the volume, run"
    for _, source, volume in _pairs(after, before):
        way = (
            "omit --in-place. Or copy the files into the project from the tar file created by  stratoswarm"
            f" volume backup {after.app}  and then run"
        )
        yield (
            f"data that was written to the volume {volume} stays in that volume, and is not in {source}",
            way,
        )


def _pairs(mounting: WorkloadSpec, copying: WorkloadSpec) -> Iterator[tuple[str, str, str]]:
    """Yield each path that is in place in one workload and a volume in the other, with both of these."""
    volumes = {from_root(volume.path): volume.name for volume in copying.volumes if not volume.read_only}
    for folder in mounting.folders or ():
        if folder.source and (volume := volumes.get(from_root(folder.path))):
            yield folder.path, folder.source, volume


# ---- shared folders


def left_folders(before: WorkloadSpec, after: WorkloadSpec) -> Iterator[str]:
    """Yield a sentence for each shared folder that a workload has written to, and loses for a volume."""
    volumes = {from_root(volume.path): volume.name for volume in after.volumes}
    for folder in before.folders or ():
        if folder.host_path and not folder.read_only and (volume := volumes.get(from_root(folder.path))):
            yield (
                f"{after.own_name} now mounts the volume {volume} at {folder.path}, without the data that it"
                f" wrote to the host folder {folder.host_path}"
            )


def restore_warnings(cluster: ClusterState, app: str, specs: Sequence[WorkloadSpec]) -> Iterator[WarningText]:
    """Yield the host folders and external volumes whose files a restore leaves as they are."""
    if names := list_foreign_data(specs):
        yield Harmless.KEEPS_MORE.note(f"the backup does not contain {few(names, 5)}, which stays as it is")
    now = {row.spec.name: row.spec for row in list_latest(cluster, cluster.apps.find_instance(app))}
    for spec in specs:
        for sentence in left_folders(now.get(spec.name, spec), spec):
            yield Harmless.KEEPS_MORE.note(
                f"this backup is from before the switch to a host folder, so {sentence}"
            )


def refuse_going_back(now: WorkloadSpec, earlier: WorkloadSpec) -> None:
    """Refuse to go back to a version from before the switch to a shared folder.

    Raises:
        SwarmletError: ``SWL-608``.
    """
    for sentence in left_folders(now, earlier):
        hint = "put the earlier image or settings into the Compose file, and deploy that file"
        raise invalid_request(f"in that version {sentence}", hint)


def shares(cluster: ClusterState, node_uid: str, path: str) -> bool:
    """Return whether a member shares a path."""
    is_member = cluster.nodes[node_uid].state not in PAST
    return is_member and any(one.path == path for one in cluster.devices(node_uid))


def possible_nodes(
    cluster: ClusterState, specs: Sequence[WorkloadSpec], spec: WorkloadSpec, path: str
) -> list[str]:
    """Return the nodes that share a path and may get a workload; none if volumes keep it where it is."""
    group = [one for one in specs if one is spec or (one.together and spec.together)]
    if any(one.volumes for one in group):
        return []
    constraints = tuple(constraint for one in group for constraint in demand_of(one).constraints)
    sharing = (node for uid, node in cluster.nodes.items() if shares(cluster, uid, path))
    return sorted(node.name for node in sharing if not unmet(constraints, node))


def refuse_unpinned_volumes(cluster: ClusterState, specs: Sequence[WorkloadSpec]) -> None:
    """Refuse a workload's first ``external`` volume, if several nodes could run it: only one has the data.

    Raises:
        SwarmletError: ``SWL-608``.
    """
    for spec in (one for one in specs if one.mode is not Mode.DAEMON and _list_external(one)):
        if any(_list_external(cluster.workloads[key].spec) for key in cluster.names.named(spec.name)):
            continue
        group = [one for one in specs if one is spec or (one.together and spec.together)]
        constraints = tuple(constraint for one in group for constraint in demand_of(one).constraints)
        engines = (
            one for one in cluster.nodes.values() if "docker" in one.capabilities and one.state not in PAST
        )
        if len(nodes := sorted(node.name for node in engines if not unmet(constraints, node))) > 1:
            raise invalid_request(
                f"{spec.own_name} mounts the external volume {_list_external(spec)[0]}, and could start on"
                f" any of {few(nodes, 5)}",
                "name the node that has it in the service:  deploy: {placement: {constraints: [node.hostname"
                " == NODE]}}",
            )


def _list_external(spec: WorkloadSpec) -> list[str]:
    host = host_access(spec)
    return [volume.name for volume in (host.volumes if host else ()) if not volume.type]
