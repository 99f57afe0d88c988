"""Turns workloads into the form that commands and records have: without the values of their variables."""

from __future__ import annotations

import logging
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from swarmlet.coordinator.api.call import Services
from swarmlet.coordinator.sealing import copies
from swarmlet.coordinator.sealing.environment import close
from swarmlet.coordinator.sealing.values import DataKeys
from swarmlet.coordinator.store.work_commands import Asked
from swarmlet.errors import SwarmletError
from swarmlet.model.file_volumes import with_plain_files
from swarmlet.model.steps import all_env, with_env
from swarmlet.model.workload import WorkloadSpec

logger = logging.getLogger(__name__)


class Sealer(NamedTuple):
    """Seals workloads with ``keys``; with ``has_marks`` also the copies of their variables."""

    keys: DataKeys
    has_marks: bool

    def stored(self, spec: WorkloadSpec) -> WorkloadSpec:
        """Return a specification without the values of its variables."""
        return with_env(copies.marked(spec) if self.has_marks else spec, {})

    def asked(self, workload_id: str, spec: WorkloadSpec) -> Asked:
        """Return a workload in the form of a command, with its environment sealed."""
        return Asked(workload_id, self.stored(spec), close(self.keys, workload_id, all_env(spec)))


async def sealer_for(services: Services, specs: Iterable[WorkloadSpec]) -> Sealer:
    """Return the sealer for some workloads; it sets no marks that another coordinator might send to nodes."""
    if services.group is not None and any(copies.marked(spec) is not spec for spec in specs):
        try:
            await services.group.prepare(copies.FORM, ())
        except SwarmletError as refusal:
            logger.warning("a command is stored with the value of a variable", extra={"why": refusal.what})
            return Sealer(services.keys, has_marks=False)
    return Sealer(services.keys, has_marks=True)


async def for_coordinators(services: Services, specs: Sequence[WorkloadSpec]) -> Sequence[WorkloadSpec]:
    """Return workloads with plain files if a coordinator is known to be older: it would mount folders."""
    if services.group is not None and any(volume.file for spec in specs for volume in spec.volumes):
        try:
            await services.group.prepare(copies.FORM, ())
        except SwarmletError as refusal:
            if refusal.code == "SWL-736":
                return [with_plain_files(spec) for spec in specs]
    return specs
