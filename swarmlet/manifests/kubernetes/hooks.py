"""Converts the ``lifecycle`` hooks of a container. Pure."""

from __future__ import annotations

from typing import Final

from swarmlet.manifests.kubernetes import tables
from swarmlet.manifests.kubernetes.drafts import Draft

_FIELDS: Final = {"postStart": "container.post_start", "preStop": "container.pre_stop"}


def set_hooks(draft: Draft) -> None:
    """Give a container the hooks that run a command in it; refuse hooks that would not run."""
    lifecycle = draft.container.at("lifecycle").check(tables.LIFECYCLE)
    for name, field in _FIELDS.items():
        action = lifecycle.at(name).check(tables.HOOK).at("exec")
        if action and draft.pod.is_process:
            action.refuse("a pod that runs as a process has no hooks", "lifecycle")
        elif action:
            draft.add(field, {"command": action.at("command").required().texts()}, action)
