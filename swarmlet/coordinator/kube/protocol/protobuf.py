"""Decodes the objects that ``kubectl create`` sends as protobuf, by tables of field numbers. Pure.

No table refers to itself, so the depth is bounded. A field without a row is refused unless it is empty.
"""

from __future__ import annotations

import base64
import functools
from collections.abc import Iterator
from typing import Any, Final

from swarmlet.manifests.kubernetes.object_reader import Effect
from swarmlet.manifests.kubernetes.tables import KINDS

MEDIA_TYPE: Final = "application/vnd.kubernetes.protobuf"
_MAGIC: Final = b"k8s\0"
#: Most fields of a body, on all levels together.
_MOST_FIELDS: Final = 50_000

#: The fields of each message as ``NUMBER=NAME:TYPE``. Without a type a field is a text. ``[T`` is a list,
#: ``{T`` a map, and ``int?`` and ``bool?`` keep a zero. A field without a name is merged into its message;
#: one called ``-`` is left out.
_MESSAGES: Final = {
    "Meta": "1=name 2=generateName 3=namespace 4=- 5=uid 6=resourceVersion 7=- 8=- 11=labels:{text"
    " 12=annotations:{text 13=ownerReferences:[Owner 14=finalizers:[text 17=-",
    "Owner": "1=kind 3=name 4=uid 5=apiVersion 6=controller:bool? 7=blockOwnerDeletion:bool?",
    "Selector": "1=matchLabels:{text 2=matchExpressions:[Requirement",
    "Requirement": "1=key 2=operator 3=values:[text",
    "Name": "1=name",
    "Namespace": "1=metadata:Meta 2=- 3=-",
    "ConfigMap": "1=metadata:Meta 2=data:{text 3=binaryData:{bytes 4=immutable:bool?",
    "Secret": "1=metadata:Meta 2=data:{bytes 3=type 4=stringData:{text 5=immutable:bool?",
    "Service": "1=metadata:Meta 2=spec:ServiceSpec 3=-",
    "ServiceSpec": "1=ports:[ServicePort 2=selector:{text 3=clusterIP 4=type 5=externalIPs:[text"
    " 7=sessionAffinity 8=loadBalancerIP 10=externalName",
    "ServicePort": "1=name 2=protocol 3=port:int 4=targetPort:either 5=nodePort:int 6=appProtocol",
    "Ingress": "1=metadata:Meta 2=spec:IngressSpec 3=-",
    "IngressSpec": "1=defaultBackend:Backend 2=tls:[Tls 3=rules:[Rule 4=ingressClassName",
    "Tls": "1=hosts:[text 2=secretName",
    "Rule": "1=host 2=:RuleValue",
    "RuleValue": "1=http:Paths",
    "Paths": "1=paths:[Path",
    "Path": "1=path 2=backend:Backend 3=pathType",
    "Backend": "4=service:BackendService",
    "BackendService": "1=name 2=port:BackendPort",
    "BackendPort": "1=name 2=number:int",
    "Deployment": "1=metadata:Meta 2=spec:DeploymentSpec 3=-",
    "DeploymentSpec": "1=replicas:int? 2=selector:Selector 3=template:Template 4=strategy:Strategy"
    " 5=minReadySeconds:int 6=revisionHistoryLimit:int? 7=paused:bool 9=progressDeadlineSeconds:int?",
    "Strategy": "1=type 2=rollingUpdate:Rolling",
    "Rolling": "1=maxUnavailable:either 2=maxSurge:either",
    "Job": "1=metadata:Meta 2=spec:JobSpec 3=-",
    "JobSpec": "1=parallelism:int? 2=completions:int? 3=activeDeadlineSeconds:int? 4=selector:Selector"
    " 5=manualSelector:bool? 6=template:Template 7=backoffLimit:int? 8=ttlSecondsAfterFinished:int?"
    " 9=completionMode 10=suspend:bool?",
    "CronJob": "1=metadata:Meta 2=spec:CronJobSpec 3=-",
    "CronJobSpec": "1=schedule 2=startingDeadlineSeconds:int? 3=concurrencyPolicy 4=suspend:bool?"
    " 5=jobTemplate:JobTemplate 6=successfulJobsHistoryLimit:int? 7=failedJobsHistoryLimit:int? 8=timeZone",
    "JobTemplate": "1=metadata:Meta 2=spec:JobSpec",
    "Pod": "1=metadata:Meta 2=spec:PodSpec 3=-",
    "Template": "1=metadata:Meta 2=spec:PodSpec",
    "PodSpec": "1=volumes:[Volume 2=containers:[Container 3=restartPolicy"
    " 4=terminationGracePeriodSeconds:int?"
    " 5=activeDeadlineSeconds:int? 6=dnsPolicy 7=nodeSelector:{text 8=serviceAccountName 10=nodeName"
    " 11=hostNetwork:bool 14=securityContext:PodSecurity 15=imagePullSecrets:[Name 16=hostname"
    " 19=schedulerName 20=initContainers:[Container 21=automountServiceAccountToken:bool? 22=-"
    " 29=runtimeClassName",
    "PodSecurity": "2=runAsUser:int? 3=runAsNonRoot:bool? 5=fsGroup:int? 6=runAsGroup:int?",
    "Container": "1=name 2=image 3=command:[text 4=args:[text 5=workingDir 6=ports:[Port 7=env:[Variable"
    " 8=resources:Resources 9=volumeMounts:[Mount 13=terminationMessagePath 14=imagePullPolicy"
    " 15=securityContext:Security 16=stdin:bool 17=stdinOnce:bool 18=tty:bool 19=envFrom:[Variables"
    " 20=terminationMessagePolicy",
    "Security": "1=capabilities:Capabilities 2=privileged:bool? 4=runAsUser:int? 5=runAsNonRoot:bool?"
    " 6=readOnlyRootFilesystem:bool? 7=allowPrivilegeEscalation:bool? 8=runAsGroup:int?",
    "Capabilities": "1=add:[text 2=drop:[text",
    "Port": "1=name 2=hostPort:int 3=containerPort:int 4=protocol 5=hostIP",
    "Variable": "1=name 2=value 3=valueFrom:Source",
    "Source": "1=fieldRef:FieldRef 3=configMapKeyRef:KeyRef 4=secretKeyRef:KeyRef",
    "FieldRef": "1=apiVersion 2=fieldPath",
    "KeyRef": "1=:Name 2=key 3=optional:bool?",
    "Variables": "1=prefix 2=configMapRef:Ref 3=secretRef:Ref",
    "Ref": "1=:Name 2=optional:bool?",
    "Resources": "1=limits:{quantity 2=requests:{quantity",
    "Mount": "1=name 2=readOnly:bool 3=mountPath 4=subPath",
    "Volume": "1=name 2=:VolumeSource",
    "VolumeSource": "2=emptyDir:EmptyDir 6=secret:SecretFiles 10=persistentVolumeClaim:Claim"
    " 19=configMap:MapFiles",
    "EmptyDir": "1=medium 2=sizeLimit:quantity",
    "SecretFiles": "1=secretName 2=items:[Item 3=defaultMode:int? 4=optional:bool?",
    "MapFiles": "1=:Name 2=items:[Item 3=defaultMode:int? 4=optional:bool?",
    "Item": "1=key 2=path 3=mode:int?",
    "Claim": "1=claimName 2=readOnly:bool",
    "Scale": "1=metadata:Meta 2=spec:ScaleSpec 3=-",
    "ScaleSpec": "1=replicas:int?",
    "Eviction": "1=metadata:Meta 2=deleteOptions:DeleteOptions",
    "DeleteOptions": "1=gracePeriodSeconds:int? 2=preconditions:Preconditions 3=orphanDependents:bool?"
    " 4=propagationPolicy 5=dryRun:[text",
    "Preconditions": "1=uid 2=resourceVersion",
    "SelfSubjectAccessReview": "1=metadata:Meta 2=spec:ReviewSpec 3=-",
    "SelfSubjectReview": "1=metadata:Meta 2=-",
    "ReviewSpec": "1=resourceAttributes:Attributes 2=nonResourceAttributes:PathAttributes",
    "Attributes": "1=namespace 2=verb 3=group 4=version 5=resource 6=subresource 7=name",
    "PathAttributes": "1=path 2=verb",
    "Envelope": "1=:Type 2=raw:raw 3=- 4=-",
    "Type": "1=apiVersion 2=kind",
    "Either": "1=isText:int 2=number:int 3=text",
    "Quantity": "1=text",
}


class ProtobufError(ValueError):
    """A body cannot be decoded; the text says why."""


def decode(body: bytes) -> dict[str, Any]:
    """Return the object in a body as JSON has it.

    Raises:
        ProtobufError: The body is damaged, or has a kind or a field that no table knows.
    """
    if not body.startswith(_MAGIC):
        raise ProtobufError("the body does not start with the Kubernetes protobuf header")
    budget = iter(range(_MOST_FIELDS))
    envelope = _message("Envelope", body[len(_MAGIC) :], budget)
    kind, raw = envelope.get("kind", ""), envelope.pop("raw", b"")
    if kind in KINDS and KINDS[kind].row.effect is not Effect.KEPT:  # its name is enough for the answer
        metadata = _value("Meta", dict(_fields(raw, budget)).get(1, b""), budget)
        return envelope | {"metadata": metadata}
    if kind not in _MESSAGES or kind == "Envelope":
        raise ProtobufError(f"the kind {kind[:63]} is not supported in protobuf")
    return _message(kind, raw, budget) | envelope


@functools.cache
def _rows(message: str) -> dict[int, tuple[str, str]]:
    rows = (row.replace("=", ":").split(":") for row in _MESSAGES[message].split())
    return {int(number): (name, "".join(kind) or "text") for number, name, *kind in rows}


def _varint(data: bytes, at: int) -> tuple[int, int]:
    """Return the number at an offset, and the offset behind it."""
    number = 0
    for index, byte in enumerate(data[at : at + 10]):
        number |= (byte & 0x7F) << (7 * index)
        if byte < 0x80:
            return number & (2**64 - 1), at + index + 1
    raise ProtobufError("the body contains a truncated number")


def _fields(data: bytes, budget: Iterator[int]) -> Iterator[tuple[int, int | bytes]]:
    at = 0
    while at < len(data):
        if next(budget, None) is None:
            raise ProtobufError(f"the body has more than {_MOST_FIELDS} fields")
        tag, at = _varint(data, at)
        number, at = _varint(data, at)
        if tag & 7 == 0:
            yield tag >> 3, number
        elif tag & 7 == 2 and number <= len(data) - at:
            yield tag >> 3, data[at : at + number]
            at += number
        else:
            raise ProtobufError("a field is truncated, or has an unknown encoding")


def _message(message: str, data: bytes, budget: Iterator[int]) -> dict[str, Any]:
    decoded: dict[str, Any] = {}
    for number, raw in _fields(data, budget):
        name, kind = _rows(message).get(number, ("-", ""))
        if not kind and raw:
            raise ProtobufError(f"field {number} of {message} is not supported in protobuf")
        if name == "-":
            continue
        if kind[0] == "[":
            decoded.setdefault(name, []).append(_value(kind[1:], raw, budget))
        elif kind[0] == "{":
            entry = dict(_fields(_value("raw", raw, budget), budget))
            key = _value("text", entry.get(1, b""), budget)
            decoded.setdefault(name, {})[key] = _value(kind[1:], entry.get(2, b""), budget)
        elif not name:
            decoded |= _value(kind, raw, budget)
        elif raw or kind[0].isupper() or kind[-1] == "?":
            decoded[name] = _value(kind, raw, budget)
    return decoded


def _value(kind: str, raw: int | bytes, budget: Iterator[int]) -> Any:
    if isinstance(raw, int) is not kind.startswith(("int", "bool")):
        raise ProtobufError("a field has the wrong type for its field number")
    if isinstance(raw, int):
        return bool(raw) if kind.startswith("bool") else raw - (raw >> 63 << 64)
    if kind == "text":
        try:
            return raw.decode()
        except UnicodeDecodeError:
            raise ProtobufError("a string is not valid UTF-8") from None
    if kind in {"raw", "bytes"}:
        return raw if kind == "raw" else base64.b64encode(raw).decode()
    if kind in {"either", "quantity"}:
        parts = _message(kind.title(), raw, budget)
        return parts.get("text", parts.get("number", 0))
    return _message(kind, raw, budget)
