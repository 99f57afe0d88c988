"""Checks the request for a restore, and chooses the nodes for its volumes."""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from typing import NamedTuple

from msgspec import UNSET
from msgspec.structs import replace

from swarmlet.coordinator.apps.operations import Claim
from swarmlet.coordinator.apps.records import Instance
from swarmlet.coordinator.control import lookup
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.control.deployments import deploy, host_changes
from swarmlet.coordinator.control.deployments.applications import pool_of, seat_for
from swarmlet.coordinator.control.deployments.stored_requests import stored_request
from swarmlet.coordinator.control.restores import kept_settings, on_devices
from swarmlet.coordinator.state.devices import DeviceView
from swarmlet.coordinator.state.job_results import Outcome, locate_result
from swarmlet.coordinator.store.formats import APPS_FORMAT
from swarmlet.coordinator.transfers import pins, restore_plans
from swarmlet.coordinator.transfers.application_lookup import application_of
from swarmlet.coordinator.transfers.job_reruns import BackedUpJobs, Reruns, find_reruns_of_restore
from swarmlet.errors import invalid_request
from swarmlet.link.stream_targets import Owner
from swarmlet.model.backups import (
    RestorePlan,
    RestoreRequest,
)
from swarmlet.model.fleets import at_node
from swarmlet.model.names import to_node_name
from swarmlet.model.records import NodeRecord, WorkloadRecord
from swarmlet.model.volumes import Key
from swarmlet.model.workload import WorkloadSpec, ends_by_itself


class Restore(NamedTuple):
    """A request for a restore that the cluster takes.

    Attributes:
        context: The sender.
        request: The request, with the pins that it needs.
        specs: Its workloads.
        owners: The replica for each of its trees.
        notes: The pins that change.
        idle: The own names of the workloads that it places like the others, but does not start.
        jobs: The jobs of the backup; other pins may replace the deployment in its request.
    """

    context: Context
    request: RestoreRequest
    specs: Sequence[WorkloadSpec]
    owners: dict[str, Owner]
    notes: tuple[str, ...]
    idle: tuple[str, ...]
    jobs: BackedUpJobs

    @classmethod
    async def checked(
        cls, context: Context, request: RestoreRequest, claim: Callable[[Claim], None]
    ) -> Restore:
        """Return a restore, or raise its refusal; ``claim`` refuses an instance that another job has."""
        await context.services.state_writer.require_format(APPS_FORMAT)  # before any volume is replaced
        were_idle = request.deployment.idle or ()
        context, request = on_devices.enter(context, request)
        cluster, deployment = context.services.cluster, replace(request.deployment, idle=UNSET)
        if isinstance(cluster, DeviceView):
            on_devices.refuse_unfit(cluster, request)
            specs = deploy.name_specs(cluster, deployment)
        else:
            deployment, specs = await kept_settings.checked(context, deployment)
        request = replace(request, deployment=deployment)
        if not specs:
            raise invalid_request("the backup contains no workload", "restore another backup")
        owners = restore_plans.owners_of(cluster, deployment, specs, request.trees)
        owners = restore_plans.with_consent(owners, request)
        claim(Claim.of_specs(cluster.apps, specs))
        if not request.replace:
            restore_plans.refuse_present(cluster, pool_of(cluster), specs, owners, only=request.only)
        idle = tuple(sorted(restore_plans.staying_idle(cluster, specs, were_idle)))
        jobs = BackedUpJobs(request.done or {}, deployment.found or ())
        restore = cls(context, request, specs, owners, (), idle, jobs)
        if not (deployment.privileged or (request.only and restore.rows)):
            host_changes.refuse_new_privileges(cluster, deployment.app, specs)
        return restore if cluster.place else await restore.with_pins()

    async def with_pins(self) -> Restore:
        """Return this restore without the pins that would keep a workload from its data."""
        context, request, specs, owners, *_ = self
        cluster, wanted, deployment = context.services.cluster, self._wanted, request.deployment
        if request.only and (rows := self.rows):  # their versions stay
            specs = [*{spec.name: spec for spec in (*specs, *(row.spec for row in rows))}.values()]
            nodes = pins.new_pins(cluster, pool_of(cluster), specs, owners.values(), wanted)
            changed = stored_request(cluster, application_of(cluster, rows[0]).workloads, nodes.keys())
            deployment = replace(changed, dry_run=deployment.dry_run)
        else:
            nodes = pins.new_pins(cluster, pool_of(cluster), specs, owners.values(), wanted)
        if wanted is None and not nodes:
            seat_for(cluster, pool_of(cluster), request.deployment.app, self.specs)
        if not nodes:
            return self
        request = replace(request, deployment=pins.pinned(deployment, nodes))
        repinned = await deploy.checked_specs(context, request.deployment)
        return self._replace(request=request, specs=repinned, notes=pins.notes_of(specs, nodes))

    @property
    def _wanted(self) -> NodeRecord | None:
        return lookup.member_named(self.context, self.request.node) if self.request.node else None

    @property
    def rows(self) -> list[WorkloadRecord]:
        """The workloads that stop for it."""
        return restore_plans.list_affected(self.context.services.cluster, self.specs, self.owners)

    @property
    def deployed(self) -> Sequence[WorkloadSpec]:
        """The workloads whose files it needs; a device keeps those of its own revision."""
        return () if self.context.services.cluster.place else self.specs

    @property
    def name(self) -> str:
        """The name of the application."""
        return at_node(self.request.deployment.app, self.context.services.cluster.place) or self.specs[0].name

    @property
    def transfer(self) -> str:
        """The name under which nodes receive the volumes."""
        return to_node_name(f"restore-{self.name}") or ""

    @property
    def kept_instance(self) -> Instance | None:
        """The instance whose services keep their versions, because only some volumes are restored."""
        cluster = self.context.services.cluster
        rows = self.rows if self.request.only else []
        return cluster.apps.instances.get(rows[0].instance) if rows else None

    @property
    def done(self) -> Collection[str]:
        """The jobs that have succeeded on the data of the backup."""
        if self.request.done is UNSET:
            return {spec.own_name for spec in self.specs if ends_by_itself(spec)}
        return self.request.done.keys()

    @property
    def _keys(self) -> set[Key]:
        return {*restore_plans.list_keys(self.owners).values()}

    def find_reruns(self, instance: Instance) -> Reruns:
        """Return what becomes of the jobs of an instance that keeps its versions."""
        return find_reruns_of_restore(self.context.services.cluster, instance, self._keys, self.jobs)

    def _foresee_jobs(self) -> Sequence[WorkloadSpec]:
        """Return the jobs that will run."""
        if instance := self.kept_instance:
            return self.find_reruns(instance).running
        cluster, done = self.context.services.cluster, self.done
        jobs = (one for one in self.specs if ends_by_itself(one) or one.own_name in done)
        return [
            job
            for job in jobs
            if job.own_name not in self.idle
            if job.own_name not in done
            or locate_result(cluster, self.specs, job, self._keys) is not Outcome.STORED
        ]

    def plan(self) -> RestorePlan:
        """Choose the node for each tree."""
        context, request, specs, owners, notes, idle, _ = self
        cluster = context.services.cluster
        if cluster.place:
            reruns = restore_plans.describe_reruns(self._foresee_jobs())
            notes = (f"{self.name} keeps its revision", *reruns)
            if self.request.device and self.request.device != cluster.place:
                notes = (f"this backup has the data of another device, {self.request.device}", *notes)
            on_node = dict.fromkeys(owners, cluster.place)
            return RestorePlan(name=self.transfer, nodes=on_node, notes=notes, is_device=True)
        nodes = restore_plans.nodes_for(cluster, pool_of(cluster), specs, owners, self._wanted)
        if request.only:
            restore_plans.refuse_parting(cluster, specs, owners, nodes)
        running = [row.spec for row in self.rows] if request.only else []  # these stay
        return RestorePlan(
            name=self.transfer,
            nodes={tree: node.name for tree, node in nodes.items()},
            notes=(*notes, *restore_plans.describe_reruns(self._foresee_jobs())),
            warnings=(
                *host_changes.restore_warnings(cluster, request.deployment.app, running or specs),
                *kept_settings.domain_warnings(cluster, running or specs),
                *restore_plans.warn_of_missing_folders(() if request.only else specs, owners),
                *restore_plans.idle_warnings(idle),
            ),
        )
