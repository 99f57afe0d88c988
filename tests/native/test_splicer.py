"""Bytes between two joined sockets: whole, both ways, and with the end that they had."""

from __future__ import annotations

import contextlib
import random
import select
import socket
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest

from swarmlet import _native
from swarmlet.link.published_sockets import reset
from tests.fakes.network import connection
from tests.fakes.waiting import DEADLINE_S

Ends = tuple[socket.socket, socket.socket]


@pytest.fixture
def splicer() -> _native.Splicer:
    return _native.Splicer()


@contextlib.contextmanager
def joined(splicer: _native.Splicer, number: int = 7, *, swapped: bool = False) -> Iterator[Ends]:
    """Yield the outer ends of two connections whose inner ends the splicer has."""
    (left, one), (right, other) = connection(), connection()
    with left, right:
        with one, other:
            splicer.add(number, one.fileno(), other.fileno())
        yield (right, left) if swapped else (left, right)


def ended(splicer: _native.Splicer) -> list[int]:
    assert select.select([splicer.event_fd], [], [], DEADLINE_S)[0]
    return splicer.take_ended()


def rest(end: socket.socket) -> tuple[bytes, str]:
    """Return all that still arrives, and how it ends."""
    data = bytearray()
    try:
        while piece := end.recv(1 << 16):
            data += piece
    except ConnectionResetError:
        return bytes(data), "reset"
    return bytes(data), "end"


def stalled(end: socket.socket, data: bytes) -> int:
    """Send until the connection takes no more; return how much it took."""
    sent = 0
    while sent < len(data) and select.select([], [end], [], 0.05)[1]:
        sent += end.send(data[sent : sent + (1 << 16)])
    return sent


@pytest.mark.parametrize("swapped", [False, True])
def test_bytes_go_both_ways_and_one_way_goes_on_after_the_other_has_ended(splicer, swapped) -> None:
    with joined(splicer, swapped=swapped) as (client, server):
        server.sendall(b"greeting")
        assert client.recv(99) == b"greeting"
        client.sendall(b"question")
        client.shutdown(socket.SHUT_WR)
        assert (rest(server), splicer.take_ended()) == ((b"question", "end"), [])
        server.sendall(b"answer")
        server.close()
        assert (rest(client), ended(splicer)) == ((b"answer", "end"), [7])
        assert not select.select([splicer.event_fd], [], [], 0)[0]


def test_what_came_before_the_sockets_were_joined_is_passed_on(splicer) -> None:
    (left, one), (right, other) = connection(), connection()
    with left, one, right, other:
        left.sendall(b"early")
        left.shutdown(socket.SHUT_WR)
        splicer.add(65_535, one.fileno(), other.fileno())
        assert rest(right) == (b"early", "end")
        right.close()
        assert ended(splicer) == [65_535]


def test_a_slow_reader_holds_its_sender_back_and_nobody_else_and_gets_every_byte(splicer, seed) -> None:
    data = random.Random(seed).randbytes(1_000_003) * 64
    with joined(splicer) as (sender, reader), joined(splicer, 8) as (left, right):
        sent = stalled(sender, data)
        assert sent < len(data)
        for source, sink in ((reader, sender), (left, right)):
            source.sendall(b"meanwhile")
            assert sink.recv(99) == b"meanwhile"
        with ThreadPoolExecutor(1) as pool:
            reading = pool.submit(rest, reader)
            sender.sendall(memoryview(data)[sent:])
            sender.shutdown(socket.SHUT_WR)
            is_whole = reading.result() == (data, "end")
        assert is_whole


@pytest.mark.parametrize("swapped", [False, True])
@pytest.mark.parametrize("data", [b"", b"half an answer"])
def test_a_reset_arrives_as_a_reset_after_the_data_before_it(splicer, swapped, data) -> None:
    with joined(splicer, swapped=swapped) as (client, server):
        server.sendall(data)
        reset(server)
        assert (ended(splicer), rest(client)) == ([7], (data, "reset"))


def test_a_slow_reader_does_not_take_the_part_before_a_reset_for_the_whole(splicer, seed) -> None:
    data = random.Random(seed).randbytes(1_000_003) * 64
    with joined(splicer) as (sender, reader):
        stalled(sender, data)
        reset(sender)
        part, end = rest(reader)
        assert (data.startswith(part), end, ended(splicer)) == (True, "reset", [7])


def test_a_sender_that_is_held_back_learns_that_its_reader_is_gone(splicer) -> None:
    with joined(splicer) as (sender, reader):
        stalled(sender, bytes(64_000_000))
        reader.recv(1, socket.MSG_PEEK)  # closing resets only while bytes are unread
        reader.close()
        assert (ended(splicer), rest(sender)) == ([7], (b"", "reset"))


def test_all_connections_are_reset_with_their_splicer() -> None:
    splicer = _native.Splicer()
    (left, one), (right, other) = connection(), connection()
    with left, right:
        with one, other:
            splicer.add(0, one.fileno(), other.fileno())
        del splicer
        assert rest(left) == rest(right) == (b"", "reset")


def test_a_descriptor_that_is_none_is_refused(splicer) -> None:
    with socket.socket() as one, pytest.raises(_native.NativeError, match="carry-failed"):
        splicer.add(0, one.fileno(), -1)
