"""The native thread joins the usual connection by itself, and passes all others on with their bytes."""

from __future__ import annotations

import contextlib
import select
import socket
from collections.abc import Iterator

import pytest

from swarmlet import _native
from swarmlet.link.published_sockets import listen_tcp, reset
from tests.fakes.waiting import DEADLINE_S, eventually
from tests.native.test_splicer import rest

HERE, KEY, NETWORK = "127.0.0.1", 3, 5


class Service:
    """A listener with a shortcut to two replicas, for at most two connections."""

    def __init__(self, stack: contextlib.ExitStack) -> None:
        self.own, self.splicer = stack.enter_context, _native.Splicer(2)
        self.listener = self.own(listen_tcp(HERE, 0))
        self.replicas = [self.own(socket.create_server((HERE, 0), backlog=0)) for _ in range(2)]
        self.lead_to(*self.replicas)

    def lead_to(self, *replicas: socket.socket) -> None:
        targets = [one.getsockname() for one in replicas]
        self.splicer.set_shortcut(KEY, self.listener.fileno(), NETWORK, [HERE], targets)

    def supply(self, count: int = 1) -> None:
        for _ in range(count):
            with socket.socket(type=socket.SOCK_STREAM | socket.SOCK_NONBLOCK) as spare:
                self.splicer.add_spare(NETWORK, spare.fileno())

    def call(self, source: str = HERE, data: bytes = b"hello") -> socket.socket:
        caller = self.own(socket.create_connection(self.listener.getsockname(), DEADLINE_S, (source, 0)))
        caller.sendall(data)
        return caller

    def accepted(self) -> socket.socket:
        (replica,) = select.select(self.replicas, [], [], DEADLINE_S)[0]
        return self.own(replica.accept()[0])

    def passed_for_lack_of_a_socket(self) -> bool:
        assert select.select([self.splicer.event_fd], [], [], DEADLINE_S)[0]
        assert self.splicer.take_ended() == []
        ((key, descriptor, lacks_socket),) = self.splicer.take_passed()
        with socket.socket(fileno=descriptor) as client:
            client.settimeout(DEADLINE_S)
            assert (key, client.recv(99)) == (KEY, b"hello")
        return lacks_socket

    def until_idle(self) -> None:
        eventually(lambda: not self.splicer.has_recent(HERE, 60_000), "the end of the connection")


@pytest.fixture
def service() -> Iterator[Service]:
    with contextlib.ExitStack() as stack:
        yield Service(stack)


def test_one_socket_serves_the_replicas_in_turn_and_python_never_wakes(service: Service) -> None:
    service.supply()
    ports = []
    for number in range(6):
        caller = service.call(data=b"%d" % number)
        caller.shutdown(socket.SHUT_WR)
        with service.accepted() as replica:
            assert rest(replica) == (b"%d" % number, "end")
            ports.append(replica.getsockname()[1])
            replica.sendall(b"answer")
        assert rest(caller) == (b"answer", "end")
        service.until_idle()
    assert (len({*ports}), ports) == (2, ports[:2] * 3)
    assert not select.select([service.splicer.event_fd], [], [], 0)[0]


def test_a_socket_is_not_used_again_while_it_has_bytes_to_deliver(service: Service) -> None:
    for listener in service.replicas:
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1024)
    service.supply()
    service.call(data=bytes(20_000)).shutdown(socket.SHUT_WR)
    (replica := service.accepted()).shutdown(socket.SHUT_WR)
    service.until_idle()
    assert rest(replica) == (bytes(20_000), "end")


def test_a_reset_reaches_the_caller_and_leaves_nothing_for_the_next_one(service: Service) -> None:
    service.supply(2)
    caller, replica = service.call(), service.accepted()
    assert replica.recv(99) == b"hello"
    replica.sendall(b"private")
    reset(replica)
    assert rest(caller) == (b"private", "reset")
    service.until_idle()
    caller = service.call()
    service.accepted().shutdown(socket.SHUT_WR)
    assert rest(caller) == (b"", "end")


def test_python_gets_strangers_and_what_has_no_socket_or_no_room(service: Service) -> None:
    service.call()
    assert service.passed_for_lack_of_a_socket()
    service.supply(3)
    service.call("127.0.0.2")
    assert not service.passed_for_lack_of_a_socket()
    for _ in range(2):
        service.call(), service.accepted()
    service.call()
    assert not service.passed_for_lack_of_a_socket()


@pytest.mark.parametrize("fault", ["closed", "full"])
def test_python_gets_a_connection_that_its_replica_does_not_accept(service: Service, fault: str) -> None:
    service.lead_to(replica := service.replicas[0])
    if fault == "closed":
        replica.close()
    else:
        service.own(socket.create_connection(replica.getsockname()))
    service.supply()
    service.call()
    assert not service.passed_for_lack_of_a_socket()


def test_a_removed_shortcut_leaves_its_listener_alone_and_keeps_its_connections(service: Service) -> None:
    service.supply(2)
    caller, replica = service.call(), service.accepted()
    service.splicer.remove_shortcut(KEY)
    service.call()
    service.listener.settimeout(DEADLINE_S)
    service.listener.accept()[0].close()
    replica.sendall(b"still here")
    assert caller.recv(99) == b"still here"
