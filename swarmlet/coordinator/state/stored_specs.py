"""Turns workloads into the form that commands and records have: without the values of their variables."""

from __future__ import annotations

from typing import NamedTuple

from swarmlet.coordinator.sealing import copied_values
from swarmlet.coordinator.sealing.environment import close
from swarmlet.coordinator.sealing.values import DataKeys
from swarmlet.coordinator.store.work_commands import Asked
from swarmlet.model.steps import all_env, with_env
from swarmlet.model.workload import WorkloadSpec


class Sealer(NamedTuple):
    """Seals workloads with ``keys``, also the copies of their variables in commands."""

    keys: DataKeys | None

    def stored(self, spec: WorkloadSpec) -> WorkloadSpec:
        """Return a specification without the values of its variables."""
        return with_env(copied_values.marked(spec), {})

    def asked(self, workload_id: str, spec: WorkloadSpec) -> Asked:
        """Return a workload in the form of a command, with its environment sealed."""
        env = close(self.keys, workload_id, all_env(spec)) if self.keys else None
        return Asked(workload_id, self.stored(spec), env)
