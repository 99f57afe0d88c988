"""The port for other machines opens and closes while the cluster runs, and the next start remembers it."""

from __future__ import annotations

import socket

from tests.fakes.ports import free_port
from tests.integration.home import Home, socket_on


def is_open(home: Home, port: int) -> bool:
    with socket_on(home.desk) as client:
        return client.connect_ex(("127.0.0.1", port)) == 0


def test_up_with_api_opens_it_in_a_running_cluster_and_for_later_starts(home: Home) -> None:
    first, second = free_port(), free_port()
    up = home.up("--no-node")
    assert "stratoswarm cluster api" in home.stratoswarm("users", "invite", "ana", "--role", "viewer").stderr
    assert home.ask("/v1/users")["items"] == []
    assert f":{first}" in home.stratoswarm_ok("up", "--api", f"0.0.0.0:{first}")
    home.stratoswarm_ok("users", "invite", "ana", "--role", "viewer")
    with socket_on(home.desk) as holder:
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        holder.bind(("127.0.0.1", second))
        holder.listen()
        assert "cluster api" in home.stratoswarm("cluster", "api", "on", f"127.0.0.1:{second}").stderr
        assert is_open(home, first)
    up.stop()
    up = home.up("--no-node")
    assert is_open(home, first)
    home.stratoswarm_ok("cluster", "api", "off")
    assert not is_open(home, first)
    up.stop()
    up = home.up("--no-node")
    assert home.ask("/v1/cluster")["api"] == []
    up.stop()
    home.up("--no-node", "--api", f"127.0.0.1:{second}").stop()
    with socket_on(home.desk) as holder:
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        holder.bind(("127.0.0.1", second))
        holder.listen()
        home.up("--no-node")
        assert "the API is not available to other machines" in home.stratoswarm_ok("problems")
    home.stratoswarm_ok("cluster", "api", "on", f"127.0.0.1:{second}")
    assert "the API is not available to other machines" not in home.stratoswarm_ok("problems")
