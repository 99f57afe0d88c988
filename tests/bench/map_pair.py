"""``Swarm.map`` and Dask's ``LocalCluster`` in turn, for ``functions.py``.

The arguments are the numbers of workers, calls and rounds. Each line of the output is JSON: a measurement,
and the seconds of both.
"""

from __future__ import annotations

import json
import sys
import time

import distributed

from swarmlet.client import Swarm


def increment(number: int) -> int:
    return number + 1


def ours(workers: int, count: int) -> tuple[float, float]:
    """Return the seconds from nothing to the first result, and those of many calls."""
    began = time.perf_counter()
    with Swarm() as swarm:
        next(swarm.map(increment, [0], workers=workers))
        first = time.perf_counter() - began
        list(swarm.map(time.sleep, [0.2] * 4 * workers, workers=workers))  # until all workers are there
        began = time.perf_counter()
        list(swarm.map(increment, range(count), workers=workers))
        calls = time.perf_counter() - began
        running = swarm.workloads()
    for workload in running:
        workload.wait()
    return first, calls


def theirs(workers: int, count: int) -> tuple[float, float]:
    """Return the seconds of the cluster's start, and those of many calls."""
    began = time.perf_counter()
    with distributed.LocalCluster(n_workers=workers, threads_per_worker=1, dashboard_address=None) as cluster:
        start = time.perf_counter() - began
        with distributed.Client(cluster) as client:
            client.gather(client.map(time.sleep, [0.2] * 4 * workers, pure=False))
            began = time.perf_counter()
            client.gather(client.map(increment, range(count), pure=False))
            return start, time.perf_counter() - began


def main(workers: int, count: int, rounds: int) -> None:
    """Measure; the first round imports and sends everything, and is told apart."""
    for number in range(rounds + 1):
        first, calls = zip(ours(workers, count), theirs(workers, count), strict=True)
        print(json.dumps(["first" if number else "cold", *first]), flush=True)
        if number:
            print(json.dumps(["calls", *calls]), flush=True)


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
