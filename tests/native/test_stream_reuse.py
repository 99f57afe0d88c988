"""A stream between two nodes carries one connection after another, directly and through a relay."""

from __future__ import annotations

import contextlib
import errno
import random
import select
import socket
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest

from swarmlet import _native
from swarmlet.link.events import Carried
from swarmlet.link.published_sockets import listen_tcp, reset
from tests.fakes.ends import Pair, pair
from tests.fakes.waiting import DEADLINE_S, eventually
from tests.native.test_splicer import rest

HERE, STREAM, WINDOW = "127.0.0.1", 7, 32 * 1024
NEXT, LAST = b"\x02", b"\x04"
relayed = pytest.mark.parametrize("way", ["relayed"], indirect=True)


class Way:
    """The engines between a listener and a replica; each end is an engine with a connection's number."""

    def __init__(self, stack: contextlib.ExitStack, both: Pair, *, is_relayed: bool) -> None:
        self.own, self.both, self.splicer = stack.enter_context, both, _native.Splicer()
        self.listener, self.replica = self.own(listen_tcp(HERE, 0)), self.own(listen_tcp(HERE, 0))
        self.splicer.set_shortcut(1, self.listener.fileno(), 1, [HERE], ["db"])
        self.issuers = {"node": _native.Permits(), "coordinator": _native.Permits()}
        self.permits = {name: issuer.issue() for name, issuer in self.issuers.items()}
        first, second = (both.member(lease_ms=60_000) for _ in range(2))
        self.near = both.client, first[0]
        self.far = (both.client, second[0]) if is_relayed else (both.server, first[1])
        self.legs = (first[1], second[1]) if is_relayed else ()

    def open(self) -> tuple[socket.socket, socket.socket]:
        """Do for a first connection what Python does; return the caller's and the replica's socket."""
        caller = self.call()
        with self.passed() as client, socket.create_connection(self.replica.getsockname()) as made:
            self._carry(self.far, made, told=True, reuse=self.permits["node"])
            terms = {"told": True} if self.legs else {"credit": WINDOW, "ends_with_error": True}
            self._carry(self.near, client, reuse=(self.splicer, "db"), **terms)
        if self.legs:
            ends = ((conn, STREAM, WINDOW, WINDOW // 2) for conn in self.legs)
            assert self.both.server.engine.relay(*ends, 4 * WINDOW, self.permits["coordinator"])
        return caller, self.accepted()

    def _carry(self, end: tuple, one: socket.socket, **options: object) -> None:
        assert end[0].engine.carry(end[1], STREAM, one.fileno(), one.fileno(), window=WINDOW, **options)

    def call(self, source: str = HERE) -> socket.socket:
        return self.own(socket.create_connection(self.listener.getsockname(), DEADLINE_S, (source, 0)))

    def accepted(self) -> socket.socket:
        assert select.select([self.replica], [], [], DEADLINE_S)[0]
        served = self.own(self.replica.accept()[0])
        served.settimeout(DEADLINE_S)
        return served

    def passed(self) -> socket.socket:
        assert select.select([self.splicer.event_fd], [], [], DEADLINE_S)[0]
        self.splicer.take_ended()
        ((_, descriptor, _),) = self.splicer.take_passed()
        client = self.own(socket.socket(fileno=descriptor))
        client.settimeout(DEADLINE_S)
        return client

    def again(self) -> tuple[socket.socket, socket.socket]:
        """Return a connection that reused the stream, which enters the pool a moment after its last byte."""

        def attempt() -> tuple[socket.socket, socket.socket] | None:
            caller = self.call()
            if self.replica in select.select([self.replica, self.splicer.event_fd], [], [], DEADLINE_S)[0]:
                return caller, self.accepted()
            return self.passed().close(), caller.close()

        return eventually(lambda: all(found := attempt()) and found, "a reused stream")

    def gives_python_the_next_caller(self, source: str = HERE) -> bool:
        time.sleep(0.1)  # until the stream would be in the pool
        self.call(source).sendall(b"unread")
        return self.passed().recv(9) == b"unread"

    def ended(self, end: tuple) -> int:
        return end[0].wait(Carried, conn=end[1]).errno

    def of_legs(self) -> list[int]:
        return [self.ended((self.both.server, conn)) for conn in self.legs]


@pytest.fixture(params=["direct", "relayed"])
def way(request: pytest.FixtureRequest) -> Iterator[Way]:
    with pair() as both, contextlib.ExitStack() as stack:
        yield Way(stack, both, is_relayed=request.param == "relayed")


def send(sender: socket.socket, receiver: socket.socket, data: bytes) -> None:
    with ThreadPoolExecutor(1) as thread:
        received = thread.submit(rest, receiver)
        sender.sendall(data)
        sender.shutdown(socket.SHUT_WR)
        assert received.result() == (data, "end")


def talk(one: socket.socket, other: socket.socket, question: bytes = b"?", answer: bytes = b"!") -> None:
    with one, other:
        send(one, other, question)
        send(other, one, answer)


def test_each_connection_has_exactly_its_own_bytes_whoever_ends_first(way: Way) -> None:
    dice, sizes = random.Random(0), (0, 1, 900, WINDOW // 4, WINDOW, WINDOW + 1, 20 * WINDOW)
    talk(*way.open())
    for _ in range(60):
        talk(*dice.sample(way.again(), 2), *(dice.randbytes(dice.choice(sizes)) for _ in range(2)))


def test_an_idle_stream_ends_on_both_nodes(way: Way) -> None:
    talk(*way.open())
    assert (way.ended(way.near), way.ended(way.far)) == (0, 0)
    for conn in way.legs:
        way.both.server.engine.drop_stream(conn, STREAM, gently=True)
    assert not any(way.of_legs())
    assert way.gives_python_the_next_caller()


def test_a_caller_at_a_unix_socket_gets_an_idle_stream(way: Way) -> None:
    def call() -> socket.socket:
        (caller := way.own(socket.socket(socket.AF_UNIX))).connect(listener.getsockname())
        return caller

    listener = way.own(socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_NONBLOCK))
    listener.bind("")
    listener.listen()
    way.splicer.set_shortcut(2, listener.fileno(), 2, [], ["db"])
    way.call = call
    talk(*way.open())
    talk(*way.again())


def test_a_stranger_gets_no_idle_stream(way: Way) -> None:
    talk(*way.open())
    assert way.gives_python_the_next_caller("127.0.0.2")


@pytest.mark.parametrize(
    ("way", "issuer"), [("direct", "node"), ("relayed", "node"), ("relayed", "coordinator")], indirect=["way"]
)
def test_a_revoked_permit_lets_only_the_open_connection_go_on(way: Way, issuer: str) -> None:
    talk(*way.open())
    ends = way.again()
    way.issuers[issuer].revoke()
    talk(*ends)
    assert way.gives_python_the_next_caller()
    assert (way.ended(way.near), way.ended(way.far)) == (0, 0)
    assert not select.select([way.replica], [], [], 0)[0]


def test_a_replica_that_stops_learns_of_recent_connections_but_not_of_idle_streams(way: Way) -> None:
    talk(*way.open())
    ends, permits = way.again(), way.issuers["node"]
    assert (permits.has_recent(60_000), permits.has_recent(0)) == (True, False)
    talk(*ends)
    eventually(lambda: not permits.has_recent(60_000), "the end of the connection")
    talk(*way.again())


def test_a_caller_that_the_replica_refuses_goes_to_python_unread(way: Way) -> None:
    talk(*way.open())
    way.replica.close()
    assert way.gives_python_the_next_caller()


def test_a_caller_that_gets_no_answer_goes_to_python_unread(way: Way) -> None:
    talk(*way.open())
    way.far[0].engine.drop_stream(way.far[1], STREAM)
    assert way.gives_python_the_next_caller()


def test_a_replica_that_still_reads_the_last_connection_loses_none_of_it(way: Way) -> None:
    way.replica.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1)
    caller, served = way.open()
    send(served, caller, b"early")
    caller.sendall(data := random.randbytes(WINDOW // 3))
    caller.close()
    assert way.gives_python_the_next_caller()
    assert rest(served) == (data, "end")


def test_a_stream_without_a_permit_ends_with_its_connection(way: Way) -> None:
    way.permits["node"] = None
    talk(*way.open())
    assert (way.ended(way.near), way.ended(way.far)) == (0, 0)


def test_a_reset_of_a_further_connection_ends_the_stream_and_is_passed_on(way: Way) -> None:
    talk(*way.open())
    caller, served = way.again()
    served.sendall(b"a part")
    assert caller.recv(9) == b"a part"
    reset(served)
    assert way.ended(way.far) == errno.ECONNRESET
    if way.legs:
        way.both.server.engine.drop_stream(way.legs[1], STREAM, gently=True)
        assert way.of_legs() == [errno.ECONNRESET, 0]
    way.near[0].engine.drop_stream(way.near[1], STREAM, gently=not way.legs)
    with pytest.raises(ConnectionResetError):
        caller.recv(9)


@relayed
@pytest.mark.parametrize("signal", [NEXT, LAST, b"\x01", b"\x09"])
def test_a_relay_passes_no_signal_to_a_node_that_has_made_no_offer(way: Way, signal: bytes) -> None:
    way.permits["node"] = None
    way.open()
    way.near[0].engine.send(way.near[1], _native.KIND_REUSE, STREAM, signal)
    assert way.of_legs() == [errno.EPROTO, errno.ECONNRESET]


@relayed
def test_a_relay_holds_one_window_for_a_replica_that_does_not_read(way: Way) -> None:
    caller, _ = way.open()
    caller.settimeout(0.5)
    with pytest.raises(TimeoutError):
        caller.sendall(bytes(100_000_000))
    way.near[0].engine.drop_stream(way.near[1], STREAM)
    way.both.server.engine.drop_stream(way.legs[0], STREAM)
    sent = way.near[0].wait(Carried, conn=way.near[1]).sent
    assert sent - way.both.server.wait(Carried, conn=way.legs[0]).received <= 4 * WINDOW


@relayed
def test_a_relay_sends_a_silent_node_no_request(way: Way) -> None:
    caller, served = way.open()
    served.sendall(b"hello")
    assert caller.recv(9) == b"hello"
    way.both.server.engine.set_silent(way.legs[1], STREAM, silent=True)
    caller.sendall(b"once")
    assert way.of_legs() == [errno.ECONNRESET, errno.ETIMEDOUT]
    assert not select.select([served], [], [], 0)[0]
