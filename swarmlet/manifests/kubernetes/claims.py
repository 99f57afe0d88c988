"""Says why a mount of a claim would not have the data of the claim's other users. Pure.

Each ``subPath`` is a volume of its own here, and so is each claim of a StatefulSet's replica.
"""

from __future__ import annotations

import posixpath
from collections import defaultdict
from collections.abc import Collection, Iterable
from typing import Final

from swarmlet.manifests.kubernetes.names import Key, volume_name
from swarmlet.manifests.kubernetes.object_reader import Part
from swarmlet.manifests.kubernetes.objects import Pod
from swarmlet.model.paths import is_in

#: Words of each refusal that concerns other users of a claim.
APART: Final = "stored as a separate volume"


def sub_path_of(entry: Part) -> str:
    """Return the folder of a volume that an entry of ``volumeMounts`` means; empty for all of it."""
    path = posixpath.normpath(entry.at("subPath").text(".")).strip("/")
    return "" if path == "." else path


class Claims:
    """The claims of a namespace, and the pods that mount them."""

    def __init__(self, pods: Iterable[Pod], names: Collection[str], stored: Collection[str]) -> None:
        """Read ``pods``; ``names`` are those of the claims, and ``stored`` those of the nodes' volumes."""
        self._names, self._stored = names, stored
        #: For each claim the mounted folders, each with a pod that mounts it.
        self.users: defaultdict[str, dict[str, Key]] = defaultdict(dict)
        #: The StatefulSets, by the names of their replicas' claims without the number.
        self._templates: dict[str, Key] = {}
        self._unused = set(stored)
        for pod in pods:
            self._add(pod)
        self._numbered = {start: claim for claim in self.users if (start := _without_number(claim))}

    def _add(self, pod: Pod) -> None:
        claims = {
            volume.at("name").text(): volume.at("persistentVolumeClaim", "claimName").text()
            for volume in pod.spec.at("volumes").items()
        }
        self._templates |= dict.fromkeys(_template_names(pod), pod.key)
        for container in (*pod.containers, *pod.steps):
            for entry in container.at("volumeMounts").items():
                name, path = entry.at("name").text(), sub_path_of(entry)
                if claims.get(name):
                    self.users[claims[name]].setdefault(path, pod.key)
                if self._unused:
                    self._unused.discard(volume_name(claims.get(name) or name, path))

    def why_no_template(self, pod: Pod) -> str:
        """Return why a StatefulSet would not have the data of a claim that another pod mounts."""
        claim = next(filter(None, map(self._numbered.get, _template_names(pod))), "")
        return self.why_of_replica(claim)

    def why_of_replica(self, claim: str) -> str:
        """Return why a claim cannot be mounted if it has the name of one of a StatefulSet's replica."""
        owner = self._templates.get(_without_number(claim))
        if owner is None:
            return ""
        return (
            f"{claim} of {owner} is {APART}, which no other pod can mount: use the same "
            "persistentVolumeClaim in the  volumes  of both pods, or move both containers into one pod"
        )

    def why_apart(self, pod: Key, claim: str, sub_path: str) -> str:
        """Return why a folder of a claim would lack what other pods write there, or have written."""
        for path, user in self.users[claim].items():
            if user != pod and path != sub_path and (not sub_path or is_in(path, sub_path)):
                return (
                    f"each subPath is {APART}, and {user} mounts the folder {path[:80]} of this claim: "
                    "mount the same folder in both pods"
                )
        if earlier := self._earlier(claim, sub_path):
            return (
                f"each subPath is {APART}, and the data that earlier pods wrote to the claim is in "
                f"{min(earlier)}: mount the same folder as they did, or rename the claim to start empty"
            )
        return ""

    def _earlier(self, claim: str, sub_path: str) -> set[str]:
        """Return the unused volumes of folders above and below a folder of a claim that has none yet."""
        name = volume_name(claim, sub_path)
        if not self._unused or name in self._stored:
            return set()
        parts = sub_path.split("/") if sub_path else []
        above = {volume_name(claim, "/".join(parts[:count])) for count in range(len(parts))}
        others = tuple(f"{volume_name(other)}-" for other in self._names if other.startswith(f"{claim}-"))
        below = {other for other in self._unused if other.startswith(f"{name}-")}
        return (above & self._unused) | {other for other in below if not f"{other}-".startswith(others)}


def _template_names(pod: Pod) -> list[str]:
    templates = pod.controller.at("volumeClaimTemplates").items()
    return [f"{template.at('metadata', 'name').text()}-{pod.key.name}" for template in templates]


def _without_number(claim: str) -> str:
    start, _, number = claim.rpartition("-")
    return start if number.isdecimal() else ""
