"""Sets, lists, tries and removes the receivers of notifications; no answer has a URL."""

from __future__ import annotations

import re
from collections.abc import Sequence

from swarmlet.coordinator.control.context import Context, Services
from swarmlet.coordinator.notifications import messages
from swarmlet.coordinator.notifications.delivery import Outcome, deliver
from swarmlet.coordinator.notifications.messages import Message
from swarmlet.coordinator.notifications.outbox import Queue
from swarmlet.coordinator.sealing.authority_format import SealError
from swarmlet.coordinator.store import receivers
from swarmlet.coordinator.store.commands import RemoveReceiver, SetReceiver
from swarmlet.coordinator.store.receivers import Receiver
from swarmlet.errors import Code, error, invalid_request
from swarmlet.model.notifications import ReceiverList, ReceiverRequest, ReceiverView
from swarmlet.model.spec import CALLED

_ABOUT = "receiver"


async def listing(context: Context) -> ReceiverList:
    """List the receivers, each with how its last message went."""
    found = await context.reader.read(receivers.receivers)
    return ReceiverList(items=tuple(_view(context, receiver) for receiver in found))


async def put(context: Context, name: str, request: ReceiverRequest) -> ReceiverView:
    """Add or replace a receiver whose URL Apprise can read; nothing is sent.

    Raises:
        SwarmletError: ``SWL-608`` for a name or a URL that is none.
    """
    if not re.search(CALLED, name):
        detail = f"invalid receiver name {name[:63]!r}: use lowercase letters, digits and inner . _ -"
        raise invalid_request(detail, "stratoswarm notify add phone")
    url, services = request.url.strip(), context.services
    checked = await deliver(url, ())
    if checked.failure:
        hint = "use a URL such as ntfys://ntfy.sh/TOPIC; https://appriseit.com/services lists all formats"
        raise invalid_request(checked.failure, hint)
    await context.writer.apply(
        SetReceiver(
            at_ms=context.now_ms(),
            actor=context.actor,
            key=context.key,
            intent=context.intent(request, secret=True),
            name=name,
            service=checked.service,
            value=services.keys.seal(url.encode(), _ABOUT, name),
        )
    )
    if queue := services.outbox.queues.get(name):
        services.outbox.queues[name] = Queue(queue.waiting)  # the new URL gets what the old one missed
    return _view(context, await _named(context, name))


async def remove(context: Context, name: str) -> ReceiverList:
    """Remove a receiver; return the others."""
    await context.writer.apply(
        RemoveReceiver(at_ms=context.now_ms(), actor=context.actor, key=context.key, name=name)
    )
    return await listing(context)


async def send_trial(context: Context, name: str) -> ReceiverView:
    """Send a receiver a trial at once; the answer has its failure."""
    receiver, services = await _named(context, name), context.services
    outcome = await send(services, receiver, [messages.trial(context.access.shown)])
    queue = services.outbox.queues.setdefault(name, Queue())
    if outcome.failure:
        queue.failure = outcome.failure
    else:
        queue.took((), context.now_ms())
    return _view(context, receiver)


async def send(services: Services, receiver: Receiver, due: Sequence[Message]) -> Outcome:
    """Send messages to a receiver, under the name of the cluster."""
    try:
        url = services.keys.unseal(receiver.value, _ABOUT, receiver.name).decode()
    except SealError:
        return Outcome(
            failure="the receiver's URL cannot be decrypted with the cluster's keys; add the receiver again"
        )
    name = services.cluster.cluster.name
    return await deliver(url, [message._replace(title=f"{name}: {message.title}") for message in due])


async def _named(context: Context, name: str) -> Receiver:
    for receiver in await context.reader.read(receivers.receivers):
        if receiver.name == name:
            return receiver
    raise error(Code.RECEIVER_UNKNOWN, name=name[:63])


def _view(context: Context, receiver: Receiver) -> ReceiverView:
    queue = context.services.outbox.queues.get(receiver.name) or Queue()
    return ReceiverView(
        name=receiver.name,
        service=receiver.service,
        set_ms=receiver.set_ms,
        set_by=receiver.set_by,
        sent_ms=queue.sent_ms,
        waiting=len(queue.waiting),
        failure=queue.failure,
    )
