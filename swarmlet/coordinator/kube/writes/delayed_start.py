"""Starts new workloads once the command that brings them has sent all its objects.

kubectl sends one object after another, and never says which is the last. A Service or ConfigMap that follows
would restart a workload, so a new one is held in its record until its sender has paused.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import weakref
from collections.abc import Collection
from typing import Final

from swarmlet.coordinator.control.access.roles import Role
from swarmlet.coordinator.control.context import Context
from swarmlet.coordinator.kube.call import KubeCall
from swarmlet.coordinator.kube.records import lock_of, namespace_key, records_of
from swarmlet.coordinator.kube.writes.reconciler import HELD, Reconciler
from swarmlet.coordinator.kube.writes.staging import Staging
from swarmlet.coordinator.state.state_writer import StateWriter
from swarmlet.errors import SwarmletError

logger = logging.getLogger("swarmlet.coordinator.api.kube.starting")

#: Seconds without a further object after which a command counts as ended, and the most that a workload waits.
QUIET_S = 2.0
_MOST_S: Final = 30.0
#: Tries of a start, which fails if another command changes the same workloads, or coordinators are away.
_TRIES: Final = 5


class _Hold:
    """The new workloads of one namespace, which start with the rights of ``context``."""

    def __init__(self, context: Context, namespace: str) -> None:
        self._context, self._namespace = context, namespace
        self._began_s = self._active_s = asyncio.get_running_loop().time()
        self._seen: set[tuple[str, str, str]] = set()
        self.task = asyncio.create_task(self._run())

    def extend(self, kube: KubeCall) -> None:
        """Wait longer after a change, or after the first read of an object, as ``apply`` reads each once."""
        target = kube.resource.kind, kube.namespace, kube.name
        if kube.request.method != "GET":
            is_part = kube.context.actor == self._context.actor or kube.namespace == self._namespace
        else:
            is_part = (
                kube.context.actor == self._context.actor and bool(kube.name) and target not in self._seen
            )
        if is_part:
            self._seen.add(target)
            self._active_s = asyncio.get_running_loop().time()

    def _left_s(self) -> float:
        due_s = min(self._active_s + QUIET_S, self._began_s + _MOST_S)
        return 0 if self._context.services.stopping.is_set() else due_s - asyncio.get_running_loop().time()

    async def _run(self) -> None:
        failures = 0
        while failures < _TRIES:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(self._left_s()):
                    await self._context.services.stopping.wait()
            async with lock_of(self._context):
                if self._left_s() > 0:
                    continue
                try:
                    await self._start()
                except SwarmletError as refusal:
                    failures += _TRIES if self._context.services.stopping.is_set() else 1
                    self._began_s = self._active_s = asyncio.get_running_loop().time()
                    logger.warning("new workloads did not start", extra={"why": refusal.what})
                else:
                    return

    async def _start(self) -> None:
        stored, staging = dict(await records_of(self._context)), Staging(self._context, is_dry_run=False)
        key = namespace_key(self._namespace)
        await Reconciler(staging, stored, key).start()
        await staging.commit(key, stored)


_holds: Final[weakref.WeakKeyDictionary[StateWriter, dict[str, _Hold]]] = weakref.WeakKeyDictionary()


async def follow(kube: KubeCall) -> None:
    """Note a request, which may put off the start of held workloads."""
    if not kube.context.access.refusal(Role.OPERATOR):
        await plan(kube.context)
        for hold in _holds[kube.context.services.state_writer].values():
            hold.extend(kube)


async def plan(context: Context) -> None:
    """Plan the start of all held workloads for which none is planned."""
    _plan(
        context,
        {key.namespace for key, record in (await records_of(context)).items() if record.waits == HELD},
    )


async def resume(context: Context, namespaces: Collection[str]) -> None:
    """Deploy the workloads of namespaces that are held, or wait for something that is there now."""
    holds = _holds.get(context.services.state_writer, {})
    # A start that is under way may have read the secrets already.
    await asyncio.gather(*(hold.task for namespace, hold in holds.items() if namespace in namespaces))
    await asyncio.gather(*_plan(context, namespaces))


def _plan(context: Context, namespaces: Collection[str]) -> list[asyncio.Task[None]]:
    holds = _holds.setdefault(context.services.state_writer, {})
    for namespace in namespaces:
        if namespace not in holds or holds[namespace].task.done():
            hold = holds[namespace] = _Hold(context, namespace)
            hold.task.add_done_callback(lambda _: _drop_ended(holds))
    return [holds[namespace].task for namespace in namespaces]


def _drop_ended(holds: dict[str, _Hold]) -> None:
    for namespace in [namespace for namespace, hold in holds.items() if hold.task.done()]:
        del holds[namespace]


async def started(kube: KubeCall) -> None:
    """Wait until the held workloads of a request's namespace are deployed, so that a list has their pods."""
    holds = {} if kube.context.access.scope else _holds.get(kube.context.services.state_writer, {})
    if tasks := [hold.task for namespace, hold in holds.items() if kube.namespace in {"", namespace}]:
        await asyncio.wait(tasks, timeout=2 * QUIET_S + 3)
