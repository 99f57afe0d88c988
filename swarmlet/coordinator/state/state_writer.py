"""Applies commands, and updates the cluster state in memory after the disk. Has no rules of its own.

Every durable change of the cluster state goes through :meth:`StateWriter.apply`. It returns once the change
is on disk *and* in the cluster state, so that a caller can read its own change. The store passes every change
in the order of its log, with the new records. So memory never replaces a record by an older one, and is
updated also when the caller is gone.
"""

from __future__ import annotations

import asyncio
import logging
import os
from collections.abc import Callable, Coroutine
from typing import Any, Protocol

from msgspec.structs import replace

from swarmlet.coordinator.apps.registry import Registry
from swarmlet.coordinator.state.cluster_state import ClusterState
from swarmlet.coordinator.state.repeat_counter import RepeatCounter
from swarmlet.coordinator.store.commands import (
    NEWER_FIELDS,
    AdmitNode,
    AnyCommand,
    SetDashboardDomain,
    UpdateNode,
)
from swarmlet.coordinator.store.formats import APPS_FORMAT, BASE_FORMAT, find_format, reduce_profile
from swarmlet.coordinator.store.results import Change, Result
from swarmlet.coordinator.store.sqlite import Store
from swarmlet.coordinator.store.work_commands import AdoptApps
from swarmlet.errors import Code, SwarmletError, error

logger = logging.getLogger("swarmlet.coordinator.ledger")

#: Called with a command and its result.
Listener = Callable[[AnyCommand, Result], None]


class Formats(Protocol):
    """The formats of the other coordinators."""

    def is_mixed(self) -> bool:
        """Return whether another coordinator has another version than this one, or may have."""

    async def require_format(self, needed: int) -> None:
        """Raise an error unless every coordinator reads the commands of a format."""


class StateWriter:
    """Applies every change of the cluster state in this process.

    Args:
        store: The durable state.
        cluster: The cluster state in memory.
        tasks: The group that owns running tasks; it must outlive every caller.
        tries: Counts repeated events instead of recording each one.
        group: The other coordinators, if there are any.
    """

    def __init__(
        self,
        store: Store,
        cluster: ClusterState,
        tasks: asyncio.TaskGroup,
        tries: RepeatCounter | None = None,
        group: Formats | None = None,
    ) -> None:
        self._group = group
        self._store = store
        self._cluster = cluster
        self._tasks = tasks
        self._denial_listeners: list[Listener] = []
        self.tries = tries or RepeatCounter()
        self._change_listeners: list[Listener] = [self.tries.recorded]
        self._has_changed = asyncio.Event()
        store.follow(self._on_change)

    def on_denied(self, listener: Listener) -> None:
        """Call ``listener`` once a command that revokes certificates is on disk, before all other updates."""
        self._denial_listeners.append(listener)

    def on_changed(self, listener: Listener) -> None:
        """Call ``listener`` after the cluster state has followed a command."""
        self._change_listeners.append(listener)

    async def until(self, condition: Callable[[], bool]) -> None:
        """Return once ``condition`` holds; it is checked now, and after each change."""
        while not condition():
            self._has_changed.clear()
            await self._has_changed.wait()

    def spawn(self, work: Coroutine[Any, Any, None]) -> None:
        """Start a task that must outlive its caller, and must not raise."""
        self._tasks.create_task(work)

    async def confirm(self) -> None:
        """Return once this coordinator is confirmed as the leader; raise the store's errors."""
        await self._store.confirm()

    async def apply(self, command: AnyCommand) -> Result:
        """Apply ``command`` durably; an event that any device can repeat is recorded once, then counted.

        Raises:
            SwarmletError: Any error of :meth:`~swarmlet.coordinator.store.sqlite.Store.apply`.
                ``SWL-736``: another coordinator would misread the command; ``SWL-726``: one that is away may.
        """
        to_record = self.tries.sift(await self._fit_format(command))
        if to_record is None:
            return Result()
        try:
            return await self._apply(to_record)
        except BaseException:
            self.tries.failed(to_record)
            raise

    async def _fit_format(self, command: AnyCommand) -> AnyCommand:
        """Return a command as every coordinator reads it; refuse one that needs a later format."""
        if self._group is None or not self._group.is_mixed():
            return command
        if isinstance(command, AdmitNode | UpdateNode) and not self._cluster.keeps_apps:
            command = replace(command, profile=reduce_profile(command.profile))
        await self.require_format(find_format(command))
        return command

    async def require_format(self, needed: int) -> None:
        """Raise as :meth:`apply` unless every coordinator reads the commands of a format."""
        known = APPS_FORMAT if self._cluster.keeps_apps else BASE_FORMAT
        if self._group is not None and needed > known:
            await self._group.require_format(needed)

    async def _apply(self, command: AnyCommand) -> Result:
        try:
            return await self._store.apply(self._with_key(command))
        except SwarmletError:
            raise
        except Exception as bug:
            logger.exception("a command failed", extra={"command": type(command).__name__})
            raise error(Code.INTERNAL, detail=f"{type(command).__name__}: {type(bug).__name__}") from bug

    def _with_key(self, command: AnyCommand) -> AnyCommand:
        """Give a key to an update that changes a field of a profile which counts only with one."""
        if not isinstance(command, UpdateNode) or (node := self._cluster.nodes.get(command.node_uid)) is None:
            return command
        is_same = all(getattr(node.profile, name) == getattr(command.profile, name) for name in NEWER_FIELDS)
        return command if is_same else replace(command, key=os.urandom(16).hex())

    def _on_change(self, change: Change) -> None:
        """Update memory after a change is on disk, and call the listeners."""
        if change.result.denied:
            self._notify(self._denial_listeners, change)
        if isinstance(change.command, SetDashboardDomain):
            self._cluster.cluster = replace(self._cluster.cluster, dashboard=change.command.name)
        try:
            self._update_cluster(change)
        except Exception:
            # One record that the cluster state cannot store must not end the whole coordinator.
            logger.exception(
                "the cluster state in memory could not be updated",
                extra={"command": type(change.command).__name__},
            )
        self._notify(self._change_listeners, change)
        self._has_changed.set()

    def _update_cluster(self, change: Change) -> None:
        result, records = change.result, change.records
        if records.people is not None:
            self._cluster.people.put(records.people)
        self._update_apps(change)
        for version in records.versions:
            self._cluster.put_version(version)
        for workload in records.workloads:
            self._cluster.put_workload(workload)
        for node in records.nodes:
            self._cluster.put_node(node)
        for record in records.assignments:
            self._cluster.put_assignment(record)
        for node_uid, generation in result.generations.items():
            self._cluster.put_generation(node_uid, generation)
        for assignment_id in result.gone_assignments:
            self._cluster.drop_assignment(assignment_id)
        for workload_id in result.gone_workloads:
            self._cluster.drop_workload(workload_id)
        for node_uid in result.gone_nodes:
            self._cluster.drop_node(node_uid)
        self.tries.drop({f"node:{node_uid}" for node_uid in result.gone_nodes})

    def _update_apps(self, change: Change) -> None:
        if isinstance(change.command, AdoptApps):
            self._cluster.load_apps(Registry())
        self._cluster.follow_apps(change.result, change.records)

    @staticmethod
    def _notify(listeners: list[Listener], change: Change) -> None:
        for listener in listeners:
            try:
                listener(change.command, change.result)
            except Exception:
                # The change is on disk, so the cluster state and the other listeners must still get it.
                logger.exception(
                    "an internal state listener failed", extra={"command": type(change.command).__name__}
                )
