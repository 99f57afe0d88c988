"""Takes from a service of a Compose file what ``32b09f17`` lacks (``features.EXACT_STARTS``). Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final, TypeVar

from msgspec.structs import replace

from swarmlet.model.names import few
from swarmlet.model.workload import RestartPolicy, WorkloadFields, stays_failed

_Workload = TypeVar("_Workload", bound=WorkloadFields)

#: The options of a container, each with its key in a Compose file.
KEYS: Final = {"cap_drop": "cap_drop", "no_entrypoint": "an empty entrypoint", "soft_ulimits": "soft ulimits"}


def with_restarts(workload: _Workload) -> _Workload:
    """Return a service that starts again after a failure."""
    return replace(workload, restart=RestartPolicy.ON_FAILURE) if stays_failed(workload) else workload


def without_options(workload: _Workload) -> _Workload:
    """Return a workload without the options of :data:`KEYS`."""
    options = workload.container
    return replace(
        workload, container=options and replace(options, cap_drop=(), no_entrypoint=False, soft_ulimits={})
    )


def losses(pairs: Iterable[tuple[WorkloadFields, WorkloadFields]]) -> Iterator[str]:
    """Yield warnings of what the second workload of each pair lacks of the first."""
    why = "an agent or a coordinator is older than 0.3.0. Deploy again after an update"
    restarted = []
    for asked, kept in pairs:
        name = asked.service or asked.name
        restarted += [name] * (asked.restart is not kept.restart)
        lost = [
            key
            for option, key in {**KEYS, "sysctls": "sysctls"}.items()
            if getattr(asked.container, option, None) != getattr(kept.container, option, None)
        ]
        if lost:
            yield f"{name} runs without {', '.join(lost)}: {why}"
    if restarted:
        yield (
            f"{few(restarted, 5)}: restarted after every failure, even without a  restart  setting, because"
            f" {why}"
        )
