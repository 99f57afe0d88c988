"""The holder of a port is named by its mark, its process or its user."""

# ruff: noqa: S104 - nothing is bound there

from __future__ import annotations

import os
import socket

import pytest

from swarmlet.system import port_holders
from swarmlet.system.port_holders import Use, holder_of, mark, overlap, program_name


@pytest.mark.parametrize(
    ("command", "line", "name"),
    [
        ("nginx", "nginx: master process", "nginx"),
        ("python3", "python3 -m http.server 8080", "python3 -m http.server"),
        ("python3", "python3 shop.py --user me --password -m secret", "python3"),
        ("python3", "python3 -m", "python3"),
        ("python3.11", "/v/bin/python3.11 -P -m swarmlet.cli.node run", "Swarmlet's agent"),
        ("swarmlet", "/v/bin/python /v/bin/swarmlet run", "Swarmlet's agent"),
        ("stratoswarm", "stratoswarm --as-swarmlet run", "Swarmlet's agent"),
        ("stratoswarm", "stratoswarm cluster start", "Swarmlet's coordinator"),
        ("stratoswarm", "stratoswarm ui --port 8080", "stratoswarm"),
        ("docker-proxy", "docker-proxy -proto tcp", "docker-proxy for a Docker container"),
        ("", "", "a program"),
    ],
)
def test_a_process_is_named_as_people_know_it(command: str, line: str, name: str) -> None:
    assert program_name(command, line.split()) == name


@pytest.mark.parametrize(
    ("first", "second", "expected"),
    [
        ("127.0.0.1", "0.0.0.0", True),
        ("127.0.0.1", "::", True),
        ("127.0.0.1", "::ffff:127.0.0.1", True),
        ("127.0.0.1", "192.0.2.1", False),
        ("::1", "0.0.0.0", False),
        ("fe80::1%eth0", "fe80::1", True),
    ],
)
def test_addresses_overlap_as_the_kernel_has_it(first: str, second: str, expected: bool) -> None:
    assert overlap(first, second) is overlap(second, first) is expected


def test_a_hidden_process_is_named_by_its_mark_or_else_by_its_user(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(port_holders, "holds", lambda _pid, _links: False)
    with socket.create_server(("127.0.0.1", 0)) as server:
        port = server.getsockname()[1]
        with mark("127.0.0.1", port, Use.API):
            named = f" by Swarmlet's agent (process {os.getpid()}; to change its port, set SWARM_API_PORT)"
            assert holder_of(port) == holder_of(port, "0.0.0.0") == named
            assert holder_of(port, "127.0.0.2") == holder_of(port, udp=True) == ""
        assert holder_of(port).startswith(" by a process of ")
