"""Lists every request about objects with its rights: deny by default (P1), as ``api/routes.py``."""

from __future__ import annotations

from swarmlet.coordinator.control.access.roles import Role
from swarmlet.coordinator.kube import metrics, reads, reviews
from swarmlet.coordinator.kube.call import KubeRoute
from swarmlet.coordinator.kube.streams import routes as streams
from swarmlet.coordinator.kube.writes import claims, routes
from swarmlet.manifests.kubernetes.objects import WORKLOAD_KINDS

_WITH_STATUS = " ".join(("Node Namespace Service PersistentVolumeClaim", *sorted(WORKLOAD_KINDS)))

ROUTES: tuple[KubeRoute, ...] = (
    KubeRoute("delete", "PersistentVolumeClaim", Role.OPERATOR, claims.delete_claim),
    *routes.ROUTES,
    KubeRoute("get", "Secret", Role.ADMIN, reads.get),
    KubeRoute("list", "Secret", Role.ADMIN, reads.list_objects),
    KubeRoute("watch", "Secret", Role.ADMIN, reads.watch),
    KubeRoute("get", "*", Role.VIEWER, reads.get, part=True),
    KubeRoute("get", _WITH_STATUS, Role.VIEWER, reads.get, "status", part=True),
    KubeRoute("list", "*", Role.VIEWER, reads.list_objects, part=True),
    KubeRoute("watch", "*", Role.VIEWER, reads.watch, part=True),
    KubeRoute("get list", "NodeMetrics", Role.VIEWER, metrics.nodes, part=True),
    KubeRoute("get list", "PodMetrics", Role.VIEWER, metrics.pods, part=True),
    KubeRoute("get", "Lease", Role.VIEWER, metrics.lease, part=True),
    KubeRoute("create", "SelfSubjectReview", Role.SCRAPER, reviews.whoami, part=True),
    KubeRoute(
        "create", "SelfSubjectAccessReview", Role.SCRAPER, lambda kube: reviews.can_i(ROUTES, kube), part=True
    ),
    KubeRoute(
        "create", "SelfSubjectRulesReview", Role.SCRAPER, lambda kube: reviews.rules(ROUTES, kube), part=True
    ),
    *streams.ROUTES,
)
