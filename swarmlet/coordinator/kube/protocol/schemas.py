"""Describes the fields of each kind for ``kubectl explain``, by the tables of the mapping. Pure.

kubectl 1.20 refuses a field that a described object lacks. So an object has all its fields here or is open.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from swarmlet.coordinator.kube.protocol.patches import merge_key
from swarmlet.coordinator.kube.protocol.status import Object
from swarmlet.manifests.kubernetes import tables
from swarmlet.manifests.kubernetes.object_reader import Effect, Row

_TOP: Final = "apiVersion kind metadata:Metadata"
_VOLUME_SOURCES: Final = (
    "awsElasticBlockStore azureDisk azureFile cephfs cinder csi downwardAPI emptyDir ephemeral fc flexVolume"
    " flocker gcePersistentDisk gitRepo glusterfs hostPath image iscsi nfs persistentVolumeClaim"
    " photonPersistentDisk portworxVolume projected quobyte rbd scaleIO storageos vsphereVolume"
)
_CONTROLLER: Final = "selector:Selector template:Template minReadySeconds:int revisionHistoryLimit:int"
#: The fields of each object as ``NAME:TYPE``; ``[]`` marks a list. A field without a type is a text, and so
#: are the further fields that :data:`_ROWS` has.
_FIELDS: Final = {
    "Metadata": "name namespace generateName labels:texts annotations:texts uid resourceVersion selfLink"
    " generation:int creationTimestamp deletionTimestamp deletionGracePeriodSeconds:int finalizers:[]"
    " ownerReferences:[]open managedFields:[]open",
    "Selector": "matchLabels:texts matchExpressions:[]open",
    "Template": "metadata:Metadata spec:Pod",
    "Strategy": "type rollingUpdate:open",
    "Deployment": f"{_CONTROLLER} replicas:int strategy:Strategy progressDeadlineSeconds:int paused:bool",
    "ReplicaSet": f"{_CONTROLLER} replicas:int",
    "ReplicationController": f"{_CONTROLLER} replicas:int selector:texts",
    "StatefulSet": f"{_CONTROLLER} replicas:int updateStrategy:Strategy volumeClaimTemplates:[]open"
    " ordinals:open persistentVolumeClaimRetentionPolicy:open",
    "DaemonSet": f"{_CONTROLLER} updateStrategy:Strategy",
    "Job": "selector:Selector template:Template completions:int parallelism:int backoffLimit:int suspend:bool"
    " backoffLimitPerIndex:int activeDeadlineSeconds:int podFailurePolicy:open successPolicy:open"
    " maxFailedIndexes:int manualSelector:bool ttlSecondsAfterFinished:int",
    "JobTemplate": "metadata:Metadata spec:Job",
    "CronJob": "jobTemplate:JobTemplate suspend:bool startingDeadlineSeconds:int"
    " successfulJobsHistoryLimit:int failedJobsHistoryLimit:int",
    "Pod": "containers:[]Container initContainers:[]Container ephemeralContainers:[]open volumes:[]Volume"
    " securityContext:Security activeDeadlineSeconds:int terminationGracePeriodSeconds:int nodeSelector:texts"
    " affinity:Affinity hostAliases:[]HostAlias hostNetwork:bool imagePullSecrets:[]open dnsConfig:open"
    " topologySpreadConstraints:[]open resources:Resources shareProcessNamespace:bool hostPID:bool os:open"
    " hostIPC:bool resourceClaims:[]open automountServiceAccountToken:bool enableServiceLinks:bool"
    " hostUsers:bool overhead:texts priority:int readinessGates:[]open schedulingGates:[]open"
    " setHostnameAsFQDN:bool tolerations:[]open",
    "HostAlias": "ip hostnames:[]",
    "Affinity": "nodeAffinity:NodeAffinity podAffinity:PodAffinity podAntiAffinity:PodAffinity",
    "NodeAffinity": "requiredDuringSchedulingIgnoredDuringExecution:NodeSelector"
    " preferredDuringSchedulingIgnoredDuringExecution:[]open",
    "NodeSelector": "nodeSelectorTerms:[]open",
    "PodAffinity": "requiredDuringSchedulingIgnoredDuringExecution:[]open"
    " preferredDuringSchedulingIgnoredDuringExecution:[]open",
    "Container": "command:[] args:[] env:[]Variable envFrom:[]open ports:[]open resources:Resources tty:bool"
    " livenessProbe:Probe readinessProbe:Probe startupProbe:Probe volumeMounts:[]Mount lifecycle:open"
    " securityContext:Security volumeDevices:[]open resizePolicy:[]open stdin:bool stdinOnce:bool",
    "Variable": "name value valueFrom:Source",
    "Source": "configMapKeyRef:open secretKeyRef:open fieldRef:open resourceFieldRef:open fileKeyRef:open",
    "Resources": "limits:texts requests:texts claims:[]open",
    "Probe": "exec:Command httpGet:Request tcpSocket:open grpc:open initialDelaySeconds:int periodSeconds:int"
    " timeoutSeconds:int successThreshold:int failureThreshold:int terminationGracePeriodSeconds:int",
    "Command": "command:[]",
    "Request": "path port host scheme httpHeaders:[]open",
    "Mount": "readOnly:bool",
    "Volume": "name configMap:Files secret:Files "
    + " ".join(f"{name}:open" for name in _VOLUME_SOURCES.split()),
    "Files": "name secretName items:[]open defaultMode:int optional:bool",
    "Security": "runAsUser:int runAsGroup:int readOnlyRootFilesystem:bool capabilities:Capabilities"
    " sysctls:[]open privileged:bool supplementalGroups:[]int windowsOptions:open appArmorProfile:open"
    " allowPrivilegeEscalation:bool fsGroup:int runAsNonRoot:bool seLinuxOptions:open seccompProfile:open",
    "Capabilities": "add:[] drop:[]",
    "Service": "selector:texts ports:[]open externalIPs:[] loadBalancerSourceRanges:[] clusterIPs:[]"
    " allocateLoadBalancerNodePorts:bool healthCheckNodePort:int ipFamilies:[] publishNotReadyAddresses:bool"
    " sessionAffinityConfig:open",
    "Ingress": "rules:[]open tls:[]open defaultBackend:open backend:open",
    "ServiceStatus": "loadBalancer:open conditions:[]open",
    "PersistentVolumeClaim": "accessModes:[] resources:Resources selector:Selector storageClassName"
    " volumeMode volumeName dataSource:open dataSourceRef:open volumeAttributesClassName",
    "Namespace": "finalizers:[]",
    "Node": "unschedulable:bool",
}
#: The top of the kinds that have more or other than ``spec`` and an open ``status``.
_TOPS: Final = {
    "Service": "spec:Service status:ServiceStatus",
    "ConfigMap": "data:texts binaryData:texts immutable:bool",
    "Secret": "data:texts stringData:texts type immutable:bool",
    "ControllerRevision": "revision:int data:open",
    "Event": "involvedObject:open type reason message source:open count:int firstTimestamp lastTimestamp",
}
_ROWS: Final[Mapping[str, Mapping[str, Row]]] = {
    **tables.CONTROLLERS,
    "Pod": tables.POD,
    "Container": tables.CONTAINER,
    "Security": tables.SECURITY,
    "Mount": tables.MOUNT,
    "Volume": {**dict.fromkeys(_VOLUME_SOURCES.split(), tables.OTHER_VOLUME), **tables.VOLUMES},
    "Service": tables.SERVICE,
    "Ingress": tables.INGRESS,
}
_PLAIN: Final[dict[str, Object]] = {
    "": {"type": "string"},
    "int": {"type": "integer"},
    "bool": {"type": "boolean"},
    "open": {"type": "object"},
    "texts": {"type": "object", "additionalProperties": {"type": "string"}},
}
_VIEWS: Final = {
    "Node": "A node of the cluster. Its labels can be changed, and it can be cordoned and drained.",
    "Event": (
        "Something that happened to a node, the latest state change of a pod, or the reason why a workload"
        " is blocked."
    ),
    "ControllerRevision": "A version of a StatefulSet or a DaemonSet.",
}
_EFFECTS: Final = {
    Effect.KEPT: "In Swarmlet: {}.",
    Effect.WARNED: "Ignored with a warning: {}.",
    Effect.REFUSED: "Refused: {}.",
    Effect.SILENT: "Accepted.",
}


def schema_of(kind: str) -> Object:
    """Return the schema of a kind; it is open unless the kind has an effect here."""
    text = _VIEWS.get(kind) or _sentence(tables.KINDS[kind].row)
    top = _TOPS.get(kind) or (f"spec:{kind} status:open" if kind in _FIELDS else "")
    return {**(_object(f"{_TOP} {top}", {}, "") if top else _PLAIN["open"]), "description": text}


def _sentence(row: Row) -> str:
    return _EFFECTS[row.effect].format(row.text.replace("see below", "see its fields"))


def _object(fields: str, rows: Mapping[str, Row], parent: str) -> Object:
    types = dict.fromkeys(rows, "") | {
        name: kind for name, _, kind in (item.partition(":") for item in fields.split())
    }
    properties = {name: _field(name, kind, parent) for name, kind in sorted(types.items())}
    for name, row in rows.items():
        properties[name]["description"] = _sentence(row)
    return {"type": "object", "properties": properties}


def _field(name: str, kind: str, parent: str) -> Object:
    inner = kind.removeprefix("[]")
    schema = dict(_PLAIN.get(inner) or _object(_FIELDS[inner], _ROWS.get(inner, {}), name))
    if inner == kind:
        return {**schema, "x-kubernetes-patch-strategy": "retainKeys"} if name == "strategy" else schema
    array: Object = {"type": "array", "items": schema}
    if key := merge_key(parent, name):
        array["x-kubernetes-patch-merge-key"] = key
        array["x-kubernetes-patch-strategy"] = "merge,retainKeys" if name == "volumes" else "merge"
    return array
