"""Hands messages to a process of their own: Apprise takes 40 MB, a second to load, and may hang."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Sequence
from subprocess import DEVNULL, PIPE
from typing import Final

import msgspec

from swarmlet.coordinator.notifications.messages import Message
from swarmlet.system import installation

#: Seconds for one receiver; a client waits 30 for an answer.
TIMEOUT_S: Final = 25.0


class Job(msgspec.Struct, frozen=True):
    """What the process gets on its standard input, where no other user reads the URL."""

    url: str
    messages: Sequence[Message]


class Outcome(msgspec.Struct, frozen=True):
    """How far the process has come: the kind of the receiver, the messages that it took, and why no more.

    ``is_refused`` says that the receiver works, and will never accept the next message.
    """

    service: str = ""
    sent: int = 0
    failure: str = ""
    is_refused: bool = False


async def deliver(url: str, messages: Sequence[Message]) -> Outcome:
    """Send messages to a receiver in their order, until one fails; without any, only check its URL."""
    command, outcome = (*installation.command("stratoswarm"), installation.AS_SENDER), Outcome()
    try:
        process = await asyncio.create_subprocess_exec(*command, stdin=PIPE, stdout=PIPE, stderr=DEVNULL)
    except OSError as failure:
        return Outcome(failure=f"failed to start the process that sends notifications: {failure.strerror}")
    assert process.stdin is not None and process.stdout is not None  # noqa: PT018, S101 - both are pipes
    try:
        async with asyncio.timeout(TIMEOUT_S):
            process.stdin.write(msgspec.json.encode(Job(url, messages)))
            process.stdin.close()
            async for line in process.stdout:
                with contextlib.suppress(msgspec.DecodeError):
                    outcome = msgspec.json.decode(line, type=Outcome)
            why = f"the process that sends notifications exited with code {await process.wait()}"
    except TimeoutError:
        why = f"no response within {TIMEOUT_S:.0f} s"
    finally:
        with contextlib.suppress(ProcessLookupError):
            process.kill()
        await process.wait()
    is_done = outcome.service and outcome.sent == len(messages)
    return outcome if is_done or outcome.failure else Outcome(outcome.service, outcome.sent, why)
