"""Shows the containers of a pod as they run: with the defaults of Kubernetes and the probes in use. Pure.

Templates stay as they were applied, since ``kubectl diff`` compares them.
"""

from __future__ import annotations

from typing import Final

from swarmlet.coordinator.kube.protocol.status import Object
from swarmlet.coordinator.kube.views.values import mapping, mappings

_PROBES: Final = ("livenessProbe", "readinessProbe", "startupProbe")
_TIMES: Final = {"timeoutSeconds": 1, "periodSeconds": 10, "successThreshold": 1, "failureThreshold": 3}


def running_spec(spec: Object, *, is_applied: bool) -> Object:
    """Return the ``spec`` of a pod; one that ``is_applied`` loses no field, which ``apply`` would miss."""
    shown = {**spec, "securityContext": mapping(spec, "securityContext")}  # kubectl debug panics without it
    for field in filter(spec.get, ("containers", "initContainers")):
        containers = mappings(spec, field)
        if not is_applied:
            containers = [
                _without_unused(container, is_first=(field, index) == ("containers", 0))
                for index, container in enumerate(containers)
            ]
        shown[field] = list(map(_with_defaults, containers))
    return shown


def _without_unused(container: Object, *, is_first: bool) -> Object:
    """Return a container without the probes that the mapping leaves out."""
    unused = {name for name in _PROBES if not (is_first or mapping(container, name).get("exec"))}
    return {field: value for field, value in container.items() if field not in unused}


def _with_defaults(container: Object) -> Object:
    filled = dict(container)
    for name in filter(container.get, _PROBES):
        probe = filled[name] = _filled(mapping(container, name), _TIMES)
        if request := mapping(probe, "httpGet"):
            probe["httpGet"] = _filled(request, {"path": "/", "scheme": "HTTP"})
    return filled


def _filled(fields: Object, defaults: Object) -> Object:
    return {**fields, **{name: value for name, value in defaults.items() if not fields.get(name)}}
