"""Lists the requests that change something, with the rights that they need; ``routes.py`` has the rest."""

from __future__ import annotations

from typing import Final

from swarmlet.coordinator.api.kube import replica_changes, writing
from swarmlet.coordinator.api.kube.call import KubeRoute
from swarmlet.coordinator.api.kube.conversion import SCALED
from swarmlet.coordinator.api.roles import Role
from swarmlet.manifests.kubernetes.objects import WORKLOAD_KINDS
from swarmlet.manifests.kubernetes.tables import KINDS

_ADMIN, _OPERATOR = Role.ADMIN, Role.OPERATOR
_SCALED: Final = " ".join(sorted(SCALED))
_WORKLOADS: Final = " ".join(sorted(WORKLOAD_KINDS))
#: Kinds without an effect, and refused ones, have rows too: their answers say why.
_APPLIED: Final = " ".join(KINDS)

ROUTES: Final = (
    KubeRoute("create", "Secret", _ADMIN, writing.create),
    KubeRoute("update", "Secret", _ADMIN, writing.update),
    KubeRoute("patch", "Secret", _ADMIN, writing.patch),
    KubeRoute("delete", "Secret", _ADMIN, writing.delete),
    KubeRoute("update patch", "Node", _OPERATOR, replica_changes.change_node),
    KubeRoute("delete", "Pod", _OPERATOR, replica_changes.delete_pod),
    KubeRoute("create", "Pod", _OPERATOR, replica_changes.evict, "eviction"),
    KubeRoute("get", _SCALED, Role.VIEWER, writing.read_scale, "scale", part=True),
    KubeRoute("update patch", _SCALED, _OPERATOR, writing.scale, "scale", part=True),
    KubeRoute("update", _WORKLOADS, _OPERATOR, writing.update, part=True),
    KubeRoute("patch", _WORKLOADS, _OPERATOR, writing.patch, part=True),
    KubeRoute("delete", _WORKLOADS, _OPERATOR, writing.delete, part=True),
    KubeRoute("create", _APPLIED, _OPERATOR, writing.create),
    KubeRoute("update", _APPLIED, _OPERATOR, writing.update),
    KubeRoute("patch", _APPLIED, _OPERATOR, writing.patch),
    KubeRoute("delete", _APPLIED, _OPERATOR, writing.delete),
)
