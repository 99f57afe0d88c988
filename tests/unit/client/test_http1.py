"""Answers of HTTP/1.1 as coordinators and what stands before them send them, cut anywhere."""

from __future__ import annotations

import contextlib
import fcntl
import io
import resource
import socket
from types import SimpleNamespace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from swarmlet.client.http1 import Answer, BrokenAnswerError, Connection


class Pieces(io.RawIOBase):
    """Gives bytes in pieces of a size, as a line does."""

    def __init__(self, data: bytes, size: int) -> None:
        self._data, self._size = data, size

    def readable(self) -> bool:
        return True

    def readinto(self, into) -> int:
        size = min(self._size, len(into))
        piece, self._data = self._data[:size], self._data[size:]
        into[: len(piece)] = piece
        return len(piece)


def reader(data: bytes, size: int = 65_536) -> io.BufferedReader:
    return io.BufferedReader(Pieces(data, size), 65_536)


def chunked(parts: list[bytes]) -> bytes:
    return b"".join(b"%X;x=y\r\n%s\r\n" % (len(one), one) for one in parts) + b"0\r\nAfter: all\r\n\r\n"


@given(st.lists(st.binary(min_size=1, max_size=300), max_size=5), st.integers(1, 50), st.booleans())
def test_a_body_is_whole_however_it_is_framed_and_cut_and_the_next_answer_follows(parts, size, in_chunks):
    body = b"".join(parts)
    framing = b"Transfer-Encoding: Chunked" if in_chunks else b"content-length: %d" % len(body)
    sent = chunked(parts) if in_chunks else body
    stream = reader(b"HTTP/1.1 200 OK\r\n" + framing + b"\r\n\r\n" + sent + b"HTTP/1.1 204 \r\n\r\n", size)
    first = Answer(stream)
    assert (first.status, first.will_close, first.read()) == (200, False, body)
    after = Answer(stream)
    assert (after.status, after.read()) == (204, b"")


@given(st.lists(st.binary(min_size=1, max_size=50), min_size=1, max_size=3), st.data())
def test_an_answer_that_is_cut_off_is_never_taken_for_a_whole_one(parts, data):
    whole = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n" + chunked(parts)
    stream = reader(whole[: data.draw(st.integers(0, len(whole) - 1))])
    with pytest.raises(BrokenAnswerError):
        Answer(stream).read()


@given(st.binary(max_size=400))
def test_nonsense_is_refused_or_read_and_nothing_else(nonsense):
    for head in (b"", b"HTTP/1.1 200 OK\r\n", b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n"):
        with contextlib.suppress(BrokenAnswerError):
            assert isinstance(Answer(reader(head + nonsense)).read(), bytes)


def test_without_a_length_the_end_of_the_connection_is_the_end():
    answer = Answer(reader(b"HTTP/1.0 200 OK\r\n\r\nall of it", 3))
    assert (answer.will_close, answer.read()) == (True, b"all of it")


def test_a_word_on_the_way_is_no_answer():
    answer = Answer(reader(b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"))
    assert (answer.status, answer.read()) == (200, b"ok")


@pytest.mark.parametrize(
    "data",
    [
        b"",
        b"SSH-2.0-OpenSSH_9.2\r\n",
        b"HTTP/1.1 200 OK\r\nContent-Length: -2\r\n\r\n",
        b"HTTP/1.1 200 OK\r\n" + b"a: b\r\n" * 1000,
        b"HTTP/1.1 200 OK\r\na: " + b"b" * 70_000,
        b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n-5\r\n",
    ],
)
def test_what_is_no_answer_is_refused(data):
    with pytest.raises(BrokenAnswerError):
        Answer(reader(data)).read()


def test_a_program_with_many_open_files_sees_the_end_of_a_connection():
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    try:
        ours, theirs = socket.socketpair()
        number = fcntl.fcntl(ours, fcntl.F_DUPFD_CLOEXEC, 1024)
        with contextlib.closing(socket.socket(fileno=number)) as high, ours:
            connection = Connection(SimpleNamespace(connect=lambda _timeout: high), 1.0)
            assert connection.is_over()
            connection.connect()
            assert not connection.is_over()
            ours.close()
            theirs.close()
            assert connection.is_over()
            connection.close()
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))
