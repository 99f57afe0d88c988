"""Tells the definition of a service from the settings of its app. Pure.

Replicas, domains, schedules of backups and pulls, and the values of secrets are settings: changing only
those makes no revision, and an earlier revision gets today's.
"""

from __future__ import annotations

from collections.abc import Iterable

import msgspec
from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.coordinator.apps.records import Definition, PullSchedule
from swarmlet.model.digest import sha256_hex
from swarmlet.model.pulls import Pulled
from swarmlet.model.spec import ImageHealth, Mode, Secret
from swarmlet.model.steps import all_env, all_images
from swarmlet.model.workload import (
    WorkloadSpec,
    ends_by_itself,
    files_of,
    for_node,
    host_paths,
    pinned_image,
    served_ports,
    with_schedule_of,
)


def is_same_definition(one: WorkloadSpec, other: WorkloadSpec) -> bool:
    """Return whether two specifications differ in settings alone."""
    return _drop_settings(one) == _drop_settings(other)


def _drop_settings(spec: WorkloadSpec) -> WorkloadSpec:
    pulled = spec.pulled or Pulled()
    return replace(
        with_schedule_of(spec, WorkloadSpec(name="", kind=spec.kind)),
        replicas=1,
        domains=UNSET,
        guarded=UNSET,
        restricted=UNSET,
        secrets=tuple(Secret(secret.name) for secret in spec.secrets if secret.version),
        pulled=Pulled(pulled.digest, steps=pulled.steps),
    )


def keeps_replicas(before: WorkloadSpec, after: WorkloadSpec) -> bool:
    """Return whether replicas may go on: their nodes get the same specification, except for the count."""
    same = for_node(replace(before, replicas=after.replicas)) == for_node(after)
    alike = ends_by_itself(before) is ends_by_itself(after)
    alike = alike and _check_times(before) == _check_times(after)
    paths = host_paths(after)
    alike = alike and all(paths.get(name, path) == path for name, path in host_paths(before).items())
    return same and alike and is_everywhere(before) is is_everywhere(after)


def _check_times(spec: WorkloadSpec) -> ImageHealth:
    return (spec.together and spec.together.image_health) or ImageHealth()


def is_everywhere(spec: WorkloadSpec) -> bool:
    """Return whether a workload has one replica on each node that fits."""
    return spec.mode is Mode.DAEMON


def find_pull_schedule(specs: Iterable[WorkloadSpec]) -> PullSchedule:
    """Return the times at which some workloads of one app pull; an empty text if none does."""
    found = next((spec.pulled for spec in specs if spec.pulled and spec.pulled.every), Pulled())
    return found.every, found.timezone


def may_pull(spec: WorkloadSpec) -> bool:
    """Return whether the registry may be asked anew for the image of a workload."""
    return has_tag(spec) and spec.pull != "never"


def has_tag(spec: WorkloadSpec) -> bool:
    """Return whether a registry decides which image a workload's name of an image means."""
    return spec.image is not None and spec.pushed is None and "@" not in spec.image


def with_pull_schedule(spec: WorkloadSpec, schedule: PullSchedule) -> WorkloadSpec:
    """Return a workload that pulls at the times of its app, if it may pull."""
    every, zone = schedule if schedule[0] and may_pull(spec) else ("", "UTC")
    pulled = replace(spec.pulled or Pulled(), every=every, timezone=zone)
    return replace(spec, pulled=UNSET if pulled == Pulled() else pulled)


def with_learnt_digest(spec: WorkloadSpec, running: WorkloadSpec) -> WorkloadSpec:
    """Return an earlier definition with the digest that its tag has since been found to have on the nodes."""
    own, learnt = spec.pulled or Pulled(), running.pulled or Pulled()
    if own.digest or not learnt.since_ms or not has_tag(spec) or spec.image != running.image:
        return spec
    return replace(spec, pulled=replace(own, digest=learnt.digest, since_ms=learnt.since_ms))


def exact_image(spec: WorkloadSpec) -> str | None:
    """Return a workload's image, with its digest if that is known."""
    return pinned_image(spec) if spec.pushed is None else spec.pushed.digest


def is_job(definition: Definition) -> bool:
    """Return whether a definition runs to an end, by its file or by experience."""
    return definition.has_succeeded or ends_by_itself(definition.record.spec)


def may_be_job(spec: WorkloadSpec) -> bool:
    """Return whether the exit code 0 of a workload means that its work is done."""
    return ends_by_itself(spec) or (spec.mode is Mode.SERVICE and not served_ports(spec))


def fingerprint_job(spec: WorkloadSpec) -> str:
    """Return a digest of what a job does: its images, commands, variables and files.

    It leaves out what a registry has said of a tag, and is the same on every cluster. It could give a weak
    password away, so only backups have it.
    """
    entrypoint = spec.container.entrypoint if spec.container else None
    images = [one.pushed.digest if one.pushed else one.image for one in all_images(spec)]
    commands = [spec.command, entrypoint, *(step.command for step in spec.before or ())]
    files = sorted(file.digest for file in files_of(spec))
    return sha256_hex(msgspec.json.encode([images, commands, all_env(spec), files], order="sorted"))
