"""Tells whether the workloads of an app are still those that its saved file has deployed. Pure."""

from __future__ import annotations

import enum
from collections.abc import Iterable, Mapping, Sequence
from functools import cache
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from swarmlet.model.digest import sha256_hex
from swarmlet.model.pins import without_pins
from swarmlet.model.redeploy_request import deployment_of
from swarmlet.model.workload import WorkloadSpec

#: The marks of each workload's versions by its own name, the one of the saved file first.
Marks = Mapping[str, Sequence[str]]
_MOST: Final = 12
_fields: Final = cache(msgspec.structs.fields)


class Drift(enum.IntEnum):
    """How far an app has moved from its saved file."""

    NONE = 0
    #: It has an earlier version or another node, as after a rollback, a restore or a recovery.
    BACK = 1
    REDEPLOYED = 2


def mark_of(spec: WorkloadSpec) -> str:
    """Return a digest of what a user has asked for, and behind a dot one of the constraints with their pins.

    It stays the same when the workload is scaled, started again, or gets new images or secrets.
    """
    (asked,) = deployment_of([spec]).workloads
    volumes = tuple(replace(one, of=spec.own_name) if one.of == spec.name else one for one in spec.volumes)
    asked = replace(
        asked,
        replicas=1,
        privileges=msgspec.UNSET,
        constraints=without_pins(spec.constraints),
        volumes=volumes,
    )
    parts = _plain(asked), sorted(spec.constraints)
    return ".".join(sha256_hex(msgspec.json.encode(part, order="sorted"))[:12] for part in parts)


def _plain(value: Any) -> Any:
    """Return a value without the fields that have their defaults, so that a new field changes no mark."""
    if isinstance(value, tuple):
        return [*map(_plain, value)]
    if not isinstance(value, msgspec.Struct):
        return value
    given = ((field, getattr(value, field.name)) for field in _fields(type(value)))
    return {field.name: _plain(one) for field, one in given if one not in (field.default, {})}


def with_earlier(mark: str, earlier: Iterable[str]) -> tuple[str, ...]:
    """Return the marks to store for a workload; ``earlier`` has the newest first."""
    return tuple(dict.fromkeys((mark, *earlier)))[:_MOST]


def drift(saved: Marks, present: Mapping[str, str]) -> Drift:
    """Return how the present marks of an app's workloads differ from the saved ones."""

    def of_one(mark: str, known: Sequence[str]) -> Drift:
        if mark in known[:1]:
            return Drift.NONE
        is_known = mark.partition(".")[0] in (one.partition(".")[0] for one in known)
        return Drift.BACK if is_known else Drift.REDEPLOYED

    return max((of_one(mark, saved.get(name, ())) for name, mark in present.items()), default=Drift.NONE)
