"""Converts a container: its image, limits, user and ports. Pure."""

from __future__ import annotations

from collections.abc import Sequence

from swarmlet.manifests.kubernetes import tables
from swarmlet.manifests.kubernetes.drafts import Draft
from swarmlet.manifests.kubernetes.hooks import set_hooks
from swarmlet.manifests.kubernetes.mounts import set_mounts
from swarmlet.manifests.kubernetes.object_reader import Part
from swarmlet.manifests.kubernetes.probes import set_health
from swarmlet.manifests.kubernetes.variables import set_program
from swarmlet.model.names import few
from swarmlet.model.spec import ENGINE_CAPABILITIES, capability_name, dropped_capabilities
from swarmlet.model.warning_classes import Harmless


def set_container(draft: Draft) -> None:
    """Set the fields that a container has by itself."""
    container = draft.container.check(tables.CONTAINER)
    draft.put("kind", "process" if draft.pod.is_process else "container", container)
    if not draft.pod.is_process:
        draft.put("image", container.at("image").required().text("missing"), container.at("image"))
        _set_security(draft)
        if directory := container.at("workingDir"):
            draft.put("container.directory", directory.text(), directory)
        is_open = container.at("stdin").flag() or container.at("tty").flag()
        if is_open and not container.at("stdinOnce").flag():  # no client attaches that would close it
            draft.put("container.stdin", value=True, origin=container)
    for port in container.at("ports").items()[:1]:
        draft.put("port", port.at("containerPort").required().whole(1), port)
    set_program(draft)
    _set_resources(draft)
    set_health(draft)
    set_hooks(draft)
    set_mounts(draft)


def _set_resources(draft: Draft) -> None:
    resources = draft.container.at("resources")
    is_unlimited = "limits" in draft.sources.namespace.options.without
    for name, limit in resources.at("limits").entries().items():
        if not limit.quantity() or (is_unlimited and "/" not in name):
            continue
        if name == "cpu":
            draft.put("resources.cpu", round(limit.quantity(), 3), limit)
        elif name == "memory":
            draft.put("resources.memory_mb", limit.megabytes(), limit)
        elif name.endswith("/gpu"):
            draft.put("resources.gpus", limit.whole(), limit)
        elif "/" in name:
            limit.refuse(
                "this resource is not supported; only whole GPUs are, and the  devices  of a deploy file: "
                "remove it",
                name,
            )
        else:
            limit.warn(Harmless.DETAIL, "is ignored: only cpu, memory and GPUs can be limited")
    if resources.at("requests").quiet().entries().keys() - resources.at("limits").entries().keys():
        resources.at("requests").warn(
            Harmless.DETAIL, "is ignored: Swarmlet uses only resource limits, not requests"
        )


def _set_security(draft: Draft) -> None:
    draft.pod.spec.at("securityContext").check(tables.SECURITY)
    own = draft.container.at("securityContext").check(tables.SECURITY)
    user, group, not_root = (
        draft.pod.read_security(draft.container, name) for name in ("runAsUser", "runAsGroup", "runAsNonRoot")
    )
    if not_root.flag() and not user.is_given:
        draft.put("container.never_root", value=True, origin=not_root)
    elif not_root.flag() and not user.whole():
        user.refuse("the user is root, but runAsNonRoot forbids that: change one of them")
    if user.is_given:
        draft.put("user", f"{user.whole()}:{group.whole()}" if group.is_given else str(user.whole()), user)
    elif group.is_given:
        group.refuse("a group can be set only together with a user: add  runAsUser", "runAsGroup")
    of_pod = draft.pod.spec.at("securityContext")
    for further in (of_pod.at("fsGroup"), *of_pod.at("supplementalGroups").items()):
        if further.is_given and further.text() != group.text():
            draft.add("container.group_add", str(further.whole()), further)
    if own.at("readOnlyRootFilesystem").flag():
        draft.put("container.read_only", value=True, origin=own)
    for capability in own.at("capabilities", "add").items():
        _add_capability(draft, capability)


def _add_capability(draft: Draft, capability: Part) -> None:
    name = capability_name(capability.text())
    if name == "NET_ADMIN" or (name == "NET_RAW" and draft.pod.spec.at("hostNetwork").flag()):
        draft.put("container.net_admin", value=True, origin=capability)
    elif name == "IPC_LOCK":
        draft.enter("container.ulimits", "memlock", -1, capability)
    elif name not in ENGINE_CAPABILITIES:
        capability.refuse(
            f"the capability {name[:40]} is not available to containers: remove it", "capabilities"
        )


def set_dropped_capabilities(draft: Draft, steps: Sequence[Part]) -> None:
    """Drop the capabilities that a container and its steps all do without, if they can have any."""
    every = () if draft.pod.is_process else (draft.container, *steps)
    escalations = (item.at("securityContext", "allowPrivilegeEscalation") for item in every)
    limit = next((field for field in escalations if field.is_given and not field.flag()), None)
    if limit is not None:
        draft.put("container.no_new_privileges", value=True, origin=limit)
    roots = [item for item in every if limit is None or draft.pod.may_be_root(item)]
    fields = [item.at("securityContext", "capabilities") for item in roots]
    wishes = [
        set(dropped_capabilities(item.at("drop").quiet().texts(), item.at("add").texts())) for item in fields
    ]
    common = set.intersection(*wishes) if wishes else set()
    for field, wish in zip(fields, wishes, strict=True):
        if kept := sorted(wish - common):
            field.at("drop").refuse(
                f"the container would keep {few(kept, 3)}: the first container and the init containers have"
                " the same capabilities, so drop them in all, or set runAsUser and allowPrivilegeEscalation:"
                " false",
                "capabilities",
            )
    if common:
        draft.put("container.cap_drop", sorted(common), fields[0].at("drop"))
