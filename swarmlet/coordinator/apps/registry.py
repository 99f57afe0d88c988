"""Keeps the records of apps in step with their workloads. Pure.

The store loads the few records that a command touches into a registry, and writes them back. The state in
memory has a registry with all of them.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable
from typing import NamedTuple, TypeVar

from msgspec.structs import replace

from swarmlet.coordinator.apps.records import App, Definition, DefinitionKey, Instance
from swarmlet.model.records import NO_INSTANCE, InstanceId, WorkloadRecord
from swarmlet.model.workload import WorkloadSpec

_Value = TypeVar("_Value")


class Holder(NamedTuple):
    """The app and the service that a name on nodes belongs to."""

    app: str
    service: str


class Registry:
    """Apps, instances and definitions by their ids."""

    def __init__(
        self,
        apps: Iterable[App] = (),
        instances: Iterable[Instance] = (),
        definitions: Iterable[Definition] = (),
    ) -> None:
        self.apps: dict[str, App] = {}
        self.instances: dict[InstanceId, Instance] = {}
        self.definitions: dict[DefinitionKey, Definition] = {}
        self._by_name: dict[str, App] = {}
        self._holders: dict[str, Holder] = {}
        self._of_app: defaultdict[str, set[InstanceId]] = defaultdict(set)
        self.put(apps, instances, definitions)

    def find(self, name: str) -> App | None:
        """Return the app with a name."""
        return self._by_name.get(name)

    def find_instance(self, name: str) -> InstanceId:
        """Return the one instance of the ordinary app with a name; ``NO_INSTANCE`` without such an app."""
        app = self.find(name)
        return min(self._of_app.get(app.app_id, ()), default=NO_INSTANCE) if app else NO_INSTANCE

    def list_instances(self, app_id: str) -> list[Instance]:
        """Return the instances of an app."""
        return [self.instances[key] for key in sorted(self._of_app.get(app_id, ()))]

    def find_holder(self, name_on_nodes: str) -> Holder | None:
        """Return the service that a name on nodes belongs to."""
        return self._holders.get(name_on_nodes)

    def put(
        self,
        apps: Iterable[App] = (),
        instances: Iterable[Instance] = (),
        definitions: Iterable[Definition] = (),
    ) -> None:
        """Add or replace records."""
        self.definitions |= {definition.key: definition for definition in definitions}
        for app in apps:
            self._unlist(app.app_id)
            self.apps[app.app_id] = self._by_name[app.name] = app
            self._holders |= {name: Holder(app.name, service) for service, name in app.names.items()}
        for instance in instances:
            self.instances[instance.instance_id] = instance
            self._of_app[instance.app_id].add(instance.instance_id)

    def drop_instance(self, instance_id: InstanceId) -> None:
        """Remove an instance, and with the last one its app."""
        if (instance := self.instances.pop(instance_id, None)) is None:
            return
        self._of_app[instance.app_id].discard(instance_id)
        if not self._of_app[instance.app_id]:
            self._unlist(instance.app_id)
            del self._of_app[instance.app_id]

    def _unlist(self, app_id: str) -> None:
        if (app := self.apps.pop(app_id, None)) is None:
            return
        del self._by_name[app.name]
        for service, name in app.names.items():
            if self._holders.get(name) == (app.name, service):
                del self._holders[name]

    def enter(self, instance_id: InstanceId, workload_id: str, spec: WorkloadSpec) -> None:
        """Make a new workload the latest one of its service; a new app or instance begins with it.

        A service that takes over the name on nodes of another one in its app is that service under a new
        name, so the old one leaves the instance.
        """
        app = self.find(spec.app) or App(instance_id, spec.app)
        instance = self.instances.get(instance_id) or Instance(instance_id, app.app_id)
        holder, workloads = self.find_holder(spec.name), instance.workloads
        if holder and holder.app != app.name:
            other = self._by_name[holder.app]
            self.put([replace(other, names=_without(other.names, holder.service))])
        elif holder and holder.service != spec.own_name:
            app = replace(app, names=_without(app.names, holder.service))
            workloads = _without(workloads, holder.service)
        abandoned = tuple(job for job in instance.abandoned if job != spec.own_name)
        versions = {service: known for service, known in instance.versions.items() if service in workloads}
        workloads = workloads | {spec.own_name: workload_id}
        self.put(
            [replace(app, names=app.names | {spec.own_name: spec.name})],
            [replace(instance, workloads=workloads, versions=versions, abandoned=abandoned)],
        )

    def forget(self, row: WorkloadRecord) -> None:
        """Remove a deleted run, a service whose latest workload is deleted, and an instance without any."""
        instance, service = self.instances.get(row.instance), row.spec.own_name
        if instance is None:
            return
        if row.workload_id in {instance.done.get(service), instance.workloads.get(service)}:
            self.put(instances=[instance := replace(instance, done=_without(instance.done, service))])
        if instance.workloads.get(service) != row.workload_id:
            return
        app = self.apps[instance.app_id]
        instance = replace(
            instance,
            workloads=_without(instance.workloads, service),
            target=replace(instance.target, services=_without(instance.target.services, service)),
            versions=_without(instance.versions, service),
        )
        self.put(instances=[instance])
        if not any(service in self.instances[key].workloads for key in self._of_app[app.app_id]):
            self.put([replace(app, names=_without(app.names, service))])
        if not instance.workloads:
            self.drop_instance(instance.instance_id)


def _without(by_service: dict[str, _Value], service: str) -> dict[str, _Value]:
    return {name: value for name, value in by_service.items() if name != service}
