"""Converts the init containers of a pod to the steps before its first container. Pure."""

from __future__ import annotations

from typing import Any

from swarmlet.manifests.kubernetes.containers import set_container
from swarmlet.manifests.kubernetes.drafts import Draft
from swarmlet.manifests.kubernetes.mounts import FOR_STEPS, set_scratch_limit
from swarmlet.manifests.kubernetes.names import volume_name
from swarmlet.model.warning_classes import Harmless


def set_steps(main: Draft) -> None:
    """Set the steps of a pod's first container, which gets all their files and volumes."""
    for container in main.pod.steps:
        step = Draft(main.pod, container, main.sources)
        set_container(step)
        options = step.fields.get("container", {})
        fields = {
            "name": container.at("name").required().text("step"),
            **_subset(step.fields, "image", "command", "env", "secret_env", "user"),
            **_subset(options, "entrypoint", "directory", "never_root"),
        }
        if options.get("read_only") != main.fields.get("container", {}).get("read_only"):
            fields["read_only"] = "read_only" in options
        if options.get("expand_index"):
            main.put("container.expand_index", value=True, origin=container)
        if options.get("net_admin"):
            container.at("securityContext").refuse(
                "an init container cannot change network settings: remove this capability", "capabilities"
            )
        for name in options.get("node_name_env", ()):
            main.add("container.node_name_env", name, container)
        _warn_of_limits(step, main)
        _share_files(step, main)
        mounts = {path: _shared_path(step, path, main) for path in step.mounted}
        main.add("before", fields if main.pod.is_process else fields | {"mounts": mounts}, container)
    if main.pod.steps:
        set_scratch_limit(main)


def _warn_of_limits(step: Draft, main: Draft) -> None:
    """Warn where an init container asks for other limits than it gets from the first container."""
    limits = step.container.at("resources", "limits")
    if step.fields.get("resources") not in (None, main.fields.get("resources")):
        limits.warn(Harmless.DETAIL, "is ignored: an init container uses the limits of the first container")


def _subset(fields: dict[str, Any], *names: str) -> dict[str, Any]:
    return {name: fields[name] for name in names if name in fields}


def _share_files(step: Draft, main: Draft) -> None:
    origin = step.container.at("volumeMounts")
    for name in ("files", "devices"):
        for entry in step.fields.get(name, ()):
            main.add(name, entry, origin)
    for path, secret in step.fields.get("secret_files", {}).items():
        if main.fields.get("secret_files", {}).get(path, secret) != secret:
            origin.refuse(
                f"the first container mounts a different secret at {path[:80]}: mount one of the secrets at "
                "another path"
            )
        main.enter("secret_files", path, secret, origin)


def _shared_path(step: Draft, path: str, main: Draft) -> str:
    """Return the path at which the first container has what a step mounts at ``path``; add it if needed."""
    origin, source = step.container.at("volumeMounts"), step.mounted[path]
    volume = next((volume for volume in step.fields.get("volumes", ()) if volume["path"] == path), None)
    own = next((place for place, mounted in main.mounted.items() if mounted == source), None)
    if own is None:
        own = path if main.pod.is_process else f"{FOR_STEPS}/{volume_name(*source)}"
        main.mounted[own] = source
        main.add("volumes" if volume else "scratch", volume | {"path": own} if volume else own, origin)
    for other in main.fields.get("volumes", ()):
        if volume and other["path"] == own and "read_only" not in volume:
            other.pop("read_only", None)  # a step writes only where its workload may
    return own
