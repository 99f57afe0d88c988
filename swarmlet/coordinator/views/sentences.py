"""Says in a sentence what a user did by a command. Pure."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from typing import Any, Final

import msgspec

from swarmlet.clock import spoken
from swarmlet.coordinator.apps.records import Purpose
from swarmlet.coordinator.store import commands, version_history, work_commands
from swarmlet.coordinator.store.backup_records import DAMAGED
from swarmlet.coordinator.store.commands import AnyCommand
from swarmlet.model.digest import sha256_hex
from swarmlet.model.fleets import AT_NODE
from swarmlet.model.names import few
from swarmlet.model.requests import ScaleRequest, SteerRequest, UpdateAction
from swarmlet.model.rollout import Dropped
from swarmlet.model.versions import RollbackRequest, VersionView

#: Returns the name of a node or a workload by its id.
Names = Callable[[str], str]
#: The versions that deployments made, by the workload's id and their time.
Versions = Mapping[tuple[str, int], VersionView]

_NAMED: Final = 5
#: The words for commands by their tags; ``node`` and ``workload`` are names, the rest their own fields.
_WORDS: Final = {
    "init-cluster": "created the cluster {name}",
    "turn-key": "rotated the cluster's encryption key",
    "revoke-token": "revoked the join token {jti:.12}",
    "readmit-node": "changed the permissions of {node}",
    "remove-node": "removed the node {node}",
    "allow-hardware": "let the hardware of {node} join again",
    "rename-node": "renamed the node {was} to {to}",
    "stop-workload": "stopped {workload}",
    "retry-tasks": "ran the failed tasks of {workload} again",
    "push-image": "pushed the image {name}",
    "remove-image": "removed the image {name}",
    "read-secrets": "read the Secrets {name}",
    "remove-principal": "removed the user {name} and all their tokens",
    "resume-principal": "resumed the user {name}",
    "mark-restored": "restored the cluster from a backup",
    "adopt-apps": "recorded the apps of an earlier version",
    "revoke-credential": "revoked a token of {name}",
    "put-coordinator": "added the coordinator {name}",
    "drop-coordinator": "removed a coordinator",
    "give-vote": "let {node} vote in leader elections",
    "take-vote": "removed a node's vote in leader elections",
    "set-receiver": "set {name} ({service}) to be notified of problems",
    "remove-receiver": "removed the receiver {name}",
    "update-coordinator": "updated a coordinator to version {version}",
    "start-node-update": "started to update nodes to {version}",
    "stop-node-update": "stopped the update of nodes",
    "retry-node-update": "retried the update of nodes",
}
_AVAILABILITY: Final = {
    "active": "allowed new workloads on {} again",
    "cordoned": "kept new workloads off {}",
    "draining": "moved the workloads off {}",
}
_COPIES: Final = {
    "volume backup": "backed up {}",
    "volume restore": "restored {}",
    "migrate": "moved {}",
    "download": "downloaded the backup {}",
}
_STEPS: Final = {
    UpdateAction.PAUSE: "paused the update of {}",
    UpdateAction.RESUME: "resumed the update of {}",
    UpdateAction.REVERT: "rolled back {}",
}


def sentence(user: str, command: AnyCommand, names: Names, versions: Versions) -> str:
    """Return what ``user`` did; the tag of a command that has no words."""
    if isinstance(command, commands.AdmitNode):
        return f"{command.name} joined with the token {command.jti[:12]}."
    if isinstance(command, commands.RefuseJoin):
        return f"{command.name} was refused with the token {command.jti[:12]} ({command.code})."
    if isinstance(command, work_commands.Deploy):
        node = command.intent.rpartition(AT_NODE)[2] if command.instance and AT_NODE in command.intent else ""
        return f"{user} {_deployment(command, names, versions).removesuffix('.')}{node and ' on '}{node}."
    tag, fields = str(command.__struct_config__.tag), msgspec.structs.asdict(command)
    fields |= {"node": names(fields.get("node_uid") or ""), "workload": names(fields.get("workload_id", ""))}
    words = _OWN[tag](command, names) if tag in _OWN else _WORDS.get(tag, f"did {tag}").format(**fields)
    return f"{user} {words}."


def _deployment(command: work_commands.Deploy, names: Names, versions: Versions) -> str:
    if command.dropped is Dropped.REMOVED:
        return f"removed {command.app or names(command.stop[-1])}."
    if command.aim and command.aim.purpose is Purpose.ROLL_BACK:
        return f"rolled {command.app} back: {_list_parts(command, names, versions)}."
    if command.stop and not (command.dropped or command.aim or command.submit or command.steer):
        return f"stopped {command.app or names(command.stop[-1])}."
    made = [(asked, versions.get((asked.workload_id, command.at_ms))) for asked in command.update]
    if earlier := _rollback(command, made[0][1] if made else None):
        words = f"rolled {command.update[0].spec.own_name} back to version {earlier}."
    elif made and all(asked.at_once and version and version.changes == () for asked, version in made):
        words = f"restarted {few([asked.spec.own_name for asked, _ in made], _NAMED)}."
    else:
        words = f"deployed{command.app and ' '}{command.app}: {_list_parts(command, names, versions)}."
    failed = (version for _, version in made if version and version.failed_ms)
    if first := min(failed, key=lambda version: len(version.failure), default=None):
        later = spoken(((first.failed_ms or 0) - command.at_ms) / 1000)
        words += f" {later} later the update failed: {first.failure}."
    return words


def _list_parts(command: work_commands.Deploy, names: Names, versions: Versions) -> str:
    parts = [*_parts(command, names, versions)]
    more = f"; and {len(parts) - _NAMED} more" if len(parts) > _NAMED else ""
    return f"{'; '.join(parts[:_NAMED]) or 'no change'}{more}"


def _rollback(command: work_commands.Deploy, made: VersionView | None) -> int:
    """Return the version whose request for a rollback has the command's intent; 0 if none has."""
    earlier = range(max(1, made.version - version_history.MOST - 1), made.version) if made else ()
    return next(
        (number for number in earlier if _intent(RollbackRequest(version=number)) == command.intent), 0
    )


def _intent(request: object) -> str:
    return sha256_hex(msgspec.json.encode(request))


def _parts(command: work_commands.Deploy, names: Names, versions: Versions) -> Iterator[str]:
    """Yield what a deployment did to its workloads."""
    if new := [asked.spec.own_name for asked in command.submit if not (asked.inherited or asked.history)]:
        yield f"{few(new, _NAMED)} {'are' if new[1:] else 'is'} new"
    if resumed := [asked.spec.own_name for asked in command.submit if asked.history]:
        yield f"{few(resumed, _NAMED)} {'start' if resumed[1:] else 'starts'} again"
    for asked in command.update:
        version = versions.get((asked.workload_id, command.at_ms))
        name, changes = asked.spec.own_name, version.changes if version else None
        if changes is None:
            yield f"{name} gets a new version" + (f" ({asked.spec.image})" if asked.spec.image else "")
        else:
            yield f"{name} changes {', '.join(changes)}" if changes else f"{name} restarts"
    for steer in command.steer:
        count = "" if steer.rollout.count is None else f" with {_replicas(steer.rollout.count)}"
        yield f"{names(steer.workload_id)} runs version {steer.version}{count}"
    yield from (f"{adjust.spec.own_name} changes without a restart" for adjust in command.adjust)
    yield from (f"{names(workload_id)} stops" for workload_id in command.stop)


def _replicas(count: int) -> str:
    return f"{count} replica{'s' * (count != 1)}"


def _steered(command: work_commands.SteerWorkload, names: Names) -> str:
    """Return the words for a new rollout, by the request that has the command's intent."""
    name, count = names(command.steer.workload_id), command.steer.rollout.count or 0
    requests: list[tuple[object, str]] = [({}, "ran {} on demand")]
    requests += ((SteerRequest(action=action), words) for action, words in _STEPS.items())
    requests.append((ScaleRequest(replicas=count), f"scaled {{}} to {_replicas(count)}"))
    by_intent = {_intent(request): words for request, words in requests}
    return by_intent.get(command.intent, "changed where replicas of {} run").format(name)


def _replanned(command: work_commands.PlanAssignments, _names: Names) -> str:
    verb, _, subject = command.intent.partition(":")
    return f"restarted {subject}" if verb == "restart" else "moved a replica to a node that suits it better"


def _on(node_uid: str | msgspec.UnsetType, names: Names) -> str:
    return f" on {names(node_uid)}" if node_uid else ""


def _labelled(command: commands.LabelNode, names: Names) -> str:
    labels = [f"{key}-" if value is None else f"{key}={value}" for key, value in command.labels.items()]
    return f"labelled {names(command.node_uid)} {few(labels, _NAMED)}"


def _entered(command: work_commands.EnterReplica, _names: Names) -> str:
    if command.volume:
        return f"removed the volume {command.volume} of {command.name} on {command.node}"
    if not command.workload_id and command.program.startswith(DAMAGED):
        return f"found that the backup {command.name} on {command.node} is damaged"
    if not command.workload_id:  # a backup, a restore or a move
        verb, _, target = command.program.partition(" --")
        place = target and f" ({target})"
        return _COPIES.get(verb, "copied the volumes of {}").format(command.name) + place
    return f"ran {command.program} in {command.name} on {command.node}"


def _describe_root_access(command: commands.EnterNode, _names: Names) -> str:
    if command.reboot:
        return f"requested a reboot of {command.name}"
    if command.words:
        return f"ran {command.program} as root on {command.name}"
    return f"opened a root shell on {command.name}"


def _rights(command: commands.Grant | commands.AddPrincipal) -> str:
    more = " and the right to exec" * command.exec + (command.scope and f", only on {command.scope}")
    return f"the role {command.role}{more}"


def _applied(command: work_commands.ChangeObjects, _names: Names) -> str:
    """Return the words for objects of Kubernetes; a namespace is named only by itself."""
    objects = [one for one in command.objects if one.kind != "Namespace"] or command.objects
    named = [f"{one.kind} {one.name}" + " (deleted)" * (one.value is None) for one in objects]
    return f"changed {few(named, _NAMED) or command.name}"


#: The words for commands that take more than their fields.
_OWN: Final[Mapping[str, Callable[[Any, Names], str]]] = {
    "steer-workload": _steered,
    "label-node": _labelled,
    "plan-assignments": _replanned,
    "set-secret": lambda it, names: f"set the secret {it.name}{_on(it.node_uid, names)}",
    "remove-secret": lambda it, names: f"removed the secret {it.name}{_on(it.node_uid, names)}",
    "set-variables": lambda it, names: (
        f"changed {few(sorted(it.variables), _NAMED) or 'no variable'}{_on(it.node_uid, names)}"
    ),
    "steer-fleet": lambda it, _: (
        f"{'paused' if it.fleet.rollout.is_paused else 'resumed'} the rollout of {it.app}"
    ),
    "pin-device": lambda it, names: (
        f"pinned {it.app}{_on(it.node_uid, names)} to revision {it.pin.revision}"
        if it.pin
        else f"unpinned {it.app}{_on(it.node_uid, names)}"
    ),
    "enter-replica": _entered,
    "enter-node": _describe_root_access,
    "change-objects": _applied,
    "add-principal": lambda it, _: f"added {it.name} with {_rights(it)}",
    "grant": lambda it, _: f"gave {it.name} {_rights(it)}",
    "add-credential": lambda it, _: "logged in" if it.instead_of else f"gave {it.name} a new {it.proof}",
    "submit-workload": lambda it, _: (
        f"started {it.spec.full_name}" + (f" ({it.spec.image})" if it.spec.image else "")
    ),
    "set-availability": lambda it, names: _AVAILABILITY[it.availability].format(names(it.node_uid)),
    "set-pairing": lambda it, _: (
        f"{'allowed' if it.on else 'turned off'} join requests from devices without a token"
    ),
    "mint-token": lambda it, _: (
        f"created the join token {it.jti[:12]} for {it.max_uses} device{'s' * (it.max_uses > 1)}"
    ),
    "dismiss-problem": lambda it, _: f"{'undismissed' if it.undo else 'dismissed'} a problem: {it.name}",
    "set-dashboard-domain": lambda it, _: (
        f"gave the dashboard the domain {it.name}" if it.name else "turned off the dashboard's domain"
    ),
    "set-api-port": lambda it, _: (
        f"opened the API to other machines at {it.address}"
        if it.address
        else "closed the API to other machines"
    ),
}
