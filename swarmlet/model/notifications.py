"""The receivers of notifications in requests and answers; no answer has a URL."""

from typing import Annotated, Final

import msgspec

from swarmlet.model.responses import View
from swarmlet.model.spec import limits

#: Most characters of a receiver's URL.
LONGEST_URL: Final = 4000


class ReceiverRequest(msgspec.Struct, frozen=True, kw_only=True):
    """``PUT /v1/receivers/{name}``: its ``url`` in the form of Apprise, such as ``ntfys://ntfy.sh/TOPIC``."""

    url: Annotated[
        str,
        limits(min_length=1, max_length=LONGEST_URL, takes=f"1 to {LONGEST_URL} characters", private=True),
    ]


class ReceiverView(View, frozen=True, kw_only=True):
    """One receiver.

    Attributes:
        name: Its name.
        service: Its kind, such as ``Slack``.
        set_ms: When it was set, in Unix milliseconds.
        set_by: The user who set it.
        sent_ms: When it last took a message, since the coordinator started.
        waiting: The number of messages that it has yet to take.
        failure: Why it did not take the last message; empty if it did.
    """

    name: str
    service: str
    set_ms: int
    set_by: str
    sent_ms: int | None = None
    waiting: int = 0
    failure: str = ""


class ReceiverList(View, frozen=True, kw_only=True):
    """The receivers, by name."""

    items: tuple[ReceiverView, ...]
