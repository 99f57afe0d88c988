"""What functions cost their client, beside ``ProcessPoolExecutor`` and uv, for ``functions.py``.

The arguments and the output are those of ``map_pair.py``. An executor is measured in a new process.
"""

from __future__ import annotations

import importlib
import json
import os
import subprocess
import sys
import tempfile
import time
from concurrent.futures import Executor, ProcessPoolExecutor
from pathlib import Path

#: Small packages that are added one by one.
_SMALL = ("humanize", "tabulate", "termcolor", "inflection", "shortuuid", "natsort")


def pick(data: bytes, index: int) -> int:
    return data[index]


def executor(is_ours: bool, workers: int) -> Executor:
    """Return an executor whose workers run."""
    pool = (
        importlib.import_module("swarmlet.client").Swarm().executor(workers)
        if is_ours
        else ProcessPoolExecutor(workers)
    )
    list(pool.map(time.sleep, [0.2] * 2 * workers))
    return pool


def memory(pool: Executor) -> float:
    """Return the peak of this process in MB, after 40 calls with the same 50 MB."""
    data = os.urandom(50_000_000)
    for future in [pool.submit(pick, data, index) for index in range(40)]:
        future.result()
    with Path("/proc/self/status").open() as status:
        return next(int(line.split()[1]) for line in status if line.startswith("VmHWM")) * 1024 / 1e6


def chunks(pool: Executor) -> float:
    """Return the CPU seconds of this process for 20,000 tiny calls."""
    began = time.process_time()
    list(pool.map(abs, range(20_000), chunksize=1000))
    return time.process_time() - began


def added(rounds: int) -> None:
    """Time a map that needs one more small package beside pandas, and uv's install of it beside pandas."""
    from swarmlet.client import Swarm  # noqa: PLC0415 - the other measurements count its memory

    with tempfile.TemporaryDirectory() as folder, Swarm() as swarm:
        uv, own, other = os.environ["UV"], f"{folder}/site-packages", f"{folder}/other/bin/python"
        install = [uv, "pip", "install", "--quiet"]
        subprocess.run([*install, "--python", sys.executable, "--target", own, *_SMALL], check=True)
        subprocess.run([uv, "venv", "--quiet", "--python", sys.executable, f"{folder}/other"], check=True)
        subprocess.run([*install, "--python", other, "pandas"], check=True)
        sys.path.append(own)
        names = ["pandas"]
        swarm.each(int, requirements=names)  # every node has pandas
        for name in _SMALL[:rounds]:
            names.append(name)
            began = time.perf_counter()
            list(swarm.map(lambda name: __import__(name).__name__, [name], requirements=names))
            middle = time.perf_counter()
            subprocess.run([*install, "--offline", "--python", other, name], check=True)
            print(json.dumps(["added", middle - began, time.perf_counter() - middle]), flush=True)


def main(workers: str, _count: str, rounds: str) -> None:
    """Measure each in turn."""
    for name in ("memory", "chunks") * min(3, int(rounds)):
        words = [sys.executable, "-P", __file__, name, workers]
        print(
            json.dumps([name, *(float(subprocess.check_output([*words, who])) for who in ("ours", "theirs"))])
        )
    added(int(rounds))


if __name__ == "__main__":
    if measure := {"memory": memory, "chunks": chunks}.get(sys.argv[1]):
        with executor(sys.argv[3] == "ours", int(sys.argv[2])) as running:
            print(measure(running))
    else:
        main(*sys.argv[1:])
