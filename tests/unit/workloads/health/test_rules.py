"""What answers come to, and when the next question is due."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from swarmlet.model.spec import HealthCheck
from swarmlet.workloads.exit_reasons import Exit
from swarmlet.workloads.health import rules
from swarmlet.workloads.health.rules import Health, judged, pause_s, reason_to_give_up

CHECKS = st.builds(
    HealthCheck,
    every_s=st.floats(1, 600),
    retries=st.integers(1, 6),
    start_s=st.floats(0, 600),
)


def last(check: HealthCheck, answers: list[bool], seconds: float) -> tuple[Health, str | None]:
    """Return what answers come to, with so many seconds from one to the next."""
    one, now = Health(since=100.0), 100.0
    for good in answers:
        one = judged(check, one, "" if good else "no", now)
        now += seconds
    return one, reason_to_give_up(check, one, "no")


@given(CHECKS, st.lists(st.booleans(), max_size=20), st.floats(0.1, 100))
def test_only_bad_answers_in_a_row_that_count_give_a_replica_up(
    check: HealthCheck, answers: list[bool], seconds: float
) -> None:
    one, reason = last(check, answers, seconds)
    row = next((n for n, good in enumerate(reversed(answers)) if good), len(answers))
    counts = row if any(answers) else sum(n * seconds >= check.start_s for n in range(len(answers)))
    assert one.well == any(answers)
    assert one.bad == pytest.approx(counts, abs=0 if any(answers) else 1)
    assert (reason is not None) == (one.bad >= check.retries)


@given(CHECKS, st.floats(0, 1000), st.booleans())
def test_questions_come_at_the_pace_that_is_asked_and_sooner_only_before_the_first_good_answer(
    check: HealthCheck, since: float, well: bool
) -> None:
    pause = pause_s(check, Health(since=0.0, well=well), since)
    assert 0 < pause <= check.every_s
    if well or since >= check.start_s:
        assert pause == check.every_s


def test_a_replica_that_is_ready_soon_is_found_so_soon() -> None:
    check, now, times = HealthCheck(every_s=10.0, start_s=30.0), 0.0, []
    while now < 30:
        now += pause_s(check, Health(since=0.0), now)
        times.append(round(now, 2))
    assert times[:4] == [0.25, 0.5, 0.75, 1.12]
    assert len(times) < 15


def test_the_reason_says_how_often_and_what() -> None:
    check = HealthCheck(http="/healthz", retries=3)
    wrong = "GET /healthz answered 500"
    assert reason_to_give_up(check, Health(0, bad=2), wrong) is None
    assert (
        reason_to_give_up(check, Health(0, bad=3), wrong)
        == "health check failed 3 times: GET /healthz answered 500"
    )
    assert reason_to_give_up(HealthCheck(retries=1), Health(0, bad=1), "x") == "health check failed: x"


@pytest.mark.parametrize(
    ("line", "wrong"),
    [
        (b"HTTP/1.1 200 OK\r\n", ""),
        (b"HTTP/1.0 204\r\n", ""),
        (b"HTTP/1.1 302 Found\n", ""),
        (b"HTTP/1.1 399 \r\n", ""),
        (b"HTTP/1.1 400 Bad\r\n", "returned status 400"),
        (b"HTTP/1.1 101 Switching\r\n", "returned status 101"),
        (b"HTTP/1.1 503 Busy\r\n", "returned status 503"),
        (b"SSH-2.0-OpenSSH\r\n", "did not return an HTTP response"),
        (b"HTTP/1.1 2000 OK\r\n", "did not return an HTTP response"),
        (b"HTTP/1.1 200 OK", "did not return an HTTP response"),
        (b"", "closed the connection without a response"),
    ],
)
def test_an_answer_means_what_its_status_says(line: bytes, wrong: str) -> None:
    assert rules.http_wrong(line) == wrong


@given(st.text(max_size=50))
def test_no_path_says_more_than_a_path(path: str) -> None:
    try:
        path.encode()
    except UnicodeEncodeError:
        return
    first, host, *_, nothing, end = rules.http_request("/" + path, "10.0.0.2", 80).split(b"\r\n")
    assert first.startswith(b"GET /")
    assert first.endswith(b" HTTP/1.1")
    assert first.count(b" ") == 2
    assert (host, nothing, end) == (b"Host: 10.0.0.2:80", b"", b"")


def test_a_command_says_why_with_its_last_words() -> None:
    assert rules.command_wrong(Exit(code=0), b"fine\n") == ("", "")
    assert rules.command_wrong(Exit(code=1), b"end of a secret\n", is_cut=True)[1] == ""
    assert rules.command_wrong(Exit(code=1), b"s" * 1000)[1] == "s" * 1000
    assert rules.command_wrong(Exit(code=2), b"a\nno response\n\n") == (
        "ended with exit code 2",
        "no response",
    )
    assert rules.command_wrong(Exit(signal=9, out_of_memory=False), b"").text.startswith(
        "ended with killed by"
    )
