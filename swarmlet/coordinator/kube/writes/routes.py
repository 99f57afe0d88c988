"""Lists the requests that change something, with their rights; ``kube/routes.py`` has the rest."""

from __future__ import annotations

from typing import Final

from swarmlet.coordinator.control.access.roles import Role
from swarmlet.coordinator.kube.call import KubeRoute
from swarmlet.coordinator.kube.conversion import SCALED
from swarmlet.coordinator.kube.writes import handlers, replica_changes
from swarmlet.manifests.kubernetes.objects import WORKLOAD_KINDS
from swarmlet.manifests.kubernetes.tables import KINDS

_ADMIN, _OPERATOR = Role.ADMIN, Role.OPERATOR
_SCALED: Final = " ".join(sorted(SCALED))
_WORKLOADS: Final = " ".join(sorted(WORKLOAD_KINDS))
#: Kinds without an effect, and refused ones, have rows too: their answers say why.
_APPLIED: Final = " ".join(KINDS)

ROUTES: Final = (
    KubeRoute("create", "Secret", _ADMIN, handlers.create),
    KubeRoute("update", "Secret", _ADMIN, handlers.update),
    KubeRoute("patch", "Secret", _ADMIN, handlers.patch),
    KubeRoute("delete", "Secret", _ADMIN, handlers.delete),
    KubeRoute("update patch", "Node", _OPERATOR, replica_changes.change_node),
    KubeRoute("delete", "Pod", _OPERATOR, replica_changes.delete_pod),
    KubeRoute("create", "Pod", _OPERATOR, replica_changes.evict, "eviction"),
    KubeRoute("get", _SCALED, Role.VIEWER, handlers.read_scale, "scale", part=True),
    KubeRoute("update patch", _SCALED, _OPERATOR, handlers.scale, "scale", part=True),
    KubeRoute("update", _WORKLOADS, _OPERATOR, handlers.update, part=True),
    KubeRoute("patch", _WORKLOADS, _OPERATOR, handlers.patch, part=True),
    KubeRoute("delete", _WORKLOADS, _OPERATOR, handlers.delete, part=True),
    KubeRoute("create", _APPLIED, _OPERATOR, handlers.create),
    KubeRoute("update", _APPLIED, _OPERATOR, handlers.update),
    KubeRoute("patch", _APPLIED, _OPERATOR, handlers.patch),
    KubeRoute("delete", _APPLIED, _OPERATOR, handlers.delete),
)
