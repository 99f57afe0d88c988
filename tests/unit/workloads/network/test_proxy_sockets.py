"""The folder of a proxy, into which the proxy itself may write."""

from __future__ import annotations

import os
import socket
from types import SimpleNamespace

import pytest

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
