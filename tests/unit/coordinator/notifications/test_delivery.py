"""Real Apprise, in its process, against receivers on loopback."""

from __future__ import annotations

import json
import socket
import ssl
import subprocess

import pytest

from swarmlet.coordinator.notifications import delivery, messages
from swarmlet.coordinator.notifications.delivery import deliver
from swarmlet.coordinator.notifications.sender import without_secrets
from swarmlet.model.problems import ProblemView
from tests.fakes.receivers import Mail, receiver

WRITTEN = "<b>exit</b> @everyone <!channel>\r\nBcc: eve@example.org"
MESSAGE = messages.begun(
    ProblemView(
        problem_id="1", kind="work-down", rank=0, is_critical=True, summary="shop is down", detail=WRITTEN
    )
)
#: Addresses as the services hand them out; the values are made up.
CHATS = {
    "Slack": (
        "https://hooks.slack.com/services/T0000000A/B0000000B/madeupmadeupmadeupmadeup",
        "hooks.slack.com",
    ),
    "Discord": (f"https://discord.com/api/webhooks/{'1' * 19}/{'madeup' * 11}", "discord.com"),
    "Telegram": ("tgram://123456789:madeupmadeup/4711", "api.telegram.org"),
}


@pytest.fixture(autouse=True)
def no_proxy(monkeypatch):
    for name in ("http_proxy", "https_proxy", "all_proxy", "no_proxy"):
        monkeypatch.delenv(name, raising=False)
        monkeypatch.delenv(name.upper(), raising=False)


async def test_ntfy_gets_messages_in_their_order() -> None:
    with receiver() as server:
        outcome = await deliver(f"ntfy://{server.address}/home", [MESSAGE, messages.trial("ana")])
    assert (outcome.service, outcome.sent, outcome.failure) == ("ntfy", 2, "")
    first, second = (json.loads(one.text) for one in server.received)
    assert (first["topic"], first["title"], second["title"]) == (
        "home",
        "shop is down",
        "This is a test message",
    )


async def test_a_mail_has_what_a_program_wrote_as_text() -> None:
    with receiver(Mail) as server:
        outcome = await deliver(f"mailto://{server.address}?from=a@example.org&to=ana@example.org", [MESSAGE])
    assert outcome.failure == ""
    ((to, text),) = server.received
    assert [to, *text.splitlines()[:2]] == ["ana@example.org", "shop is down", "text/plain"]
    assert "<b>exit</b>" in text


@pytest.mark.parametrize("service", CHATS)
async def test_a_chat_gets_a_message_that_calls_nobody(service, tmp_path, monkeypatch) -> None:
    url, host = CHATS[service]
    key, certificate = tmp_path / "key.pem", tmp_path / "certificate.pem"
    words = f"req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN={host}".split()
    words += ["-addext", f"subjectAltName=DNS:{host}", "-keyout", key, "-out", certificate]
    subprocess.run(["openssl", *words], check=True, capture_output=True)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(certificate, key)
    with receiver(tls=tls) as proxy:
        monkeypatch.setenv("https_proxy", f"http://{proxy.address}")
        monkeypatch.setenv("SSL_CERT_FILE", str(certificate))
        monkeypatch.delenv("REQUESTS_CA_BUNDLE", raising=False)
        outcome = await deliver(url, [MESSAGE])
    assert (outcome.service, outcome.failure) == (service, "")
    ((target, text),) = proxy.received
    assert target.startswith(host)
    assert "shop is down" in text.replace("&nbsp;", " ")
    assert not any(word in text for word in ("@everyone", "<!channel>", "githubusercontent", "github.com"))
    assert service != "Telegram" or "<b>exit" not in text


async def test_a_failure_has_its_reason_and_no_secret() -> None:
    with receiver() as server:
        server.status = 403
        refused = await deliver(f"ntfy://ana:hunter22@{server.address}/hidden-topic", [MESSAGE])
    closed = await deliver(f"ntfy://{server.address}/hidden-topic", [MESSAGE])
    assert "403" in refused.failure
    assert "Connection refused" in closed.failure
    assert not any(word in refused.failure + closed.failure for word in ("hunter22", "hidden-topic"))


async def test_a_receiver_that_never_answers_is_given_up(monkeypatch) -> None:
    monkeypatch.setattr(delivery, "TIMEOUT_S", 0.2)
    with socket.create_server(("127.0.0.1", 0)) as mute:
        outcome = await deliver(f"json://127.0.0.1:{mute.getsockname()[1]}", [MESSAGE])
    assert (outcome.sent, outcome.failure) == (0, "no response within 0 s")


@pytest.mark.parametrize(
    ("url", "why"),
    [
        ("tgram//1:hunter22/2", "cannot parse the URL"),
        ("json://me:hunter22@127.0.0.1:99999", "port must be a number"),
        ("discord://1/2?%74emplate=/etc/passwd", "template would read a file"),
    ],
)
async def test_a_url_is_checked_without_a_message(url, why) -> None:
    failure = (await deliver(url, [])).failure
    assert why in failure
    assert "hunter22" not in failure


def test_a_reason_keeps_the_host_alone() -> None:
    url = "mailtos://ana:p%40ssword@mail.example.org?to=ana@example.com"
    assert without_secrets("mail.example.org refuses p@ssword", url) == "mail.example.org refuses ***"


async def test_what_users_wrote_is_inert_in_a_chat_that_reads_markdown() -> None:
    detail = "@Everyone @ana `[pay here](http://x.invalid)"
    problem = ProblemView(problem_id="1", kind="note", rank=0, is_critical=False, summary="a", detail=detail)
    with receiver() as server:
        await deliver(f"mmost://{server.address}/token", [messages.begun(problem)])
    text = json.loads(server.received[0].text)["text"]
    assert not any(word in text for word in ("@Everyone", "@ana", "]("))
    assert text.split("`")[1].replace("\u200b", "") == detail.replace("`", "'")


async def test_a_message_is_cut_to_what_its_service_takes() -> None:
    with receiver() as server:
        await deliver(f"mmost://{server.address}/token", [messages.Message("info", "long", "word " * 2000)])
    assert 3000 < len(json.loads(server.received[0].text)["text"]) <= 4000


@pytest.mark.parametrize(("status", "is_refused"), [(400, True), (413, True), (429, False), (503, False)])
async def test_only_a_refusal_of_the_text_itself_is_final(status: int, is_refused: bool) -> None:
    with receiver() as server:
        server.status = status
        outcome = await deliver(f"json://{server.address}", [MESSAGE])
    assert (outcome.sent, outcome.is_refused) == (0, is_refused)
