"""The dimensions of a journey, and a set of journeys that has every pair of their values. Pure."""

from __future__ import annotations

from collections.abc import Collection
from typing import NamedTuple

import covertable

BAD_UPDATES = ("exits-at-once", "exits-later", "never-listens", "turns-unhealthy", "setup-fails")
RESTORES = ("restore-file", "restore-folder", "restore-elsewhere", "restore-as", "restore-offsite",
            "restore-after-failure", "recover")  # fmt: skip
DIMENSIONS = {
    "work": ("container", "process", "script", "schedule", "setup", "privileged"),
    "layout": ("one-node", "spread", "pinned", "two-replicas"),
    "data": ("no-data", "volume", "file", "host-folder"),
    "reach": ("port", "name", "domain", "front-proxy"),
    "user": ("local-admin", "admin", "operator", "restricted"),
    "front": ("cli", "library", "dashboard", "kubectl"),
    "action": ("deploy", "update", *BAD_UPDATES, "roll-back", "scale", "stop-start", *RESTORES, "migrate",
               "use-shared", "remove", "fix-first-deploy"),
    "event": ("no-event", "agent-killed", "engine-restarted", "pruned", "node-lost", "coordinator-restarted",
              "upgrade"),
}  # fmt: skip


class Journey(NamedTuple):
    """One value of each dimension."""

    work: str
    layout: str
    data: str
    reach: str
    user: str
    front: str
    action: str
    event: str

    def __str__(self) -> str:
        return ",".join(self)

    @classmethod
    def named(cls, name: str) -> Journey:
        return cls(*name.split(","))

    @property
    def has_containers(self) -> bool:
        return self.work not in PROCESSES

    @property
    def has_domain(self) -> bool:
        return self.reach in {"domain", "front-proxy"}

    @property
    def keeps_records(self) -> bool:
        return self.data in {"volume", "host-folder"}


PROCESSES = ("process", "script", "schedule")
#: Values that make no sense together, with the reason. What the product refuses is judged instead.
EXCLUDED: dict[str, tuple[Collection[str], Collection[str]]] = {
    "processes have no engine and no mounts": (PROCESSES, ("engine-restarted", "pruned", "host-folder")),
    "a setup task and its service run together": (("setup",), ("spread", "two-replicas")),
    "only an app with a setup task fails in it": (
        ("setup-fails",), (*PROCESSES, "container", "privileged", "spread", "two-replicas")),
    "each replica has its own data": (("two-replicas", "scale"), ("volume", "host-folder")),
    "a backup has only volumes": (RESTORES, ("no-data", "file", "host-folder", "two-replicas")),
    "only a Compose file has a volume for a path": (
        ("use-shared",), (*PROCESSES, "kubectl", "no-data", "file", "host-folder", "two-replicas")),
    "nobody shares a folder on a lost node": (("use-shared",), ("node-lost",)),
    "a scheduled run fails in one way": (("schedule",), (*BAD_UPDATES[1:], "restore-after-failure")),
    "a pasted file brings no script along": (("script",), ("dashboard",)),
    "only a lost node is recovered": (("recover",), sorted({*DIMENSIONS["event"]} - {"node-lost"})),
    "a page uploads a file in the browser's own tests": (("dashboard",), ("restore-file",)),
    "only the command line fetches off-site copies": (("dashboard", "library"), ("restore-offsite",)),
    "kubectl runs containers": (("kubectl",), (*PROCESSES, "host-folder")),
    "a manifest has no such keys": (("kubectl",), ("privileged", "front-proxy")),
    "kubectl has no verb for data": (("kubectl",), (*RESTORES, "migrate", "remove")),
    "a pod is tried again for ever": (("kubectl",), ("fix-first-deploy",)),
    "the browser's own tests remove whole apps": (("dashboard",), ("remove",)),
}  # fmt: skip


def makes_sense(values: Collection[str]) -> bool:
    """Return whether some values may be in one journey."""
    chosen = set(values)
    return not any(chosen & {*one} and chosen & {*other} for one, other in EXCLUDED.values())


def cover(seed: int) -> list[Journey]:
    """Return journeys in which every two values meet that can; each seed gives other ones."""

    def lacks(values: Collection[str]) -> dict[str, object]:
        names = (name for name, known in DIMENSIONS.items() if {*known} & {*values})
        has = [{"operator": "in", "left": name, "values": [*values]} for name in names]
        return {"operator": "not", "condition": {"operator": "or", "conditions": has}}

    rules = [{"operator": "or", "conditions": [lacks(one), lacks(other)]} for one, other in EXCLUDED.values()]
    factors = {name: [*values] for name, values in DIMENSIONS.items()}
    return [Journey(**row) for row in covertable.make(factors, constraints=rules, salt=str(seed))]
