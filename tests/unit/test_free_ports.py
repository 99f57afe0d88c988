"""Tests that run in parallel do not take each other's ports."""

import socket
import subprocess
import sys

import pytest

from swarmlet.workloads.processes.ports import FIRST
from tests.fakes.ports import free_port, is_free
from tests.tiers.changes import ROOT

CHOOSE = "from tests.fakes.ports import free_port; print(*(free_port() for _ in range(200)))"


def test_parallel_processes_get_different_ports_that_no_workload_gets():
    choosers = [
        subprocess.Popen([sys.executable, "-c", CHOOSE], cwd=ROOT, stdout=subprocess.PIPE) for _ in range(4)
    ]
    ports = {int(word) for chooser in choosers for word in chooser.communicate()[0].split()}
    assert len(ports) == 800
    assert max(ports) < FIRST


@pytest.mark.parametrize("kind", [socket.SOCK_STREAM, socket.SOCK_DGRAM])
def test_a_bound_port_is_not_free(kind):
    port = free_port()
    with socket.socket(type=kind) as holder:
        holder.bind(("127.0.0.1", port))
        assert not is_free(port)
