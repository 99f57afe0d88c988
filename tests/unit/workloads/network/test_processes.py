"""The addresses of processes on loopback: what they are called, when they listen, and who may use them."""

from __future__ import annotations

import asyncio
import contextlib
import os
import socket
import subprocess
from types import SimpleNamespace

import pytest

from swarmlet.link.network_messages import Backend, Member, NetworkRows, Route
from swarmlet.system.socket_table import Owner
from swarmlet.workloads.network.addresses import HOLD_S, OpenPorts, ServicePort
from swarmlet.workloads.network.forwarder import Forwarder
from swarmlet.workloads.network.processes import ProcessAddresses
from tests.fakes.network import connection
from tests.unit.workloads.network.samples import MINE, WEB, route, table_of
from tests.unit.workloads.samples import assignment

DB = ServicePort("shop", "db", 5432)
#: The users of processes on a node whose agent is root.
UIDS = {"web": 60_001, "mine": 60_002, "blog": 60_003}


def job(name: str, **fields) -> SimpleNamespace:
    return SimpleNamespace(assignment=assignment(name, workload=name, **fields))


@contextlib.asynccontextmanager
async def node(uids: dict[str, int | None], pids: dict[str, int] | None = None):
    """Yield the addresses of a node that runs the processes in ``uids``."""
    table = table_of(web=WEB, mine=MINE, blog=Member("blog", "blog"), db=route())
    driver = SimpleNamespace(
        uids=uids,
        cgroups={"web": 71, "mine": 72},
        running={pid: job(name) for name, pid in (pids or {}).items()},
    )
    forwarder = Forwarder(table, None, asyncio.create_task)
    with contextlib.closing(
        ProcessAddresses(table, OpenPorts(), forwarder, driver, asyncio.create_task)
    ) as made:
        for name in uids:
            await made.grant(job(name))
        yield made


async def may_use(addresses: ProcessAddresses, uid: int | None = None) -> bool:
    """Return whether a new connection of this process, as the user ``uid``, may reach the database."""
    caller, client = connection()
    with caller, client:
        if uid is not None:
            os.fchown(caller.fileno(), uid, -1)
        return await addresses._may_use(DB, client)


async def test_a_process_gets_a_variable_for_each_name_and_port_that_it_may_use() -> None:
    async with node({}) as addresses:
        addresses._table.apply(
            NetworkRows({"db": Route("shop", "db", (Backend("db"),), ("db", "sql"), declared=(5432,))})
        )
        env = (await addresses.grant(job("web", env={"SWARM_SERVICE_SQL_5432": "its own"}))).env
        assert env.keys() == {"SWARM_SERVICE_DB", "SWARM_SERVICE_SQL", "SWARM_SERVICE_DB_5432"}
        assert env["SWARM_SERVICE_DB"] == env["SWARM_SERVICE_SQL"] != env["SWARM_SERVICE_DB_5432"]
        for other in (job("mine"), job("blog"), job("unknown"), job("web", image="box")):
            assert not (await addresses.grant(other)).env
        addresses._table.apply(NetworkRows({"cache": route("cache")}))
        (problem,) = addresses.problems(WEB, "web")
        assert problem.startswith("the process started before $SWARM_SERVICE_CACHE existed,")


async def test_an_address_stays_ours_and_refuses_connections_while_no_replica_is_ready() -> None:
    async with node({}) as addresses:
        host, port = (await addresses.grant(job("web"))).env["SWARM_SERVICE_DB"].split(":")
        for now_s, served in enumerate(([], [DB], [], [DB], [])):
            for look in range(2):
                addresses._open_ports.update("shop", served, (2 * now_s + look) * HOLD_S)
            addresses.follow("shop")
            await asyncio.sleep(0)
            with socket.socket() as caller, socket.socket() as rival:
                assert (caller.connect_ex((host, int(port))) == 0) == bool(served)
                rival.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                with pytest.raises(OSError, match="in use"):
                    rival.bind((host, int(port)))
        await addresses.take_back("web")
        assert not addresses._addresses


@pytest.mark.skipif(os.geteuid() != 0, reason="only root gives a socket to another user")
async def test_with_a_user_for_each_process_only_that_of_an_allowed_one_connects() -> None:
    async with node(UIDS) as addresses:
        users = UIDS | {"stranger": 60_004, "the agent's": 0}
        assert [name for name, uid in users.items() if await may_use(addresses, uid)] == ["web"]
        await addresses.take_back("web")
        assert not await may_use(addresses, UIDS["web"])


async def test_a_process_that_has_left_the_table_connects_no_more() -> None:
    async with node({"web": None}, {"web": os.getpid()}) as addresses:
        addresses._table.apply(NetworkRows({"mine": None}))
        assert await may_use(addresses)
        addresses._table.apply(NetworkRows({"web": None}))
        assert not await may_use(addresses)


@pytest.mark.parametrize("holder", ["web", "mine", "blog", "stranger"])
async def test_with_one_user_for_all_only_an_allowed_process_that_holds_the_socket_connects(holder) -> None:
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE, start_new_session=True) as other:
        async with node(dict.fromkeys(UIDS), {"web": other.pid, holder: os.getpid()}) as addresses:
            assert await may_use(addresses) == (holder == "web")


@pytest.mark.parametrize(
    ("owner", "uids", "is_allowed"),
    [
        (None, {"web": None}, False),
        (Owner(os.geteuid(), 0), {"web": None}, True),
        (Owner(os.geteuid(), 0), {"web": None, "mine": None}, False),
        (Owner(os.geteuid(), 0), {"web": None, "blog": None}, False),
        (Owner(UIDS["web"], 0), UIDS, True),
        (Owner(None, 0, 71), dict.fromkeys(UIDS), True),
        (Owner(None, 0, 72), dict.fromkeys(UIDS), False),
        (Owner(None, 0, 1), {"web": None}, False),
    ],
)
async def test_a_closed_socket_counts_only_if_no_other_workload_can_have_made_it(
    owner, uids, is_allowed
) -> None:
    async with node(uids) as addresses:
        # How long the kernel knows the user of a closed socket depends on when the other end confirms.
        addresses.sockets.owner_of_peer = lambda _: owner
        assert await may_use(addresses) == is_allowed
        assert ["are dropped" in text for text in addresses.problems(WEB, "web")] == [True] * (not is_allowed)


async def test_a_kernel_that_cannot_list_sockets_is_named_as_the_cause() -> None:
    def lacking(*_: object) -> None:
        raise FileNotFoundError

    async with node({"web": None}) as addresses:
        addresses.sockets._ask = lacking
        assert not await may_use(addresses)
        assert ["modprobe tcp_diag" in text for text in addresses.problems(WEB, "web")] == [True]
