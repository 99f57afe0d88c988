"""Tells the receivers of notifications of each problem, and of its end, while the coordinator leads."""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import Awaitable, Sequence

from swarmlet.coordinator.control.access.roles import Role
from swarmlet.coordinator.control.context import Context, Services
from swarmlet.coordinator.control.notifications import send
from swarmlet.coordinator.control.problems import survey
from swarmlet.coordinator.control.workloads.published_ports import status_of
from swarmlet.coordinator.notifications.messages import combined
from swarmlet.coordinator.notifications.notices import Notices, Subjects
from swarmlet.coordinator.store import receivers
from swarmlet.coordinator.store.commands import Notice, RecordNotices
from swarmlet.coordinator.store.receivers import Receiver
from swarmlet.coordinator.views.problems.causes import Problem, problems
from swarmlet.coordinator.views.problems.of_workloads import is_starting
from swarmlet.coordinator.views.problems.symptoms import Stranded, Symptom
from swarmlet.errors import SwarmletError
from swarmlet.model.membership import PAST
from swarmlet.model.rollout import EXCHANGING
from swarmlet.model.spec import Mode

logger = logging.getLogger(__name__)

#: Seconds between two looks, and how many times as long as a look has taken in a large cluster.
LOOK_S, _REST = 3.0, 30


class NotificationLoop:
    """Looks at the problems, fills the outbox, and empties it."""

    def __init__(self, services: Services) -> None:
        self._services = services
        self._context = Context.of_coordinator(services, Role.ADMIN)
        self._receivers: Sequence[Receiver] = ()
        self._notices: Notices | None = None
        self._stored: dict[str, Notice] = {}
        self._filled = asyncio.Event()

    async def run(self) -> None:
        """Go on until cancelled."""
        clock = self._services.clock
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._keep_sending())
            while True:
                began = clock.boot()
                await _logged(self.look())
                await asyncio.sleep(min(max(LOOK_S, _REST * (clock.boot() - began)), _REST))

    async def _keep_sending(self) -> None:
        while await self._filled.wait():
            self._filled.clear()
            await _logged(self.send_due())

    async def look(self) -> None:
        """Add the messages that are due to the outbox, and record what was delivered."""
        context, outbox = self._context, self._services.outbox
        self._receivers = await context.reader.read(receivers.receivers)
        outbox.follow([receiver.name for receiver in self._receivers])
        if not self._receivers:
            self._notices = None
            return
        if self._notices is None:
            self._stored = await context.reader.read(receivers.notices)
            self._notices = Notices(self._stored, context.now_ms())
        found, nodes, dismissed = await survey(context)
        stranded = [one for one in found if isinstance(one, Stranded)]

        def part(symptoms: Sequence[Symptom]) -> Problem:
            return problems([*symptoms, *stranded], nodes, {})[0]

        current = problems(found, nodes, dismissed)
        outbox.add(self._notices.look(current, part, self._subjects(stranded), context.now_ms()))
        self._filled.set()
        await self._record()

    def _subjects(self, stranded: Sequence[Stranded]) -> Subjects:
        """Return the nodes and workloads; one under update is unproven, as its next version may fail."""
        cluster, now_ms = self._services.cluster, self._context.now_ms()
        present = {uid for uid, node in cluster.nodes.items() if node.state not in PAST}
        unproven = {one.workload.name for one in stranded if not one.workload.running}
        told = self._notices.told.values() if self._notices else ()
        watched = {subject for notice in told for subject, _ in notice.symptoms.values()}
        for row in cluster.listed.values():
            if not row.stopping and (name := row.spec.full_name) in watched:
                present.add(name)
                # A schedule starts at each run, and its problem lasts until one succeeds anyway.
                is_new = is_starting(status_of(self._services, row), now_ms)
                if row.rollout.phase in EXCHANGING or (is_new and row.spec.mode is not Mode.CRON):
                    unproven.add(name)
        return Subjects(unproven, present)

    async def _record(self) -> None:
        """Store the notices once a receiver has everything; until then a restart tells it anew."""
        if self._notices is None or all(queue.waiting for queue in self._services.outbox.queues.values()):
            return
        told = dict(self._notices.told)
        changed = tuple(notice for key, notice in told.items() if self._stored.get(key) != notice)
        over, context = tuple(self._stored.keys() - told.keys()), self._context
        if changed or over:
            command = RecordNotices(at_ms=context.now_ms(), actor=context.actor, notices=changed, over=over)
            with contextlib.suppress(SwarmletError):  # a full disk must not keep its own message back
                await context.writer.apply(command)
                self._stored = told

    async def send_due(self) -> None:
        """Send each receiver what waits for it, one receiver at a time; those that failed come last."""
        queues, now_ms = self._services.outbox.queues, self._context.now_ms
        known = [(receiver, queues[receiver.name]) for receiver in self._receivers if receiver.name in queues]
        for receiver, queue in sorted(known, key=lambda pair: pair[1].failures):
            if not queue.waiting or queue.due_ms > now_ms():
                continue
            waiting = list(queue.waiting)
            outcome = await send(self._services, receiver, messages := combined(waiting))
            done = outcome.sent + outcome.is_refused  # another try of the same text would fail too
            if done:
                is_whole = len(messages) < len(waiting) or not outcome.failure
                queue.took(waiting if is_whole else waiting[:done], now_ms() if outcome.sent else None)
                await self._record()
            if outcome.failure:
                about = {"receiver": receiver.name, "why": outcome.failure}
                logger.warning("a notification was not delivered", extra=about)
                queue.failed(outcome.failure, now_ms(), is_refused=outcome.is_refused)


async def _logged(step: Awaitable[None]) -> None:
    """Take one step of the loop; no fault in it ends the coordinator."""
    try:
        await step
    except SwarmletError as failure:
        logger.debug("notifications are delayed", extra={"why": failure.what})
    except Exception:
        logger.exception("failed to process notifications")
