"""Turns workloads into the form that commands and records have: without the values of their variables."""

from __future__ import annotations

import logging
from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple

from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.coordinator.control.context import Services
from swarmlet.coordinator.sealing import copied_values
from swarmlet.coordinator.sealing.environment import close
from swarmlet.coordinator.sealing.values import DataKeys
from swarmlet.coordinator.store.revisions import HISTORY_FORM
from swarmlet.coordinator.store.work_commands import Asked, Deploy
from swarmlet.model.exact_starts import KEYS
from swarmlet.model.file_volumes import with_plain_files, without_listings
from swarmlet.model.names import few
from swarmlet.model.steps import all_env, with_env
from swarmlet.model.workload import WorkloadSpec, host_access, without_start_details

logger = logging.getLogger("swarmlet.coordinator.api.storing")

#: The options of a container that a coordinator of ``32b09f17`` would drop.
_NEWER_OPTIONS: Final = (*KEYS, "scratch_on_disk", "scratch_from", "node_name_env")
#: The first format of the database whose workloads can be privileged, and have details of their start.
_HOST_FORM: Final = 20


class Sealer(NamedTuple):
    """Seals workloads with ``keys``; with ``has_marks`` also the copies of their variables."""

    keys: DataKeys
    has_marks: bool

    def stored(self, spec: WorkloadSpec) -> WorkloadSpec:
        """Return a specification without the values of its variables."""
        return with_env(copied_values.marked(spec) if self.has_marks else spec, {})

    def asked(self, workload_id: str, spec: WorkloadSpec) -> Asked:
        """Return a workload in the form of a command, with its environment sealed."""
        return Asked(workload_id, self.stored(spec), close(self.keys, workload_id, all_env(spec)))


async def older_coordinator(services: Services) -> str:
    """Return the name of a coordinator that would send marks to nodes, and mount single files as folders."""
    return "" if services.group is None else await services.group.older_than(copied_values.FORM)


def _with_copies(services: Services, specs: Iterable[WorkloadSpec]) -> list[str]:
    """Return the workloads whose commands have values of their variables, if there are other coordinators."""
    return [
        spec.own_name for spec in specs if services.group is not None and copied_values.copied_values(spec)
    ]


async def sealer_for(services: Services, specs: Iterable[WorkloadSpec]) -> Sealer:
    """Return the sealer for some workloads; it sets no marks while another coordinator is older.

    Raises:
        SwarmletError: ``SWL-736``: such a coordinator lacks a field that they have.
    """
    specs = list(specs)
    is_newer = any(getattr(spec.container, name, None) for spec in specs for name in _NEWER_OPTIONS)
    is_newer = is_newer or any(spec.outputs or spec.lease_s or spec.names is not UNSET for spec in specs)
    is_newer = is_newer or any(spec.pod or spec.domains or spec.proxy or spec.spread_by for spec in specs)
    is_newer = is_newer or any(port.proxy_protocol is not UNSET for spec in specs for port in spec.ports)
    if services.group is not None and is_newer and await older_coordinator(services):
        await services.group.prepare(copied_values.FORM, ())
    if services.group is not None and any(map(host_access, specs)):
        await services.group.prepare(_HOST_FORM, ())
    older = await older_coordinator(services) if _with_copies(services, specs) else ""
    if older:
        logger.warning(
            "stored a command that contains a variable's value unencrypted, because a coordinator is too old",
            extra={"older": older},
        )
    return Sealer(services.keys, has_marks=not older)


async def unsealed_warnings(services: Services, specs: Iterable[WorkloadSpec]) -> tuple[str, ...]:
    """Return the warning about workloads for which :func:`sealer_for` sets no marks."""
    if (names := _with_copies(services, specs)) and (older := await older_coordinator(services)):
        warning = (
            f"the commands of {few(names, 3)} contain values of variables, which are stored unencrypted"
            f" because the coordinator {older} is too old. Update that coordinator (stratoswarm cluster"
            " update), and then change those values"
        )
        return (warning,)
    return ()


async def for_coordinators(services: Services, specs: Sequence[WorkloadSpec]) -> Sequence[WorkloadSpec]:
    """Return workloads without single files, listings, spread and newer order, beside an older coordinator.

    That coordinator would drop these fields, and its chain of commands would differ from the others'.
    """
    if services.group is None:
        return specs
    older = [without_start_details(spec) for spec in specs]
    if older != [*specs] and await services.group.older_than(_HOST_FORM):
        specs = older
    plain = (with_plain_files(without_listings(spec)) for spec in specs)
    known = [
        replace(spec, together=spec.together and spec.together.for_node(), spread_by=UNSET) for spec in plain
    ]
    return known if known != [*specs] and await older_coordinator(services) else specs


async def without_unknown_history(services: Services, command: Deploy) -> Deploy:
    """Return a command that leaves earlier versions alone, beside a coordinator that would do so."""
    plain = replace(
        command,
        submit=tuple(replace(one, history=None) for one in command.submit),
        adjust=tuple(replace(one, lasting=UNSET) for one in command.adjust),
    )
    is_unknown = plain != command and services.group and await services.group.older_than(HISTORY_FORM)
    return plain if is_unknown else command
