"""Shows what happened to nodes, the last step of each pod, and the obstacles of its owner as events. Pure."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from swarmlet.coordinator.kube.protocol.status import Object
from swarmlet.coordinator.kube.views.container_states import INITIALIZING, OUT_OF_MEMORY
from swarmlet.coordinator.kube.views.pod_problems import NO_IMAGE, REPLICA_FAILURE, UP_TO_DATE, lacks_image
from swarmlet.coordinator.kube.views.values import dig, mappings, new_object, stamp, uid_of
from swarmlet.coordinator.mesh.node_events import Happening
from swarmlet.manifests.kubernetes.names import DEFAULT, Key
from swarmlet.model.causes import without_retry
from swarmlet.model.records import AssignmentRecord

_TROUBLES: Final = frozenset({"suspect", "down", "unreachable", "revoked", "lost", "failed"})
#: The conditions that are bad when they hold.
_FAILURES: Final = frozenset({"Failed", REPLICA_FAILURE})
#: The names of fields in the group ``events.k8s.io``, which k9s asks.
_LATER: Final = {
    "involvedObject": "regarding",
    "message": "note",
    "source": "deprecatedSource",
    "count": "deprecatedCount",
    "firstTimestamp": "deprecatedFirstTimestamp",
    "lastTimestamp": "deprecatedLastTimestamp",
}


def in_later_words(event: Object) -> Object:
    """Return an event as the group ``events.k8s.io`` has it."""
    renamed = {_LATER.get(field, field): value for field, value in event.items()}
    return {**renamed, "eventTime": event["lastTimestamp"].replace("Z", ".000000Z")}


def node_event(happening: Happening, node: str) -> Object:
    """Return the event of a node, whose name kubectl takes for its id; without one, that of the cluster."""
    about = {"kind": "Node", "name": node, "uid": node} if node else {"kind": "Namespace", "name": DEFAULT}
    reason = "".join(word.capitalize() for word in happening.what.replace("-", " ").split())
    event = _event(
        {"apiVersion": "v1", **about},
        stamp(happening.at_ms),
        reason,
        happening.detail or f"{node} is {happening.what}",
        is_warning=happening.what in _TROUBLES,
        mark=str(happening.sequence),
    )
    return {**event, "source": {"component": happening.source}}


def pod_events(pod: Object) -> Iterator[Object]:
    """Yield where a pod was placed or why it waits, and the state of each container."""
    about, status, created = _reference(pod), pod["status"], pod["metadata"]["creationTimestamp"]
    if "containerStatuses" not in status:
        if status["message"]:
            yield _event(about, created, "FailedScheduling", status["message"], is_warning=True)
        return
    yield _event(about, created, "Scheduled", f"placed on {dig(pod, 'spec', 'nodeName')}")
    since = next(entry for entry in status["conditions"] if entry["type"] == "Ready")["lastTransitionTime"]
    inits = (
        item
        for item in status.get("initContainerStatuses", ())
        if dig(item, "state", "terminated", "exitCode") != 0
    )
    for container in (*inits, *status["containerStatuses"]):
        name, state = container["name"], container["state"]
        if "running" in state:
            yield _event(about, state["running"]["startedAt"], "Started", f"{name} started", mark=name)
            continue
        details = state.get("waiting") or state["terminated"]
        if details["reason"] == INITIALIZING:
            continue
        message = f"{name}: {details.get('message') or details['reason'].lower()}"
        is_warning = details["reason"] in {"Error", "CrashLoopBackOff", OUT_OF_MEMORY, NO_IMAGE}
        yield _event(about, since, details["reason"], message, is_warning=is_warning, mark=name)
    for entry in status["conditions"]:
        if entry["type"] == UP_TO_DATE:
            yield _event(about, entry["lastTransitionTime"], NO_IMAGE, entry["message"], is_warning=True)


def probe_event(pod: Object, container: str, failed: AssignmentRecord) -> Object:
    """Return the event for a probe of a container that has failed."""
    message = f"the probe of {container}: {without_retry(failed)}"
    at = stamp(failed.state_since_ms)
    return _event(_reference(pod), at, "Unhealthy", message, is_warning=True, mark=container)


def controller_events(controller: Object) -> Iterator[Object]:
    """Yield the reason that an object has for its state, if it has one."""
    if message := dig(controller, "status", "message"):
        conditions = mappings(controller, "status", "conditions")
        at = (
            conditions[0]["lastTransitionTime"] if conditions else controller["metadata"]["creationTimestamp"]
        )
        is_bad = any((entry["status"] == "True") == (entry["type"] in _FAILURES) for entry in conditions)
        reason = NO_IMAGE if lacks_image(message) else "State"
        yield _event(_reference(controller), at, reason, message, is_warning=is_bad or reason == NO_IMAGE)


def _reference(subject: Object) -> Object:
    identity = {field: subject["metadata"][field] for field in ("namespace", "name", "uid")}
    return {"apiVersion": subject["apiVersion"], "kind": subject["kind"], **identity}


def _event(  # noqa: PLR0913 - the parts of an event
    about: Object, at: str, reason: str, message: str, *, is_warning: bool = False, mark: str = ""
) -> Object:
    uid = uid_of(about.get("uid"), reason, mark)
    digits = "".join(filter(str.isdigit, at))  # so that the events of an object are listed in their order
    event = new_object(
        Key("Event", about.get("namespace", DEFAULT), f"{about['name']}.{digits}{uid[:6]}"),
        0,
        {"uid": uid},
        involvedObject=about,
        type="Warning" if is_warning else "Normal",
        reason=reason,
        message=message,
        firstTimestamp=at,
        lastTimestamp=at,
        count=1,
        source={"component": "swarmlet"},
    )
    event["metadata"]["creationTimestamp"] = at
    return event
