"""``SwarmCluster`` and ``LocalCluster`` with TLS in turn, for ``swarm_cluster.py``.

The arguments are the numbers of workers, calls and rounds. Each line of the output is JSON: a measurement,
its number of tasks, and the seconds of both clusters.
"""

from __future__ import annotations

import json
import sys
import time

import dask.array
import distributed

from swarmlet.dask import SwarmCluster

#: 15 by 15 blocks of 2 MB make about 500 tasks.
_SIDE, _BLOCK = 7500, 500


def increment(number: int) -> int:
    return number + 1


def calls(client: distributed.Client, count: int) -> int:
    """Call a short function many times; return the number of tasks."""
    client.gather(client.map(increment, range(count), pure=False))
    return count


def array(client: distributed.Client, _count: int) -> int:
    """Add an array to its transpose, which moves blocks between workers; return the number of tasks."""
    matrix = dask.array.random.default_rng().random((_SIDE, _SIDE), chunks=_BLOCK)
    (total,) = dask.optimize((matrix + matrix.T).sum())
    client.compute(total).result()
    return len(total.__dask_graph__())


def main(workers: int, count: int, rounds: int) -> None:
    """Measure; the first round warms both up, and is not told."""
    options = {"threads_per_worker": 1, "memory_limit": "1GB", "dashboard_address": None, "security": True}
    with (
        SwarmCluster(workers, dashboard=False) as ours,
        distributed.LocalCluster(n_workers=workers, **options) as theirs,
        distributed.Client(ours, set_as_default=False) as our_client,
        distributed.Client(theirs, set_as_default=False) as their_client,
    ):
        for number in range(rounds + 1):
            for work in (calls, array):
                seconds = []
                for client in (our_client, their_client):
                    began = time.perf_counter()
                    tasks = work(client, count)
                    seconds.append(time.perf_counter() - began)
                    while any(client.has_what().values()):  # the other one shall not pay for this clean-up
                        time.sleep(0.05)
                if number:
                    print(json.dumps([work.__name__, tasks, *seconds]), flush=True)


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
