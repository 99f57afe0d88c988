"""Carries the edit of an object over to workloads that have more fields than the object shows. Pure.

Only what the edit touches is converted, before and after it. The difference of the two requests is then made
to the request for the workload as it is.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, Final

from swarmlet.coordinator.kube.protocol.status import Object
from swarmlet.coordinator.kube.views.values import mapping, template_in

#: Fields without which the others cannot be converted.
_NEEDED: Final = frozenset(
    {"containers", "name", "image", "runtimeClassName", "restartPolicy", "hostNetwork"}
)
#: Fields that mean something only together.
_GROUPS: Final = (
    {"volumes", "volumeMounts"},
    {"ports", "livenessProbe", "readinessProbe", "startupProbe"},
)
#: Lists of a request whose order matters; the others are sets.
_SEQUENCES: Final = frozenset({"command", "entrypoint"})


def _template_path(manifest: Object) -> tuple[str, ...]:
    paths = {"Pod": (), "CronJob": ("spec", "jobTemplate", "spec", "template")}
    return paths.get(manifest["kind"], ("spec", "template"))


def touched(manifest: Object, other: Object) -> Object:
    """Return an object without the parts of its pod that ``other`` has too."""
    pod, other_pod = (mapping(template_in(item), "spec") for item in (manifest, other))
    if not (_is_pod(pod) and _is_pod(other_pod)):
        return manifest
    others = {repr(container.get("name")): container for container in other_pod["containers"]}
    pairs = [(container, others.get(repr(container.get("name")), {})) for container in pod["containers"]]
    names = set(_differing([(pod, other_pod), *pairs]))
    names |= {name for group in _GROUPS if group & names for name in group} | _NEEDED
    names |= {"command", "args"} if "runtimeClassName" in pod else set()
    containers = [_touched_container(container, counterpart, names) for container, counterpart in pairs]
    spec = {name: value for name, value in pod.items() if name in names} | {"containers": containers}
    return _with(manifest, (*_template_path(manifest), "spec"), spec)


def _is_pod(pod: Object) -> bool:
    containers = pod.get("containers")
    return isinstance(containers, list) and all(isinstance(container, dict) for container in containers)


def _differing(pairs: Iterable[tuple[Object, Object]]) -> Iterable[str]:
    return (name for old, new in pairs for name in old.keys() | new.keys() if old.get(name) != new.get(name))


def _touched_container(container: Object, other: Object, names: set[str]) -> Object:
    kept = {name: value for name, value in container.items() if name in names}
    if isinstance(kept.get("env"), list) and isinstance(other.get("env"), list):
        kept["env"] = [variable for variable in kept["env"] if variable not in other["env"]]
    return kept


def _with(holder: Object, path: tuple[str, ...], value: Object) -> Object:
    return holder | {path[0]: _with(holder[path[0]], path[1:], value)} if path else value


def carried_over(live: Mapping[str, Any], before: Mapping[str, Any], after: Mapping[str, Any]) -> Object:
    """Return the fields of ``live`` with the changes that lead from ``before`` to ``after``."""
    fields = dict(live)
    for name in (name for name in before | after if before.get(name) != after.get(name)):  # type: ignore[operator]
        old, new, current = before.get(name), after.get(name), live.get(name)
        if isinstance(current, dict) and not (new is None and name in {"health", "ready"}):
            fields[name] = carried_over(current, old or {}, new or {})
        elif isinstance(current, list) and name not in _SEQUENCES:
            staying = [item for item in current if item in (new or ()) or item not in (old or ())]
            fields[name] = [*staying, *(item for item in new or () if item not in [*staying, *(old or ())])]
        elif new is None:
            fields.pop(name, None)
        else:
            fields[name] = new
    return fields
