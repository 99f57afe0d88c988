"""Clusters with names, and real connections on loopback."""

from __future__ import annotations

import socket
from collections.abc import Iterable, Mapping
from typing import Any

from msgspec.structs import replace

from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.network_state import NetworkState
from swarmlet.coordinator.store.results import Result
from swarmlet.link.network_messages import NetworkReport, Row
from swarmlet.model.network_spec import PodNetwork, Service, ServicePort
from swarmlet.model.people import Granted, PrincipalKind, PrincipalRecord
from swarmlet.model.records import WorkloadRecord
from swarmlet.model.spec import Mode
from swarmlet.model.workload import Kind
from tests.fakes.records import AGENT, CLUSTER, assignment, node, workload
from tests.fakes.waiting import DEADLINE_S

LAB = "room=lab"
#: The fields of a workload that Ana sees.
IN_LAB: dict[str, Any] = {"constraints": ("label.room==lab",)}
ANA = PrincipalRecord("ana", PrincipalKind.PERSON, Granted.OPERATOR, exec=True, scope=LAB)


def service(path: str, *names: str, **given: Any) -> WorkloadRecord:
    """Return the service ``APP/NAME``, whose id and name in the cluster are ``APP-NAME``."""
    app, own_name = path.split("/")
    fields = {"app": app, "service": own_name, "mode": Mode.SERVICE} | ({"names": names} if names else {})
    return workload(f"{app}-{own_name}", **fields | given)


def pod(
    path: str, *services: Service, external: dict[str, str] | None = None, **given: Any
) -> WorkloadRecord:
    """Return the pod ``NAMESPACE/NAME`` that some Services select."""
    network = PodNetwork(services, external or {})
    return service(path, **{"kind": Kind.CONTAINER, "image": "box", "pod": network} | given)


def http(name: str, target: int | None = 8080, **given: Any) -> Service:
    """Return a Service whose port 80 leads to ``target``."""
    return Service(name, (ServicePort(80, target, "web"),), **given)


class Named:
    """A cluster whose network follows each change; the uid of a node is its name."""

    def __init__(self, people: Iterable[PrincipalRecord] = (), **options: Any) -> None:
        self.cluster = ClusterState(CLUSTER, **options)
        self.cluster.people.put(people)
        self.state = NetworkState(self.cluster)
        self._sections: dict[str, dict[str, Mapping[str, Row]]] = {}

    def table_of(self, name: str) -> dict[str, Row]:
        """Return the table that a node has after all changes so far."""
        changes = self.state.take_changes(name)
        self._sections[name] = {**({} if changes.is_whole else self._sections[name]), **changes.sections}
        return {key: row for rows in self._sections[name].values() for key, row in rows.items()}

    def node(self, name: str, **given: Any) -> bool:
        """Add or change a node; return whether that is news for the tables."""
        self.cluster.put_node(node(name, **{"node_uid": name, "seen": "192.0.2.1"} | given))
        self.cluster.put_agent(name, AGENT)
        return self.state.follow(Result(nodes=(name,)))

    def run(self, row: WorkloadRecord, *nodes: str, ports: tuple[int, ...] = (80,)) -> None:
        """Run a replica on each of these nodes, which report it ready at ``ports``, if there are any."""
        row, key = replace(row, spec=replace(row.spec, replicas=len(nodes) or 1)), row.workload_id
        self.cluster.put_workload(row)
        records = [assignment(key, number, node_uid=name) for number, name in enumerate(nodes)]
        for record in records:
            if record.node_uid not in self.cluster.nodes:
                self.node(record.node_uid)
            self.cluster.put_assignment(record)
        self.state.follow(Result(workloads=(key,)))
        for name in nodes if ports else ():
            ready = {one.assignment_id: ports for one in records if one.node_uid == name}
            self.state.put_report(name, NetworkReport(key, ready))

    def change(self, assignment_id: str, **given: Any) -> None:
        """Change a replica."""
        self.cluster.put_assignment(replace(self.cluster.assignments[assignment_id], **given))
        self.state.follow(Result(assignments=(assignment_id,)))


def connection(host: str = "127.0.0.1") -> tuple[socket.socket, socket.socket]:
    """Return the end that connected, which has a deadline, and the accepted one, which does not block."""
    with socket.create_server((host, 0)) as server:
        near = socket.socket()
        near.settimeout(DEADLINE_S)
        near.connect(server.getsockname())
        far, _ = server.accept()
    far.setblocking(False)  # noqa: FBT003
    return near, far
