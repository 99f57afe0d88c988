"""Finds the fields that hold only with some values, or beside some others. Pure.

One that would change data, access or results is refused, and any other gets a warning.
"""

from __future__ import annotations

from typing import Final

from swarmlet.manifests.kubernetes import tables
from swarmlet.manifests.kubernetes.object_reader import Part
from swarmlet.manifests.kubernetes.objects import Pod
from swarmlet.model.warning_classes import Harmless

#: The classes of runtimes that isolate a container no more than an engine's default one.
_PLAIN_RUNTIMES: Final = frozenset({"crun", "nvidia", "runc"})


def warn_of_differences(pod: Pod) -> None:
    """Warn of all that a pod asks for and its workloads do otherwise, or refuse it."""
    _of_order(pod)
    _of_deadlines(pod)
    _of_node(pod.spec)
    _of_group(pod)
    for container in (*pod.containers, *pod.steps):
        _of_probes(container)
        for port in container.at("ports").items():
            if port.at("hostPort") and port.at("hostIP").text() not in {"", "0.0.0.0"}:  # noqa: S104 - compared
                port.at("hostIP").refuse("the port would open on all addresses of the node", "hostIP")
    for owner in (pod.spec, *pod.containers, *pod.steps):
        for name in ("seccompProfile", "appArmorProfile"):
            if (profile := owner.at("securityContext", name)).at("type").text() == "Localhost":
                profile.refuse("the container would run with the engine's default profile instead", name)
    for owner in (pod.spec, *pod.containers, *pod.steps) if pod.is_process else ():
        for name in filter(owner.at, ("securityContext", "workingDir", "hostname", "hostAliases")):
            owner.at(name).refuse(
                "this field applies only to containers, and this pod runs as a process", name
            )


def _of_order(pod: Pod) -> None:
    spec = pod.controller
    rolling = (spec.at("strategy") or spec.at("updateStrategy")).at("rollingUpdate")
    if rolling.at("partition").quiet().whole():
        rolling.at("partition").refuse(
            "an update would replace all pods: to test a change first, use a second StatefulSet",
            "partition",
        )
    if rolling.at("maxSurge").text() in {"0", "0%"} and pod.key.kind == "Deployment":
        rolling.at("maxSurge").warn(
            Harmless.DETAIL,
            "is ignored: a new pod may start before the old pod stops; to prevent that, use the Recreate "
            "strategy",
        )
    elif rolling.at("maxSurge").text("0") not in {"0", "0%", "1", "25%"}:
        rolling.at("maxSurge").warn(
            Harmless.DETAIL, "is ignored: maxUnavailable alone sets the pace of an update"
        )
    policy = spec.at("podManagementPolicy")
    if pod.key.kind == "StatefulSet" and pod.replicas > 1 and policy.text() != "Parallel":
        policy.warn(
            Harmless.DETAIL,
            "all pods start at once, not in order: to keep the order, let an init container wait for the "
            "previous pod",
        )


def _of_deadlines(pod: Pod) -> None:
    own, of_job = (spec.at("activeDeadlineSeconds") for spec in (pod.spec, pod.controller))
    if own and pod.mode in {"service", "daemon"}:
        own.warn(
            Harmless.DETAIL,
            "is ignored: a pod that is always restarted has no deadline; use a Job for a time limit",
        )
    elif of_job and pod.key.kind != "Pod":
        job = pod.controller
        retries = (job.at("backoffLimitPerIndex") or job.at("backoffLimit")).whole(6)
        if retries or pod.replicas > job.at("parallelism").whole(1):
            of_job.warn(
                Harmless.DETAIL,
                "applies to each attempt of each task, so the Job may take longer; it limits the whole Job "
                "only with  backoffLimit: 0  and all tasks in parallel",
            )
        if own:
            own.warn(Harmless.DETAIL, "is ignored: the Job's own activeDeadlineSeconds overrides the pod's")


def _of_node(spec: Part) -> None:
    runtime, default = (
        spec.at("runtimeClassName"),
        "containers use the default runtime of the node's container engine",
    )
    if runtime.text() in _PLAIN_RUNTIMES:
        runtime.warn(Harmless.DETAIL, f"is ignored: {default}")
    elif runtime.text() not in {"", tables.PROCESS}:
        runtime.refuse(f"{default}, which may isolate them less", "runtimeClassName")
    if spec.at("hostUsers").text() == "false":
        spec.at("hostUsers").refuse(
            "user namespaces are used only if the node's container engine is configured for them", "hostUsers"
        )
    if preferred := spec.at("affinity", "nodeAffinity", "preferredDuringSchedulingIgnoredDuringExecution"):
        preferred.warn(
            Harmless.DETAIL,
            "is ignored: any suitable node may be chosen; to restrict the nodes, use nodeSelector",
        )
    if any(item.at("tolerationSeconds") for item in spec.at("tolerations").quiet().items()):
        spec.at("tolerations").warn(
            Harmless.DETAIL,
            "tolerationSeconds is ignored: pods move off an offline node as soon as the cluster marks the "
            "node as down",
        )


def _of_probes(container: Part) -> None:
    for name in ("livenessProbe", "readinessProbe", "startupProbe"):
        container.at(name).check_known(tables.PROBE)
    if (delay := container.at("readinessProbe", "initialDelaySeconds")).whole():
        delay.warn(
            Harmless.DETAIL,
            "the pod is ready as soon as the probe succeeds, even before this delay; minReadySeconds slows"
            " updates",
        )
    startup = container.at("startupProbe")
    others = [probe for probe in map(container.at, ("livenessProbe", "readinessProbe")) if probe]
    if startup and others and _action(startup) not in map(_action, others):
        startup.warn(
            Harmless.DETAIL,
            "is not run: its timings only set how long the other probes may fail after a start",
        )


def _action(probe: Part) -> list[object]:
    return [probe.at(name).value for name in ("exec", "httpGet", "tcpSocket", "grpc")]


def _of_group(pod: Pod) -> None:
    group = pod.spec.at("securityContext", "fsGroup")
    users = {pod.read_security(container, "runAsUser").text() for container in (*pod.containers, *pod.steps)}
    if group and len(users - {"0"}) > 1:
        group.warn(
            Harmless.FAILS_OPENLY,
            "a volume belongs to one container's user, not to this group, so others may be denied access",
        )
