"""Keeps the records of apps in step with their workloads. Pure.

The store loads the few records that a command touches into a registry, and writes them back. The state in
memory has a registry with all of them.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from itertools import chain
from typing import NamedTuple, TypeVar

from msgspec.structs import replace

from swarmlet.coordinator.apps.records import App, Definition, DefinitionKey, Fleet, Instance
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
        #: The instances of each app that belong to no device.
        self._of_app: defaultdict[str, set[InstanceId]] = defaultdict(set)
        #: The devices of each fleet by their nodes, and those of each node by their fleets.
        self._devices: dict[str, dict[str, InstanceId]] = {}
        self._on_node: dict[str, dict[str, InstanceId]] = {}
        self.fleets: dict[str, Fleet] = {}
        self.put(apps, instances, definitions)

    def find(self, name: str) -> App | None:
        """Return the app with a name."""
        return self._by_name.get(name)

    def find_instance(self, name: str) -> InstanceId:
        """Return the one instance of an app, or the pattern of a fleet; ``NO_INSTANCE`` without either."""
        app = self.find(name)
        return min(self._of_app.get(app.app_id, ()), default=NO_INSTANCE) if app else NO_INSTANCE

    def list_instances(self, app_id: str) -> list[Instance]:
        """Return the instances of an app, with those of all its devices."""
        keys = (*self._of_app.get(app_id, ()), *self.list_devices(app_id).values())
        return [self.instances[key] for key in sorted(keys)]

    def list_devices(self, app_id: str) -> Mapping[str, InstanceId]:
        """Return the instances of a fleet's devices, by the uids of their nodes."""
        return self._devices.get(app_id, {})

    def list_on_node(self, node_uid: str) -> Mapping[str, InstanceId]:
        """Return the instances that a node has as a device, by the ids of their fleets."""
        return self._on_node.get(node_uid, {})

    def list_ordinary(self) -> Iterator[InstanceId]:
        """Yield the instances that belong to no device."""
        return chain.from_iterable(self._of_app.values())

    def find_fleet(self, name: str) -> Fleet | None:
        """Return the fleet with a name; ``None`` also for an ordinary app."""
        return app.fleet if (app := self.find(name)) else None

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
            self.fleets |= {app.app_id: app.fleet} if app.fleet else {}
        for instance in instances:
            key, before = instance.instance_id, self.instances.get(instance.instance_id)
            self.instances[key] = instance
            if instance.device is None:
                self._of_app[instance.app_id].add(key)
            elif not (before and before.device and before.device.node_uid == instance.device.node_uid):
                self._unlist_device(before)
                self._devices.setdefault(instance.app_id, {})[instance.device.node_uid] = key
                self._on_node.setdefault(instance.device.node_uid, {})[instance.app_id] = key

    def drop_instance(self, instance_id: InstanceId) -> None:
        """Remove an instance, and with the last one its app; a pattern outlives its devices."""
        if (instance := self.instances.pop(instance_id, None)) is None:
            return
        if instance.device:
            self._unlist_device(instance)
            return
        self._of_app[instance.app_id].discard(instance_id)
        if not self._of_app[instance.app_id]:
            self._unlist(instance.app_id)
            del self._of_app[instance.app_id]

    def _unlist_device(self, instance: Instance | None) -> None:
        if instance is None or instance.device is None:
            return
        pair = instance.app_id, instance.device.node_uid
        for index, (outer, inner) in ((self._devices, pair), (self._on_node, pair[::-1])):
            del index[outer][inner]
            if not index[outer]:
                del index[outer]

    def _unlist(self, app_id: str) -> None:
        self.fleets.pop(app_id, None)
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
        if instance.device:  # the names are its pattern's, and it stays for as long as its node matches
            return
        if not any(service in self.instances[key].workloads for key in self._of_app[app.app_id]):
            self.put([replace(app, names=_without(app.names, service))])
        if not instance.workloads:
            self.drop_instance(instance.instance_id)


class DeviceRegistry(Registry):
    """All records, in which the name of a fleet leads to the instance of one of its devices."""

    def __init__(self, whole: Registry, instance: Instance) -> None:
        vars(self).update(vars(whole))
        self._app_id, self._instance_id = instance.app_id, instance.instance_id

    def find_instance(self, name: str) -> InstanceId:
        """Return the instance of an app; that of the fleet is the device's."""
        app = self.find(name)
        return self._instance_id if app and app.app_id == self._app_id else super().find_instance(name)

    def list_ordinary(self) -> Iterator[InstanceId]:
        """Yield the device's instance, which stands for its whole app here."""
        yield self._instance_id


def _without(by_service: dict[str, _Value], service: str) -> dict[str, _Value]:
    return {name: value for name, value in by_service.items() if name != service}
