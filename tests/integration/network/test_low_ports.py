"""Programs with the capability of the units open published ports below 1024, and their workloads cannot."""

from __future__ import annotations

import os
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.integration.harness import eventually
from tests.integration.home import Home, home_in
from tests.integration.hostile import STRANGER, as_stranger

pytestmark = [pytest.mark.netns, pytest.mark.timeout(120)]

#: Prints its capabilities, and fails unless it has none and port 81 is closed to it.
PROBE = """
import re, socket, sys
held = re.findall(r"Cap(?:Inh|Prm|Eff|Amb):\\t(\\w+)", open("/proc/self/status").read())
try:
    socket.socket().bind(("", 81))
except PermissionError:
    print("no right", *held, flush=True)
    sys.exit(held != ["0" * 16] * 4)
sys.exit("it listens at port 81")
"""
PROBING = ["/usr/bin/python3", "-c", PROBE]
SERVING = '"$@" >index.html && exec /usr/bin/python3 -m http.server "$SWARM_PORT" -b 127.0.0.1 -d .'
WITHOUT = r"no right( 0{16}){4}\n"


@pytest.fixture
def home(tmp_path: Path) -> Iterator[Home]:
    with home_in(tmp_path) as made:
        yield made


def start_as_unit(home: Home, machine: str, data: Path, words: list[str], uid: int) -> None:
    data.mkdir(mode=0o700)
    os.chown(data, uid, uid)
    command = as_stranger([*words, "--data-dir", str(data)], uid, more=",+net_bind_service")
    home.start(command, f"{machine}.log", home.host(machine), SWARM_NODE_NAME=machine)


@pytest.mark.parametrize("uid", [STRANGER, 0], ids=["user", "root"])
def test_a_node_and_its_coordinator_open_port_80_and_no_process_may(home: Home, uid: int) -> None:
    start_as_unit(home, "desk", home.cluster_dir, [*home.of_cluster.stratoswarm, "up", "--no-node"], uid)
    eventually(lambda: home.ask("/v1/cluster"), "the coordinator answering")
    (token := home.directory / "token").write_text(home.token("--allow", "exec,ports"))
    token.chmod(0o600)
    os.chown(token, uid, uid)
    join = [*home.of_devices.swarmlet, "join", "--token-file", str(token)]
    start_as_unit(home, "pi", home.directory / "pi", join, uid)
    home.wait_state("pi", "ready")

    web = {
        "command": ["sh", "-c", SERVING, "sh", *PROBING],
        "ports": ["80:"],
        "before": [{"command": PROBING}],
        "health": {"command": PROBING, "every": "1s"},
        "update": {"healthy_for": "1s"},
    }
    home.deploy({"app": "shop", "workloads": {"web": web}})
    for machine in ("pi", "desk"):
        address = home.host(machine).address
        page = eventually(lambda address=address: home.get(home.host("visitor"), address, 80), "port 80")
        assert re.fullmatch(WITHOUT, page)
    assert re.fullmatch(WITHOUT, home.stratoswarm_ok("exec", "web", "--", *PROBING))
