"""Writes the app of a journey as manifests of Kubernetes, for the journeys of kubectl. Pure."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from tests.integration.journeys import app

Object = dict[str, Any]
_PORT = 8000


def manifests(document: Object) -> Object:
    """Return the objects that say the same as a deploy file with containers."""
    workloads = {**document["workloads"]}
    setup = workloads.pop("prepare", None)
    items = [one for name, fields in workloads.items() for one in _objects(name, fields, setup)]
    return {"apiVersion": "v1", "kind": "List", "items": [_object("Namespace", app.NAME), *items]}


def _object(kind: str, name: str, group: str = "", **fields: object) -> Object:
    metadata = {"name": name} | ({} if kind == "Namespace" else {"namespace": app.NAME})
    return {"apiVersion": f"{group}/v1".lstrip("/"), "kind": kind, "metadata": metadata, **fields}


def _objects(name: str, fields: Object, setup: Object | None) -> Iterator[Object]:
    labels, pod = {"app": name}, _pod(name, fields)
    if setup and name == "store":
        pod["initContainers"] = [{"name": "prepare", "image": setup["image"], "command": setup["command"]}]
    if "volumes" in fields:
        size = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
        yield _object("PersistentVolumeClaim", "data", spec=size)
    if "files" in fields:
        yield _object("ConfigMap", "conf", data={"app.conf": app.SETTING})
    yield _object("Service", name, spec={"selector": labels, "ports": [{"port": _PORT}]})
    if "ports" in fields:
        ports = [{"port": app.PORT, "targetPort": _PORT}]
        yield _object("Service", "door", spec={"type": "LoadBalancer", "selector": labels, "ports": ports})
    if "domain" in fields:
        backend = {"service": {"name": name, "port": {"number": _PORT}}}
        paths = [{"path": "/", "pathType": "Prefix", "backend": backend}]
        rules = [{"host": app.DOMAIN, "http": {"paths": paths}}]
        yield _object("Ingress", "door", "networking.k8s.io", spec={"rules": rules})
    spec = {
        "replicas": fields.get("replicas", 1),
        "progressDeadlineSeconds": app.DEADLINE_S,
        "selector": {"matchLabels": labels},
        "template": {"metadata": {"labels": labels}, "spec": pod},
    }
    yield _object("Deployment", name, "apps", spec=spec)


def _pod(name: str, fields: Object) -> Object:
    env = [{"name": key, "value": value} for key, value in fields.get("env", {}).items()]
    if "secret_env" in fields:
        env.append({"name": "PASSWORD", "valueFrom": {"secretKeyRef": {"name": "db", "key": "password"}}})
    mounts, volumes = [], []
    if "volumes" in fields:
        mounts.append({"name": "data", "mountPath": "/data"})
        volumes.append({"name": "data", "persistentVolumeClaim": {"claimName": "data"}})
    if "files" in fields:
        mounts.append({"name": "conf", "mountPath": "/app.conf", "subPath": "app.conf"})
        volumes.append({"name": "conf", "configMap": {"name": "conf"}})
    container = {"name": name, "image": fields["image"], "command": fields["command"], "workingDir": "/tmp"}
    container |= {"env": env, "volumeMounts": mounts}
    container["readinessProbe"] = {"tcpSocket": {"port": _PORT}, "periodSeconds": 3}
    if check := fields.get("health"):
        container["livenessProbe"] = {"exec": {"command": check["command"]}, "periodSeconds": 3}
    pairs = (one.replace("name==", "kubernetes.io/hostname==").split("==") for one in fields["constraints"])
    selector = {key.removeprefix("label."): value for key, value in pairs}
    return {"containers": [container], "volumes": volumes, "nodeSelector": selector}
