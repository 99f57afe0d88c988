"""Limits users who may use the nodes with one label to their section of the cluster.

Operations need no code for such users. An operation finds the section in ``services.cluster``, and each
command is checked once more before it is recorded. A service that has no section is missing: using it fails.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Any, Final, cast

from msgspec.structs import replace as changed

from swarmlet.coordinator.control.access.roles import Access
from swarmlet.coordinator.control.context import Context, LockCheckingWriter, Services, Writer, no_notes
from swarmlet.coordinator.feasibility.user_scopes import has_workload, restrict_workload
from swarmlet.coordinator.host.own_address import KnownAddress
from swarmlet.coordinator.mesh.hub import Hub
from swarmlet.coordinator.scheduling.explanations import SectionPlanning
from swarmlet.coordinator.scheduling.scheduler_loop import SchedulerLoop
from swarmlet.coordinator.state.scoped_state import Section
from swarmlet.coordinator.store import backup_records, pasted_files, queries, version_history
from swarmlet.coordinator.store.commands import AnyCommand
from swarmlet.coordinator.store.fleet_commands import SetVariables
from swarmlet.coordinator.store.results import Result
from swarmlet.coordinator.store.sqlite import Store
from swarmlet.coordinator.store.work_commands import (
    Deploy,
    EnterReplica,
    RetryTasks,
    Steer,
    SteerWorkload,
    StopWorkload,
    SubmitWorkload,
)
from swarmlet.coordinator.views.overview import counts
from swarmlet.errors import Code, error
from swarmlet.model.mesh import MeshView
from swarmlet.model.views import ClusterView
from swarmlet.model.workload import WorkloadSpec

#: Stands for a service that a section does not have.
_MISSING: Final[Any] = None


class Sections:
    """The services of operations for each label that a user is limited to."""

    def __init__(self, services: Services) -> None:
        #: The services for users of the whole cluster.
        self.whole = services
        self._sections: dict[str, tuple[Section, Services]] = {}
        #: The same by their labels in lower case, as constraints compare them.
        self._by_label: dict[str, list[Section]] = {}
        services.on_changed(self._follow)

    def context(self, access: Access, key: str = "") -> Context:
        """Return the context for a sender: that of the sender's section, or of the whole cluster."""
        whole, scope = self.whole, access.scope
        if not scope:
            return Context.of_cluster(whole, access, key)
        if scope not in self._sections:
            section = Section(whole.cluster, scope)
            self._sections[scope] = section, _services(whole, section, scope)
            self._by_label.setdefault(scope.lower(), []).append(section)
        section, services = self._sections[scope]
        writer = _Guarded(LockCheckingWriter(whole, key), section, scope)
        widen = partial(Context.of_cluster, whole, access, key)
        return Context(services, access, _EmptyStore(whole.store, section), writer, key, widen)

    def _follow(self, _command: AnyCommand, result: Result) -> None:
        if result.people:
            scopes = {principal.scope for principal in self.whole.cluster.people.everybody()}
            self._sections = {scope: entry for scope, entry in self._sections.items() if scope in scopes}
            self._by_label = {}
            for scope, (section, _) in self._sections.items():
                self._by_label.setdefault(scope.lower(), []).append(section)
        for section in self._list_concerned(result):
            section.follow(result)

    def _list_concerned(self, result: Result) -> Iterable[Section]:
        """Return the sections that a command may have changed; one about devices concerns only theirs."""
        cluster = self.whole.cluster
        records = (cluster.assignments.get(key) for key in result.assignments)
        ids = {*result.workloads, *(one.workload_id if one else "" for one in records)}
        rows = [*map(cluster.workloads.get, ids)]
        keys = {*result.instances, *(row.instance for row in rows if row)}
        devices = [one.device if (one := cluster.apps.instances.get(key)) else None for key in keys]
        is_wider = result.nodes or result.gone_nodes or result.gone_workloads or result.gone_assignments
        if is_wider or not (self._sections and all(rows) and all(devices)):
            return [section for section, _ in self._sections.values()]
        nodes = filter(None, (cluster.nodes.get(one.node_uid) for one in devices if one))
        labels = {f"{key}={value}".lower() for node in nodes for key, value in node.labels.items()}
        return [section for label in labels for section in self._by_label.get(label, ())]


def _services(whole: Services, section: Section, scope: str) -> Services:
    async def overview() -> ClusterView:
        nodes, workloads = await counts(section)
        return changed(
            await whole.overview(), nodes=nodes, workloads=workloads, endpoints=(), listeners=(), notes=(),
            directory="", local_nodes=(), stats={}, pairing=False, reassignment_suspended=None,
        )  # fmt: skip

    return replace(
        whole,
        cluster=section,
        planning=cast("SchedulerLoop", SectionPlanning(whole.planning, section)),
        overview=overview,
        store=_MISSING,
        state_writer=_MISSING,
        mesh=cast("Hub", _Silent()),
        allowed=lambda spec: restrict_workload(scope, spec),
        mint=_MISSING,
        pairing=_MISSING,
        transfers=_MISSING,
        program=_MISSING,
        collecting=None,
        group=None,
        switch_api=None,
        notes=no_notes,
        outbox=_MISSING,
        troubles=tuple,
        hosts=tuple,
        address=KnownAddress,
    )


class _Guarded:
    """Accepts only commands that change workloads of a section."""

    def __init__(self, writer: Writer, section: Section, scope: str) -> None:
        self._writer = writer
        self._section = section
        self._scope = scope

    async def apply(self, command: AnyCommand) -> Result:
        """Apply a command, as :meth:`StateWriter.apply` does.

        Raises:
            SwarmletError: As there, and ``SWL-716`` for a command that reaches beyond the section.
        """
        ids, specs = _changed_workloads(command, self._section)
        rows = map(self._section.workloads.get, ids)
        # A fleet's pattern stands for devices outside the section too.
        is_inside = all(row and not row.fleet_role for row in rows)
        if isinstance(command, SetVariables):
            is_inside = command.node_uid in self._section.nodes
        if not is_inside or not all(has_workload(self._scope, spec) for spec in specs):
            is_fleet = any(row and row.is_pattern for row in map(self._section.workloads.get, ids))
            hint = "to restart, stop or start it on one of your devices, add  --node NODE" * is_fleet
            user = command.actor.partition(":")[2]
            raise error(Code.OUTSIDE_THE_SCOPE, user=user, scope=self._scope, instead=hint)
        return await self._writer.apply(command)


def _changed_workloads(command: AnyCommand, section: Section) -> tuple[list[str], list[WorkloadSpec]]:
    """Return the workloads that a command changes, and their specifications after it."""
    match command:
        case SubmitWorkload():
            return [], [command.spec]
        case StopWorkload() | EnterReplica() | RetryTasks():
            return [command.workload_id], []
        case SteerWorkload():
            steer = command.steer
            return [steer.workload_id], _versions([steer], section)
        case Deploy():
            ids = [
                *command.stop,
                *(part.workload_id for part in command.update),
                *(part.workload_id for part in command.adjust),
                *(part.workload_id for part in command.steer),
            ]
            submitted = [part.spec for part in (*command.submit, *command.update)]
            adjusted = [part.spec for part in command.adjust]
            return ids, [*submitted, *adjusted, *_versions(command.steer, section)]
        case _:
            return [""], []


def _versions(steers: Sequence[Steer], section: Section) -> list[WorkloadSpec]:
    return [
        section.version(steer.workload_id, steer.version).spec
        for steer in steers
        if steer.workload_id in section.workloads
    ]


# ---- parts that only the whole cluster has


#: Results of the reads that operations also make for users with a scope.
_EMPTY: Final[dict[object, object]] = {
    queries.image: None,
    queries.images: (),
    queries.past_nodes: (),
    queries.secret: None,
    pasted_files.pasted: None,
    version_history.failed_ms: None,
    version_history.of_workload: (),
}
#: The reads whose first argument is a workload's ID; they are answered for the user's own workloads.
_OF_A_WORKLOAD: Final = (version_history.failed_ms, version_history.of_workload)


class _EmptyStore:
    """The reader that has no image, no secret and no past node for users with a scope."""

    def __init__(self, whole: Store, section: Section) -> None:
        self._whole, self._section = whole, section

    async def read(self, query: Any, *given: object, **_options: object) -> Any:
        if query is backup_records.folders:  # for ``name_checks.py``
            return await self._whole.read(backup_records.folders)
        if query in _OF_A_WORKLOAD and str(given[0]) in self._section.workloads:
            return await self._whole.read(query, *given)
        return _EMPTY[query]


class _Silent:
    """Stands for the mesh, and has no reports of members for users with a scope."""

    @staticmethod
    def members(_nodes: Sequence[str] | None = None) -> Mapping[str, MeshView]:
        return {}
