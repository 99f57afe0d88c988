"""Reads pods, ConfigMaps and Secrets out of objects. Pure."""

from __future__ import annotations

import base64
import re
from dataclasses import dataclass
from functools import cached_property
from typing import Final

from swarmlet.manifests.kubernetes import tables
from swarmlet.manifests.kubernetes.names import Key, Manifest, workload_name
from swarmlet.manifests.kubernetes.object_reader import Effect, Part, Row, suggestion

#: The kinds that run something.
WORKLOAD_KINDS: Final = frozenset({*tables.CONTROLLERS, "Pod"})
_JOBS: Final = frozenset({"Job", "CronJob"})
_MODES: Final = {"Job": "batch", "CronJob": "cron", "DaemonSet": "daemon"}
_KEY: Final = re.compile(r"(?!\.\Z|\.\.)[-._A-Za-z0-9]{1,253}\Z")


def row_of(manifest: Manifest) -> Row:
    """Return the handling of an object's kind; another group may have a kind of the same name."""
    kind, group = str(manifest.get("kind")), str(manifest.get("apiVersion") or "").rpartition("/")[0]
    known = tables.KINDS.get(kind)
    if known is not None and group in {known.group, "extensions", ""}:
        return known.row
    if not group or group.endswith(".k8s.io") or "." not in group:
        near = "" if known else suggestion(kind, tables.KINDS, likeness=0.85)
        advice = near or "remove the object; docs/guides/kubectl.md lists the supported kinds"
        return Row(Effect.REFUSED, f"the kind {kind[:63]} is not supported: {advice}", is_typo=bool(near))
    return Row(
        Effect.REFUSED,
        f"{kind[:63]} is a custom resource of {group[:100]}, and operators are not supported: deploy the "
        "workloads that the operator would create",
    )


@dataclass(frozen=True)
class Pod:
    """An object that runs something: ``controller`` has the pod's ``template``, or is the Pod's own spec."""

    key: Key
    top: Part
    controller: Part
    template: Part

    @cached_property
    def spec(self) -> Part:
        """The specification of the pod."""
        return self.template.at("spec")

    @cached_property
    def labels(self) -> dict[str, str]:
        """The labels of the pod."""
        return self.template.at("metadata", "labels").labels()

    @cached_property
    def containers(self) -> list[Part]:
        """The containers that run side by side; an init container that is always restarted is one of them."""
        sidecars = [item for item in self.spec.at("initContainers").items() if _is_sidecar(item)]
        return [*self.spec.at("containers").items(), *sidecars]

    @cached_property
    def steps(self) -> list[Part]:
        """The containers that run to their end before the others begin."""
        return [item for item in self.spec.at("initContainers").items() if not _is_sidecar(item)]

    @cached_property
    def workload_names(self) -> list[str]:
        """The names of the workloads of its containers."""
        sidecars = (container.at("name").text("container") for container in self.containers[1:])
        return [workload_name(self.key.name, container) for container in ("", *sidecars)]

    @cached_property
    def own_name(self) -> str:
        """The name that a single replica has for itself."""
        return workload_name(self.key.name, "0" if self.key.kind == "StatefulSet" else "")

    @cached_property
    def has_peers(self) -> bool:
        """Whether the object asks for several pods."""
        return self.replicas > 1 or self.key.kind == "DaemonSet"

    @cached_property
    def mode(self) -> str:
        """The mode of its workloads."""
        policy = self.spec.at("restartPolicy").choice("Always", "OnFailure", "Never")
        ends = self.key.kind == "Pod" and policy != "Always"
        return "batch" if ends else _MODES.get(self.key.kind, "service")

    @cached_property
    def is_idle(self) -> bool:
        """Whether the object asks that nothing runs."""
        if self.key.kind not in _JOBS:
            return not self.replicas
        is_suspended = self.top.at("spec", "suspend").flag()
        return is_suspended or not self.replicas or not self.controller.at("parallelism").whole(1)

    @cached_property
    def command_and_env(self) -> str:
        """The commands and the variables of its containers, one in each line."""
        texts: list[str] = []
        for container in (*self.steps, *self.containers):
            texts += (*container.at("command").texts(), *container.at("args").texts())
            texts += (entry.at("value").text() for entry in container.at("env").items())
        return "\n".join(texts)

    @cached_property
    def replicas(self) -> int:
        """The number of replicas, or of tasks."""
        if self.key.kind in _JOBS:
            return self.controller.at("completions").whole(self.controller.at("parallelism").whole(1))
        return self.controller.at("replicas").whole(1) if self.key.kind not in {"Pod", "DaemonSet"} else 1

    @cached_property
    def is_process(self) -> bool:
        """Whether its command runs without a container."""
        return self.spec.at("runtimeClassName").text() == tables.PROCESS

    @cached_property
    def why_apart(self) -> str:
        """The reason why it cannot run together with its namespace; empty if it can."""
        if self.key.kind == "DaemonSet":
            return "runs on every node"
        if self.is_process:
            return "runs as a process"
        return "uses the host network" if self.spec.at("hostNetwork").flag() else ""

    def read_security(self, container: Part, name: str) -> Part:
        """Return a field of a container's ``securityContext``, or else of the pod's."""
        own = container.at("securityContext", name)
        return own if own.is_given else self.spec.at("securityContext", name)

    def may_be_root(self, container: Part) -> bool:
        """Return whether a container may start as root, and so run programs as several users."""
        user, not_root = (self.read_security(container, name) for name in ("runAsUser", "runAsNonRoot"))
        return not (self.is_process or user.whole() or not_root.flag())

    @cached_property
    def chooses_nodes(self) -> bool:
        """Whether it says where its replicas should run."""
        fields = (self.spec.at(name) for name in ("nodeName", "nodeSelector", "topologySpreadConstraints"))
        return any(fields) or any(self.spec.at("affinity").entries().values())

    @cached_property
    def has_service_links(self) -> bool:
        """Whether it gets the variables of its namespace's Services."""
        links = self.spec.at("enableServiceLinks")
        return links.flag() or not links.is_given

    @cached_property
    def declared_ports(self) -> set[int]:
        """The numbers of the ports that its containers name."""
        ports = (item for container in self.containers for item in container.at("ports").items())
        return {item.at("containerPort").whole() for item in ports} - {0}

    def port_number(self, port: Part) -> int:
        """Return the number of a port that may be given by a container's name for it; 0 if there is none."""
        name = port.text()
        if name.isdecimal():
            return port.whole()
        declared = (item for container in self.containers for item in container.at("ports").items())
        return next(
            (item.at("containerPort").whole() for item in declared if item.at("name").text() == name), 0
        )


def _is_sidecar(container: Part) -> bool:
    return container.at("restartPolicy").text() == "Always"


def pod_in(key: Key, top: Part) -> Pod:
    """Return the pod of an object of one of the :data:`WORKLOAD_KINDS`."""
    controller = top.at("spec", "jobTemplate", "spec") if key.kind == "CronJob" else top.at("spec")
    return Pod(key, top, controller, top if key.kind == "Pod" else controller.at("template"))


def data_of(top: Part) -> dict[str, bytes]:
    """Return the values of a ConfigMap or a Secret by key."""
    plain, encoded = ("stringData", "data") if top.at("kind").text() == "Secret" else ("data", "binaryData")
    values: dict[str, bytes] = {}
    for field in (encoded, plain):
        for key, entry in top.at(field).entries().items():
            if not _KEY.match(key):
                entry.refuse("a key can contain only letters, digits and . _ -")
                continue
            values[key] = _decoded(entry) if field == encoded else entry.text().encode(errors="replace")
    return values


def _decoded(entry: Part) -> bytes:
    try:
        return base64.b64decode("".join(entry.text().split()), validate=True)
    except ValueError:
        field = "stringData" if entry.path.startswith("data") else "data"
        entry.refuse(f"the value is not base64: encode it, or put the plain text under  {field}")
        return b"?"
