"""Sends messages to one receiver with Apprise; it is the process that ``delivery.py`` starts."""

from __future__ import annotations

import logging
import os
import re
import sys
from collections.abc import Iterator
from typing import Final
from urllib.parse import unquote

import msgspec

from swarmlet.coordinator.notifications.delivery import Job, Outcome
from swarmlet.coordinator.notifications.messages import Message
from swarmlet.system.authorities import trust_system
from swarmlet.system.pip_commands import extra_command

_LONGEST_REASON: Final = 300
_LAST_PORT: Final = 65535
#: Parameters by which a URL would have Apprise read a file of this machine.
_FILES: Final = re.compile(
    r"[?&;]\s*(template|keyfile|subfile|pgp\w*|\w*(?:key|cert|ca)_?(?:file|path))\s*=", re.IGNORECASE
)
#: What libraries say of a connection, at the end of a long chain of exceptions.
_CAUSE: Final = re.compile(
    r"\[(?:Errno -?\d+|SSL[^\]]*)\] ([^'\"()]+)|(timed out)|\((5\d\d), b['\"]([^'\"]+)"
)
#: How Apprise logs the answers of HTTP and SMTP that refuse one text: bad, too large, or taken for spam.
_REFUSED: Final = re.compile(r"\berror=(?:400|413|422)\b|\A55[24] ")
#: Chats that render Markdown although Apprise sends them plain text.
_CHATS: Final = re.compile(
    r"Mattermost|Discord|Slack|Rocket|Matrix|Zulip|Teams|Workflows|Google Chat|Guilded"
)
_SMTPS_PORT: Final = 465


class _Reasons(logging.Handler):
    """Collects why Apprise fails, which it only logs."""

    def __init__(self) -> None:
        super().__init__()
        self.said: list[str] = []

    @property
    def is_refusal(self) -> bool:
        """Whether the receiver has refused the text itself."""
        return any(map(_REFUSED.search, self.said))

    def emit(self, record: logging.LogRecord) -> None:
        text = record.getMessage()
        if record.levelno >= logging.WARNING:
            self.said.append(text.rstrip("."))
        elif "Exception" in text and (cause := _CAUSE.search(text)):
            self.said.append(" ".join(filter(None, cause.groups())).strip())


def main() -> int:
    """Do the job on standard input, and write a line after each step."""
    job = msgspec.json.decode(sys.stdin.buffer.read(), type=Job)
    trust_system()
    for outcome in _send(job):
        os.write(sys.stdout.fileno(), msgspec.json.encode(outcome) + b"\n")
    return 0


def _send(job: Job) -> Iterator[Outcome]:
    try:
        import apprise  # noqa: PLC0415 - an installation by pip may lack it
    except ImportError:
        yield Outcome(failure=f"Apprise is not installed; next: {extra_command('coordinator')}")
        return
    if named := _FILES.search(unquote(job.url)):
        yield Outcome(
            failure=f"the URL's parameter {named[1]} would read a file on the coordinator's machine"
        )
        return
    logger = logging.getLogger("apprise")
    logger.addHandler(reasons := _Reasons())
    logger.setLevel(logging.DEBUG)
    # Without these masks, messages have pictures that readers would fetch from Apprise's site.
    asset = apprise.AppriseAsset(
        app_id="StratoSwarm", app_desc="StratoSwarm", app_url="", image_url_mask="", image_url_logo="",
        image_path_mask=False, async_mode=False,
    )  # fmt: skip
    receiver = apprise.Apprise.instantiate(job.url, asset)
    if receiver is None:  # its reasons quote the URL, and nobody knows which part of a broken one is secret
        yield Outcome(failure="Apprise cannot parse the URL: the service is unknown, or a part is missing")
        return
    if not 0 <= (receiver.port or 0) <= _LAST_PORT:
        yield Outcome(failure=f"the URL's port must be a number from 1 to {_LAST_PORT}")
        return
    service, sender = str(receiver.service_name), apprise.Apprise(receiver, asset)
    if receiver.overflow_mode == apprise.OverflowMode.UPSTREAM:  # which leaves a long text to be refused
        receiver.overflow_mode = apprise.OverflowMode.TRUNCATE
    if job.url.startswith("mailtos:") and receiver.port == _SMTPS_PORT and "mode=" not in job.url:
        setattr(receiver, "secure_mode", "ssl")  # noqa: B010 - only receivers of mail have it
    is_chat = receiver.notify_format == apprise.NotifyFormat.MARKDOWN or _CHATS.search(service)

    def takes(message: Message) -> bool:
        reasons.said.clear()
        return bool(sender.notify(message.body, message.title, message.tone, body_format="text"))

    yield Outcome(service)
    for sent, message in enumerate(job.messages):
        # Where the text is refused, its title alone may pass.
        if not takes(message.for_chat() if is_chat else message) and not (
            reasons.is_refusal and takes(message._replace(body="Next: stratoswarm problems"))
        ):
            why = without_secrets(": ".join(dict.fromkeys(reasons.said)), job.url)
            yield Outcome(service, sent, why or "the service did not accept the message", reasons.is_refusal)
            return
        yield Outcome(service, sent + 1)


def without_secrets(reason: str, url: str) -> str:
    """Return a short reason without the parts of a URL that may be secret: all but a host with a dot."""
    rest = url.partition("://")[2]
    host = re.split(r"[/?:]", re.split(r"[/?]", rest)[0].rpartition("@")[2])[0]
    parts = {
        form for part in re.split(r"[/?&=:@#,]", rest) for form in (part, unquote(part)) if len(form) > 3
    }
    for part in sorted(parts - ({host} if "." in host else set()), key=len, reverse=True):
        reason = reason.replace(part, "***")
    return " ".join(reason.split("\n"))[:_LONGEST_REASON]
