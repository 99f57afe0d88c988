"""Dask's submit to result, for ``submit.py``: runs in an environment that has Dask and nothing of ours.

Each line of standard input asks for one call; the answer is a line with its seconds.
"""

from __future__ import annotations

import sys
import time

import distributed  # type: ignore[import-not-found]


def one_more(number: int) -> int:
    """Do next to nothing, on a worker."""
    return number + 1


def main() -> None:
    """Answer until standard input ends."""
    with (
        distributed.LocalCluster(
            n_workers=1, threads_per_worker=1, processes=True, dashboard_address=None
        ) as workers,
        distributed.Client(workers) as client,
    ):
        for number, _ in enumerate(sys.stdin):
            began = time.perf_counter()
            client.submit(one_more, number, pure=False).result()
            print(time.perf_counter() - began, flush=True)


if __name__ == "__main__":
    main()
