"""The folder of a proxy, into which the proxy itself may write."""

from __future__ import annotations

import asyncio
import os
import socket
from types import SimpleNamespace

import pytest

from swarmlet.link.network_messages import PROXY_APP
from swarmlet.model.network_spec import Proxy
from swarmlet.workloads.network.forwarder import Forwarder
from swarmlet.workloads.network.proxy_sockets import ProxySockets
from tests.fakes.records import desired, spec


async def granted(data_dir, name: str) -> ProxySockets:
    """Return the sockets of a new agent that has started a proxy."""
    sockets = ProxySockets(str(data_dir), None, Forwarder(None, None, None), None, None)
    await sockets.grant(SimpleNamespace(assignment=desired(name, spec=spec(proxy=Proxy())), uid=None))
    return sockets


async def test_the_agent_follows_no_link_of_the_proxy_and_keeps_no_descriptor(tmp_path, monkeypatch) -> None:
    sockets = await granted(tmp_path, "w.0.1")
    (own,) = tmp_path.glob("proxy/*/own")
    monkeypatch.chdir(own)
    with socket.socket(socket.AF_UNIX) as server:
        server.bind("80.sock")
        server.listen()
        (own / "443.sock").symlink_to("80.sock")
        before = os.listdir("/proc/self/fd")  # noqa: PTH208
        sockets.dial("w.0.1", 80).close()
        for port, why in ((443, "non-socket"), (2019, "No such file")):
            with pytest.raises(OSError, match=why):
                sockets.dial("w.0.1", port)
        assert os.listdir("/proc/self/fd") == before  # noqa: PTH208


async def test_the_folder_that_a_killed_agent_left_goes_with_the_next_proxy(tmp_path) -> None:
    await granted(tmp_path, "w.0.1")
    sockets = await granted(tmp_path, "w.0.2")
    assert [folder.stem for folder in tmp_path.glob("proxy/*")] == ["w.0.2"]
    await sockets.take_back("w.0.2")
    assert not [*tmp_path.glob("proxy/*")]


async def test_a_request_that_arrived_as_the_last_replica_stopped_is_passed_on(tmp_path, monkeypatch) -> None:
    ready, passed = {8000}, asyncio.Queue()

    async def to_service(client, port, **_) -> None:
        with client:
            await passed.put((client.recv(4), port.port))

    forwarder = Forwarder(None, None, asyncio.create_task)
    vars(forwarder).update(served=lambda _: ready, here=lambda *_: ["w.0.1"], to_service=to_service)
    table = SimpleNamespace(routes={PROXY_APP: {"web": SimpleNamespace(service="web", port=0)}})
    sockets = ProxySockets(str(tmp_path), table, forwarder, asyncio.create_task, None)
    await sockets.grant(SimpleNamespace(assignment=desired("p.0.1", spec=spec(proxy=Proxy())), uid=None))
    sockets.follow(["p.0.1"])
    (services,) = tmp_path.glob("proxy/*/services")
    monkeypatch.chdir(services)
    with socket.socket(socket.AF_UNIX) as caddy:
        caddy.connect("web.sock")
        caddy.send(b"POST")
        ready.clear()
        sockets.follow(["p.0.1"])
        assert not [*services.iterdir()]
        assert await asyncio.wait_for(passed.get(), 10) == (b"POST", 8000)
    ready.add(8000)
    sockets.follow(["p.0.1"])
    assert [path.name for path in services.iterdir()] == ["web.sock"]
    sockets.close()
