"""What a search tells the process that began it: nothing of it can drive a terminal."""

from __future__ import annotations

import subprocess
import sys

from swarmlet.agent.connection import search_process as sp
from swarmlet.discovery.report import DiscoveryView, FoundView, UnreachedView, WayView

EVIL = "\x1b[31mhome\r\n"


def found(name="home", trusted=None, address="10.0.0.1:7946"):
    return FoundView(
        cluster=name,
        cluster_id="ab" * 16,
        address=address,
        tried=address,
        ways=("mdns",),
        ms=3.0,
        key="SHA256:ab",
        trusted=trusted,
    )


def view(*clusters, unreached=(), ways=()):
    return DiscoveryView(found=clusters, unreached=unreached, ways=ways, seconds=3.0)


def test_a_hint_names_what_answered_and_cannot_drive_a_terminal():
    assert sp._hint(view()) == "no cluster was found on this network"
    assert sp._hint(view(found())) == "found home at 10.0.0.1:7946 on this network"
    many = view(*(found(EVIL, address=f"10.0.0.{n}:1") for n in range(9)))
    assert sp._hint(many).isprintable()
    assert "and 6 more on this network" in sp._hint(many)


def test_why_a_cluster_is_nowhere_tells_the_most_that_is_known():
    ways = (WayView(way="mdns", state="silent", addresses=0, why="no response within 3 s"),)
    gone = (UnreachedView(address="10.0.0.9:1", ways=("dns",), problem=EVIL),)
    assert "none has the token's key" in sp._why(view(found(trusted=False), unreached=gone, ways=ways))
    assert "10.0.0.9:1" in sp._why(view(unreached=gone, ways=ways))
    assert sp._why(view(unreached=gone, ways=ways)).isprintable()
    assert sp._why(view(ways=ways)) == "mdns: no response within 3 s"


def test_a_cluster_that_answers_twice_is_one_candidate():
    seen = view(found(), found(address="10.0.0.2:1"), found("", address="10.0.0.3:1"))
    (one,) = sp._candidates(seen, "")
    assert (one.address, one.key, one.name) == ("10.0.0.1:7946", "ab", "home")
    assert sp._candidates(seen, "direct") == ()


BREAKS = """
import os
from swarmlet.agent.connection import search_process as sp
from swarmlet.agent.options import Search
from swarmlet.config.node_settings import Config
from swarmlet.errors import SwarmletError
def breaks(*_args):
    raise RuntimeError("no way to look")
sp._search = breaks
try:
    sp.search_apart(Config(), None, Search(1.0))
except SwarmletError as failure:
    print(failure.code, failure.fields["detail"])
try:
    os.waitpid(-1, os.WNOHANG)
except ChildProcessError:
    print("no process is left")
"""


def test_a_search_that_breaks_is_an_error_and_leaves_no_process():
    done = subprocess.run(
        [sys.executable, "-c", BREAKS], capture_output=True, text=True, check=True, timeout=60
    )
    assert done.stdout == "SWL-799 RuntimeError: no way to look\nno process is left\n"
