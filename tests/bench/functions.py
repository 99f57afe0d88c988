"""``Swarm.map`` on two agents, against Dask's ``LocalCluster`` without TLS, local processes, and uv."""

from __future__ import annotations

from collections.abc import Iterator

from tests.bench.measure import Figure, Plan, compared
from tests.bench.swarm_cluster import measure_pair

#: The title of each measurement, its peer, the most that it may take of the peer's time, and a note.
_BARS = {
    "calls": ("Swarm.map, 1,000 short calls", "LocalCluster", 0.3, "two warm workers each"),
    "first": ("Swarm.map, to its first result", "LocalCluster's start", 0.1, "no worker runs before"),
    "cold": ("the same, in a new program and cluster", "LocalCluster's start", None, "once, with imports"),
    "project": (
        "a second map in an unchanged project of 2,000 files",
        "a bare script",
        1.5,
        "to its first result; the project is a Git repository",
    ),
    "memory": (
        "an executor's client after 40 calls with the same 50 MB",
        "ProcessPoolExecutor",
        1.5,
        "the peak",
    ),
    "chunks": (
        "executor.map of 20,000 tiny calls in chunks of 1,000",
        "ProcessPoolExecutor",
        5,
        "the client's CPU time",
    ),
    "added": (
        "a map that needs one more small package beside pandas",
        "uv pip install",
        3,
        "to its result, also where a worker has to start; uv has a warm cache, and runs nothing",
    ),
}


def figures(plan: Plan) -> Iterator[Figure]:
    """Measure both in turn, from one program."""
    if plan.trial:
        yield Figure("Swarm.map", None, "s", note="a trial fetches no packages")
        return
    lines = [line for name in ("map", "project", "costs") for line in measure_pair(plan, f"{name}_pair.py")]
    for name, (title, peer, bar, note) in _BARS.items():
        pairs = [(line[1], line[2]) for line in lines if line[0] == name]
        yield compared(title, pairs, "MB" if name == "memory" else "s", peer, at_most=bar, note=note)
