"""The handling of each kind and field of Kubernetes, also for ``docs/guides/kubectl.md``. Values only."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, NamedTuple

from swarmlet.manifests.kubernetes.object_reader import Effect, Row

#: The annotation by which a Namespace or a workload says whether it runs together.
TOGETHER: Final = "swarmlet/together"
#: The ``runtimeClassName`` of a pod whose command runs as a process.
PROCESS: Final = "swarmlet-process"


def _kept(text: str) -> Row:
    return Row(Effect.KEPT, text)


def _warned(text: str, *holds: str) -> Row:
    return Row(Effect.WARNED, text, holds)


def _refused(text: str) -> Row:
    return Row(Effect.REFUSED, text)


def _silent(names: str) -> dict[str, Row]:
    return dict.fromkeys(names.split(), Row(Effect.SILENT))


class KindRow(NamedTuple):
    """A kind of object: its group of the API, and its handling."""

    group: str
    row: Row


_NO_API: Final = _warned("workloads have no service account, and cannot call the Kubernetes API")
_NO_GATEWAY: Final = _refused("the Gateway API is not supported: write an Ingress for these hosts and paths")
_ON_NODES: Final = _warned("a volume is stored on the disk of its node, and starts empty")
_NO_QUOTA: Final = _warned("resource limits are set by each node's owner")
_RBAC: Final = "rbac.authorization.k8s.io"

KINDS: Final[Mapping[str, KindRow]] = {
    "Deployment": KindRow("apps", _kept("`mode: service`")),
    "ReplicaSet": KindRow("apps", _kept("`mode: service`")),
    "ReplicationController": KindRow("", _kept("`mode: service`")),
    "StatefulSet": KindRow("apps", _kept("`mode: service` with `on_partition: stop`")),
    "DaemonSet": KindRow("apps", _kept("`mode: daemon`")),
    "Job": KindRow("batch", _kept("`mode: batch`")),
    "CronJob": KindRow("batch", _kept("`mode: cron`")),
    "Pod": KindRow("", _kept("`mode: service`, or `batch` unless its `restartPolicy` is `Always`")),
    "Service": KindRow("", _kept("a service address and published ports for the pods that it selects")),
    "ConfigMap": KindRow("", _kept("variables and files of the workloads that use it")),
    "Secret": KindRow("", _kept("a secret `NAMESPACE.NAME.KEY` of the cluster for each key")),
    "PersistentVolumeClaim": KindRow("", _kept("a volume of the workloads that mount it")),
    "Namespace": KindRow("", _kept("the name of an app")),
    "ServiceAccount": KindRow("", _NO_API),
    "Role": KindRow(_RBAC, _NO_API),
    "RoleBinding": KindRow(_RBAC, _NO_API),
    "ClusterRole": KindRow(_RBAC, _NO_API),
    "ClusterRoleBinding": KindRow(_RBAC, _NO_API),
    "PersistentVolume": KindRow(
        "",
        _refused("a claim gets an empty volume on its node, not this storage: copy data in with  kubectl cp"),
    ),
    "StorageClass": KindRow("storage.k8s.io", _ON_NODES),
    "ResourceQuota": KindRow("", _NO_QUOTA),
    "LimitRange": KindRow("", _NO_QUOTA),
    "HorizontalPodAutoscaler": KindRow(
        "autoscaling",
        _warned("autoscaling is not supported; change the number of replicas with  stratoswarm scale"),
    ),
    "PodDisruptionBudget": KindRow(
        "policy", _warned("only a workload's update strategy limits how many pods are unavailable")
    ),
    "PriorityClass": KindRow(
        "scheduling.k8s.io", _warned("use the  priority  field of a deploy file instead")
    ),
    "NetworkPolicy": KindRow(
        "networking.k8s.io",
        _warned(
            "pods can reach the Services of all namespaces, and everything that their node can reach; a "
            "policy that limits peers or closes a declared port is refused"
        ),
    ),
    "Ingress": KindRow("networking.k8s.io", _kept("`domains` of the pods behind its Services")),
    "IngressClass": KindRow(
        "networking.k8s.io",
        _warned("the cluster's proxy serves every Ingress whose class is known to be public"),
    ),
    "Gateway": KindRow("gateway.networking.k8s.io", _NO_GATEWAY),
    "HTTPRoute": KindRow("gateway.networking.k8s.io", _NO_GATEWAY),
    "Endpoints": KindRow(
        "", _refused("a Service can route only to pods: use  hostAliases  to give an external address a name")
    ),
    "CustomResourceDefinition": KindRow(
        "apiextensions.k8s.io",
        _refused(
            "custom resources and operators are not supported: deploy the workloads that the operator would "
            "create"
        ),
    ),
}

TOP: Final[Mapping[str, Row]] = _silent("apiVersion kind metadata spec status")

#: Other fields of ``metadata`` are taken.
METADATA: Final[Mapping[str, Row]] = {
    "finalizers": _warned("objects are deleted immediately, without waiting for finalizers"),
    "ownerReferences": _warned("an object is not deleted with its owner: delete both"),
}

_REPLICATED: Final[Mapping[str, Row]] = {
    "replicas": _kept("`replicas`; with 0 nothing runs"),
    "minReadySeconds": _kept("`update.healthy_for`"),
    **_silent("selector template revisionHistoryLimit"),
}
_STRATEGY: Final = _kept(
    "`update`: `maxUnavailable` and `Recreate` apply, and a failed update pauses; `maxSurge` gets a "
    "warning, and `partition` is refused"
)
JOB: Final[Mapping[str, Row]] = {
    "completions": _kept("`count`"),
    "parallelism": _kept("`parallel`; with 0 nothing runs"),
    "backoffLimit": _kept("`retries`, for each task"),
    "backoffLimitPerIndex": _kept("`retries`, for each task"),
    "activeDeadlineSeconds": _kept(
        "`deadline`, for each attempt of each task; you get a warning if the Job can take longer"
    ),
    "suspend": _kept("nothing runs"),
    "completionMode": _kept("`Indexed` is refused; every task finds its number in `$SWARM_INDEX`"),
    "podFailurePolicy": _refused("every failed task is retried: use  backoffLimit: 0  to retry none"),
    **dict.fromkeys(
        ("successPolicy", "maxFailedIndexes"),
        _warned("a Job succeeds only when all its tasks succeed"),
    ),
    "ttlSecondsAfterFinished": _warned("a finished Job is kept for a week, or until you delete it"),
    "managedBy": _warned("the cluster runs each Job itself", "kubernetes.io/job-controller"),
    **_silent("selector manualSelector template podReplacementPolicy"),
}
#: The fields of ``spec``, for the kinds that have a pod template.
CONTROLLERS: Final[Mapping[str, Mapping[str, Row]]] = {
    "Deployment": {
        **_REPLICATED,
        "strategy": _STRATEGY,
        "progressDeadlineSeconds": _kept("`update.deadline`"),
        "paused": _kept("changes by kubectl wait until `rollout resume`; scaling does not"),
    },
    "ReplicaSet": _REPLICATED,
    "ReplicationController": _REPLICATED,
    "StatefulSet": {
        **_REPLICATED,
        "updateStrategy": _STRATEGY,
        "volumeClaimTemplates": _kept("`volumes`: each replica has its own"),
        "serviceName": _kept("each replica also resolves as `NAME-0.SERVICE`, for any of its Services"),
        "ordinals": _refused("replicas are always numbered from 0: remove this field"),
        "podManagementPolicy": _kept(
            "pods start at once, as with `Parallel`; another policy gets a warning if there are several "
            "replicas"
        ),
        "persistentVolumeClaimRetentionPolicy": _warned(
            "data is kept until you run  stratoswarm volume rm", "Retain"
        ),
    },
    "DaemonSet": {
        "minReadySeconds": _REPLICATED["minReadySeconds"],
        "updateStrategy": _STRATEGY,
        **_silent("selector template revisionHistoryLimit"),
    },
    "Job": JOB,
    "CronJob": {
        "schedule": _kept("`schedule`"),
        "timeZone": _kept("`timezone`"),
        "concurrencyPolicy": _kept("runs never overlap; `Replace` is refused"),
        "suspend": JOB["suspend"],
        "startingDeadlineSeconds": _warned("a missed run starts up to a day late"),
        **_silent("jobTemplate successfulJobsHistoryLimit failedJobsHistoryLimit"),
    },
}

_ALONE: Final = _refused(
    "containers cannot share process or IPC namespaces with each other or the host: remove this field"
)
SPREAD: Final = (
    "replicas are spread over the nodes automatically, and share a node only when necessary; to choose "
    "nodes, use nodeSelector"
)
POD: Final[Mapping[str, Row]] = {
    "containers": _kept("one workload per container: `NAME`, and its sidecars `NAME-CONTAINER`"),
    "initContainers": _kept(
        "`before`, at each start of the first container; with `restartPolicy: Always` a sidecar"
    ),
    "volumes": _kept("see below"),
    "securityContext": _kept("see below"),
    "restartPolicy": _kept("the mode of a Pod"),
    "activeDeadlineSeconds": _kept("`deadline` of a task"),
    "terminationGracePeriodSeconds": _kept("`stop_grace`"),
    "nodeSelector": _kept("`constraints` on labels, the architecture and the name of a node"),
    "nodeName": _kept("a constraint"),
    "affinity": _kept(
        "`constraints`, if `nodeAffinity` has exactly one required term; otherwise it is refused"
    ),
    "hostname": _kept("`container.hostname`; without it, and in a StatefulSet, the name of the pod"),
    "hostAliases": _kept("`container.hosts`"),
    "hostNetwork": _kept("`network: host`, if the node's owner allows it"),
    "runtimeClassName": _kept(
        f"with `{PROCESS}`, `command` and `args` run as a process; a sandbox such as `gvisor` is refused"
    ),
    "imagePullSecrets": _warned(
        "the cluster stores one login per registry; to set it, run  stratoswarm secret set registry/HOST"
    ),
    "serviceAccountName": _NO_API,
    "priorityClassName": KINDS["PriorityClass"].row,
    "topologySpreadConstraints": _kept("`spread_by`, by each `topologyKey`; `DoNotSchedule` gets a warning"),
    "dnsConfig": _kept("`container.dns` and `container.dns_search` with `dnsPolicy: None`; else a warning"),
    "subdomain": _kept("a pod resolves as `HOSTNAME.SERVICE` for each of its headless Services"),
    "resources": _warned("limits apply per container, not per pod"),
    "shareProcessNamespace": _ALONE,
    "hostPID": _ALONE,
    "hostIPC": _ALONE,
    "ephemeralContainers": _refused("ephemeral containers are not supported: use  kubectl exec"),
    "resourceClaims": _refused(
        "resource claims are not supported: set  nvidia.com/gpu  in the limits, or  devices  in a deploy file"
    ),
    "serviceAccount": _NO_API,
    "automountServiceAccountToken": _NO_API,
    "enableServiceLinks": _kept(
        "`NAME_SERVICE_HOST`, `NAME_SERVICE_PORT` and `..._PORT_NAME`, but no `NAME_PORT`"
    ),
    "dnsPolicy": _warned("containers use the DNS servers of their node", "ClusterFirst", "Default", "None"),
    "hostUsers": _kept("the node's container engine decides; `false` is refused"),
    "os": _warned("only Linux containers are supported", "linux"),
    "overhead": _warned("limits apply per container, not per pod"),
    "priority": KINDS["PriorityClass"].row._replace(holds=("0",)),
    "readinessGates": _warned("only a pod's probes decide whether it is ready"),
    "schedulerName": _warned("the cluster always uses its own scheduler", "default-scheduler"),
    "schedulingGates": _refused(
        "the pod would start immediately; to hold a workload back, use  replicas: 0  or  suspend"
    ),
    "setHostnameAsFQDN": _warned("the host name never includes a domain"),
    "tolerations": _kept("nodes have no taints; `tolerationSeconds` gets a warning"),
    **_silent("preemptionPolicy"),
}

_NO_MESSAGE: Final = _warned(
    "termination messages are not supported; to see why a container exited, use  kubectl logs",
    "/dev/termination-log",
    "File",
)
CONTAINER: Final[Mapping[str, Row]] = {
    "image": _kept("`image`"),
    "command": _kept("`container.entrypoint`; `$(NAME)` is replaced"),
    "args": _kept("`command`; `$(NAME)` is replaced"),
    "workingDir": _kept("`container.directory`"),
    "stdin": _kept("`container.stdin`"),
    "tty": _kept("`container.stdin`, without a terminal"),
    "stdinOnce": _kept("standard input is closed from the start"),
    "env": _kept(
        "`env`: values, keys of ConfigMaps and Secrets, limits, the pod's names and labels, its node's name."
        " The name of one of several replicas is only in `$HOSTNAME`"
    ),
    "envFrom": _kept("`env` or `secret_env`: a variable for each key of a ConfigMap or a Secret"),
    "ports": _kept("the first is `port`; a `hostPort` is `ports: [{host}]`"),
    "resources": _kept("`resources`, from the `limits` for `cpu`, `memory` and `*/gpu`"),
    "livenessProbe": _kept("`health`"),
    "readinessProbe": _kept("`health.ready`; without a `livenessProbe`, `health` with `restart: false`"),
    "startupProbe": _kept("`health.start`"),
    "volumeMounts": _kept("see below"),
    "securityContext": _kept("see below"),
    "lifecycle": _kept("`container.post_start` and `container.pre_stop`, for `exec`; `httpGet` is refused"),
    "volumeDevices": _refused("block volumes are not supported: use  devices  in a deploy file"),
    "imagePullPolicy": _warned(
        "a node pulls an image only if it is missing; to pull a newer image, run  stratoswarm deploy --pull",
        "IfNotPresent",
    ),
    "resizePolicy": _warned("the cluster decides whether changed limits require a new pod"),
    "restartPolicy": _warned("the pod's restartPolicy applies to all its containers", "Always"),
    "terminationMessagePath": _NO_MESSAGE,
    "terminationMessagePolicy": _NO_MESSAGE,
    **_silent("name"),
}

LIFECYCLE: Final[Mapping[str, Row]] = {
    "stopSignal": _warned("the image's stop signal applies"),
    **_silent("postStart preStop"),
}
HOOK: Final[Mapping[str, Row]] = {
    "sleep": _warned("a pod gets no new connections from the moment that it stops"),
    **dict.fromkeys(("httpGet", "tcpSocket"), _refused("a hook can only run a command: use  exec")),
    **_silent("exec"),
}

PROBE: Final[Mapping[str, Row]] = {
    "initialDelaySeconds": _kept(
        "failures are ignored during this delay, but a success counts; a readiness probe gets a warning"
    ),
    "successThreshold": _warned("one successful probe is always enough", "1"),
    "terminationGracePeriodSeconds": _warned("the pod's value applies"),
    **_silent("exec httpGet tcpSocket grpc periodSeconds timeoutSeconds failureThreshold"),
}

_OF_ENGINE: Final = _warned("the defaults of the node's container engine apply", "RuntimeDefault", "Default")
SECURITY: Final[Mapping[str, Row]] = {
    "runAsUser": _kept("`user`; root needs a node whose owner allows it"),
    "runAsGroup": _kept("the group of `user`; it needs `runAsUser`"),
    "runAsNonRoot": _kept("`container.never_root`: an image that expects root gets another user"),
    "readOnlyRootFilesystem": _kept("`container.read_only`"),
    "capabilities": _kept(
        "`NET_ADMIN` is `container.net_admin`, `IPC_LOCK` is a ulimit; others that Docker does not grant by"
        " default are refused. `drop` is `container.cap_drop`"
    ),
    "sysctls": _kept("`container.sysctls`"),
    "privileged": _refused(
        "privileged containers are not supported: mount individual devices from /dev with hostPath"
    ),
    "supplementalGroups": _kept("`container.group_add`"),
    "windowsOptions": _refused("only Linux containers are supported"),
    "fsGroup": _kept("`container.group_add`; volumes belong to the container's user"),
    "allowPrivilegeEscalation": _kept(
        "`false` is `container.no_new_privileges`, for the init containers too"
    ),
    **dict.fromkeys(("appArmorProfile", "procMount", "seLinuxOptions", "seccompProfile"), _OF_ENGINE),
    "supplementalGroupsPolicy": _warned(
        "the user may also have the groups that the image defines for it", "Merge"
    ),
    **_silent("fsGroupChangePolicy seLinuxChangePolicy"),
}

MOUNT: Final[Mapping[str, Row]] = {
    "subPathExpr": _refused("subPathExpr is not supported: write the folder as  subPath"),
    "mountPropagation": _warned("a container does not see mounts that are added after it starts", "None"),
    **_silent("name mountPath readOnly recursiveReadOnly subPath"),
}

#: The sources of volumes; :data:`OTHER_VOLUME` is for all others.
VOLUMES: Final[Mapping[str, Row]] = {
    "configMap": _kept("`files`"),
    "secret": _kept("`secret_files`"),
    "downwardAPI": _kept("`files`"),
    "projected": _kept("`files` and `secret_files`, from each of its sources"),
    "persistentVolumeClaim": _kept("a volume with the claim's size; several replicas cannot share it"),
    "ephemeral": _kept("a volume for each replica"),
    "emptyDir": _kept("`scratch` on disk, up to its `sizeLimit` or 10 GB; a volume if containers share it"),
    "hostPath": _kept(
        "`devices` for a path under `/dev`; time zone files are ignored; all other paths are refused"
    ),
}
OTHER_VOLUME: Final = _refused(
    "this volume type is not supported: use a persistentVolumeClaim, which is stored on the node's disk"
)

INGRESS: Final[Mapping[str, Row]] = {
    "rules": _kept("a domain for each `host` and `path`; a rule without `host` gets a warning"),
    "defaultBackend": _kept("serves `/` for the hosts of the Ingress, unless a rule does"),
    "tls": _kept("`certificate` and `key` of its `hosts`, while that Secret exists"),
    "backend": _refused("this field belongs to v1beta1: use  defaultBackend"),
    "ingressClassName": _kept("the class of a public controller, such as `nginx`; any other is refused"),
}
INGRESS_RULE: Final[Mapping[str, Row]] = _silent("host http")
INGRESS_HTTP: Final[Mapping[str, Row]] = _silent("paths")
INGRESS_PATH: Final[Mapping[str, Row]] = _silent("path pathType backend")
INGRESS_TLS: Final[Mapping[str, Row]] = _silent("hosts secretName")
INGRESS_BACKEND: Final[Mapping[str, Row]] = {
    "service": _kept("the `targetPort` of each long-running pod that the Service selects"),
    "resource": _warned("a domain can route only to pods"),
    **dict.fromkeys(
        ("serviceName", "servicePort"),
        _refused("this field belongs to v1beta1: use  service.name  and  service.port.number"),
    ),
}

SERVICE: Final[Mapping[str, Row]] = {
    "selector": _kept("the workloads that get its names and ports"),
    "type": _kept("`LoadBalancer` publishes each `port` at the coordinator, `NodePort` each `nodePort`"),
    "ports": _kept("`port` forwards to the `targetPort` of a ready pod"),
    "externalName": _kept(
        "the Service's name resolves to this host's IPv4 address, or to the Service with that name"
    ),
    "externalIPs": _warned("to open ports on the coordinator, use type LoadBalancer"),
    "loadBalancerIP": _warned(
        "ports open on the coordinator's addresses; with a private address, only to private clients"
    ),
    "loadBalancerSourceRanges": _kept(
        "`from` of its published ports; `0.0.0.0/0` opens them to the internet on every coordinator"
    ),
    "clusterIP": _kept(
        "reachable from pods; an address that you set must be in `10.96.0.0/12` or `10.43.0.0/16`, or it "
        "gets a warning"
    ),
    "externalTrafficPolicy": _warned("every coordinator forwards the port to pods on all nodes", "Cluster"),
    "internalTrafficPolicy": _warned(
        "connections prefer pods on the same node, but can go to any pod", "Cluster"
    ),
    "healthCheckNodePort": _warned("Services have no health check port"),
    **dict.fromkeys(
        ("ipFamilies", "ipFamilyPolicy"),
        _warned("pods have only IPv4", "IPv4", "SingleStack", "PreferDualStack"),
    ),
    "loadBalancerClass": _warned("ports always open on the coordinator's addresses"),
    "sessionAffinity": _warned("each connection may go to a different pod", "None"),
    "publishNotReadyAddresses": _kept("pods get connections before they are ready"),
    **_silent("allocateLoadBalancerNodePorts clusterIPs sessionAffinityConfig trafficDistribution"),
}
