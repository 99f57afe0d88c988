"""Says why a Service does not lead to the pods that its author may have meant. Pure."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from itertools import starmap

from swarmlet.manifests.kubernetes.names import Key
from swarmlet.manifests.kubernetes.object_reader import Part
from swarmlet.manifests.kubernetes.objects import Pod
from swarmlet.manifests.kubernetes.services import Service, target_of
from swarmlet.model.names import few


def near_miss(service: Service, pods: Mapping[Key, Mapping[str, str]]) -> str:
    """Return the labels that the workload with a Service's name lacks; ``pods`` has the labels of each."""
    for key, labels in pods.items():
        if key[1:] == service.key[1:] and (lacking := service.selector.items() - labels.items()):
            return f"the pods of {key} do not have the labels {_labels(dict(lacking))}"
    return ""


def why_without_pods(service: Service, pods: Mapping[Key, Mapping[str, str]]) -> str:
    """Return why a Service selects none of ``pods``; empty if it selects one, or needs none."""
    if service.type == "ExternalName" or any(starmap(service.matches, pods.items())):
        return ""
    if not service.selector:
        return "the Service has no selector"
    return (
        "the Service selects no pod: "
        f"{near_miss(service, pods) or f'no pod has the labels {_labels(service.selector)}'}"
    )


def why_undeclared(service: Service, port: Part, pods: Sequence[Pod]) -> str:
    """Return a doubt about the target of a port, if the Service leads to none of the declared ports.

    A program may listen at a port that its pod does not declare, so one declared target ends all doubt.
    """
    declared = {number for pod in pods for number in pod.declared_ports}
    targets = {target_of(entry, pod) for entry in service.ports for pod in pods}
    if service.is_headless or not declared or declared & targets:
        return ""
    numbers = few([*map(str, sorted(declared))], 5)
    return (
        f"{pods[0].key} declares port {numbers}, not {target_of(port, pods[0])}: connections are refused "
        "unless the pod also listens on that port"
    )


def _labels(labels: Mapping[str, str]) -> str:
    return few([f"{name[:63]}={text[:63]}" for name, text in sorted(labels.items())], 5)
