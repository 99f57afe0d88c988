"""Lists the kinds of objects that the API has, with their names in paths. Values only."""

from __future__ import annotations

from typing import Final, NamedTuple


class Resource(NamedTuple):
    """A kind of object; ``plural`` is its name in paths, and ``short`` has what users may type instead."""

    kind: str
    plural: str
    group: str = ""
    short: str = ""
    is_namespaced: bool = True
    version: str = "v1"

    @property
    def api_version(self) -> str:
        """The group and the version, as objects name them."""
        return f"{self.group}/{self.version}".lstrip("/")

    @property
    def title(self) -> str:
        """The name in messages, such as ``deployments.apps``."""
        return f"{self.plural}.{self.group}".rstrip(".")


_RBAC: Final = "rbac.authorization.k8s.io"
_NETWORK: Final = "networking.k8s.io"
_GATEWAY: Final = "gateway.networking.k8s.io"

#: Kinds whose objects can be listed. Those without an effect here are listed so that applying one says why.
OBJECTS: Final = (
    Resource("Pod", "pods", short="po"),
    Resource("ReplicationController", "replicationcontrollers", short="rc"),
    Resource("Service", "services", short="svc"),
    Resource("ConfigMap", "configmaps", short="cm"),
    Resource("Secret", "secrets"),
    Resource("PersistentVolumeClaim", "persistentvolumeclaims", short="pvc"),
    Resource("Event", "events", short="ev"),
    Resource("Node", "nodes", short="no", is_namespaced=False),
    Resource("Namespace", "namespaces", short="ns", is_namespaced=False),
    Resource("Endpoints", "endpoints", short="ep"),
    Resource("ServiceAccount", "serviceaccounts", short="sa"),
    Resource("PersistentVolume", "persistentvolumes", short="pv", is_namespaced=False),
    Resource("ResourceQuota", "resourcequotas", short="quota"),
    Resource("LimitRange", "limitranges", short="limits"),
    Resource("Event", "events", "events.k8s.io", "ev"),
    Resource("DaemonSet", "daemonsets", "apps", "ds"),
    Resource("Deployment", "deployments", "apps", "deploy"),
    Resource("ReplicaSet", "replicasets", "apps", "rs"),
    Resource("StatefulSet", "statefulsets", "apps", "sts"),
    Resource("ControllerRevision", "controllerrevisions", "apps"),
    Resource("CronJob", "cronjobs", "batch", "cj"),
    Resource("CronJob", "cronjobs", "batch", "cj", version="v1beta1"),  # for kubectl 1.20
    Resource("Job", "jobs", "batch"),
    Resource("HorizontalPodAutoscaler", "horizontalpodautoscalers", "autoscaling", "hpa", version="v2"),
    Resource("HorizontalPodAutoscaler", "horizontalpodautoscalers", "autoscaling", "hpa"),
    Resource("PodDisruptionBudget", "poddisruptionbudgets", "policy", "pdb"),
    Resource("Role", "roles", _RBAC),
    Resource("RoleBinding", "rolebindings", _RBAC),
    Resource("ClusterRole", "clusterroles", _RBAC, is_namespaced=False),
    Resource("ClusterRoleBinding", "clusterrolebindings", _RBAC, is_namespaced=False),
    Resource("StorageClass", "storageclasses", "storage.k8s.io", "sc", is_namespaced=False),
    Resource("PriorityClass", "priorityclasses", "scheduling.k8s.io", "pc", is_namespaced=False),
    Resource("NetworkPolicy", "networkpolicies", _NETWORK, "netpol"),
    Resource("Ingress", "ingresses", _NETWORK, "ing"),
    Resource("Ingress", "ingresses", "extensions", "ing", version="v1beta1"),  # kubectl 1.20 prunes it
    Resource("IngressClass", "ingressclasses", _NETWORK, is_namespaced=False),
    Resource("Gateway", "gateways", _GATEWAY, "gtw"),
    Resource("HTTPRoute", "httproutes", _GATEWAY),
    Resource(
        "CustomResourceDefinition",
        "customresourcedefinitions",
        "apiextensions.k8s.io",
        "crd crds",
        is_namespaced=False,
    ),
)
#: Kinds that are computed for each request, and have only the rows that name them.
ANSWERS: Final = (
    Resource("NodeMetrics", "nodes", "metrics.k8s.io", is_namespaced=False, version="v1beta1"),
    Resource("PodMetrics", "pods", "metrics.k8s.io", version="v1beta1"),
    Resource("Lease", "leases", "coordination.k8s.io"),
    Resource("SelfSubjectReview", "selfsubjectreviews", "authentication.k8s.io", is_namespaced=False),
    Resource(
        "SelfSubjectAccessReview", "selfsubjectaccessreviews", "authorization.k8s.io", is_namespaced=False
    ),
    Resource(
        "SelfSubjectRulesReview", "selfsubjectrulesreviews", "authorization.k8s.io", is_namespaced=False
    ),
)
RESOURCES: Final = (*OBJECTS, *ANSWERS)
#: The resource of each kind, in its preferred version.
BY_KIND: Final = {resource.kind: resource for resource in reversed(RESOURCES)}
BY_PATH: Final = {(resource.api_version, resource.plural): resource for resource in RESOURCES}
