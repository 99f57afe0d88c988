"""The cluster of a coordinators' storm: each coordinator has its own host, disk and clock."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from tests.integration.harness import eventually
from tests.integration.hostile import small_disk
from tests.integration.namespaces import Network
from tests.integration.network.test_publish import SERVER
from tests.integration.released import FAKETIME
from tests.integration.three import NAMES, Three

NODES = ("pi", "far")
#: The replicas of each workload: ``single`` must never run twice, ``web`` is published at :data:`PORT`.
REPLICAS = {"single": 1, "web": 2}
PORT = 8080
DISK_SIZE = "2g"


class StormGroup(Three):
    """Three coordinators whose wall clocks can be set while they run, their nodes, and a host for clients."""

    def __init__(self, directory: Path, net: Network) -> None:
        super().__init__(directory, [net.host(name) for name in NAMES])
        self.net = net
        self.node_hosts = {name: net.host(name) for name in NODES}
        self.client = net.host("client")
        for name in NAMES:
            self.set_clock(name, 0)

    def set_clock(self, name: str, ahead_s: int) -> None:
        """Set the wall clock of a coordinator; one that runs has the new time within two seconds."""
        draft = self.directory / "draft.time"
        draft.write_text(f"{ahead_s:+d}")
        draft.replace(self.directory / f"{name}.time")

    def env(self, name: str) -> dict[str, str]:
        assert FAKETIME is not None
        return {
            **super().env(name),
            "LD_PRELOAD": str(FAKETIME.with_name("libfaketimeMT.so.1")),  # threads share what it reads
            "FAKETIME_TIMESTAMP_FILE": str(self.directory / f"{name}.time"),
            "FAKETIME_CACHE_DURATION": "1",
            "FAKETIME_DONT_FAKE_MONOTONIC": "1",
            "DONT_FAKE_MONOTONIC": "1",
        }

    def listed(self, name: str) -> dict[str, Any]:
        """Return the entry of a coordinator in the list of members; empty when nobody answers."""
        members = (self.ask("/v1/coordinators") or {}).get("items", ())
        return next((member for member in members if member["api"] == self.api(name)), {})

    def nodes_ready(self) -> bool:
        """Return whether the cluster calls all nodes ready."""
        return (self.ask("/v1/cluster") or {}).get("nodes") == {"ready": len(NODES)}

    def work_runs(self) -> bool:
        """Return whether the cluster says that all replicas run."""
        return all(self.workload(name).get("running") == count for name, count in REPLICAS.items())

    def start_work(self) -> None:
        """Let the nodes join, and wait until they run the workloads."""
        self.leader()
        for name, host in self.node_hosts.items():
            self.device(name, token=self.token(), host=host)
        eventually(self.nodes_ready, "all nodes being ready", 60)
        self.stratoswarm_ok(
            "run", "--name", "single", "--on-partition", "stop", "-d", "--", "sleep", "999999"
        )
        published = ("--replicas", str(REPLICAS["web"]), "-p", f"{PORT}:", "-d")
        self.stratoswarm_ok("run", "--name", "web", *published, "--", "/usr/bin/python3", "-c", SERVER)
        eventually(self.work_runs, "all replicas running", 60)


@contextlib.contextmanager
def storm_group(directory: Path) -> Iterator[StormGroup]:
    """Run such a cluster for the length of a block; its logs stay in ``directory``."""
    with contextlib.ExitStack() as stack:
        group = StormGroup(directory, stack.enter_context(Network()))
        for place in group.places.values():
            stack.enter_context(small_disk(place, DISK_SIZE))
        stack.callback(group.end)
        group.begin([], [])
        group.settle()
        group.start_work()
        yield group
