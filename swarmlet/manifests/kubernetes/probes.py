"""Converts the probes of a container to its health check. Pure."""

from __future__ import annotations

from typing import Any

from swarmlet.manifests.kubernetes.drafts import Draft
from swarmlet.manifests.kubernetes.object_reader import Part
from swarmlet.model.warning_classes import Harmless


def set_health(draft: Draft) -> None:
    """Set the health check: the liveness probe restarts, and the readiness probe says when it is healthy."""
    liveness, readiness, startup = (
        draft.container.at(f"{name}Probe") for name in ("liveness", "readiness", "startup")
    )
    telling = readiness if liveness else readiness or startup
    restarts, tells = _usable(draft, liveness), _usable(draft, telling)
    start = {"start_s": max(_startup_s(given) if given else 0 for given in (liveness, readiness, startup))}
    if restarts:
        draft.put("health", restarts | _times(liveness) | start, liveness)
        if tells and tells != restarts:
            draft.put("health.ready", tells | _times(telling), telling)
        elif tells and _failing_s(telling) < _failing_s(liveness):
            telling.warn(
                Harmless.DETAIL,
                "this probe's timings are ignored, because the livenessProbe makes the same check, so a "
                f"failing pod stays ready for {_failing_s(liveness)} seconds; give this probe another path "
                "or command",
            )
    elif tells:
        draft.put("health", tells | _times(telling) | start | {"restart": False}, telling)


def _usable(draft: Draft, probe: Part) -> dict[str, Any] | None:
    """Return the fields that say how a probe checks; ``None`` without one, or if it is left out."""
    check = _check_of(draft, probe) if probe else None
    if check and "port" in check and draft.container.path != draft.pod.containers[0].path:
        probe.warn(Harmless.DETAIL, "is ignored: a sidecar supports only exec probes")
        return None
    return check


def _times(probe: Part) -> dict[str, int]:
    return {
        "every_s": probe.at("periodSeconds").whole() or 10,
        "timeout_s": probe.at("timeoutSeconds").whole() or 1,
        "retries": probe.at("failureThreshold").whole() or 3,
    }


def _failing_s(probe: Part) -> int:
    """Return the seconds for which a probe fails before that counts."""
    times = _times(probe)
    return times["retries"] * times["every_s"]


def _startup_s(probe: Part) -> int:
    """Return the seconds after a start at which a probe that never succeeds gives up."""
    return probe.at("initialDelaySeconds").whole() + _failing_s(probe)


def _check_of(draft: Draft, probe: Part) -> dict[str, Any] | None:
    """Return the fields that say how a probe checks."""
    if probe.at("exec"):
        return {"command": probe.at("exec", "command").required().texts()}
    name = next((name for name in ("httpGet", "tcpSocket", "grpc") if probe.at(name)), None)
    if name is None:
        probe.refuse("the probe must have httpGet, tcpSocket, grpc or exec")
        return None
    action = probe.at(name)
    if action.at("host").text() not in {"", "localhost", "127.0.0.1"}:
        action.at("host").warn(Harmless.DETAIL, "is ignored: a probe always connects to the pod itself")
    port = draft.pod.port_number(action.at("port").required())
    if not port:
        if action.at("port"):
            action.at("port").refuse("no container of the pod has a port of this name")
        return None
    if name == "grpc":
        service = action.at("service").text()
        return {"port": port, "grpc": True} | ({"service": service} if service else {})
    return {"port": port} | (_http(action) if name == "httpGet" else {"tcp": True})


def _http(action: Part) -> dict[str, Any]:
    """Return the check for an ``httpGet``; it only connects where the node cannot ask in the same way."""
    if action.at("scheme").choice("HTTP", "HTTPS") == "HTTPS":
        action.at("scheme").warn(
            Harmless.DETAIL,
            "probes do not support HTTPS, so this probe only checks that the port accepts connections",
        )
        return {"tcp": True}
    if action.at("httpHeaders"):
        action.at("httpHeaders").warn(
            Harmless.DETAIL,
            "probes cannot send headers, so this probe only checks that the port accepts connections",
        )
        return {"tcp": True}
    return {"http": "/" + action.at("path").text().removeprefix("/")}
