"""Collects what a command changes, for its :class:`~.results.Result`. Pure."""

from __future__ import annotations

from collections.abc import Iterable

from swarmlet.coordinator.apps.records import DefinitionKey
from swarmlet.coordinator.store.results import Admission, Result
from swarmlet.model.records import InstanceId


class Effects:
    """Collects the changes of an application function, each item once and in order of its first change."""

    def __init__(self) -> None:
        self._tokens: dict[str, None] = {}
        self._nodes: dict[str, None] = {}
        self._workloads: dict[str, None] = {}
        self._apps: dict[str, None] = {}
        self._instances: dict[InstanceId, None] = {}
        self._definitions: dict[DefinitionKey, None] = {}
        self._assignments: dict[str, None] = {}
        self._desired: dict[str, None] = {}
        self._denied: dict[str, None] = {}
        self._forgiven: dict[str, None] = {}
        self._gone_workloads: dict[str, None] = {}
        self._gone_assignments: dict[str, None] = {}
        self._gone_nodes: dict[str, None] = {}
        self._changed = False
        self.taken: tuple[tuple[str, int, int], ...] = ()
        self.admission: Admission | None = None
        self.chain: tuple[bytes, ...] = ()
        self.repeated = False
        self.people = False

    @property
    def changed(self) -> bool:
        """Return whether anything changed."""
        return self._changed

    @property
    def desired(self) -> Iterable[str]:
        """Return the uids of nodes whose desired assignments changed."""
        return self._desired

    def touch(self) -> None:
        """Record a change that no list of the result covers."""
        self._changed = True

    def person(self) -> None:
        """Record a change of a person's or robot's rights or credentials."""
        self._changed = self.people = True

    def token(self, jti: str) -> None:
        """Record a changed token."""
        self._changed = True
        self._tokens[jti] = None

    def node(self, node_uid: str) -> None:
        """Record a changed node."""
        self._changed = True
        self._nodes[node_uid] = None

    def workload(self, workload_id: str) -> None:
        """Record a changed workload."""
        self._changed = True
        self._workloads[workload_id] = None

    def app(self, app_id: str) -> None:
        """Record a changed app."""
        self._changed = True
        self._apps[app_id] = None

    def instance(self, instance_id: InstanceId) -> None:
        """Record a changed or deleted instance."""
        self._changed = True
        self._instances[instance_id] = None

    def definition(self, key: DefinitionKey) -> None:
        """Record a changed or deleted definition."""
        self._changed = True
        self._definitions[key] = None

    def assignment(self, assignment_id: str, node_uid: str, *, desired: bool) -> None:
        """Record a changed assignment; ``desired`` if its node must get the change."""
        self._changed = True
        self._assignments[assignment_id] = None
        if desired:
            self._desired[node_uid] = None

    def desire(self, node_uid: str) -> None:
        """Record that a node must get its desired state again, although no assignment has changed."""
        self._changed = True
        self._desired[node_uid] = None

    def deny(self, serial: str) -> None:
        """Record a certificate that is refused from now on."""
        self._changed = True
        self._denied[serial] = None

    def forgive(self, serial: str) -> None:
        """Record a certificate that expired long ago and is no longer listed as refused."""
        self._changed = True
        self._forgiven[serial] = None

    def drop_workload(self, workload_id: str, assignments: Iterable[str]) -> None:
        """Record a deleted workload with all its assignments."""
        self._changed = True
        self._gone_workloads[workload_id] = None
        self._gone_assignments.update(dict.fromkeys(assignments))

    def drop_assignment(self, assignment_id: str) -> None:
        """Record a deleted assignment."""
        self._changed = True
        self._gone_assignments[assignment_id] = None

    def drop_node(self, node_uid: str) -> None:
        """Record a deleted node."""
        self._changed = True
        self._gone_nodes[node_uid] = None

    def result(self, seq: int, generations: dict[str, int]) -> Result:
        """Return the result of the command, which is record ``seq`` of the log."""
        return Result(
            seq=seq,
            repeated=self.repeated,
            tokens=tuple(self._tokens),
            nodes=tuple(self._nodes),
            workloads=tuple(self._workloads),
            assignments=tuple(self._assignments),
            generations=generations,
            denied=tuple(self._denied),
            forgiven=tuple(self._forgiven),
            gone_workloads=tuple(self._gone_workloads),
            gone_assignments=tuple(self._gone_assignments),
            taken=self.taken,
            admission=self.admission,
            chain=self.chain,
            people=self.people,
            gone_nodes=tuple(self._gone_nodes),
            apps=tuple(self._apps),
            instances=tuple(self._instances),
            definitions=tuple(self._definitions),
        )
