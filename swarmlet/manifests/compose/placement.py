"""How long a service of a Compose file lives, how much it gets, how many there are, and where. Pure."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from typing import ClassVar, Final

from swarmlet.manifests.compose.differences import Difference
from swarmlet.manifests.compose.fields import Fields
from swarmlet.manifests.document import Value
from swarmlet.manifests.values import items_of, parts_of, text_of
from swarmlet.model.names import LABEL_KEY
from swarmlet.model.spec import MOST_PIDS, MOST_SPREAD_LABELS, Mode
from swarmlet.model.update_policy import MOST_UNAVAILABLE

_GPU_COUNT: Final = (
    "nodes have different numbers of GPUs: specify how many each replica needs, such as  count: 1"
)
#: Keys in ``deploy`` that change nothing here: Swarm's network, its pace, and what it sets aside.
_SILENT_DEPLOY: Final = frozenset({"delay", "endpoint_mode", "labels", "rollback_config", "window"})
#: A delay between two starts up to which the growing pauses here do the same.
_SHORT_DELAY_S: Final = 10
_RESTARTS: Final = {
    "no": "never",
    "false": "never",
    "none": "never",
    "any": "always",
    "unless-stopped": "always",
}
_ORDERS: Final = {"rollback": "revert", "pause": "pause"}
#: The longest grace that nodes give; its field takes up to an hour.
_KEPT_GRACE_S: Final = 600


_OTHER_MODE: Final = (
    "the supported modes are replicated, global and replicated-job. To run a job once on each device, remove"
    " this line and add  x-fleet: {}  at the top of the file, or use  stratoswarm run --each"
)


class Placement(Fields):
    """Turns the keys about restarts, limits, numbers and nodes into fields of ours."""

    #: Whether the file says that it starts again however it ends.
    _goes_on = False
    #: Whether it says so of a failure.
    _tries_again = False
    #: Whether it is a server also with  restart: "no",  which otherwise makes a task.
    is_server = False

    def _settle_restart(self) -> None:
        """Let a service stay ended, as under Compose, unless the file says when it starts again."""
        if not self._goes_on and "mode" not in self._fields:
            self._fields["restart"] = self._where._replace(
                content="on-failure" if self._tries_again else "never"
            )

    def _on_restart(self, value: Value) -> None:
        policy, _, times = text_of(value).partition(":")
        policy = _RESTARTS.get(policy.lower(), policy.lower())
        if policy == "never" and self.is_server:
            return
        self._tries_again = True
        if policy == "always":
            self._goes_on = True
            return
        if policy == "never" or self._ends:
            self._fields["mode"] = value._replace(content="batch")
            self._fields["restart"] = value._replace(content=policy)
            self._fields["retries"] = value._replace(content=times or "0")
        elif policy != "on-failure":
            self._refuse(
                value, f"unknown restart policy {policy[:40]!r}: use no, always, on-failure or unless-stopped"
            )
        elif times:
            self._lose(value, Difference.RESTART_LIMIT)

    def _on_stop_grace_period(self, value: Value) -> None:
        grace = self._fields["stop_grace_s"] = self._time(value)
        if float(text_of(grace) or 0) > _KEPT_GRACE_S:
            self._lose(value, Difference.GRACE)
            self._fields["stop_grace_s"] = grace._replace(content=min(text_of(grace), "3600", key=float))

    def _on_platform(self, value: Value) -> None:
        arch = text_of(value).split("/")[1:2] or [text_of(value)]
        if arch != ["linux"]:
            self._constrain(value, f"arch=={arch[0]}")

    def _lose_deploy(self, name: str, value: Value) -> None:
        """Warn of a key in ``deploy``, unless it changes nothing here."""
        if name not in _SILENT_DEPLOY:
            self._lose(value)

    def _on_cpus(self, value: Value) -> None:
        self._part("resources", value, cpu=value)

    def _on_mem_limit(self, value: Value) -> None:
        if size := self._megabytes(value):
            self._part("resources", value, memory_mb=size)

    def _on_pids_limit(self, value: Value) -> None:
        """Accept ``-1`` and 0 for no limit, which is as many as its device can have."""
        is_unlimited = text_of(value) in {"-1", "0"}
        self._part("container", value, pids=str(MOST_PIDS) if is_unlimited else value)

    def _on_gpus(self, value: Value) -> None:
        """Take both forms: ``gpus`` of a service, and ``devices`` of what is reserved."""
        total = 0
        for entry in items_of(value):
            parts = parts_of(entry)
            kinds, driver = items_of(parts.get("capabilities")), text_of(parts.get("driver"))
            if kinds and "gpu" not in map(text_of, kinds) and driver != "nvidia":
                self._refuse(
                    entry, "only GPUs can be reserved; list other devices under the service's  devices"
                )
                continue
            device_ids = items_of(parts.get("device_ids"))
            # Without a number all are meant.
            count = (
                text_of(entry)
                or text_of(parts.get("count"))
                or (str(len(device_ids)) if device_ids else "all")
            )
            if re.match(r"[0-9]{1,4}\Z", count):
                total += int(count)
            elif count in {"all", "-1"}:
                total += 1
                self._lose(parts.get("count", entry), Difference.ALL_GPUS)
            else:
                self._refuse(parts.get("count", entry), _GPU_COUNT)
            for name, lost in parts.items():
                if name in {"device_ids", "options"}:
                    self._lose(lost)
        if total:
            self._part("resources", value, gpus=str(total))

    def _on_deploy(self, value: Value) -> None:
        for name, entry in parts_of(value).items():
            convert = self._OF_DEPLOY.get(name)
            if entry.content is not None and convert is not None:
                convert(self, entry)
            elif entry.content is not None:
                self._lose_deploy(name, entry)
        if text_of(self._fields.get("mode")) == "daemon":  # never has two copies side by side
            parts_of(self._fields.get("update")).pop("order", None)

    def _deploy_replicas(self, value: Value) -> None:
        self._fields["replicas"] = value

    def _deploy_mode(self, value: Value) -> None:
        modes = {"replicated": None, "global": "daemon", "replicated-job": "batch"}
        mode = modes.get(text_of(value), text_of(value))
        if mode not in {None, *Mode}:
            self._faults.append(value.fault(_OTHER_MODE))
        elif mode is not None:
            self._fields["mode"] = value._replace(content=mode)

    def _deploy_restart_policy(self, value: Value) -> None:
        parts = dict(parts_of(value))
        self._tries_again = True
        condition, times = parts.pop("condition", None), parts.pop("max_attempts", None)
        if times is not None and text_of(condition) == "on-failure":
            self._on_restart(times._replace(content=f"on-failure:{text_of(times)}"))
        elif condition is not None:
            self._on_restart(condition)
        if times is not None and text_of(condition) in {"", "any"}:
            self._lose(times)
        if (delay := parts.pop("delay", None)) and float(text_of(self._time(delay))) > _SHORT_DELAY_S:
            self._lose(delay, Difference.DELAY)
        for name, entry in parts.items():
            self._lose_deploy(name, entry)

    def _deploy_resources(self, value: Value) -> None:
        parts = parts_of(value)
        for name, entry in parts_of(parts.get("limits")).items():
            convert = {"cpus": self._on_cpus, "memory": self._on_mem_limit, "pids": self._on_pids_limit}
            convert.get(name, self._lose)(entry)
        for name, entry in parts_of(parts.get("reservations")).items():
            if name == "devices":
                self._on_gpus(entry)
            else:
                self._lose(entry)

    def _deploy_placement(self, value: Value) -> None:
        parts = parts_of(value)
        for entry in items_of(parts.get("constraints")):
            text = re.sub(r"\s*([!=]=)\s*", r"\1", text_of(entry)).removeprefix("node.")
            if text.startswith(("role", "platform.os")):
                self._lose(entry, Difference.ROLES)
                continue
            for theirs, ours in (("labels.", ""), ("hostname", "name"), ("platform.arch", "arch")):
                text = ours + text.removeprefix(theirs) if text.startswith(theirs) else text
            self._constrain(entry, text)
        for name, entry in parts.items():
            if name == "preferences":
                self._deploy_preferences(entry)
            elif name != "constraints":
                self._lose_deploy(name, entry)

    def _deploy_preferences(self, value: Value) -> None:
        labels = []
        for entry in items_of(value):
            spread = parts_of(entry).get("spread", entry)
            label = text_of(spread).removeprefix("node.").removeprefix("labels.")
            if text_of(spread).startswith("node.labels.") and re.match(LABEL_KEY, label):
                labels.append(spread._replace(content=label))
            else:
                self._lose(spread)
        for surplus in labels[MOST_SPREAD_LABELS:]:
            self._lose(surplus)
        if labels:
            self._fields["spread_by"] = value._replace(content=labels[:MOST_SPREAD_LABELS])

    def _deploy_update_config(self, value: Value) -> None:
        for name, entry in parts_of(value).items():
            if name == "parallelism":
                # 0 means all at once.
                count = entry._replace(content=str(MOST_UNAVAILABLE)) if text_of(entry) == "0" else entry
                self._part("update", value, max_unavailable=count)
            elif name == "order":
                self._part("update", value, order=entry)
            elif name == "monitor":
                self._part("update", value, healthy_for_s=self._time(entry))
            elif name == "failure_action" and text_of(entry) in _ORDERS:
                self._part("update", value, on_failure=entry._replace(content=_ORDERS[text_of(entry)]))
            else:
                self._lose_deploy(name, entry)

    #: The method for each key below ``deploy``.
    _OF_DEPLOY: ClassVar[Mapping[str, Callable[[Placement, Value], None]]] = {
        "mode": _deploy_mode,
        "placement": _deploy_placement,
        "replicas": _deploy_replicas,
        "resources": _deploy_resources,
        "restart_policy": _deploy_restart_policy,
        "update_config": _deploy_update_config,
    }
