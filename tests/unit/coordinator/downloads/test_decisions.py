"""What a request for a download gets, and who keeps a place."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from swarmlet.coordinator.downloads.answers import END, answer
from swarmlet.coordinator.downloads.rate_limit import Places, Throttle

SIZES = {"/a": 100}


@pytest.mark.parametrize(
    ("head", "status", "path", "start"),
    [
        (b"GET /a HTTP/1.1", 200, "/a", 0),
        (b"HEAD /a HTTP/1.0", 200, "", 0),
        (b"GET /a HTTP/1.1\r\nrange: bytes=99-", 206, "/a", 99),
        (b"GET /a HTTP/1.1\r\nRange: bytes=100-", 416, "", 0),
        (b"GET /a HTTP/1.1\r\nRange: bytes=1-2,5-", 200, "/a", 0),
        (b"PUT /a HTTP/1.1", 405, "", 0),
        (b"GET /b HTTP/1.1", 404, "", 0),
        (b"PRI * HTTP/2.0", 400, "", 0),
    ],
)
def test_a_request_gets_a_file_its_rest_or_a_refusal(head: bytes, status: int, path: str, start: int) -> None:
    got = answer(head + END, SIZES)
    assert (int(got.head.split()[1]), got.path, got.start) == (status, path, start)


@given(st.sampled_from([b"", b"GET ", b"GET /a HTTP/1.1\r\nRange: bytes="]), st.binary())
def test_any_bytes_get_an_answer_within_the_files(beginning: bytes, rest: bytes) -> None:
    got = answer(beginning + rest + END, SIZES)
    assert got.path in {"", "/a"}
    assert 0 <= got.start < 100


def test_the_source_with_the_most_connections_gives_one_up() -> None:
    places: Places[int] = Places(3)
    assert [places.enter("many", number) for number in range(4)] == [None, None, None, 3]
    assert [places.enter("few", 4), places.enter("few", 5), places.enter("one", 6)] == [2, 5, 1]
    assert places.enter("late", 7) == 7
    for connection in range(8):
        places.leave(connection)
    assert (places.connections(), places.throttles) == ([], {})


def test_a_throttle_saves_nothing_up() -> None:
    throttle = Throttle(100)
    assert [throttle.wait_s(50, 10), throttle.wait_s(50, 10), throttle.wait_s(100, 99)] == [0.5, 1, 1]
