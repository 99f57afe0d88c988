"""Joined connections on the event loop; ``tests/native/test_splicer.py`` follows their bytes."""

from __future__ import annotations

import asyncio
import contextlib
import socket

from swarmlet.link.splice import Splices
from tests.fakes.network import connection


async def test_each_connection_is_told_of_its_own_end_while_numbers_are_used_again() -> None:
    def join() -> tuple[asyncio.Future[None], socket.socket, socket.socket]:
        (left, one), (right, other) = connection(), connection()
        with one, other:
            return splices.join(one.fileno(), other.fileno()), left, right

    with contextlib.closing(Splices()) as splices:
        joined = [join() for _ in range(3)]
        for step, place in enumerate((1, 0, 2, 1, 0, 1, 0)):
            ended, left, right = joined.pop(place)
            with left, right:
                left.sendall(bytes([step]))
                assert right.recv(9) == bytes([step])
            await ended
            assert not any(other.done() for other, _, _ in joined)
            joined += [join()] if step < 4 else []
        assert sorted(splices._free) == [0, 1, 2]
