"""What really runs of a world's workloads: the kernel and the engine are asked, the product is not."""

from __future__ import annotations

import contextlib
import os
import threading
import time
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple, Self

import docker

from swarmlet.workloads.containers.identity import LABEL_CLUSTER, LABEL_NODE, read_found


class Place(NamedTuple):
    """One replica at one node: ``assignment`` is ``WORKLOAD.REPLICA.EPOCH``."""

    node: str
    assignment: str

    @property
    def replica(self) -> str:
        return self.assignment.rpartition(".")[0]

    @property
    def workload(self) -> str:
        return self.replica.rpartition(".")[0]


CONTAINER_ID = 64
#: The processes or containers of each replica that has any.
Count = dict[Place, frozenset[str]]


def processes(directory: Path, but: str) -> Iterator[tuple[Place, str]]:
    """Yield every process that works in the private directory of an assignment, children too.

    Args:
        directory: Where the data directories of the nodes are.
        but: The states of processes that do not count, as ``/proc/PID/stat`` writes them.
    """
    for entry in os.listdir("/proc"):  # noqa: PTH208 - many times a second
        with contextlib.suppress(OSError, ValueError):
            if not entry.isdigit():
                continue
            place = os.readlink(f"/proc/{entry}/cwd").removesuffix(" (deleted)")  # noqa: PTH115
            if not place.startswith(f"{directory}/"):
                continue
            node, work, name = place.removeprefix(f"{directory}/").split("/")[:3]
            state = Path(f"/proc/{entry}/stat").read_text().rpartition(")")[2].split()[0]
            if work == "work" and state not in but:
                yield Place(node, name), entry


class Observer(threading.Thread):
    """Counts again and again, and remembers each replica that ran at two places at once.

    Args:
        directory: Where the data directories of the nodes are.
        cluster_id: Whose containers are counted; without it none are.
    """

    PAUSE_S = 0.2

    def __init__(self, directory: Path, cluster_id: str | None) -> None:
        super().__init__(name="observer", daemon=True)
        self._directory = directory
        self._engine = docker.APIClient(version="auto", timeout=60) if cluster_id else None
        self._label = f"{LABEL_CLUSTER}={cluster_id}"
        self._over = threading.Event()
        #: Of each replica that two successive looks saw twice: where, and for how many seconds.
        self.twice: dict[str, tuple[set[Place], float]] = {}

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._over.set()
        self.join()
        if self._engine is not None:
            self._engine.close()

    def count(self, *, frozen: bool = True) -> Count:
        """Return what is there now; with ``frozen`` also what was frozen and does nothing."""
        found: dict[Place, set[str]] = defaultdict(set)
        for place, pid in processes(self._directory, "ZX" if frozen else "ZXTt"):
            found[place].add(pid)
        for one in self._engine.containers(filters={"label": self._label}) if self._engine else ():
            if frozen or one["State"] != "paused":
                found[Place(one["Labels"][LABEL_NODE], read_found(one).assignment_id)].add(one["Id"])
        return {place: frozenset(ids) for place, ids in found.items()}

    def run(self) -> None:
        before: dict[str, set[Place]] = {}
        last = time.monotonic()
        while not self._over.wait(self.PAUSE_S):
            now: dict[str, set[Place]] = defaultdict(set)
            for place in self.count(frozen=False):
                now[place.replica].add(place)
            passed, last = time.monotonic() - last, time.monotonic()
            for replica, places in now.items():
                both = places & before.get(replica, set())
                if len(both) > 1:
                    known, seconds = self.twice.get(replica, (set(), 0.0))
                    self.twice[replica] = (known | both, seconds + passed)
            before = dict(now)

    def end_everything(self) -> int:
        """End what is still there, after a failure; return how many replicas that were."""
        left = self.count()
        for ids in left.values():
            for one in ids:
                with contextlib.suppress(OSError, docker.errors.APIError):
                    if len(one) < CONTAINER_ID:
                        os.kill(int(one), 9)
                    elif self._engine is not None:
                        self._engine.remove_container(one, force=True, v=True)
        return len(left)
