"""The sandbox is told of every engine that the agent's user may get."""

from __future__ import annotations

import pytest

from swarmlet.workloads.processes.engine_sockets import sockets_for

GROUPS = "root:x:0:\nnodocker:x:5:\ndocker:x:998:ana\n"


@pytest.mark.parametrize(
    ("docker_host", "groups", "gids", "sockets"),
    [
        ("auto", GROUPS, (1000, 5), ()),
        ("auto", "", (998,), ()),
        ("auto", GROUPS, (1000, 998), ("/run/docker.sock",)),
        ("off", GROUPS, (998,), ("/run/docker.sock",)),
        ("/srv/engine.sock", GROUPS, (1000,), ("/srv/engine.sock",)),
    ],
)
def test_the_named_socket_counts_and_dockers_for_its_group(docker_host, groups, gids, sockets):
    assert sockets_for(docker_host, groups, gids) == sockets
