"""Builds the record of the volumes, the container engine and the cloud that a node reports. Pure.

A connected node reports a volume no more once it has removed it. One that is missing when the node connects
is lost, and stays in the record until the node has it again or a user removes it.
"""

from __future__ import annotations

from msgspec import UNSET, UnsetType
from msgspec.structs import replace

from swarmlet.coordinator.store.commands import UpdateNode
from swarmlet.link.messages import Hello
from swarmlet.model.cloud import Cloud, with_known_facts
from swarmlet.model.engines import EngineReport
from swarmlet.model.profile import Profile, with_engine
from swarmlet.model.records import NodeRecord
from swarmlet.model.text import printable
from swarmlet.model.volumes import MOST, Kept, plain

#: Most characters of an engine's name and version.
_MOST_ENGINE = 80


def greeted(node: NodeRecord, profile: Profile, hello: Hello, now_ms: int) -> Profile:
    """Return a node's new profile with its volumes; an agent without volume support keeps its old ones.

    The architecture of containers stays while no engine answers: constraints must not change with a boot.
    """
    if profile.cloud:
        profile = _with_cloud(node, profile, profile.cloud, is_same_boot=hello.boot_id == node.boot_id)
    if profile.container_engine is None and not profile.container_architecture:
        architecture = node.profile.container_architecture or ""
        profile = with_engine(
            profile, EngineReport(architecture=architecture, is_old=bool(profile.old_engine))
        )
    return replace(
        profile, volumes=_with_lost(node, hello.volumes, now_ms, is_whole=len(hello.volumes) < MOST)
    )


def volumes_command(node: NodeRecord, volumes: tuple[Kept, ...], now_ms: int) -> UpdateNode:
    """Return the command that records a node's changed volumes."""
    kept = _with_lost(node, volumes, now_ms, is_whole=False)
    return _command(node, replace(node.profile, volumes=kept), now_ms)


def engine_command(node: NodeRecord, engine: EngineReport, now_ms: int) -> UpdateNode:
    """Return the command that records a node's changed container engine."""
    version = engine.version and printable(engine.version, _MOST_ENGINE)
    engine = replace(engine, version=version, architecture=printable(engine.architecture, _MOST_ENGINE))
    return _command(node, with_engine(node.profile, engine), now_ms)


def cloud_command(node: NodeRecord, cloud: Cloud, now_ms: int) -> UpdateNode:
    """Return the command that records the changed facts of a node's cloud."""
    return _command(node, _with_cloud(node, node.profile, cloud, is_same_boot=True), now_ms)


def _with_cloud(node: NodeRecord, profile: Profile, cloud: Cloud, *, is_same_boot: bool) -> Profile:
    known = node.profile.cloud or cloud
    return replace(profile, cloud=with_known_facts(cloud, known, is_same_boot=is_same_boot))


def _command(node: NodeRecord, profile: Profile, now_ms: int) -> UpdateNode:
    return UpdateNode(
        at_ms=now_ms,
        actor=f"node:{node.node_uid}",
        node_uid=node.node_uid,
        boot_id=node.boot_id,
        version=node.version,
        profile=profile,
        limits=node.limits,
        seen=node.seen,
    )


def _with_lost(
    node: NodeRecord, reported: tuple[Kept, ...], now_ms: int, *, is_whole: bool
) -> tuple[Kept, ...] | UnsetType:
    """Return a report with the lost volumes; where it ``is_whole``, each that it lacks is lost."""
    before = {volume.key: volume for volume in node.profile.volumes or ()}
    volumes = []
    for volume in plain(reported, now_ms):
        # An agent that has just started has measured nothing yet.
        volumes.append(replace(volume, size=volume.size or before.get(volume.key, volume).size))
        before.pop(volume.key, None)
    # A node forgets a host folder that has become common storage.
    lost = [replace(one, lost=True) for one in before.values() if one.lost or (is_whole and not one.folder)]
    return (*volumes, *lost[:MOST]) or UNSET
