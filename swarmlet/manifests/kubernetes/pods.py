"""Converts a pod and its controller to workloads: their mode, their nodes and their network. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Any, Final

import msgspec

from swarmlet.manifests.kubernetes import tables
from swarmlet.manifests.kubernetes.containers import set_container, set_dropped_capabilities
from swarmlet.manifests.kubernetes.drafts import Draft, Sources
from swarmlet.manifests.kubernetes.ingress_domains import set_domains
from swarmlet.manifests.kubernetes.object_reader import Part, Topic
from swarmlet.manifests.kubernetes.objects import Pod
from swarmlet.manifests.kubernetes.services import protocol_of, read_clients, target_of
from swarmlet.manifests.kubernetes.steps import set_steps
from swarmlet.model.digest import sha256_hex
from swarmlet.model.names import LABEL_KEY, few, is_node_name
from swarmlet.model.network_spec import MOST_SERVICES
from swarmlet.model.spec import MOST_SPREAD_LABELS
from swarmlet.model.update_policy import Order
from swarmlet.model.warning_classes import Harmless
from swarmlet.model.workload import WorkloadSpec

#: The labels and fields of nodes that are facts of the node here.
_NODE_KEYS: Final = {"kubernetes.io/arch": "arch", "kubernetes.io/hostname": "name", "metadata.name": "name"}
#: The variable with a digest of a pod's sidecars: a change of one is a new revision of the whole pod.
_SIDECARS: Final = "SWARM_SIDECARS_HASH"
#: The ``max_unavailable`` that lets all replicas be missing.
_ALL: Final = 1000


def drafts_of(pod: Pod, sources: Sources) -> list[Draft]:
    """Return a workload for each container of a pod; all but the first are its sidecars."""
    pod.top.check(tables.TOP)
    if pod.key.kind != "Pod":
        pod.top.at("spec").check(tables.CONTROLLERS[pod.key.kind])
    if not pod.spec.check(tables.POD).at("containers").required().items():
        return []
    drafts = [Draft(pod, container, sources) for container in pod.containers]
    for draft, name in zip(drafts, pod.workload_names, strict=True):
        draft.put("name", name, pod.top.at("metadata", "name"))
        set_container(draft)
        set_dropped_capabilities(draft, pod.steps if draft is drafts[0] else ())
        _set_mode(draft)
        _set_constraints(draft)
        _set_services(draft)
        grace = pod.spec.at("terminationGracePeriodSeconds")
        draft.put("stop_grace_s", grace.whole(30), grace)
    main, *sidecars = drafts
    set_steps(main)
    _set_spread(main)
    _set_network(main)
    _set_ports(main)
    set_domains(main)
    _set_sidecars(main, sidecars)
    _set_order(main, drafts)
    for draft in drafts:
        _set_update(draft)
    return drafts


def _set_mode(draft: Draft) -> None:
    pod, mode = draft.pod, draft.pod.mode
    draft.put("mode", mode, pod.top.at("kind"))
    draft.put("replicas", pod.replicas or 1, _count_of(pod))
    if pod.key.kind == "StatefulSet":
        draft.put("on_partition", "stop", pod.top.at("kind"))
    if mode in {"batch", "cron"}:
        _set_tasks(draft)
    if mode == "cron":
        _set_schedule(draft, pod.top.at("spec"))


def _count_of(pod: Pod) -> Part:
    return pod.controller.at("replicas" if pod.mode == "service" else "completions")


def _set_tasks(draft: Draft) -> None:
    pod, job = draft.pod, draft.pod.controller
    if deadline := job.at("activeDeadlineSeconds") or pod.spec.at("activeDeadlineSeconds"):
        draft.put("deadline_s", deadline.whole(), deadline)
    if pod.key.kind == "Pod":
        if pod.spec.at("restartPolicy").text() == "OnFailure":
            draft.put("restart", "on-failure", pod.spec.at("restartPolicy"))
        return
    retries = job.at("backoffLimitPerIndex") or job.at("backoffLimit")
    draft.put("retries", min(retries.whole(6), 1000), retries)
    if pod.key.kind == "Job":
        draft.put("parallel", job.at("parallelism").whole() or 1, job.at("parallelism"))
    if job.at("completionMode").choice("NonIndexed", "Indexed") == "Indexed":
        job.at("completionMode").refuse(
            "tasks do not get $JOB_COMPLETION_INDEX: read $SWARM_INDEX instead, and remove this field",
            "completionMode",
        )


def _set_schedule(draft: Draft, spec: Part) -> None:
    draft.pod.controller.check(tables.JOB)
    draft.put("schedule", spec.at("schedule").required().text("@daily"), spec.at("schedule"))
    draft.put("timezone", spec.at("timeZone").text("UTC"), spec.at("timeZone"))
    policy = spec.at("concurrencyPolicy")
    if policy.choice("Allow", "Forbid", "Replace") == "Replace":
        policy.refuse(
            "Replace is not supported, because a running Job is never stopped for the next run: use Forbid",
            "concurrencyPolicy",
        )
    elif policy.text() == "Allow":
        policy.warn(
            Harmless.DETAIL, "runs never overlap: a run is skipped if the previous run is still active"
        )


def _set_update(draft: Draft) -> None:
    pod, spec = draft.pod, draft.pod.controller
    if pod.mode not in {"service", "daemon"} or pod.key.kind == "Pod":
        return
    draft.put("update.on_failure", "pause", spec)
    for field, given in (("healthy_for_s", "minReadySeconds"), ("deadline_s", "progressDeadlineSeconds")):
        if spec.at(given).is_given:
            draft.put(f"update.{field}", spec.at(given).whole(), spec.at(given))
    strategy = spec.at("strategy") or spec.at("updateStrategy")
    if _keeps_numbers(draft) and not pod.containers[1:]:
        draft.put("update.order", "stop-first", strategy)
    way = strategy.at("type").choice("RollingUpdate", "Recreate", "OnDelete")
    if way == "Recreate":
        draft.put("update.order", "stop-first", strategy)
        draft.put("update.max_unavailable", _ALL, strategy)
    elif way == "OnDelete":
        strategy.at("type").refuse(
            "OnDelete is not supported, because a change always replaces the replicas: use RollingUpdate",
            "updateStrategy",
        )
    elif most := strategy.at("rollingUpdate", "maxUnavailable"):
        count = most._replace(value=most.text().removesuffix("%")).whole()
        count = count * pod.replicas // 100 if most.text().endswith("%") else count
        draft.put("update.max_unavailable", min(count or int(_stops_first(draft)), _ALL), most)


def _set_order(main: Draft, drafts: list[Draft]) -> None:
    """Let a new pod with sidecars start before the old one ends; warn if a pod that runs together cannot."""
    strategy = main.pod.controller.at("strategy")
    is_rolling = main.pod.key.kind == "Deployment" and strategy.at("type").text() != "Recreate"
    if not (is_rolling and "together" in main.fields):
        return
    present = main.sources.namespace.options.deployed.present.get(main.identity)
    if not (drafts[1:] or (present and present.update.order is Order.START_FIRST)):
        is_chosen = bool(strategy.at("rollingUpdate", "maxUnavailable"))
        if not (is_chosen or _stops_first(main)):
            _warn_of_old_pod_first(
                strategy,
                "the pods run together on one node; to start the new pod first, set  maxUnavailable: 0",
            )
    elif reason := _why_one_copy(drafts, present):
        _warn_of_old_pod_first(strategy, reason)
    else:
        main.put("update.order", "start-first", strategy)


def _warn_of_old_pod_first(strategy: Part, reason: str) -> None:
    strategy.warn(
        Harmless.DETAIL,
        f"an update stops each old pod before starting the new pod, because {reason}",
        Topic.OLD_POD_FIRST,
    )


def _why_one_copy(drafts: list[Draft], present: WorkloadSpec | None) -> str:
    """Return why a pod that runs together may have no second copy; ``present`` is its deployed workload."""
    pod, namespace = drafts[0].pod, drafts[0].sources.namespace
    if any("volumes" in draft.fields for draft in drafts):
        return "both pods would use the same volume"
    if any(map(_holds_of_node, drafts)):
        return "both pods would use the same port or device of their node"
    if any(service.has_udp and service.selects(pod) for service in namespace.services):
        return "UDP clients keep using the old pod's address"
    # Its node keeps the volumes that its images declare, which a copy with another number would lack.
    if present and present.together and present.update.order is Order.AUTO:
        return "the workload was first deployed that way; to change that, delete it and create it again"
    return ""


def _holds_of_node(draft: Draft) -> bool:
    """Return whether a container has a port, a device or the network of its node."""
    has_host_port = any("host" in port for port in draft.fields.get("ports", ()))
    return has_host_port or bool({"devices", "network"} & draft.fields.keys())


def _stops_first(draft: Draft) -> bool:
    """Return whether the old copy of a replica has something that the new one needs."""
    if draft.pod.containers[1:]:
        return bool(draft.fields["update"].get("order") != "start-first")
    is_bound = draft.pod.key.kind == "DaemonSet" or _keeps_numbers(draft)
    return "volumes" in draft.fields or _holds_of_node(draft) or is_bound


def _keeps_numbers(draft: Draft) -> bool:
    """Return whether a replica may have no second copy, which would get another number."""
    return draft.pod.key.kind == "StatefulSet"


# ---- nodes


def _set_constraints(draft: Draft) -> None:
    spec = draft.pod.spec
    if name := spec.at("nodeName"):
        draft.add("constraints", f"name=={name.text()}", name)
    wanted = [(label, "==", value) for label, value in spec.at("nodeSelector").entries().items()]
    for label, operator, value in (*wanted, *_affinity(spec.at("affinity"))):
        key, text = label.removeprefix("beta."), value.text()
        if key != "kubernetes.io/os":
            text = "armv7" if (key, text) == ("kubernetes.io/arch", "arm") else text
            draft.add("constraints", f"{_NODE_KEYS.get(key, f'label.{label}')}{operator}{text}", value)
        elif (text in {"linux", "*"}) != (operator == "=="):
            value.refuse("only Linux containers are supported")


def _set_spread(draft: Draft) -> None:
    """Spread the replicas by the keys of a pod's constraints; over nodes they spread anyway."""
    for constraint in draft.pod.spec.at("topologySpreadConstraints").items():
        key, strictness = constraint.at("topologyKey"), constraint.at("whenUnsatisfiable")
        label = key.text().removeprefix("beta.")
        if not re.match(LABEL_KEY, label) or len(draft.fields.get("spread_by", ())) == MOST_SPREAD_LABELS:
            constraint.warn(Harmless.DETAIL, f"is ignored: {tables.SPREAD}")
            continue
        if label != "kubernetes.io/hostname":
            draft.add("spread_by", _NODE_KEYS.get(label, key.text()), key)
        if strictness.text() != "ScheduleAnyway":
            constraint.warn(
                Harmless.DETAIL,
                "is treated as a preference: if the constraint cannot be met, a replica runs on any node "
                "with free resources instead of waiting",
            )


def _affinity(affinity: Part) -> Iterator[tuple[str, str, Part]]:
    """Yield the label, the operator and the value of each required condition; warn of the others."""
    for name in ("podAffinity", "podAntiAffinity"):
        if any(affinity.at(name).entries().values()):
            affinity.at(name).warn(Harmless.DETAIL, f"is ignored: {tables.SPREAD}")
    required = affinity.at("nodeAffinity", "requiredDuringSchedulingIgnoredDuringExecution")
    terms = required.at("nodeSelectorTerms").items()
    if terms[1:]:
        required.refuse(
            "alternative terms are not supported: give the nodes a label, and use nodeSelector", "affinity"
        )
        return
    matches = (term.at(name) for term in terms for name in ("matchExpressions", "matchFields"))
    for condition in (item for match in matches for item in match.items()):
        label, operator = condition.at("key").text(), condition.at("operator").text()
        values = condition.at("values").items() or [condition._replace(value="*")]
        if operator in {"NotIn", "DoesNotExist"}:
            yield from ((label, "!=", value) for value in values)
        elif operator in {"In", "Exists"} and not values[1:]:
            yield label, "==", values[0]
        elif label.removeprefix("beta.") in {
            "kubernetes.io/arch",
            "kubernetes.io/os",
        }:  # its image decides too
            condition.warn(
                Harmless.DETAIL, "is ignored: a constraint can have only one value; use nodeSelector"
            )
        else:
            condition.refuse("a constraint can have only one value: use nodeSelector", "affinity")


# ---- the network


def _set_network(draft: Draft) -> None:
    """Set the names and the settings of a pod's network at its first container."""
    pod, spec = draft.pod, draft.pod.spec
    if pod.is_process:
        return
    if spec.at("hostNetwork").flag():
        draft.put("network", "host", spec.at("hostNetwork"))
    elif pod.key.kind == "Pod" or (spec.at("hostname") and pod.key.kind != "StatefulSet"):
        draft.put("container.hostname", spec.at("hostname").text(pod.own_name), spec.at("hostname"))
    else:
        draft.put("container.numbered", value=True, origin=pod.top.at("metadata", "name"))
    for alias in spec.at("hostAliases").items():
        for name in alias.at("hostnames").texts():
            draft.enter("container.hosts", name, alias.at("ip").required().text(), alias)
    _set_dns(draft)
    for setting in spec.at("securityContext", "sysctls").items():
        draft.enter("container.sysctls", setting.at("name").text(), setting.at("value").text(), setting)
    if draft.sources.namespace.is_together(pod):
        _set_together(draft)


def _set_dns(draft: Draft) -> None:
    """Give a pod its own DNS servers if it asks for those alone."""
    config = draft.pod.spec.at("dnsConfig")
    if draft.pod.spec.at("dnsPolicy").text() == "None":
        draft.put("container.dns", config.at("nameservers").required().texts(), config)
        draft.put("container.dns_search", config.at("searches").texts(), config)
    elif config:
        config.warn(
            Harmless.FAILS_OPENLY,
            "is ignored without  dnsPolicy: None: containers use the DNS servers of their node",
        )


def _set_together(draft: Draft) -> None:
    pod, namespace = draft.pod, draft.sources.namespace
    draft.put("together", {}, pod.top.at("metadata"))
    if pod.replicas > 1 and (pod.containers[1:] or namespace.why_together(pod)):
        spreading = (
            f"{namespace.why_together(pod)}; to spread the replicas, add the annotation  {tables.TOGETHER}: "
            '"false"'
        )
        advice = (
            "pods with several containers cannot be spread over nodes" if pod.containers[1:] else spreading
        )
        _count_of(pod).warn(Harmless.DETAIL, f"all replicas run on one node: {advice}")
    for service in namespace.services:
        for name in service.names if service.selects(pod) and namespace.has_engine_name(service, pod) else ():
            draft.add("together.names", name, pod.template.at("metadata", "labels"))


def _set_services(draft: Draft) -> None:
    """Set the Services of a pod at its first container, and their variables at each."""
    pod, namespace = draft.pod, draft.sources.namespace
    draft.put("pod.service_links", pod.has_service_links, pod.spec.at("enableServiceLinks"))
    if draft.container is not pod.containers[0]:
        return
    draft.put("pod.as_before", namespace.is_as_before(pod), pod.top)
    draft.put("pod.external_names", dict(namespace.external_names), pod.top)
    services = [one for one in namespace.services if one.selects(pod) and is_node_name(one.key.name)]
    labels = pod.template.at("metadata", "labels")
    for service in services[:MOST_SERVICES]:
        draft.add("pod.services", service.entry_for(pod), labels)
    if surplus := [service.key.name for service in services[MOST_SERVICES:]]:
        labels.warn(
            Harmless.FAILS_OPENLY,
            f"a pod can have at most {MOST_SERVICES} Services, so this pod cannot be reached as "
            f"{few(surplus, 3)}",
        )


def _set_ports(draft: Draft) -> None:
    """Set the ports of the node and of the coordinator that lead to a pod."""
    pod, namespace = draft.pod, draft.sources.namespace
    if not (pod.is_process or pod.spec.at("hostNetwork").flag()):
        for port in (item for container in pod.containers for item in container.at("ports").items()):
            if host := port.at("hostPort").whole():
                draft.add(
                    "ports",
                    {"port": port.at("containerPort").whole(), "host": host} | protocol_of(port),
                    port,
                )
    for service in (service for service in namespace.services if service.selects(pod)):
        draft.sources.uses.add(service.key)
        for port in service.ports if namespace.selected(service)[0].key == pod.key else ():
            published, target = service.published(port), target_of(port, pod)
            if published and target and service.selects_all(pod) and not namespace.holder_of(service, port):
                entry: dict[str, object] = {"port": target, "publish": published, **protocol_of(port)}
                if clients := read_clients(namespace.objects[service.key].quiet()):
                    entry["from"] = [*clients]
                draft.add("ports", entry, pod.template.at("metadata", "labels"))


def _set_sidecars(main: Draft, sidecars: list[Draft]) -> None:
    """Make the further containers of a pod the sidecars of its first one."""
    pod, name = main.pod, main.fields["name"]
    if sidecars and (reason := _why_no_sidecars(pod)):
        pod.spec.at("containers").refuse(
            f"the pod has {len(sidecars) + 1} containers, but a pod with several containers {reason}"
        )
        return
    for draft in sidecars:
        draft.container.at("name").required()
        if policy := draft.container.at("restartPolicy"):
            policy.warn(
                Harmless.DETAIL,
                "a sidecar starts after the other init containers, and after the first container",
            )
        draft.put("together", {"sidecar_of": name, "after": {name: "started"}}, draft.container)
    _share_volumes([main, *sidecars])
    if sidecars:
        fields = [{**draft.fields, "replicas": 1} for draft in sidecars]
        for own in fields:  # which restarts nothing
            own.pop("pod", None)
        digest = sha256_hex(msgspec.json.encode(fields, order="sorted"))[:16]
        main.enter("env", _SIDECARS, digest, main.container)


def _why_no_sidecars(pod: Pod) -> str:
    if pod.why_apart:
        return (
            f"must run on one node with its own network, and this pod {pod.why_apart}; move each other "
            f"container to its own {'DaemonSet' if pod.key.kind == 'DaemonSet' else 'Deployment'}"
        )
    if pod.mode != "service":
        return (
            "must be long-running, and this pod exits; turn containers that exit into initContainers, and "
            "give each other container its own Deployment and Service"
        )
    return ""


def _share_volumes(drafts: list[Draft]) -> None:
    """Give a volume of several containers to the first of them; each replica of the pod has its own."""
    owners: dict[str, tuple[str, dict[str, Any]]] = {}
    for draft in drafts:
        for volume in draft.fields.get("volumes", ()):
            owner, owned = owners.setdefault(volume["name"], (draft.fields["name"], volume))
            if owner != draft.fields["name"]:
                volume["of"] = owner
                volume["per_replica"] = owned["per_replica"] = True
