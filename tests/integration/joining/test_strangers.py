"""Strangers knock as often as they like: no file of the coordinator grows by it."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Iterator
from pathlib import Path

import pytest

from swarmlet import __version__, _native
from swarmlet.link import messages as m
from swarmlet.link.engine import ConnectionClosedError, Link
from swarmlet.tokens.claims import Claims
from tests.fakes.ports import free_port
from tests.fakes.records import profile
from tests.integration.harness import World

pytestmark = pytest.mark.timeout(180)
TRIES = 2000
AT_ONCE = 16


@pytest.fixture
def world(tmp_path: Path) -> Iterator[World]:
    made = World(tmp_path)
    made.port = free_port()
    done = made.stratoswarm("up", "--detach", "--no-node", "--bind", "127.0.0.1", "--port", str(made.port))
    assert done.returncode == 0, done.stderr
    try:
        yield made
    finally:
        made.stratoswarm("down")


async def knock(link: Link, port: int, token: str, *, proven: bool) -> m.AnyMessage:
    """Ask to join on a connection of its own; return the answer."""
    parsed, key = _native.Token.parse(token), _native.KeyPair.generate()
    claims = Claims.from_tuple(parsed.claims)
    tls = _native.ClientTls(claims.ca_pins, None, claims.cluster_id.hex(), None)
    connection = link.dial(f"127.0.0.1:{port}", tls)
    exporter = (await connection.opened(30)).exporter
    assert isinstance(await connection.receive(30), m.Challenge)
    csr = key.csr("stranger")
    proof = parsed.proof(csr, exporter if proven else bytes(32))
    await connection.send(m.JoinRequest(parsed.signed, csr, proof, "stranger", profile(), __version__))
    answer = await connection.receive(30)
    with contextlib.suppress(ConnectionClosedError):
        await connection.receive(30)
    return answer


def knock_often(port: int, token: str, times: int, *, proven: bool) -> list[m.AnyMessage]:
    async def run() -> list[m.AnyMessage]:
        link = Link(lambda _event: None)
        room = asyncio.Semaphore(AT_ONCE)

        async def one() -> m.AnyMessage:
            async with room:
                return await knock(link, port, token, proven=proven)

        try:
            return await asyncio.gather(*(one() for _ in range(times)))
        finally:
            await link.stop()

    return asyncio.run(run())


def test_thousands_of_refused_joins_leave_a_few_lines_in_the_log(world: World) -> None:
    answers = knock_often(world.port, world.token(), TRIES, proven=False)
    assert {type(one) for one in answers} == {m.Refused}
    world.stratoswarm_ok("down")
    log = (world.cluster_dir / "up.log").read_text()
    assert len(log) < 8000, f"{TRIES} tries wrote {len(log)} bytes:\n{log[:2000]}"
    assert "a join was refused" in log
    assert '"more_this_minute":' in log
