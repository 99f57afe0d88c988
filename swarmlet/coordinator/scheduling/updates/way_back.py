"""Works out how the workloads of an instance get earlier definitions again. Pure, but for sealing.

Replicas that already run what is wanted go on. No job runs on the way back.
"""

from __future__ import annotations

from collections.abc import Mapping

from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.coordinator.apps.definitions import is_everywhere, is_job, keeps_replicas
from swarmlet.coordinator.apps.records import Aim, Instance, Purpose
from swarmlet.coordinator.apps.targets import overlay
from swarmlet.coordinator.scheduling.updates.rollout import Next, go_back
from swarmlet.coordinator.scheduling.updates.update_window import give_up
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.dependencies import has_run
from swarmlet.coordinator.state.instances import find_latest, list_history, list_unstopped
from swarmlet.coordinator.state.names import is_over, make_workload_id, may_hold_name, with_free_name
from swarmlet.coordinator.state.rendering import find_definition
from swarmlet.coordinator.state.stored_specs import Sealer
from swarmlet.coordinator.store.work_commands import Adjust, Asked, Deploy, Steer
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.workload import WorkloadSpec, ends_by_itself


class WayBack:
    """The changes by which an instance reaches an earlier target.

    Attributes:
        stopped: The workloads that end.
        blocked: The pruned services that cannot return, because another workload has their name on nodes.
    """

    def __init__(self, cluster: ClusterState, instance: Instance, aim: Aim, now_ms: int) -> None:
        self._cluster, self._instance, self._aim, self._now_ms = cluster, instance, aim, now_ms
        self._target = aim.target or instance.target
        self._is_automatic = aim.purpose is Purpose.GIVE_UP
        self._sealer = Sealer(cluster.keys)
        self._submit, self._update = list[Asked](), list[Asked]()
        self._steer, self._adjust = list[Steer](), list[Adjust]()
        self.blocked: list[WorkloadSpec] = []
        leaving = instance.target.services.keys() - self._target.services.keys()
        runs = (row for row in list_history(cluster, instance.instance_id) if row.spec.own_name in leaving)
        self.stopped = [row for row in runs if not row.rollout.dropped]

    def bring(self, specs: Mapping[str, WorkloadSpec], steers: Mapping[str, Steer]) -> None:
        """Give some services these specifications; those in ``steers`` first take that step."""
        for service, stored in specs.items():
            spec = with_free_name(self._cluster.whole, stored)
            row = find_latest(self._cluster, self._instance.instance_id, service)
            member = None if row is None or row.rollout.dropped else row
            definition = find_definition(
                self._cluster, self._instance, service, self._target.services[service]
            )
            if definition and is_job(definition):
                self._bring_job(member, spec, has_succeeded=definition.has_succeeded)
            elif member is None:
                self._start(spec)
            elif not member.stopping:
                self._change(member, spec, steers.get(service))
        self._steer += (steer for service, steer in steers.items() if service not in specs)

    def keep_old_names(self, good: Mapping[str, int]) -> None:
        """Let each renamed service that stays answer to its old names: what goes back still uses those.

        ``good`` has the definitions from before the deployment.
        """
        cluster, instance = self._cluster, self._instance
        gone = sorted(good.keys() - self._target.services.keys())
        definitions = filter(None, (find_definition(cluster, instance, name, good[name]) for name in gone))
        earlier = {one.record.spec.name: one.record.spec.together for one in definitions}
        for row in () if instance.device else list_unstopped(cluster, instance.instance_id):
            spec, before = cluster.whole_spec(row.workload_id), earlier.get(row.spec.name)
            if before and spec.together and spec.own_name in self._target.services:
                names = tuple(dict.fromkeys((*spec.together.names, *before.names)))
                spec = replace(spec, together=replace(spec.together, names=names))
                asked = self._sealer.asked(row.workload_id, spec)
                self._update.append(replace(asked, at_once=True, final=True, returns=True))
                self._aim = replace(self._aim, defines=(*self._aim.defines, spec.own_name))

    def _bring_job(self, row: WorkloadRecord | None, spec: WorkloadSpec, *, has_succeeded: bool) -> None:
        """End what has taken a job's place, but let a task that has begun finish."""
        if row is None and has_succeeded:
            self._start(spec, inherited=True)
        elif row is None:
            self._target = overlay(self._target, {spec.own_name: 0})
        elif not is_over(self._cluster, row) and not (
            ends_by_itself(row.spec) and has_run(self._cluster, row)
        ):
            self.stopped.append(row)

    def _start(self, spec: WorkloadSpec, *, inherited: bool = False) -> None:
        if not may_hold_name(self._cluster.whole, spec, {row.workload_id for row in self.stopped}):
            self.blocked.append(spec)
            self._target = overlay(self._target, {spec.own_name: 0})
            return
        asked = self._sealer.asked(make_workload_id(self._instance, spec, self._now_ms), spec)
        is_stopped = (
            not inherited and self._aim.trial is not None and spec.own_name in self._aim.trial.stopped
        )
        self._submit.append(
            replace(asked, inherited=inherited, returns=self._is_automatic, stopped=is_stopped)
        )

    def _change(self, row: WorkloadRecord, spec: WorkloadSpec, steer: Steer | None) -> None:
        steer = steer or self._find_step(row, spec)
        version = steer.version if steer else row.version
        before = self._cluster.whole_spec(row.workload_id, version)
        if keeps_replicas(before, spec):
            self._steer += filter(None, [steer])
            if replace(before, replicas=spec.replicas) != spec:
                self._adjust.append(Adjust(row.workload_id, version, self._sealer.stored(spec)))
            return
        is_other_kind = ends_by_itself(row.spec) or is_everywhere(row.spec) is not is_everywhere(spec)
        if is_other_kind or row.spec.name != spec.name or (self._is_automatic and row.rollout.newest == 1):
            self.stopped.append(row)
            self._start(spec)
            return
        asked, is_final = self._sealer.asked(row.workload_id, spec), self._is_automatic
        self._update.append(replace(asked, at_once=True, final=is_final, returns=is_final))

    def _find_step(self, row: WorkloadRecord, spec: WorkloadSpec) -> Steer | None:
        """Return the step to a version that the workload still has, if that is needed and gives ``spec``."""

        def steer_to(step: Next) -> Steer | None:
            is_wanted = keeps_replicas(self._cluster.whole_spec(row.workload_id, step.version), spec)
            rollout = replace(step.rollout or row.rollout, at_once=True)
            return Steer(row.workload_id, step.version, rollout) if is_wanted else None

        if row.rollout.next:
            return steer_to(give_up(row, self._now_ms))
        if keeps_replicas(self._cluster.whole_spec(row.workload_id), spec) or self._is_automatic:
            return None
        return steer_to(go_back(row, self._now_ms)) if row.rollout.good or row.rollout.previous else None

    def make_command(self, actor: str) -> Deploy:
        """Return the command for all changes."""
        aim = replace(self._aim, target=self._target, base=self._instance.target)
        return Deploy(
            at_ms=self._now_ms,
            actor=actor,
            app=self._cluster.apps.apps[self._instance.app_id].name,
            stop=tuple(row.workload_id for row in self.stopped),
            submit=tuple(self._submit),
            update=tuple(self._update),
            steer=tuple(self._steer),
            adjust=tuple(self._adjust),
            aim=aim if self._cluster.keeps_apps else UNSET,
            instance=self._instance.instance_id if self._instance.device else UNSET,
        )
